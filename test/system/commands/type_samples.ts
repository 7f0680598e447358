/** A small and a large value of each type, and reads that show all of it. */

import type { KeyType } from "../../../src/storage/types.ts";

type Word = string | number;

interface Sample {
  /** The number of elements of the large value. */
  readonly large: number;
  /** The commands that make a value of `count` elements. */
  write(key: string, count: number): Word[][];
  /** `K` stands for the key. */
  readonly reads: readonly string[];
}

/** Each large value needs more than this, except the document, which is always read whole. */
export const LIMIT = ["--command-memory-limit", "1mb"];
const FAR_MS = 4_000_000_000_000;

const text = (at: number, length = 200) => `${at}:`.padEnd(length, `${at * 7919 % 1000}`);

/** Commands that begin with `head`, with the words of up to `step` elements each. */
function inSteps(head: Word[], count: number, step: number, words: (at: number) => Word[]) {
  return Array.from({ length: Math.ceil(count / step) }, (_, n) => [
    ...head,
    ...Array.from({ length: Math.min(step, count - n * step) }, (_, at) => words(n * step + at))
      .flat(),
  ]);
}

export const SAMPLES: Record<KeyType, Sample> = {
  string: {
    large: 6000,
    write: (key, count) =>
      inSteps([], count, 500, (at) => [text(at)]).map((part) => ["APPEND", key, part.join("")]),
    reads: ["GET K"],
  },
  list: {
    large: 5000,
    write: (key, count) => inSteps(["RPUSH", key], count, 500, (at) => [text(at)]),
    reads: ["LRANGE K 0 -1"],
  },
  set: {
    large: 5000,
    write: (key, count) => inSteps(["SADD", key], count, 500, (at) => [text(at)]),
    reads: ["SCARD K", `SMISMEMBER K ${text(1)} ${text(4999)} other`],
  },
  zset: {
    large: 5000,
    write: (key, count) => inSteps(["ZADD", key], count, 500, (at) => [at / 3, text(at)]),
    reads: ["ZRANGE K 0 -1 WITHSCORES"],
  },
  hash: {
    large: 5000,
    write: (key, count) => [
      ...inSteps(["HSET", key], count, 500, (at) => [`f${at}`, text(at)]),
      ["HPEXPIREAT", key, FAR_MS, "FIELDS", 2, "f1", "f4000"],
    ],
    reads: ["HLEN K", "HMGET K f0 f1 f4999", "HPEXPIRETIME K FIELDS 3 f1 f2 f4000"],
  },
  stream: {
    large: 2500,
    write: (key, count) => [
      ...inSteps(["XADD", key], count, 1, (at) => [`${at + 1}-0`, "f", text(at, 500)]),
      ["XGROUP", "CREATE", key, "g", 0],
      ...inSteps([], count, 500, () => [])
        .map((
          _,
          n,
        ) => ["XREADGROUP", "GROUP", "g", `c${n % 2}`, "COUNT", 500, "STREAMS", key, ">"]),
      ["XDEL", key, "3-0", `${count}-0`],
    ],
    reads: ["XRANGE K - +", "XPENDING K g", "XINFO GROUPS K"],
  },
  "ReJSON-RL": {
    large: 300,
    write: (key, count) => [
      ["JSON.SET", key, "$", "[]"],
      ...inSteps(["JSON.ARRAPPEND", key, "$"], count, 100, (at) => [`{"a":"${text(at)}"}`]),
    ],
    reads: ["JSON.GET K"],
  },
  "MBbloom--": {
    large: 200,
    write: (key, count) => [
      ["BF.RESERVE", key, 0.001, 25 * count * count],
      ...inSteps(["BF.MADD", key], count, 20, (at) => [at]),
    ],
    reads: ["BF.INFO K", "BF.MEXISTS K 0 1 2 199 a b"],
  },
  vectorset: {
    large: 700,
    write: (key, count) =>
      inSteps(["VADD", key, "VALUES", 2], count, 1, (at) => [
        at,
        at % 7 + 1,
        `e${at}`,
        "SETATTR",
        `{"a":"${text(at, 1500)}"}`,
      ]),
    reads: ["VRANGE K - +", "VEMB K e5", "VGETATTR K e699", "VSIM K ELE e0 COUNT 1"],
  },
  "TSDB-TYPE": {
    large: 110_000,
    write: (key, count) => [
      ["TS.CREATE", key, "LABELS", "name", key],
      ["TS.CREATE", `${key}:sum`],
      // The rule sees the last 10,000 samples, in two buckets.
      ...inSteps(["TS.MADD"], count, 2000, (at) => [key, at, Math.sqrt(at)])
        .toSpliced(-5, 0, ["TS.CREATERULE", key, `${key}:sum`, "AGGREGATION", "sum", 7000]),
    ],
    reads: [
      "TS.RANGE K - + AGGREGATION sum,count 1000",
      "TS.REVRANGE K - + COUNT 3",
      "TS.GET K:sum LATEST",
      "TS.MGET FILTER name=K",
    ],
  },
  array: {
    large: 5000,
    write: (key, count) => [
      ...inSteps(["ARMSET", key], count, 500, (at) => [at * 3, text(at)]),
      ["ARSEEK", key, 7],
    ],
    reads: ["ARSCAN K 0 99999", "ARNEXT K"],
  },
  MBbloomCF: {
    large: 1100,
    write: (key, count) => [
      ["CF.RESERVE", key, count * count],
      ...inSteps(["CF.INSERT", key, "ITEMS"], count, 200, (at) => [at]),
    ],
    reads: ["CF.INFO K", "CF.MEXISTS K 0 1 2 1099 a b"],
  },
  "CMSk-TYPE": {
    large: 400,
    write: (key, count) => [
      ["CMS.INITBYDIM", key, count * count, 2],
      ...inSteps(["CMS.INCRBY", key], count, 100, (at) => [at, at + 1]),
    ],
    reads: ["CMS.INFO K", "CMS.QUERY K 0 1 399 a"],
  },
  "TopK-TYPE": {
    large: 300,
    write: (key, count) => [
      // With a decay of 1, a replica draws no other random numbers.
      ["TOPK.RESERVE", key, count, count * count, 2, 1],
      ...inSteps(["TOPK.INCRBY", key], count, 100, (at) => [text(at, 900), at + 1]),
    ],
    reads: ["TOPK.INFO K", "TOPK.LIST K WITHCOUNT", `TOPK.COUNT K ${text(2, 900)}`],
  },
  "TDIS-TYPE": {
    large: 11_000,
    write: (key, count) => [
      ["TDIGEST.CREATE", key, "COMPRESSION", count],
      ...inSteps(["TDIGEST.ADD", key], count, 2000, (at) => [at * at % 9973]),
    ],
    reads: ["TDIGEST.QUANTILE K 0 0.1 0.5 1"],
  },
};

const VALUES = Object.entries(SAMPLES).flatMap(([type, sample]) => [
  { sample, key: `{${type}}small`, count: 10 },
  { sample, key: `{${type}}large`, count: sample.large },
]);

export const KEYS = VALUES.map(({ key }) => key);

export const WRITES = VALUES.flatMap(({ sample, key, count }) =>
  [...sample.write(key, count), ["PEXPIREAT", key, FAR_MS]].map((words) => words.map(String))
);

export const READS = VALUES.flatMap(({ sample, key }) =>
  ["TYPE K", "PEXPIRETIME K", ...sample.reads]
    .map((line) => line.replaceAll(/\bK\b/g, key).split(" "))
);
