import type { Bytes } from "../../base/bytes.ts";
import {
  err,
  ErrorReply,
  NIL_ARRAY,
  NOT_FLOAT,
  type Reply,
  SYNTAX_ERROR,
  wrongArity,
} from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { scoreAt } from "../../storage/collections/layout.ts";
import type { SortedSetOperations } from "../../storage/collections/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import {
  ADDS_TO_KEY,
  CHANGES_KEY,
  type DataRun,
  FIRST_KEY,
  readCommand,
  writeCommand,
} from "../define.ts";
import {
  doubleReply,
  formatCompactDouble,
  formatDouble,
  formatShortDouble,
  parseDouble,
} from "../numbers/double.ts";
import { optionName } from "../parse.ts";
import { elementsAt, parseCursor, parseScanOptions } from "../keys/scan.ts";
import { elementsReply } from "../keys/scan_elements.ts";
import { notifyRemoved } from "./store.ts";

const NX_AND_XX = err("XX and NX options at the same time are not compatible");
const GT_LT_NX = err("GT, LT, and/or NX options at the same time are not compatible");
const ONE_INCREMENT = err("INCR option supports a single increment-element pair");
const NOT_A_NUMBER = err("resulting score is not a number (NaN)");
// Redis's defaults for the most members, and the longest member, in a listpack. ZSCAN returns a
// sorted set within both limits in one reply, in order.
const COMPACT_ENTRIES_MAX = 128;
const COMPACT_BYTES_MAX = 64;

const DIGIT_9 = 0x39;
const ADD_OPTIONS = ["nx", "xx", "gt", "lt", "ch", "incr"] as const;
type AddOption = typeof ADD_OPTIONS[number];
export type AddOptions = Readonly<Record<AddOption, boolean>>;

const NO_OPTIONS: AddOptions = {
  nx: false,
  xx: false,
  gt: false,
  lt: false,
  ch: false,
  incr: false,
};

/** The arguments of ZADD. */
interface AddRequest {
  readonly options: AddOptions;
  readonly scores: readonly number[];
  /** The index of the first score; its member follows, then the next score. */
  readonly firstScoreAt: number;
}

/** ZADD key [NX|XX] [GT|LT] [CH] [INCR] score member [score member ...] */
function zadd(context: DataContext, argv: readonly Bytes[]): Reply {
  const request = parseAdd(context, argv);
  if (request instanceof ErrorReply) return request;
  const { options, scores, firstScoreAt } = request;
  return addMembers(context, argv[1], options, scores, (at) => argv[firstScoreAt + 2 * at + 1]);
}

/** The no-op check of ZADD: all the members exist, and would keep their scores. */
function zaddNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const zset = context.read(argv[1], "zset");
  if (zset === undefined || zset instanceof ErrorReply) return undefined;
  // Detect the common case of a new member before parsing anything.
  if (zset.score(argv[argv.length - 1]) === undefined) return undefined;
  const request = parseAdd(context, argv);
  if (request instanceof ErrorReply) return request;
  const { options, scores, firstScoreAt } = request;
  if (options.incr) return undefined;
  for (const [at, score] of scores.entries()) {
    const oldScore = zset.score(argv[firstScoreAt + 2 * at + 1]);
    if (oldScore === undefined) return undefined;
    if (score !== oldScore && allowsScore(options, oldScore, score)) return undefined;
  }
  return 0;
}

function parseAdd({ ops }: DataContext, argv: readonly Bytes[]): AddRequest | ErrorReply {
  let options = NO_OPTIONS;
  let firstScoreAt = 2;
  for (; firstScoreAt < argv.length; firstScoreAt++) {
    // Most scores begin with a digit, a sign or a point, which sort before all letters.
    if (argv[firstScoreAt].charCodeAt(0) <= DIGIT_9) break;
    const name = optionName(argv[firstScoreAt]) as AddOption;
    if (!ADD_OPTIONS.includes(name)) break;
    options = { ...options, [name]: true };
  }
  const count = argv.length - firstScoreAt;
  if (count === 0 || count % 2 !== 0) return SYNTAX_ERROR;
  const { nx, xx, gt, lt, incr } = options;
  if (nx && xx) return NX_AND_XX;
  if ((gt && nx) || (lt && nx) || (gt && lt)) return GT_LT_NX;
  if (incr && count > 2) return ONE_INCREMENT;
  const scores: number[] = [];
  for (let i = firstScoreAt; i < argv.length; i += 2) {
    ops.work.step();
    const score = parseDouble(argv[i]);
    if (score === undefined) return NOT_FLOAT;
    scores.push(score);
  }
  return { options, scores, firstScoreAt };
}

/** ZINCRBY key increment member */
function zincrby(context: DataContext, argv: readonly Bytes[]): Reply {
  const score = parseDouble(argv[2]);
  if (score === undefined) return NOT_FLOAT;
  return addMembers(context, argv[1], { ...NO_OPTIONS, incr: true }, [score], () => argv[3]);
}

/** Adds the members and returns the reply of ZADD. */
export function addMembers(
  context: DataContext,
  key: Bytes,
  options: AddOptions,
  scores: readonly number[],
  memberAt: (index: number) => Bytes,
): Reply {
  const zset = context.edit(key, "zset");
  if (zset instanceof ErrorReply) return zset;
  let added = 0;
  let updated = 0;
  for (let i = 0; i < scores.length; i++) {
    const member = memberAt(i);
    const oldScore = zset.score(member);
    const score = options.incr && oldScore !== undefined ? oldScore + scores[i] : scores[i];
    if (Number.isNaN(score)) return NOT_A_NUMBER;
    const isAllowed = allowsScore(options, oldScore, score);
    if (isAllowed && score !== oldScore) {
      zset.set(member, score);
      if (oldScore === undefined) added++;
      else updated++;
    }
    if (options.incr) {
      if (added + updated > 0) context.notify("zset", "zincr", key);
      return isAllowed ? doubleReply(score, context.version) : null;
    }
  }
  if (added + updated > 0) context.notify("zset", "zadd", key);
  return options.ch ? added + updated : added;
}

/** Whether the options allow the new score. `oldScore` is undefined for a new member. */
function allowsScore(options: AddOptions, oldScore: number | undefined, score: number): boolean {
  if (oldScore === undefined) return !options.xx;
  return !options.nx && !(options.lt && score >= oldScore) && !(options.gt && score <= oldScore);
}

/** ZREM key member [member ...] */
function zrem(context: DataContext, argv: readonly Bytes[]): Reply {
  const zset = context.edit(argv[1], "zset");
  if (zset instanceof ErrorReply) return zset;
  let count = 0;
  for (let i = 2; i < argv.length; i++) if (zset.remove(argv[i])) count++;
  if (count > 0) notifyRemoved(context, argv[1], "zrem", zset);
  return count;
}

/** The no-op check of ZREM: the sorted set has none of the members. */
function zremNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const zset = context.read(argv[1], "zset");
  if (zset instanceof ErrorReply) return zset;
  for (let i = 2; i < argv.length; i++) if (zset?.score(argv[i]) !== undefined) return undefined;
  return 0;
}

/** ZCARD key */
function zcard(context: DataContext, argv: readonly Bytes[]): Reply {
  return context.count(argv[1], "zset");
}

/** ZSCORE key member */
function zscore(context: DataContext, argv: readonly Bytes[]): Reply {
  const zset = context.read(argv[1], "zset");
  return zset instanceof ErrorReply ? zset : scoreReply(context, zset, argv[2]);
}

/** ZMSCORE key member [member ...] */
function zmscore(context: DataContext, argv: readonly Bytes[]): Reply {
  const zset = context.read(argv[1], "zset");
  if (zset instanceof ErrorReply) return zset;
  return argv.slice(2).map((member) => scoreReply(context, zset, member));
}

function scoreReply(
  { version }: DataContext,
  zset: SortedSetOperations | undefined,
  member: Bytes,
): Reply {
  const score = zset?.score(member);
  return score === undefined ? null : doubleReply(score, version);
}

/** ZRANK|ZREVRANK key member [WITHSCORE] */
function zrank(reverse: boolean): DataRun {
  return (context, argv) => {
    if (argv.length > 4) return wrongArity(reverse ? "zrevrank" : "zrank");
    const withScore = argv.length === 4;
    if (withScore && optionName(argv[3]) !== "withscore") return SYNTAX_ERROR;
    const zset = context.read(argv[1], "zset");
    if (zset instanceof ErrorReply) return zset;
    const ascending = zset?.rank(argv[2]);
    if (zset === undefined || ascending === undefined) return withScore ? NIL_ARRAY : null;
    const rank = reverse ? zset.size - 1 - ascending : ascending;
    return withScore ? [rank, scoreReply(context, zset, argv[2])] : rank;
  };
}

/** ZSCAN key cursor [MATCH pattern] [COUNT count] [NOSCORES] */
function zscan(context: DataContext, argv: readonly Bytes[]): Reply {
  const cursor = parseCursor(argv[2]);
  if (cursor instanceof ErrorReply) return cursor;
  const zset = context.read(argv[1], "zset");
  if (zset instanceof ErrorReply) return zset;
  if (zset === undefined) return ["0", []];
  const options = parseScanOptions(argv, 3, "zset");
  if (options instanceof ErrorReply) return options;
  const isListpack = isCompact(context, zset);
  const page = isListpack
    ? { cursor: "0", runs: zset.rangeRuns(0, zset.size - 1) }
    : elementsAt(context, cursor, options.count, zset);
  // ZSCAN of a large sorted set is the only place where Redis still shows 17 digits.
  const compactFormat = context.version >= SINCE.shortDoubles
    ? formatShortDouble
    : formatCompactDouble;
  const format = isListpack ? compactFormat : formatDouble;
  return elementsReply(context, page.runs, {
    cursor: page.cursor,
    pattern: options.pattern,
    addValue: options.namesOnly
      ? undefined
      : (writer, run, at) => writer.addNumber(scoreAt(run, at), format),
  });
}

/**
 * Whether Redis would store the sorted set as a listpack. The visited members are metered as work.
 */
function isCompact({ ops }: DataContext, zset: SortedSetOperations): boolean {
  if (zset.size > COMPACT_ENTRIES_MAX) return false;
  let areShort = true;
  for (const run of zset.rangeRuns(0, zset.size - 1)) {
    for (let at = 0; at < run.count; at++) {
      run.meter(ops.work, at);
      areShort &&= run.nameLength(at) <= COMPACT_BYTES_MAX;
    }
  }
  return areShort;
}

/** The commands on single members of a sorted set. */
export const zsetCommands: readonly Command[] = [
  writeCommand("zadd", -4, zadd, { ...ADDS_TO_KEY, noopReply: zaddNoop }),
  writeCommand("zincrby", 4, zincrby, ADDS_TO_KEY),
  writeCommand("zrem", -3, zrem, { ...CHANGES_KEY, noopReply: zremNoop }),
  readCommand("zcard", 2, zcard, { keys: FIRST_KEY }),
  readCommand("zscore", 3, zscore, { keys: FIRST_KEY }),
  readCommand("zmscore", -3, zmscore, { keys: FIRST_KEY }),
  readCommand("zrank", -3, zrank(/* reverse */ false), { keys: FIRST_KEY }),
  readCommand("zrevrank", -3, zrank(/* reverse */ true), { keys: FIRST_KEY }),
  readCommand("zscan", -3, zscan, { keys: FIRST_KEY }),
];
