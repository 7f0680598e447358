/** The commands that create series, and add and delete samples. */

import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, OK, type Reply, wrongArity } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { type PagedSeries, TIME_SERIES } from "../../storage/time_series/series.ts";
import type { DataContext } from "../data_context.ts";
import { parseDouble } from "../numbers/double.ts";
import type { Rewrite } from "../rewrite.ts";
import {
  DEFAULT_SETTINGS,
  Options,
  parseBounds,
  parseLabels,
  parsePolicy,
  parseSettings,
  parseTime,
  parseValue,
  POLICIES,
  type Policy,
  refuse,
  tsError,
} from "./arguments.ts";
import { bucketStart } from "./bucket.ts";
import { existingSeries, OTHER_TYPE } from "./reading.ts";
import { compactAppended, recompact, rulesOf } from "./rules.ts";

const NOT_SERIES = tsError("the key is not a TSDB key");
const INVALID_VALUE = tsError("invalid value");
const TOO_OLD = tsError("Timestamp is older than retention");
const BLOCKED = tsError(
  "Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode, or " +
    "either current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM",
);
const LAST_POLICY = POLICIES.indexOf("last");

/** Creates the series of a key that does not exist. */
function createSeries(context: DataContext, key: Bytes, options: Options): PagedSeries {
  const labels = parseLabels(options) ?? [];
  const settings = { ...DEFAULT_SETTINGS, ...parseSettings(options) };
  const series = context.edit(key, TIME_SERIES) as PagedSeries;
  series.create(settings, labels);
  return series;
}

/** TS.CREATE key [option ...] [LABELS name value ...] */
export function create(context: DataContext, argv: readonly Bytes[]): Reply {
  if (context.find(argv[1]) !== undefined) return tsError("key already exists");
  createSeries(context, argv[1], new Options(argv, 2));
  context.notify("module", "ts.create", argv[1]);
  return OK;
}

/** TS.ALTER key [option ...] [LABELS name value ...] */
export function alter(context: DataContext, argv: readonly Bytes[]): Reply {
  const options = new Options(argv, 2);
  const labels = parseLabels(options);
  const settings = parseSettings(options);
  delete settings.isCompressed;
  existingSeries(context, argv[1]).alter(settings, labels);
  context.notify("module", "ts.alter", argv[1]);
  return OK;
}

/** The value to store for a duplicate timestamp; undefined if the policy rejects the duplicate. */
function resolveDuplicate(policy: Policy, oldValue: number, value: number): number | undefined {
  const wasNan = Number.isNaN(oldValue);
  const isNan = Number.isNaN(value);
  if (policy === "first") return wasNan ? value : oldValue;
  if (policy === "last") return isNan ? oldValue : value;
  if (policy === "block" || wasNan !== isNan) return undefined;
  if (policy === "sum") return oldValue + value;
  const replaces = policy === "min" ? value < oldValue : value > oldValue;
  return replaces ? value : oldValue;
}

/**
 * Adds a sample, and updates the compactions. Returns the sample's time, or the time of the last
 * sample if IGNORE has dropped the new one.
 */
function addSample(
  context: DataContext,
  series: PagedSeries,
  time: number,
  value: number,
  policy = series.settings.policy,
): number | ErrorReply {
  const { lastTime, isEmpty, settings } = series;
  if (time < series.oldestKeptTime) return TOO_OLD;
  // IGNORE drops a sample that is close to the last one in time and in value. It applies only with
  // the policy LAST, and not to the destination of a compaction, which has a `source`.
  const mayIgnore = policy === LAST_POLICY &&
    (settings.policy === LAST_POLICY || context.version >= SINCE.moduleArguments);
  const isIgnored = mayIgnore && !isEmpty && time >= lastTime &&
    time - lastTime <= settings.ignoredMs &&
    Math.abs(value - series.lastValue) <= settings.ignoredChange && series.source === undefined;
  if (isIgnored) return lastTime;
  if (isEmpty || time > lastTime) {
    series.append(time, value);
    if (series.hasRules) compactAppended(context, series, { time, value });
    return time;
  }
  const resolve = (oldValue: number) => resolveDuplicate(POLICIES[policy], oldValue, value);
  if (!series.upsert(time, value, resolve)) return BLOCKED;
  if (series.hasRules) recompact(context, series, [time, time]);
  return time;
}

/** TS.ADD key timestamp value [option ...] [LABELS name value ...] */
export function add(context: DataContext, argv: readonly Bytes[]): Reply {
  const key = argv[1];
  const value = parseValue(argv[3]);
  if (value === undefined) return INVALID_VALUE;
  const time = parseTime(argv[2], context.wallMs);
  if (typeof time !== "number") return time;
  let series = context.read(key, TIME_SERIES);
  if (series instanceof ErrorReply) return NOT_SERIES;
  let policy: number | undefined;
  if (series === undefined) series = createSeries(context, key, new Options(argv, 4));
  else if (argv.length > 4) policy = parsePolicy(new Options(argv, 4), "on_duplicate");
  const reply = addSample(context, series, time, value, policy);
  if (typeof reply === "number") context.notify("module", "ts.add", key);
  return reply;
}

/** TS.MADD key timestamp value [key timestamp value ...] */
export function madd(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length % 3 !== 1) return wrongArity("ts.madd");
  const { wallMs } = context;
  const replies: Reply[] = [];
  /** Adds the samples from `at` on, as long as they are for the same key. */
  const addRun = (series: PagedSeries | undefined, at: number) => {
    for (const key = argv[at]; argv[at] === key; at += 3) {
      const time = parseTime(argv[at + 1], wallMs);
      const value = parseValue(argv[at + 2]);
      let reply: Reply = value === undefined ? INVALID_VALUE : time;
      if (typeof time === "number" && value !== undefined) {
        reply = series === undefined ? NOT_SERIES : addSample(context, series, time, value);
      }
      if (typeof reply === "number") context.notify("module", "ts.add", key);
      replies.push(reply);
    }
  };
  // Each sample has three arguments and one reply, so the replies tell where the next run begins.
  for (let at = 1; at < argv.length; at = 1 + 3 * replies.length) {
    const series = context.read(argv[at], TIME_SERIES);
    if (series === undefined || series instanceof ErrorReply) addRun(undefined, at);
    else series.batch(() => addRun(series, at));
  }
  return replies;
}

/** TS.INCRBY and TS.DECRBY key amount [TIMESTAMP timestamp] [option ...] [LABELS name value ...] */
export function changeBy(sign: 1 | -1): (context: DataContext, argv: readonly Bytes[]) => Reply {
  return (context, argv) => {
    const existing = context.read(argv[1], TIME_SERIES);
    if (existing instanceof ErrorReply) return OTHER_TYPE;
    // Redis accepts more number formats here than for a sample.
    const isLenient = context.version >= SINCE.moduleArguments;
    const amount = parseValue(argv[2]) ?? (isLenient ? parseDouble(argv[2]) : undefined) ?? NaN;
    if (Number.isNaN(amount)) return tsError("invalid increase/decrease value");
    const options = new Options(argv, 3);
    const [text] = options.argumentsAfter("timestamp", 1, "invalid timestamp") ?? ["*"];
    const time = parseTime(text, context.wallMs);
    if (typeof time !== "number") return time;
    const series = existing ?? createSeries(context, argv[1], options);
    if (time < series.lastTime) {
      return new ErrorReply(
        "TSDB: timestamp must be equal to or higher than the maximum existing timestamp",
      );
    }
    if (Number.isNaN(series.lastValue)) return tsError("cannot increment/decrement NaN value");
    const reply = addSample(context, series, time, series.lastValue + sign * amount, LAST_POLICY);
    context.notify("module", sign > 0 ? "ts.incrby" : "ts.decrby", argv[1]);
    return reply;
  };
}

/** TS.DEL key fromTimestamp toTimestamp */
export function del(context: DataContext, argv: readonly Bytes[]): Reply {
  const [from, to] = parseBounds(argv[2], argv[3]);
  const series = existingSeries(context, argv[1]);
  const { oldestKeptTime } = series;
  const reachesExpiredBucket = oldestKeptTime > 0 &&
    rulesOf(context, series).some((rule) => bucketStart(rule, from) < oldestKeptTime);
  if (reachesExpiredBucket) {
    refuse(
      "When a series has compactions, deleting samples or compaction buckets beyond the series " +
        "retention period is not possible",
    );
  }
  const deleted = series.deleteRange(from, to);
  if (deleted > 0 && series.hasRules) recompact(context, series, [from, to]);
  context.notify("module", "ts.del", argv[1]);
  return deleted;
}

/** Replicas receive the time that "*" had in the log. */
export const rewriteAdd: Rewrite = (argv, _reply, { wallMs }) => {
  const isMadd = argv[0].toLowerCase() === "ts.madd";
  const isTime = (at: number) => isMadd ? at % 3 === 2 : at === 2;
  return [argv.map((arg, at) => arg === "*" && isTime(at) ? String(Math.floor(wallMs)) : arg)];
};

export const rewriteChangeBy: Rewrite = (argv, _reply, { wallMs }) => {
  const now = String(Math.floor(wallMs));
  const at = new Options(argv, 3).indexOf("timestamp");
  if (at < 0) return [argv.toSpliced(3, 0, "TIMESTAMP", now)];
  return [argv[at + 1] === "*" ? argv.with(at + 1, now) : argv];
};
