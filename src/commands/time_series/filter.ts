/** Finds series by their labels. */

import { type Bytes, countChars } from "../../base/bytes.ts";
import { ErrorReply } from "../../resp/reply.ts";
import type { Label, PagedSeries } from "../../storage/time_series/series.ts";
import { sortInSlices } from "../search/sliced.ts";
import { COST, Outdated, type Task } from "../search/task.ts";
import { refuse } from "./arguments.ts";
import { type QueryContext, seriesAt } from "./reading.ts";
import { estimate } from "../../storage/meters/estimates.ts";

const NOT_READABLE = new ErrorReply(
  "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the " +
    "specified filter",
);
/** The number of keys that one step reads from the label index. */
const KEYS_PER_STEP = 64;
/** About the memory of a key or a label in a reply, besides its bytes. */
const NAME_BYTES = 100;
/** A filter with up to this many values is parsed immediately, without counting its memory. */
const UNCOUNTED_VALUES = 10_000;

/** `name=value`, `name=(a,b)` or their negation. Without `values`: `name=` or `name!=`. */
interface Condition {
  readonly name: Bytes;
  readonly values: readonly Bytes[] | undefined;
  /** Whether the series must have the label, with one of the values. Otherwise it must not. */
  readonly isWanted: boolean;
}

/** A parsed filter. A query calls it to get the conditions, which may count memory. */
export type Filter = (context: QueryContext) => readonly Condition[];

/** Parses a filter. A long filter is parsed lazily, once the query can count its memory. */
export function parseFilter(args: readonly Bytes[]): Filter {
  const valueCount = args.reduce((sum, arg) => sum + 1 + countChars(arg, ","), 0);
  const parsed = valueCount > UNCOUNTED_VALUES ? undefined : parseConditions(args);
  return (context) => {
    if (parsed !== undefined) return parsed;
    const bytes = estimate("seriesFilterValue", context.ops.applied.version);
    if (bytes > 0) context.hold(valueCount * bytes);
    return parseConditions(args);
  };
}

function parseConditions(args: readonly Bytes[]): Condition[] {
  const conditions = args.map(parseCondition);
  if (!conditions.some(isMatcher)) refuse("please provide at least one matcher");
  return conditions;
}

/**
 * Whether a condition names label values that a series must have, so that the index can find it.
 */
function isMatcher({ isWanted, values }: Condition): boolean {
  return isWanted && values !== undefined;
}

function parseCondition(arg: Bytes): Condition {
  const at = arg.indexOf("=");
  if (at < 0) refuse("failed parsing labels");
  const isNegated = arg[at - 1] === "!";
  const name = arg.slice(0, isNegated ? at - 1 : at);
  const text = arg.slice(at + 1);
  // `name=` selects the series without the label, and `name!=` those with it.
  if (text === "" || name === "") return { name, values: undefined, isWanted: isNegated };
  if (text[0] !== "(") return { name, values: [text], isWanted: !isNegated };
  const values = text === "()" ? [] : text.slice(1, -1).split(",");
  if (!text.endsWith(")") || values.includes("")) refuse("failed parsing labels");
  return { name, values, isWanted: !isNegated };
}

function matches(labels: readonly Label[], conditions: readonly Condition[]): boolean {
  return conditions.every(({ name, values, isWanted }) =>
    labels.some((label) => label[0] === name && (values?.includes(label[1]) ?? true)) === isWanted
  );
}

/**
 * Calls `visit` for each matching series, in the order of their keys. A series that is renamed
 * before it is visited comes last.
 */
export function* forEachMatch(
  context: QueryContext,
  filter: Filter,
  visit: (series: PagedSeries, labels: readonly Label[]) => Task<void> | void,
): Task<void> {
  const conditions = filter(context);
  const { renameQueues } = context.ops.labels;
  /** While it is in `renameQueues`, this receives the new name of each renamed series. */
  const renamedKeys: Bytes[] = [];
  /** The keys and the identities of the visited series. */
  const visited = new Set<Bytes | number>();
  function* visitAll(keys: readonly Bytes[]): Task<void> {
    for (const key of keys) {
      if (context.shouldYield(COST.small)) yield;
      const series = seriesAt(context, key);
      const labels = series?.labels() ?? [];
      if (series === undefined || !matches(labels, conditions)) continue;
      if (visited.has(series.identity)) continue;
      // This series has replaced one that is already in the result, so restart the query.
      if (visited.has(key)) throw new Outdated();
      visited.add(key).add(series.identity);
      if (!context.isVisible(key)) refuse(NOT_READABLE);
      context.hold(
        labels.reduce((sum, [name, value]) => sum + NAME_BYTES + name.length + value.length, 0),
      );
      const task = visit(series, labels);
      if (task !== undefined) yield* task;
    }
  }
  renameQueues.set(renamedKeys, context.db);
  try {
    yield* visitAll(yield* candidates(context, conditions));
    yield* visitAll(renamedKeys);
  } finally {
    renameQueues.delete(renamedKeys);
  }
}

/** The keys that the label index has for the most selective condition. */
function* candidates(context: QueryContext, conditions: readonly Condition[]): Task<Bytes[]> {
  const { ops, db } = context;
  const choices = conditions.filter(isMatcher).map(({ name, values }) => {
    const labels = values!.map((value): Label => [name, value]);
    ops.work.spend(labels.length * KEYS_PER_STEP);
    return { labels, count: labels.reduce((sum, label) => sum + ops.labels.count(db, label), 0) };
  });
  const { labels } = choices.reduce((best, choice) => choice.count < best.count ? choice : best);
  const keys = new Set(ops.labels.unindexed(db));
  for (const label of labels) {
    for (let from: Bytes | undefined = ""; from !== undefined;) {
      const page: Bytes[] = [];
      for (const key of ops.labels.keys(db, label, from, KEYS_PER_STEP)) {
        context.hold(NAME_BYTES + key.length);
        keys.add(key);
        page.push(key);
      }
      // Appending a zero byte gives the lowest name after the last key.
      from = page.length < KEYS_PER_STEP ? undefined : `${page.at(-1)}\0`;
      if (context.shouldYield(page.length)) yield;
    }
  }
  return yield* sortInSlices([...keys], (a, b) => a < b ? -1 : 1, context);
}
