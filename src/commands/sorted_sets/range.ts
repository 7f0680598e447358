import type { Bytes } from "../../base/bytes.ts";
import { BulkWriter } from "../../resp/bulk_writer.ts";
import { err, ErrorReply, NOT_INTEGER, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { SortedSetOperations } from "../../storage/collections/types.ts";
import { keyOfRange, scoreAt } from "../../storage/collections/layout.ts";
import { MemberBatch } from "../../storage/collections/member_batch.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import type { Run } from "../../storage/pages/run.ts";
import type { Command, DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { type DataRun, FIRST_KEY, readCommand, TWO_KEYS, writeCommand } from "../define.ts";
import { replyFormat } from "../numbers/double.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";
import {
  countByString,
  membersByString,
  parseScoreRange,
  parseStringRange,
  rankRange,
  ranksOfScores,
} from "./bounds.ts";
import { storeMembers } from "../sets/store.ts";
import { notifyRemoved } from "./store.ts";
import { verbatim } from "../rewrite.ts";
import { legacyRemove } from "./legacy.ts";

const LIMIT_BY_RANK = err(
  "syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
);
const SCORES_BY_STRING = err(
  "syntax error, WITHSCORES not supported in combination with BYLEX",
);

/** The type of the two ends of a range. */
type RangeKind = "rank" | "score" | "lex";

interface RangeOptions {
  kind: RangeKind;
  reverse: boolean;
  withScores: boolean;
  offset: number;
  /** Negative: no limit. */
  limit: number;
}

/** What the command's name determines; undefined where options decide. */
interface RangeForm {
  readonly kind?: RangeKind;
  readonly reverse?: boolean;
  /** The index of the source key. 2: the command stores its result. */
  readonly keyAt?: 1 | 2;
}

/** Returns the members of a range of a sorted set. */
type RangeSelector = (zset: SortedSetOperations, work: WorkMeter) => Iterable<Run>;

/**
 * ZRANGE key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES], and the commands
 * for one of its variants.
 */
function range(form: RangeForm): DataRun {
  const stores = form.keyAt === 2;
  return (context, argv) => {
    const options = parseRangeOptions(argv, form);
    if (options instanceof ErrorReply) return options;
    const select = parseSelector(argv, form.keyAt ?? 1, options);
    if (select instanceof ErrorReply) return select;
    const zset = context.read(argv[form.keyAt ?? 1], "zset");
    if (zset instanceof ErrorReply) return zset;
    if (zset === undefined && !stores) return [];
    const { work } = context.ops;
    const runs = zset === undefined ? [] : select(zset, work);
    if (!stores) return membersReply(context, runs, options.withScores);
    const destination = { key: argv[1], type: "zset", event: "zrangestore" } as const;
    return storeMembers(context, destination, batchOf(runs, work));
  };
}

/** Returns the members as a reply, with their scores if requested. */
export function membersReply(
  context: DataContext,
  runs: Iterable<Run>,
  withScores: boolean,
): Reply {
  const format = replyFormat(context.version);
  const writer = new BulkWriter();
  let count = 0;
  for (const run of runs) {
    context.chargeRun(run, "names");
    if (withScores) addScored(writer, run, format);
    else writer.addAll(run.bytes, run.nameStarts, run.nameEnds, run.count);
    count += run.count;
  }
  return writer.finish(withScores ? "scored" : "array", count);
}

function addScored(writer: BulkWriter, run: Run, format: (value: number) => Bytes): void {
  const { bytes, nameStarts, nameEnds, count } = run;
  for (let at = 0; at < count; at++) {
    writer.add(bytes, nameStarts[at], nameEnds[at]);
    writer.addScore(scoreAt(run, at), format);
  }
}

/** Copies the members to a batch, and numbers them in this order. */
function batchOf(runs: Iterable<Run>, work: WorkMeter): MemberBatch {
  const batch = new MemberBatch();
  for (const run of runs) addToBatch(batch, run, work);
  return batch;
}

function addToBatch(batch: MemberBatch, run: Run, work: WorkMeter): void {
  const { bytes, nameStarts, nameEnds, count } = run;
  for (let at = 0; at < count; at++) {
    run.meter(work, at);
    const hash = keyOfRange(bytes, nameStarts[at], nameEnds[at]);
    batch.add(bytes, nameStarts[at], nameEnds[at], hash, batch.length + 1, scoreAt(run, at));
  }
}

function parseRangeOptions(argv: readonly Bytes[], form: RangeForm): RangeOptions | ErrorReply {
  const stores = form.keyAt === 2;
  let { kind, reverse } = form;
  let withScores = false;
  let offset = 0;
  let limit = -1;
  for (const parser = new OptionParser(argv, stores ? 5 : 4); !parser.isDone;) {
    if (!stores && parser.accept("withscores")) withScores = true;
    else if (parser.accept("limit", 2)) {
      const from = parseOffset(parser.take());
      const count = parseOffset(parser.take());
      if (from === undefined || count === undefined) return NOT_INTEGER;
      [offset, limit] = [from, count];
    } else if (reverse === undefined && parser.accept("rev")) reverse = true;
    else if (kind === undefined && parser.accept("bylex")) kind = "lex";
    else if (kind === undefined && parser.accept("byscore")) kind = "score";
    else return SYNTAX_ERROR;
  }
  kind ??= "rank";
  if (limit !== -1 && kind === "rank") return LIMIT_BY_RANK;
  if (withScores && kind === "lex") return SCORES_BY_STRING;
  return { kind, reverse: reverse ?? false, withScores, offset, limit };
}

function parseSelector(
  argv: readonly Bytes[],
  keyAt: number,
  { kind, reverse, offset, limit }: RangeOptions,
): RangeSelector | ErrorReply {
  const first = argv[keyAt + 1];
  const second = argv[keyAt + 2];
  if (kind === "rank") {
    const start = parseOffset(first);
    const stop = parseOffset(second);
    if (start === undefined || stop === undefined) return NOT_INTEGER;
    return (zset) => membersByRank(zset, start, stop, reverse);
  }
  const [min, max] = reverse ? [second, first] : [first, second];
  if (kind === "score") {
    const scores = parseScoreRange(min, max);
    if (scores instanceof ErrorReply) return scores;
    return (zset) => {
      const { start, stop } = ranksOfScores(zset, scores);
      if (offset < 0) return [];
      // The distance in ranks from the first returned member to the last.
      const span = limit < 0 ? Infinity : limit - 1;
      return reverse
        ? zset.rangeRuns(Math.max(start, stop - offset - span), stop - offset, /* reverse */ true)
        : zset.rangeRuns(start + offset, Math.min(stop, start + offset + span));
    };
  }
  const strings = parseStringRange(min, max);
  if (strings instanceof ErrorReply) return strings;
  return (zset, work) => membersByString(zset, work, strings, { offset, limit, reverse });
}

function membersByRank(
  zset: SortedSetOperations,
  from: number,
  to: number,
  reverse: boolean,
): Iterable<Run> {
  const { start, stop } = rankRange(zset.size, from, to);
  if (!reverse) return zset.rangeRuns(start, stop);
  return zset.rangeRuns(zset.size - 1 - stop, zset.size - 1 - start, /* reverse */ true);
}

/** ZCOUNT key min max */
function zcount(context: DataContext, argv: readonly Bytes[]): Reply {
  const scores = parseScoreRange(argv[2], argv[3]);
  if (scores instanceof ErrorReply) return scores;
  const zset = context.read(argv[1], "zset");
  if (zset instanceof ErrorReply) return zset;
  if (zset === undefined) return 0;
  const { start, stop } = ranksOfScores(zset, scores);
  return Math.max(0, stop - start + 1);
}

/** ZLEXCOUNT key min max */
function zlexcount(context: DataContext, argv: readonly Bytes[]): Reply {
  const strings = parseStringRange(argv[2], argv[3]);
  if (strings instanceof ErrorReply) return strings;
  const zset = context.read(argv[1], "zset");
  if (zset instanceof ErrorReply) return zset;
  return zset === undefined ? 0 : countByString(zset, context.ops.work, strings);
}

/** ZREMRANGEBYRANK|ZREMRANGEBYSCORE|ZREMRANGEBYLEX key min max */
function zremrange(kind: RangeKind): DataCommand {
  const event = `zremrangeby${kind}`;
  const options = { kind, reverse: false, withScores: false, offset: 0, limit: -1 };
  const run: DataRun = (context, argv) => {
    const select = parseSelector(argv, 1, options);
    if (select instanceof ErrorReply) return select;
    const zset = context.edit(argv[1], "zset");
    if (zset instanceof ErrorReply) return zset;
    const { work } = context.ops;
    const count = context.version < SINCE.chargedForWhatItHolds
      ? legacyRemove(zset, batchOf(select(zset, work), work))
      : work.memory.withoutLimit(() => removeRuns(context, argv[1], zset, select(zset, work)));
    if (count > 0) notifyRemoved(context, argv[1], event, zset);
    return count;
  };
  return writeCommand(event, 4, run, {
    keys: FIRST_KEY,
    rewrite: verbatim,
    noopReply: (context, argv) => {
      const select = parseSelector(argv, 1, options);
      if (select instanceof ErrorReply) return select;
      const zset = context.read(argv[1], "zset");
      if (zset instanceof ErrorReply) return zset;
      const [firstRun] = zset === undefined ? [] : select(zset, context.ops.work);
      firstRun?.meter(context.ops.work, 0);
      return firstRun === undefined ? 0 : undefined;
    },
  });
}

/**
 * If a range covers a whole sorted set of more members than this, the key is deleted instead, which
 * frees the members in the background.
 */
const REMOVED_SINGLY_MAX = 512;

/** Removes members of consecutive ranks. Returns their number. */
function removeRuns(
  { ops, db }: DataContext,
  key: Bytes,
  zset: SortedSetOperations,
  runs: Iterable<Run>,
): number {
  let first: Bytes | undefined;
  let count = 0;
  for (const run of runs) {
    first ??= run.name(0);
    for (let at = 0; at < run.count; at++) run.meter(ops.work, at);
    count += run.count;
  }
  if (count > REMOVED_SINGLY_MAX && count === zset.size) ops.del(db, key);
  else if (first !== undefined) zset.removeRanks(zset.rank(first)!, count);
  return count;
}

/** The commands on ranges of a sorted set. */
export const zsetRangeCommands: readonly Command[] = [
  readCommand("zrange", -4, range({}), { keys: FIRST_KEY }),
  readCommand("zrevrange", -4, range({ kind: "rank", reverse: true }), { keys: FIRST_KEY }),
  readCommand("zrangebyscore", -4, range({ kind: "score", reverse: false }), { keys: FIRST_KEY }),
  readCommand("zrevrangebyscore", -4, range({ kind: "score", reverse: true }), { keys: FIRST_KEY }),
  readCommand("zrangebylex", -4, range({ kind: "lex", reverse: false }), { keys: FIRST_KEY }),
  readCommand("zrevrangebylex", -4, range({ kind: "lex", reverse: true }), { keys: FIRST_KEY }),
  writeCommand("zrangestore", -5, range({ keyAt: 2 }), {
    keys: TWO_KEYS,
    denyOom: true,
    copiesData: "always",
    rewrite: verbatim,
  }),
  readCommand("zcount", 4, zcount, { keys: FIRST_KEY }),
  readCommand("zlexcount", 4, zlexcount, { keys: FIRST_KEY }),
  zremrange("rank"),
  zremrange("score"),
  zremrange("lex"),
];
