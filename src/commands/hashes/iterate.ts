import type { Bytes } from "../../base/bytes.ts";
import { INT64_MAX } from "../../base/int64.ts";
import { bulkStrings } from "../../resp/bulk_array.ts";
import { ErrorReply, PairsReply, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { HashOperations } from "../../storage/collections/types.ts";
import type { Run } from "../../storage/pages/run.ts";
import type { KeyRecord } from "../../storage/redis_operations.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { FIRST_KEY, readCommand } from "../define.ts";
import { sampleCount, takeSample, TOO_MANY } from "../sample.ts";
import { findField, livingFields, livingTest } from "./living_field.ts";
import { optionName } from "../parse.ts";
import { elementsAt, parseCursor, parseScanOptions } from "../keys/scan.ts";
import { elementsReply } from "../keys/scan_elements.ts";

/** The most fields of a hash that HSCAN returns in one reply when it runs in the log. */
const ONE_REPLY_FIELDS_MAX = 128;

/** HRANDFIELD key [count [WITHVALUES]] */
function hrandfield(context: DataContext, argv: readonly Bytes[]): Reply {
  let count: number | undefined;
  const withValues = argv.length === 4;
  if (argv.length > 2) {
    const wanted = sampleCount(argv[2]);
    if (wanted instanceof ErrorReply) return wanted;
    if (argv.length > 4 || (withValues && optionName(argv[3]) !== "withvalues")) {
      return SYNTAX_ERROR;
    }
    if (withValues && Math.abs(wanted) > Number(INT64_MAX) / 2) return TOO_MANY;
    count = wanted;
  }
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  if (hash === undefined) return count === undefined ? null : [];
  const allNames = () => [...bulkStrings(livingFields(context, hash, "names"))];
  const size = context.livingSize(hash);
  // If most fields have expired, draw from a list of the others.
  const livingNames = size * 2 < hash.size ? allNames() : undefined;
  const drawOne = () =>
    livingNames?.[context.prng.below(livingNames.length)] ?? randomField(context, hash);
  if (count === undefined) return drawOne();
  const draw = (length: number) => Array.from({ length }, () => context.chargeLongText(drawOne()));
  context.chargeSample(count, size);
  const names = takeSample(count, size, allNames, draw);
  if (!withValues) return names;
  return new PairsReply(names.map((name) => {
    const field = hash.get(name);
    return [name, field === undefined ? null : context.chargeLongText(field.value)];
  }));
}

/** A random unexpired field, provided that at most half of the fields have expired. */
function randomField(context: DataContext, hash: HashOperations): Bytes {
  const random = () => context.prng.next();
  let name = hash.random(random);
  for (let tries = 0; tries < 100; tries++) {
    if (findField(context, hash, name) !== undefined) break;
    name = hash.random(random);
  }
  return name;
}

/** HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES] */
function hscan(context: DataContext, argv: readonly Bytes[]): Reply {
  const cursor = parseCursor(argv[2]);
  if (cursor instanceof ErrorReply) return cursor;
  const record = context.findSilently(argv[1]);
  const hash = context.read(argv[1], "hash");
  if (hash instanceof ErrorReply) return hash;
  if (hash === undefined) return ["0", []];
  const options = parseScanOptions(argv, 3, "hash");
  if (options instanceof ErrorReply) return options;
  const page = isCompact(context, record, hash)
    ? { cursor: "0", runs: allFields(context, hash) }
    : elementsAt(context, cursor, options.count, hash);
  return elementsReply(context, page.runs, {
    cursor: page.cursor,
    pattern: options.pattern,
    isLiving: livingTest(context, hash),
    addValue: options.namesOnly ? undefined : (writer, run, at) => {
      context.chargeIfLong(run.valueLength(at));
      writer.add(run.bytes, run.valueStarts[at], run.valueEnds[at]);
    },
  });
}

/**
 * All fields of a hash. The memory of all their names is counted first, even of those that will not
 * match the pattern.
 */
function allFields(context: DataContext, hash: HashOperations): Iterable<Run> {
  for (const run of hash.runs(/* units */ 1)) {
    for (let at = 0; at < run.count; at++) {
      run.meter(context.ops.work, at);
      context.chargeIfLong(run.nameLength(at));
    }
  }
  return hash.runs();
}

/**
 * Whether HSCAN returns the whole hash in one reply, as Redis does for its compact encoding. The
 * encoding depends on each node's configuration. A script must give the same result on all nodes,
 * so in a script only the size decides.
 */
function isCompact(
  { isLocal, version }: DataContext,
  record: KeyRecord | undefined,
  hash: HashOperations,
): boolean {
  return isLocal || version < SINCE.stableCursors
    ? record?.encoding === "listpack"
    : hash.size <= ONE_REPLY_FIELDS_MAX;
}

/** The commands that iterate over a hash. */
export const hashIterateCommands: readonly Command[] = [
  readCommand("hrandfield", -2, hrandfield, { keys: FIRST_KEY }),
  readCommand("hscan", -3, hscan, { keys: FIRST_KEY }),
];
