import type { Bytes } from "../../base/bytes.ts";
import { type Int64, INT64_MAX, parseInt64, type Uint64 } from "../../base/int64.ts";
import { err, ErrorReply, NOT_INTEGER, type Reply } from "../../resp/reply.ts";
import { idText, type StreamId } from "../../storage/streams/id.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { FIRST_KEY, writeCommand } from "../define.ts";
import { errQuoting, quoted } from "../help.ts";
import { OptionParser } from "../option_parser.ts";
import { optionName } from "../parse.ts";
import { parseIds } from "./id.ts";
import { noKeyOrGroup } from "./pending.ts";
import type { Commands } from "../rewrite.ts";
import { claimCommands } from "./rewrites.ts";

const UNKNOWN_MODE = err("mode must be SILENT, FAIL, or FATAL");
const NUMIDS_NOT_POSITIVE = err("numids must be a positive integer");
const TOO_FEW_IDS = err("number of IDs doesn't match numids");
const RETRIES_NEGATIVE = err("Invalid RETRYCOUNT value, must be >= 0");
const NO_IDS = err("syntax error, expected IDS keyword");
const NUMIDS_MAX = 2 ** 31 - 1;

/** How the delivery count changes, by the reason for releasing an entry. */
const MODES = new Map<string, (deliveries: Uint64) => Uint64>([
  // This delivery does not count.
  ["silent", (count) => typeof count === "number" ? Math.max(0, count - 1) : count - 1n],
  ["fail", (count) => count],
  ["fatal", () => INT64_MAX],
]);

interface ReleaseOptions {
  readonly ids: readonly StreamId[];
  /** Overrides the mode's delivery count. */
  readonly deliveries: Int64 | undefined;
  /** Whether entries that are not pending are made pending. */
  readonly force: boolean;
}

/**
 * XNACK key group SILENT|FAIL|FATAL IDS numids id [id ...] [RETRYCOUNT count] [FORCE]: the number
 * of entries that any consumer may claim now.
 */
function xnack(context: DataContext, argv: readonly Bytes[]): Reply {
  const [, key, name] = argv;
  const existingStream = context.read(key, "stream");
  if (existingStream instanceof ErrorReply) return existingStream;
  if (existingStream?.group(name) === undefined) return noKeyOrGroup(key, name);
  const mode = MODES.get(optionName(argv[3]));
  if (mode === undefined) return UNKNOWN_MODE;
  const options = parseRelease(argv);
  if (options instanceof ErrorReply) return options;
  const stream = context.edit(key, "stream");
  const group = stream instanceof ErrorReply ? undefined : stream.group(name);
  if (stream instanceof ErrorReply || group === undefined) return noKeyOrGroup(key, name);
  let count = 0;
  for (const id of options.ids) {
    const pending = group.pending(id);
    if (pending === undefined && !(options.force && stream.has(id))) continue;
    const deliveries = pending?.deliveries ?? 0;
    group.release(id, options.deliveries ?? mode(deliveries));
    count++;
  }
  return count;
}

/** Parses the arguments after the mode. If IDS is repeated, the last one applies. */
function parseRelease(argv: readonly Bytes[]): ReleaseOptions | ErrorReply {
  let idArgs: readonly Bytes[] | undefined;
  let deliveries: Int64 | undefined;
  let force = false;
  for (const parser = new OptionParser(argv, 4); !parser.isDone;) {
    if (parser.accept("ids", 1)) {
      const count = parseInt64(parser.take());
      if (count === undefined || count < 1 || count > NUMIDS_MAX) return NUMIDS_NOT_POSITIVE;
      if (count > parser.remaining) return TOO_FEW_IDS;
      idArgs = parser.takeMany(Number(count));
    } else if (parser.accept("retrycount", 1)) {
      deliveries = parseInt64(parser.take());
      if (deliveries === undefined) return NOT_INTEGER;
      if (deliveries < 0) return RETRIES_NEGATIVE;
    } else if (parser.accept("force")) force = true;
    else return errQuoting(`Unrecognized XNACK option '${quoted(parser.word)}'`);
  }
  if (idArgs === undefined) return NO_IDS;
  const ids = parseIds(idArgs, 0);
  return ids instanceof ErrorReply ? ids : { ids, deliveries, force };
}

/**
 * Replicates XNACK. Redis 7.0 has no pending entries without a consumer, so they are assigned to a
 * consumer with an empty name.
 */
function rewriteRelease(
  argv: readonly Bytes[],
  _reply: Reply,
  context: DataContext,
): Commands | undefined {
  const [, key, name] = argv;
  const group = context.ops.collection(context.db, key, "stream")?.group(name);
  const options = parseRelease(argv);
  if (group === undefined || options instanceof ErrorReply) return undefined;
  return options.ids.flatMap((id) =>
    group.pending(id) === undefined ? [] : claimCommands(context, key, group, idText(id))
  );
}

/** The command that releases pending entries to their group. */
export const streamReleaseCommands: readonly Command[] = [
  writeCommand("xnack", -7, xnack, { keys: FIRST_KEY, rewrite: rewriteRelease }),
];
