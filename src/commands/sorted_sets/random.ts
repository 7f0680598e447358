import type { Bytes } from "../../base/bytes.ts";
import { INT64_MAX, parseInt64 } from "../../base/int64.ts";
import { ErrorReply, NOT_INTEGER, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import type { SortedSetOperations } from "../../storage/collections/types.ts";
import type { Run } from "../../storage/pages/run.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { FIRST_KEY, readCommand } from "../define.ts";
import { NOT_NEGATABLE, optionName } from "../parse.ts";
import { TOO_MANY } from "../sample.ts";
import { membersReply } from "./range.ts";

/** The maximum number of members in a reply with repeated members. */
const REPEATED_MAX = 10_000_000;

/** ZRANDMEMBER key [count [WITHSCORES]] */
function zrandmember(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length === 2) return oneMember(context, argv[1]);
  const count = parseInt64(argv[2]);
  if (count === undefined) return NOT_INTEGER;
  if (count < -INT64_MAX) return NOT_NEGATABLE;
  const withScores = argv.length === 4;
  if (argv.length > 4 || (withScores && optionName(argv[3]) !== "withscores")) return SYNTAX_ERROR;
  const scoredCountMax = INT64_MAX / 2n;
  if (withScores && (count < -scoredCountMax || count > scoredCountMax)) return TOO_MANY;
  const zset = context.read(argv[1], "zset");
  if (zset instanceof ErrorReply) return zset;
  if (zset === undefined || count === 0) return [];
  if (count < -REPEATED_MAX) return TOO_MANY;
  context.chargeSample(Number(count), zset.size);
  const members = count < 0
    ? randomMembers(context, zset, -Number(count))
    : distinctMembers(context, zset, Number(count));
  return membersReply(context, members, withScores);
}

function oneMember(context: DataContext, key: Bytes): Reply {
  const zset = context.read(key, "zset");
  if (zset instanceof ErrorReply) return zset;
  if (zset === undefined) return null;
  const [run] = randomMembers(context, zset, 1);
  return run.name(0);
}

function randomMembers(
  context: DataContext,
  zset: SortedSetOperations,
  length: number,
): Iterable<Run> {
  return membersAt(zset, Array.from({ length }, () => context.prng.below(zset.size)));
}

function* membersAt(zset: SortedSetOperations, ranks: readonly number[]): Iterable<Run> {
  for (const rank of ranks) yield* zset.rangeRuns(rank, rank);
}

/**
 * Returns `count` distinct members. If that is all of them, they come in descending order, as in
 * Redis.
 */
function distinctMembers(
  context: DataContext,
  zset: SortedSetOperations,
  count: number,
): Iterable<Run> {
  const { size } = zset;
  if (count >= size) return zset.rangeRuns(0, size - 1, /* reverse */ true);
  // Floyd's sampling algorithm: each set of `count` ranks is equally likely.
  const ranks = new Set<number>();
  for (let limit = size - count; limit < size; limit++) {
    const rank = context.prng.below(limit + 1);
    ranks.add(ranks.has(rank) ? limit : rank);
  }
  return membersAt(zset, [...ranks]);
}

/** The command ZRANDMEMBER. */
export const zsetRandomCommands: readonly Command[] = [
  readCommand("zrandmember", -2, zrandmember, { keys: FIRST_KEY }),
];
