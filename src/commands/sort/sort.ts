import type { Bytes } from "../../base/bytes.ts";
import {
  identityOrder,
  itemsAt,
  orderNumbers,
  orderTexts,
  type TextOrder,
} from "../../base/order.ts";
import {
  err,
  ErrorReply,
  NOT_INTEGER,
  type Reply,
  SYNTAX_ERROR,
  WRONG_TYPE,
} from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { estimate } from "../../storage/meters/estimates.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { FIRST_KEY, readCommand, writeCommand } from "../define.ts";
import { type FoundKey, sourceAndTarget } from "../found_key.ts";
import { findField } from "../hashes/living_field.ts";
import { storeList } from "../lists/elements.ts";
import { parseDigits, parseDouble } from "../numbers/double.ts";
import { OptionParser } from "../option_parser.ts";
import { cString, parseOffset } from "../parse.ts";
import { type Commands, hasArgument } from "../rewrite.ts";
import { membersOf } from "../sets/members.ts";

/** Smaller doubles have reduced precision, and C's strtod reports them as out of range. */
const NORMAL_MIN = 2 ** -1022;

/**
 * Returns the value of a BY or GET pattern of SORT for an element. The element replaces the star,
 * and the result names a string or a hash field (`key->field`). The pattern `#` gives the element
 * itself. Returns null when there is no such value.
 */
function lookUp(context: DataContext, pattern: Bytes, element: Bytes): Bytes | null {
  const patternToNul = cString(pattern);
  if (patternToNul === "#") return element;
  const star = patternToNul.indexOf("*");
  if (star < 0) return null;
  const arrow = patternToNul.indexOf("->", star + 1);
  const isField = arrow >= 0 && arrow + 2 < patternToNul.length;
  const key = pattern.slice(0, star) + element +
    pattern.slice(star + 1, isField ? arrow : undefined);
  if (isField) return fieldOf(context, key, pattern.slice(arrow + 2));
  const record = context.find(key);
  return record?.type === "string" ? record.value : null;
}

function fieldOf(context: DataContext, key: Bytes, field: Bytes): Bytes | null {
  const hash = context.read(key, "hash");
  if (hash instanceof ErrorReply) return null;
  return findField(context, hash, field)?.value ?? null;
}

/** Parses the number to sort an element by. Undefined when it is not a number. */
function weightOf({ version, isFromSource }: DataContext, text: Bytes): number | undefined {
  if (version < SINCE.redis88Arguments) return weightOfRedis7(text);
  // A replication source may be Redis 7, which accepts more forms.
  return parseDouble(text) ?? (isFromSource ? weightOfRedis7(text) : undefined);
}

/**
 * Parses a weight as strtod does. The whole C string must be a number, and an empty one is 0.
 * Undefined when it is not a number or is out of a double's range.
 */
function weightOfRedis7(text: Bytes): number | undefined {
  const digitsValue = parseDigits(text);
  if (digitsValue !== undefined) return digitsValue;
  const line = cString(text);
  if (line === "") return 0;
  const value = parseDouble(line.replace(/^[ \t-\r]+/, ""));
  if (value === undefined || (value !== 0 && Math.abs(value) < NORMAL_MIN)) return undefined;
  return value;
}

/** The work units to sort one element among many. */
const SORT_UNITS = 4;
/** The work units to look up the value of a BY or GET pattern for one element. */
const LOOKUP_UNITS = 16;

const NOT_DOUBLE = err("One or more scores can't be converted into double");

interface Options {
  /** The pattern for the sort keys; undefined: sort by the elements themselves. */
  by: Bytes | undefined;
  /** Whether BY has a pattern without a star, which means: do not sort. */
  unsorted: boolean;
  gets: Bytes[];
  descending: boolean;
  alpha: boolean;
  offset: number;
  /** Negative: no limit. */
  count: number;
  store: Bytes | undefined;
}

function parseOptions(argv: readonly Bytes[], canStore: boolean): Options | ErrorReply {
  const options: Options = {
    by: undefined,
    unsorted: false,
    gets: [],
    descending: false,
    alpha: false,
    offset: 0,
    count: -1,
    store: undefined,
  };
  for (const parser = new OptionParser(argv, 2); !parser.isDone;) {
    if (parser.accept("asc")) options.descending = false;
    else if (parser.accept("desc")) options.descending = true;
    else if (parser.accept("alpha")) options.alpha = true;
    else if (parser.accept("limit", 2)) {
      const offset = parseOffset(parser.take());
      const count = parseOffset(parser.take());
      if (offset === undefined || count === undefined) return NOT_INTEGER;
      options.offset = Math.max(0, offset);
      options.count = count;
    } else if (canStore && parser.accept("store", 1)) options.store = parser.take();
    else if (parser.accept("get", 1)) options.gets.push(parser.take());
    else if (parser.accept("by", 1)) {
      options.by = parser.take();
      if (!cString(options.by).includes("*")) options.unsorted = true;
    } else return SYNTAX_ERROR;
  }
  return options;
}

/** The list, set or sorted set that SORT reads. */
interface Source {
  readonly size: number;
  /** All elements. Those of a set come in an order that is the same on every node. */
  readonly all: () => readonly Bytes[];
  /**
   * The elements from `start` to `stop`, inclusive, in stored order; undefined for a set, which has
   * no order.
   */
  readonly range?: (start: number, stop: number) => readonly Bytes[];
}

const EMPTY_SOURCE: Source = { size: 0, all: () => [] };

function sourceAt(context: DataContext, key: Bytes): Source | ErrorReply {
  const { type, dataBytes = 0 } = context.find(key) ?? {};
  if (type === undefined) return EMPTY_SOURCE;
  const { db, ops } = context;
  if (type === "list") {
    const list = ops.collection(db, key, "list")!;
    const range = (start: number, stop: number) => list.range(start, stop);
    return { size: list.length, all: () => range(0, list.length - 1), range };
  }
  if (type === "set") {
    const set = ops.collection(db, key, "set")!;
    const all = () => {
      // Estimate the copy of all members as twice the stored size.
      context.hold(2 * dataBytes);
      return membersOf(set);
    };
    return { size: set.size, all };
  }
  if (type !== "zset") return WRONG_TYPE;
  const zset = ops.collection(db, key, "zset")!;
  const range = (start: number, stop: number) =>
    Array.from(zset.range(start, stop), ({ name }) => {
      context.hold(ITEM_BYTES + name.length);
      return name;
    });
  return { size: zset.size, all: () => range(0, zset.size - 1), range };
}

/** Returns the elements when BY has no star: in stored order, or reversed. */
function unsortedPart(source: Source, options: Options): readonly Bytes[] {
  const { size, range } = source;
  const { offset, count, descending } = options;
  const end = count < 0 ? size : Math.min(size, offset + count);
  if (offset >= end) return [];
  if (range === undefined) return source.all().slice(offset, end);
  return descending ? [...range(size - end, size - 1 - offset)].reverse() : range(offset, end - 1);
}

/** The arguments for `orderTexts`, which sorts the positions in `order` by the bytes of `texts`. */
function textOrder(
  { ops }: DataContext,
  texts: readonly Bytes[],
  order: Uint32Array,
  descending: boolean,
): TextOrder {
  return { texts, order, descending, step: (count) => ops.work.step(count) };
}

/**
 * Sorts elements by numbers, and equal numbers by the elements' bytes. Returns an error for an
 * invalid number.
 */
function sortByNumber(
  context: DataContext,
  elements: readonly Bytes[],
  { by, descending }: Options,
): readonly Bytes[] | ErrorReply {
  const weights = new Float64Array(elements.length);
  for (let at = 0; at < elements.length; at++) {
    const text = by === undefined ? elements[at] : lookUp(context, by, elements[at]);
    const weight = text === null ? 0 : weightOf(context, text);
    if (weight === undefined) return NOT_DOUBLE;
    weights[at] = weight;
  }
  const order = identityOrder(elements.length);
  const texts = textOrder(context, elements, order, descending);
  const keys = ranksOf(weights, descending);
  orderNumbers(order, keys, 0, (_, from, to) => orderTexts(texts, from, to));
  return itemsAt(elements, order);
}

/** Maps numbers to integers of the same order, equal for equal numbers. May overwrite `weights`. */
function ranksOf(weights: Float64Array, descending: boolean): Float64Array {
  let low = Infinity;
  let high = -Infinity;
  let areIntegers = true;
  for (let at = 0; at < weights.length; at++) {
    low = Math.min(low, weights[at]);
    high = Math.max(high, weights[at]);
    areIntegers &&= Number.isInteger(weights[at]);
  }
  // `orderNumbers` needs the largest rank times the number of ranks to be a safe integer.
  if (areIntegers && (high - low + 1) * weights.length < Number.MAX_SAFE_INTEGER) {
    for (let at = 0; at < weights.length; at++) {
      weights[at] = descending ? high - weights[at] : weights[at] - low;
    }
    return weights;
  }
  const ranks = new Map<number, number>();
  const sorted = weights.slice().sort();
  if (descending) sorted.reverse();
  // 0 and -0 are the same key in a Map.
  for (const weight of sorted) if (!ranks.has(weight)) ranks.set(weight, ranks.size);
  return weights.map((weight) => ranks.get(weight)!);
}

/**
 * Sorts elements by text. Only bytes before the first zero count, unless the result is stored.
 * Missing values come first.
 */
function sortByText(
  context: DataContext,
  elements: readonly Bytes[],
  { by, descending, store }: Options,
): readonly Bytes[] {
  const missing: Bytes[] = [];
  const presentIndexes: number[] = [];
  const heldPerByte = by === undefined ? 0 : estimate("sortedByte", context.version);
  const texts = elements.map((element, at) => {
    const text = by === undefined ? element : lookUp(context, by, element);
    if (text === null) {
      missing.push(element);
      return "";
    }
    presentIndexes.push(at);
    context.hold(heldPerByte * text.length);
    return store === undefined ? cString(text) : text;
  });
  const order = Uint32Array.from(presentIndexes);
  orderTexts(textOrder(context, texts, order, descending), 0, order.length);
  const sorted = itemsAt(elements, order);
  if (missing.length === 0) return sorted;
  return descending ? sorted.concat(missing) : missing.concat(sorted);
}

/** Returns the requested elements in order. */
function sortElements(
  context: DataContext,
  source: Source,
  options: Options,
): readonly Bytes[] | ErrorReply {
  let { alpha, by, unsorted } = options;
  const needsDefinedOrder = options.store !== undefined || context.isInScript;
  if (unsorted && needsDefinedOrder && source.range === undefined) {
    // With STORE or in a script, the elements of a set are always sorted, whatever BY says.
    [alpha, by, unsorted] = [true, undefined, false];
  }
  if (unsorted) return unsortedPart(source, options);
  const units = by === undefined ? SORT_UNITS : SORT_UNITS + LOOKUP_UNITS;
  context.ops.work.spend(source.size * units);
  const elements = alpha
    ? sortByText(context, source.all(), { ...options, by })
    : sortByNumber(context, source.all(), { ...options, by });
  if (elements instanceof ErrorReply) return elements;
  const { offset, count } = options;
  return offset === 0 && count < 0
    ? elements
    : elements.slice(offset, count < 0 ? undefined : offset + count);
}

/** Returns the value of a GET pattern for an element. */
function valueFor(context: DataContext, pattern: Bytes, element: Bytes): Bytes | null {
  context.ops.work.spend(LOOKUP_UNITS);
  const value = lookUp(context, pattern, element);
  if (value !== null) context.chargeReply(value.length);
  return value;
}

/**
 * SORT|SORT_RO key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC|DESC]
 * [ALPHA] [STORE destination]
 */
function sortHandler(canStore: boolean) {
  return (context: DataContext, argv: readonly Bytes[]): Reply => {
    const options = parseOptions(argv, canStore);
    if (options instanceof ErrorReply) return options;
    const source = sourceAt(context, argv[1]);
    if (source instanceof ErrorReply) return source;
    const elements = sortElements(context, source, options);
    if (elements instanceof ErrorReply) return elements;
    const { gets, store } = options;
    const values = gets.length === 0
      ? elements
      : elements.flatMap((element) => gets.map((pattern) => valueFor(context, pattern, element)));
    if (store === undefined) return values;
    const oldType = context.find(store)?.type;
    storeList(context, store, values.map((value) => value ?? ""), oldType !== undefined);
    context.notifyOverwritten(store, oldType);
    if (values.length > 0) context.notify("list", "sortstore", store);
    else if (oldType !== undefined) context.notify("generic", "del", store);
    return values.length;
  };
}

/** Whether a SORT has no STORE option, or is invalid. */
function storesNothing(argv: readonly Bytes[]): boolean {
  const options = parseOptions(argv, /* canStore */ true);
  return options instanceof ErrorReply || options.store === undefined;
}

const OPTION_ARGUMENT_COUNTS: ReadonlyMap<string, number> = new Map([
  ["limit", 2],
  ["get", 1],
  ["by", 1],
]);

/** The sorted key and the key of STORE, without the keys that BY and GET read. */
function sortKeys(argv: readonly Bytes[]): readonly FoundKey[] {
  let target: Bytes | undefined;
  for (const parser = new OptionParser(argv, 2); !parser.isDone;) {
    if (parser.accept("store", 1)) target = parser.take();
    else parser.skip(1 + (OPTION_ARGUMENT_COUNTS.get(parser.name) ?? 0));
  }
  return sourceAndTarget(argv[1], target);
}

/** Not replicated verbatim with BY and ALPHA, where equal weights have no defined order. */
function rewriteSort(argv: readonly Bytes[]): Commands | undefined {
  return hasArgument(argv, 2, /^by$/i) && hasArgument(argv, 2, /^alpha$/i) ? undefined : [argv];
}

/** The commands SORT and SORT_RO. */
export const sortCommands: readonly Command[] = [
  writeCommand("sort", -2, sortHandler(/* canStore */ true), {
    keys: FIRST_KEY,
    denyOom: true,
    copiesData: "with STORE",
    rewrite: rewriteSort,
    onlyReads: storesNothing,
    keysAndFlags: sortKeys,
  }),
  readCommand("sort_ro", -2, sortHandler(/* canStore */ false), {
    keys: FIRST_KEY,
    keysAndFlags: (argv) => sourceAndTarget(argv[1], undefined),
  }),
];
