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
  addPart,
  contentsOf,
  fill,
  RDB_VERSION,
  readRdb,
  rebuild,
  type SeriesContents,
  writeRdb,
} from "./formats.ts";
import { get, info, rangeQuery } from "./query.ts";
import { manyRanges, mget, queryIndex } from "./query_many.ts";
import { type Query, queryCommand } from "./reading.ts";
import { createRule, deleteRule, dropRules, renameInRules } from "./rules.ts";

/**
 * The size of the largest series that is queried without time slices. It takes about a millisecond.
 */
const SHORT_BYTES_MAX = 8 * 1024;

function isLong(ops: RedisOperations, db: number, argv: readonly Bytes[]): boolean {
  return (ops.findWithoutUse(db, argv[1])?.dataBytes ?? 0) > SHORT_BYTES_MAX;
}

/**
 * Defines a query by labels. It requires access to all keys, because in a transaction or script it
 * cannot check each key against the user's permissions.
 */
function labelQueryCommand(name: string, arity: number, query: Query): DataCommand {
  return queryCommand(name, arity, query, /* isLong */ () => true, {
    keys: undefined,
    needsAllKeys: () => true,
    readOnlyToken: false,
  });
}

// Parts of the commands' syntax, for COMMAND DOCS.
const POLICY = "<BLOCK|FIRST|LAST|MIN|MAX|SUM>";
const REDUCERS = "AVG|SUM|MIN|MAX|RANGE|COUNT|STD.P|STD.S|VAR.P|VAR.S|COUNTNAN|COUNTALL";
const RETENTION = "[RETENTION retentionPeriod#]";
const ALTERABLE_SETTINGS = `[CHUNK_SIZE size#] [DUPLICATE_POLICY policy:${POLICY}] ` +
  "ignore:[IGNORE ignoreMaxTimeDiff# ignoreMaxValDiff%]";
const SETTINGS = `${RETENTION} [ENCODING enc:<COMPRESSED|UNCOMPRESSED>] ${ALTERABLE_SETTINGS}`;
const LABELS = "[LABELS labels:(label value)...]";
const INCREMENT_OPTIONS = `[TIMESTAMP timestamp] ${SETTINGS} ${LABELS}`;
const RANGE = "fromTimestamp toTimestamp [LATEST] [FILTER_BY_TS ts#...] " +
  "filter_by_value:[FILTER_BY_VALUE min% max%]";
const AGGREGATION = "[COUNT count#] aggregation:[[ALIGN align] AGGREGATION aggregators " +
  "bucketDuration# [BUCKETTIMESTAMP bt:<START|MID|END>] [EMPTY]]";
const LABEL_SELECTION = "labels:[WITHLABELS|SELECTED_LABELS label...]";
const MRANGE_SYNTAX = `${RANGE} ${LABEL_SELECTION} ${AGGREGATION} FILTER filterExpr... ` +
  `groupby:[GROUPBY label REDUCE reducer:<${REDUCERS}>]`;

const RULE_TRAITS = { keys: TWO_KEYS, denyOom: false };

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
      `key@ ${RETENTION} ${ALTERABLE_SETTINGS} ${LABELS}`,
      "Changes the settings or labels of a series.",
    ],
    [
      writes("ts.add", -4, add, { rewrite: rewriteAdd }),
      `key@ timestamp value% ${SETTINGS} [ON_DUPLICATE policy_ovr:${POLICY}] ${LABELS}`,
      "Adds a sample.",
    ],
    [
      writes("ts.madd", -4, madd, { keys: { first: 1, last: -1, step: 3 }, rewrite: rewriteAdd }),
      "ktv:(key@ timestamp value%)...",
      "Adds samples to existing series.",
    ],
    [
      writes("ts.incrby", -3, changeBy(1), { rewrite: rewriteChangeBy }),
      `key@ addend% ${INCREMENT_OPTIONS}`,
      "Adds to the newest value.",
    ],
    [
      writes("ts.decrby", -3, changeBy(-1), { rewrite: rewriteChangeBy }),
      `key@ subtrahend% ${INCREMENT_OPTIONS}`,
      "Subtracts from the newest value.",
    ],
    [
      writes("ts.del", 4, del, { denyOom: false }),
      "key@ fromTimestamp toTimestamp",
      "Deletes the samples of a range.",
      { since: "1.6.0" },
    ],
    [
      writes("ts.createrule", -5, createRule, RULE_TRAITS),
      `sourceKey@ destKey@ AGGREGATION aggregator:<${REDUCERS}|FIRST|LAST|TWA> ` +
      "bucketDuration# [alignTimestamp#]",
      "Creates a compaction rule.",
    ],
    [
      writes("ts.deleterule", 3, deleteRule, RULE_TRAITS),
      "sourceKey@ destKey@",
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
    [
      queryCommand("ts.range", -4, rangeQuery(/* isReverse */ false), isLong),
      `key@ ${RANGE} ${AGGREGATION}`,
      "Returns a range.",
    ],
    [
      queryCommand("ts.revrange", -4, rangeQuery(/* isReverse */ true), isLong),
      `key@ ${RANGE} ${AGGREGATION}`,
      "Returns a range, newest first.",
      { since: "1.4.0" },
    ],
    [
      labelQueryCommand("ts.mrange", -4, manyRanges(/* isReverse */ false)),
      MRANGE_SYNTAX,
      "Returns a range of each matching series.",
    ],
    [
      labelQueryCommand("ts.mrevrange", -4, manyRanges(/* isReverse */ true)),
      MRANGE_SYNTAX,
      "Returns a range of each matching series, newest first.",
      { since: "1.4.0" },
    ],
    [
      labelQueryCommand("ts.mget", -3, mget),
      `[LATEST] ${LABEL_SELECTION} FILTER filterExpr...`,
      "Returns the newest sample of each matching series.",
    ],
    [
      labelQueryCommand("ts.queryindex", -2, queryIndex),
      "filterExpr...",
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
  rebuild,
  addPart,
  memoryBytes: (series) => series.elementBytes,
  onRenamed: renameInRules,
  onCopied: dropRules,
};
