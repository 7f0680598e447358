/** The commands that read elements by their indexes. */

import { lowerAscii } from "../../base/byte_text.ts";
import type { Bytes } from "../../base/bytes.ts";
import { addUint64, toUint64, type Uint64 } from "../../base/int64.ts";
import {
  MapReply,
  NO_SUCH_KEY,
  NOT_INTEGER,
  type Reply,
  SYNTAX_ERROR,
  wrongArity,
} from "../../resp/reply.ts";
import type { PagedArray } from "../../storage/arrays/array.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import { fail } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import { globMatches } from "../glob.ts";
import { shortDoubleReply } from "../numbers/double.ts";
import { OptionParser } from "../option_parser.ts";
import { optionName, parseOffset } from "../parse.ts";
import { nextIndex } from "./change.ts";
import {
  arrayAt,
  ascending,
  INDEX_MAX,
  indexesBackwards,
  indexReply,
  parseIndex,
  previousIndex,
} from "./indexes.ts";
import { Regex } from "./regex.ts";

const RANGE_ITEMS_MAX = 1_000_000;
/** The memory that is charged for a pair `[index, value]` in a reply, besides the value. */
const PAIR_BYTES = 32;

function valueAt(context: DataContext, array: PagedArray | undefined, index: Uint64): Reply {
  const value = array?.get(index) ?? null;
  context.chargeReply(value?.length ?? 0);
  return value;
}

/** ARMGET key index [index ...] */
export function armget(context: DataContext, argv: readonly Bytes[]): Reply[] {
  const array = arrayAt(context, argv[1]);
  const indexes = argv.slice(2).map((text) => parseIndex(text));
  return indexes.map((index) => valueAt(context, array, index));
}

/** ARGET key index */
export function arget(context: DataContext, argv: readonly Bytes[]): Reply {
  return armget(context, argv)[0];
}

/** ARLEN key */
export function arlen(context: DataContext, argv: readonly Bytes[]): Reply {
  return indexReply(context, arrayAt(context, argv[1])?.length ?? 0);
}

/** ARGETRANGE key start end */
export function argetrange(context: DataContext, argv: readonly Bytes[]): Reply {
  const start = parseIndex(argv[2]);
  const end = parseIndex(argv[3]);
  const array = arrayAt(context, argv[1]);
  const [low, high] = ascending(start, end);
  const offsetOf = (index: Uint64) =>
    typeof index === "number" ? index - Number(low) : Number(index - BigInt(low));
  const count = offsetOf(high) + 1;
  if (count > RANGE_ITEMS_MAX) fail(`range exceeds maximum of ${RANGE_ITEMS_MAX} items`);
  // Gaps cost too: each takes a slot of 8 bytes in `values`, and a little work to fill it.
  context.chargeReply(count * 8);
  context.ops.work.spend(count / 8);
  const values = new Array<Reply>(count).fill(null);
  for (const [index, value] of array?.elements(low, high) ?? []) {
    context.chargeReply(value.length);
    values[offsetOf(index)] = value;
  }
  return start > end ? values.reverse() : values;
}

function parseLimit(text: Bytes): number {
  const limit = parseOffset(text) ?? fail(NOT_INTEGER);
  return limit > 0 ? limit : fail("LIMIT must be positive");
}

/** ARSCAN key start end [LIMIT limit] */
export function arscan(context: DataContext, argv: readonly Bytes[]): Reply {
  const start = parseIndex(argv[2]);
  const end = parseIndex(argv[3]);
  if (argv.length !== 4 && argv.length !== 6) return wrongArity("arscan");
  if (argv.length === 6 && optionName(argv[4]) !== "limit") return SYNTAX_ERROR;
  const limit = argv.length === 6 ? parseLimit(argv[5]) : Infinity;
  const found: Reply[] = [];
  for (const [index, value] of arrayAt(context, argv[1])?.elements(start, end) ?? []) {
    context.chargeReply(value.length + PAIR_BYTES);
    found.push([indexReply(context, index), value]);
    if (found.length === limit) break;
  }
  return found;
}

/** ARNEXT key */
export function arnext(context: DataContext, argv: readonly Bytes[]): Reply {
  const array = arrayAt(context, argv[1]);
  const next = array === undefined ? 0 : nextIndex(array);
  return next > INDEX_MAX ? null : indexReply(context, next);
}

/** ARLASTITEMS key count [REV] */
export function arlastitems(context: DataContext, argv: readonly Bytes[]): Reply {
  const count = parseOffset(argv[2]) ?? fail("invalid COUNT");
  if (count <= 0) return [];
  if (argv.length > 4) return wrongArity("arlastitems");
  if (argv.length === 4 && optionName(argv[3]) !== "rev") return SYNTAX_ERROR;
  const array = arrayAt(context, argv[1]);
  if (array === undefined) return [];
  const { length, insertedAt, size } = array;
  const values: Reply[] = [];
  for (const index of indexesBackwards(insertedAt ?? previousIndex(length), length)) {
    values.push(valueAt(context, array, index));
    if (values.length === Math.min(count, size)) break;
  }
  return argv.length === 4 ? values : values.reverse();
}

/** Redis stores an array in slices of consecutive indexes. A directory block has this many. */
const BLOCK_SLICES = 2048n;

/** Rounds `value` up to a power of two that is not below `least`, itself a power of two. */
function ceilPowerOfTwo(value: number, least: number): number {
  while (least < value) least *= 2;
  return least;
}

/** ARINFO key [FULL]. Balsa has no slices: it reports those that Redis would build for the array. */
export function arinfo(context: DataContext, argv: readonly Bytes[]): Reply {
  const isFull = argv.length === 3 && optionName(argv[2]) === "full";
  if (argv.length > 2 && !isFull) return SYNTAX_ERROR;
  const array = arrayAt(context, argv[1]);
  if (array === undefined) return NO_SUCH_KEY;
  const sliceSize = context.setting("array-slice-size", 4096);
  const sparseMax = context.setting("array-sparse-kmax", 10);
  const sums = { dense: 0, denseSize: 0, denseCount: 0, sparse: 0, sparseSize: 0, blocks: 0 };
  // Start in block -1, so that the first slice opens a block. Each iteration visits one slice.
  let lastSlice = -BLOCK_SLICES;
  for (let from: Uint64 = 0; from <= INDEX_MAX;) {
    const [element] = array.elements(from, INDEX_MAX);
    if (element === undefined) break;
    const [first] = element;
    const slice = BigInt(first) / BigInt(sliceSize);
    if (slice / BLOCK_SLICES !== lastSlice / BLOCK_SLICES) sums.blocks++;
    lastSlice = slice;
    const end = toUint64((slice + 1n) * BigInt(sliceSize) - 1n);
    const count = array.countIn(first, end);
    context.ops.work.spend(32);
    if (count > sparseMax) {
      const [[last]] = array.elements(end, first);
      sums.dense++;
      sums.denseCount += count;
      sums.denseSize += ceilPowerOfTwo(Number(BigInt(last) - BigInt(first)) + 1, 8);
    } else {
      sums.sparse++;
      sums.sparseSize += Math.min(ceilPowerOfTwo(count, 4), sparseMax);
    }
    if (end > INDEX_MAX) break;
    from = addUint64(end, 1);
  }
  const isFlat = lastSlice < BLOCK_SLICES;
  const next = nextIndex(array);
  const ratio = (sum: number, count: number) => shortDoubleReply(sum / (count || 1));
  return new MapReply(Object.entries<Reply>({
    "count": array.size,
    "len": indexReply(context, array.length),
    "next-insert-index": next > INDEX_MAX ? 0 : indexReply(context, next),
    "slices": sums.dense + sums.sparse,
    "directory-size": isFlat
      ? ceilPowerOfTwo(Number(lastSlice) + 1, 1)
      : ceilPowerOfTwo(sums.blocks, 4),
    "super-dir-entries": isFlat ? 0 : sums.blocks,
    "slice-size": sliceSize,
    ...isFull && {
      "dense-slices": sums.dense,
      "sparse-slices": sums.sparse,
      "avg-dense-size": ratio(sums.denseSize, sums.dense),
      "avg-dense-fill": ratio(sums.denseCount, sums.denseSize),
      "avg-sparse-size": ratio(sums.sparseSize, sums.sparse),
    },
  }));
}

const PREDICATES_MAX = 250;
const REGEX_BYTES_MAX = 2048;
/** The approximate memory of a compiled pattern, per byte of its source. */
const REGEX_MEMORY_PER_BYTE = 400;

/**
 * Tests a value. `folded` is the value in lower case if case is ignored, and otherwise the value.
 */
type Test = (value: Bytes, folded: Bytes) => boolean;

function testOf(kind: string, text: Bytes, ignoresCase: boolean, work: WorkMeter): Test {
  if (kind === "re") {
    if (text === "") fail("regular expression is empty");
    const regex = new Regex(text, ignoresCase, work);
    return (value) => regex.matches(value);
  }
  const wanted = ignoresCase ? lowerAscii(text) : text;
  if (kind === "exact") return (_, folded) => folded === wanted;
  if (kind === "match") return (_, folded) => folded.includes(wanted);
  return (_, folded) => globMatches(wanted, folded, work);
}

function parseBound(text: Bytes): Uint64 | "+" {
  if (text === "+") return text;
  return text === "-" ? 0 : parseIndex(text);
}

/** ARGREP key start end predicate [predicate ...] [AND | OR] [LIMIT limit] [WITHVALUES] [NOCASE] */
export function argrep(context: DataContext, argv: readonly Bytes[]): Reply {
  const bounds = [parseBound(argv[2]), parseBound(argv[3])];
  const predicates: (readonly [kind: string, text: Bytes])[] = [];
  let needsAll = false;
  let withValues = false;
  let ignoresCase = false;
  let limit = Infinity;
  for (const parser = new OptionParser(argv, 4); !parser.isDone;) {
    const { name } = parser;
    if (parser.accept("and")) needsAll = true;
    else if (parser.accept("or")) needsAll = false;
    else if (parser.accept("withvalues")) withValues = true;
    else if (parser.accept("nocase")) ignoresCase = true;
    else if (parser.accept("limit", 1)) limit = parseLimit(parser.take());
    else if (/^(exact|match|glob|re)$/.test(name) && parser.accept(name, 1)) {
      const text = parser.take();
      predicates.push([name, text]);
      if (predicates.length > PREDICATES_MAX) {
        fail(`too many predicates, maximum is ${PREDICATES_MAX}`);
      }
      if (name !== "re") continue;
      if (text.length > REGEX_BYTES_MAX) {
        fail(`regular expression is too long, maximum is ${REGEX_BYTES_MAX} bytes`);
      }
      context.chargeReply(text.length * REGEX_MEMORY_PER_BYTE);
    } else return SYNTAX_ERROR;
  }
  if (predicates.length === 0) return SYNTAX_ERROR;
  const { work } = context.ops;
  const tests = predicates.map(([kind, text]) => testOf(kind, text, ignoresCase, work));
  const array = arrayAt(context, argv[1]);
  if (array === undefined) return [];
  const [start, end] = bounds.map((bound) => bound === "+" ? previousIndex(array.length) : bound);
  const found: Reply[] = [];
  for (const [index, value] of array.elements(start, end)) {
    work.visitBytes(tests.length * (16 + value.length));
    const folded = ignoresCase ? lowerAscii(value) : value;
    const passes = (test: Test) => test(value, folded);
    if (!(needsAll ? tests.every(passes) : tests.some(passes))) continue;
    context.chargeReply(withValues ? value.length + PAIR_BYTES : 0);
    const position = indexReply(context, index);
    found.push(withValues ? [position, value] : position);
    if (found.length === limit) break;
  }
  return found;
}
