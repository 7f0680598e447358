import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import { TIME_SERIES } from "../../storage/time_series/series.ts";
import type { DataCommand } from "../command.ts";
import { TWO_KEYS } from "../define.ts";
import type { ModuleType } from "../module_type.ts";
import { commandsOfType, FAST_IN_MODULE, reads, writes } from "../type_commands.ts";
import { add, alter, changeBy, create, del, madd, rewriteAdd, rewriteChangeBy } from "./change.ts";
import {
  contentsOf,
  fill,
  RDB_VERSION,
  readRdb,
  type SeriesContents,
  writeRdb,
} from "./formats.ts";
import { get, info, rangeQuery } from "./query.ts";
import { manyRanges, mget, queryIndex } from "./query_many.ts";
import { type Query, queryCommand } from "./reading.ts";
import { createRule, deleteRule, renameInRules } from "./rules.ts";

/** A series of up to this size is read in about a millisecond. */
const SHORT_BYTES_MAX = 8 * 1024;

function isLong(ops: RedisOperations, db: number, argv: readonly Bytes[]): boolean {
  return (ops.findWithoutUse(db, argv[1])?.dataBytes ?? 0) > SHORT_BYTES_MAX;
}

/** In one step, a query cannot check each key against the permissions of its user. */
function byLabel(name: string, arity: number, query: Query): DataCommand {
  return queryCommand(name, arity, query, () => true, {
    keys: undefined,
    needsAllKeys: () => true,
  });
}

const SETTINGS = "[RETENTION ms#] [ENCODING <COMPRESSED|UNCOMPRESSED>] [CHUNK_SIZE bytes#] " +
  "[DUPLICATE_POLICY policy] [IGNORE ms# difference%]";
const LABELS = "[LABELS (label value)...]";
const CHANGE = `key@ amount% [TIMESTAMP timestamp] ${SETTINGS} ${LABELS}`;
const RANGE = "from to [LATEST] [FILTER_BY_TS timestamp#...] [FILTER_BY_VALUE min% max%] " +
  "[COUNT count#] [[ALIGN align] AGGREGATION aggregators duration# [BUCKETTIMESTAMP time] [EMPTY]]";
const FILTER = "[WITHLABELS|SELECTED_LABELS label...] FILTER filter...";
const RANGES = `${RANGE} ${FILTER} [GROUPBY label REDUCE reducer]`;
const RULE = { keys: TWO_KEYS, denyOom: false };

/** Time series, as RedisTimeSeries has them. */
export const timeSeriesType: ModuleType<typeof TIME_SERIES, SeriesContents> = {
  name: TIME_SERIES,
  label: "Time series",
  module: { name: "timeseries", version: 80800 },
  ...commandsOfType(SINCE.timeSeries, "timeseries", [
    [
      writes("ts.create", -2, create),
      `key@ ${SETTINGS} ${LABELS}`,
      "Creates a time series.",
      FAST_IN_MODULE,
    ],
    [
      writes("ts.alter", -2, alter),
      `key@ ${SETTINGS} ${LABELS}`,
      "Changes the settings or labels of a series.",
    ],
    [
      writes("ts.add", -4, add, { rewrite: rewriteAdd }),
      `key@ timestamp value% ${SETTINGS} [ON_DUPLICATE policy] ${LABELS}`,
      "Adds a sample.",
    ],
    [
      writes("ts.madd", -4, madd, { keys: { first: 1, last: -1, step: 3 }, rewrite: rewriteAdd }),
      "(key@ timestamp value%)...",
      "Adds samples to existing series.",
    ],
    [
      writes("ts.incrby", -3, changeBy(1), { rewrite: rewriteChangeBy }),
      CHANGE,
      "Adds to the newest value.",
    ],
    [
      writes("ts.decrby", -3, changeBy(-1), { rewrite: rewriteChangeBy }),
      CHANGE,
      "Subtracts from the newest value.",
    ],
    [
      writes("ts.del", 4, del, { denyOom: false }),
      "key@ from to",
      "Deletes the samples of a range.",
    ],
    [
      writes("ts.createrule", -5, createRule, RULE),
      "source@ destination@ AGGREGATION aggregator duration# [align#]",
      "Creates a compaction rule.",
    ],
    [
      writes("ts.deleterule", 3, deleteRule, RULE),
      "source@ destination@",
      "Deletes a compaction rule.",
      FAST_IN_MODULE,
    ],
    [reads("ts.get", -2, get), "key@ [LATEST]", "Returns the newest sample.", FAST_IN_MODULE],
    [
      reads("ts.info", -2, info),
      "key@ [DEBUG]",
      "Returns the size and settings of a series.",
      FAST_IN_MODULE,
    ],
    [queryCommand("ts.range", -4, rangeQuery(false), isLong), `key@ ${RANGE}`, "Returns a range."],
    [
      queryCommand("ts.revrange", -4, rangeQuery(true), isLong),
      `key@ ${RANGE}`,
      "Returns a range, newest first.",
    ],
    [
      byLabel("ts.mrange", -4, manyRanges(false)),
      RANGES,
      "Returns a range of each matching series.",
    ],
    [
      byLabel("ts.mrevrange", -4, manyRanges(true)),
      RANGES,
      "Returns a range of each matching series, newest first.",
    ],
    [
      byLabel("ts.mget", -3, mget),
      `[LATEST] ${FILTER}`,
      "Returns the newest sample of each matching series.",
    ],
    [
      byLabel("ts.queryindex", -2, queryIndex),
      "filter...",
      "Returns the keys of the matching series.",
    ],
  ]),
  summaryCommand: "TS.INFO",
  isCopiedByRedis: true,
  exported: {
    loadedBy: ["Redis"],
    plural: "Time series",
    note: "Only Balsa and Redis 8.6 or newer load such a file",
    redisMin: "8.6",
  },
  rdbVersion: RDB_VERSION,
  dump: contentsOf,
  fill,
  read: readRdb,
  write: writeRdb,
  memoryBytes: (series) => series.memoryBytes,
  renamed: renameInRules,
};
