import type { Bytes } from "../../../base/bytes.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";

interface Call {
  readonly ops: RedisOperations;
  readonly db: number;
  /** One of the command's keys. */
  readonly key: Bytes;
  readonly argv: readonly Bytes[];
}

/** Passes reads to `run` that visit the same pages of a collection as the command will. */
type ElementReads = (call: Call, run: (read: () => void) => void) => void;

/** One read for every `step`th argument from `first` on, or for `first` alone without `step`. */
function forArguments(
  read: (call: Call, at: number) => void,
  first: number,
  step?: number,
): ElementReads {
  return (call, run) => {
    for (let at = first; at < call.argv.length; at += step ?? Infinity) run(() => read(call, at));
  };
}

function readField({ ops, db, key, argv }: Call, at: number): void {
  ops.collection(db, key, "hash")?.get(argv[at]);
}

function readMember({ ops, db, key, argv }: Call, at: number): void {
  ops.collection(db, key, "set")?.has(argv[at]);
}

function readScore({ ops, db, key, argv }: Call, at: number): void {
  ops.collection(db, key, "zset")?.score(argv[at]);
}

/** Reads a member's pages in both orders: by its name, and by its current score. */
function readRank({ ops, db, key, argv }: Call, at: number): void {
  ops.collection(db, key, "zset")?.rank(argv[at]);
}

const zadd: ElementReads = (call, run) => {
  const { ops, db, key, argv } = call;
  // Scan backwards, and stop at the options before the pairs, which are not numbers.
  for (let at = argv.length - 1; at >= 3 && !Number.isNaN(+argv[at - 1]); at -= 2) {
    run(() => readRank(call, at));
    run(() => ops.collection(db, key, "zset")?.countBelow(+argv[at - 1], /* inclusive */ true));
  }
};

const zincrby: ElementReads = (call, run) => {
  const { ops, db, key, argv: [, , increment, name] } = call;
  run(() => readRank(call, 3));
  run(() => {
    const zset = ops.collection(db, key, "zset");
    zset?.countBelow((zset.score(name) ?? 0) + (+increment || 0), /* inclusive */ true);
  });
};

function zpop(end: "min" | "max"): ElementReads {
  return ({ ops, db, key }, run) =>
    run(() => {
      const zset = ops.collection(db, key, "zset");
      const at = zset === undefined || end === "min" ? 0 : zset.size - 1;
      for (const { name } of [...zset?.range(at, at) ?? []]) zset!.score(name);
    });
}

const listEnds: ElementReads = ({ ops, db, key }, run) => {
  const length = ops.collection(db, key, "list")?.length ?? 0;
  if (length === 0) return;
  for (const at of [0, length - 1]) run(() => ops.collection(db, key, "list")!.at(at));
};

const streamEnds: ElementReads = ({ ops, db, key }, run) => {
  run(() => ops.collection(db, key, "stream")?.first);
  run(() => ops.collection(db, key, "stream")?.last);
};

const READS: readonly (readonly [names: string, reads: ElementReads])[] = [
  ["hset hmset", forArguments(readField, 2, 2)],
  ["hget hexists hsetnx hincrby hincrbyfloat", forArguments(readField, 2)],
  ["hmget hdel", forArguments(readField, 2, 1)],
  ["sadd srem sismember smismember", forArguments(readMember, 2, 1)],
  ["zscore zmscore", forArguments(readScore, 2, 1)],
  ["zrem", forArguments(readRank, 2, 1)],
  ["zadd", zadd],
  ["zincrby", zincrby],
  ["zpopmin bzpopmin", zpop("min")],
  ["zpopmax bzpopmax", zpop("max")],
  ["lpush rpush lpushx rpushx lpop rpop blpop brpop", listEnds],
  ["lmove blmove rpoplpush brpoplpush", listEnds],
  ["xadd", streamEnds],
];

/**
 * For each command name, reads that touch the pages that the command will need. A write cannot be
 * interrupted and restarted on a cache miss, so its pages are loaded first. These reads also let
 * the pages of several elements load in parallel.
 */
export const ELEMENT_READS: ReadonlyMap<string, ElementReads> = new Map(
  READS.flatMap(([names, reads]) => names.split(" ").map((name) => [name, reads] as const)),
);
