import type { Bytes } from "../../base/bytes.ts";
import { assertStored } from "../errors.ts";

/*
 * Lookups and changes in the packed form of a hash or a set (see `pack`), as Redis has them in a
 * listpack. `width` is the number of strings of an element, and `size` the number of elements.
 */

/** Up to so many strings and bytes, searching and copying all is faster than objects are. */
const STRINGS_MAX = 48;
const BYTES_MAX = 2048;

const ZERO = 48;

/** What the last `findPacked` has found, as indexes in the packed form. */
const found = {
  /** The first string. */
  start: 0,
  /** The element's value, and where its end is written. */
  from: 0,
  to: 0,
  endAt: 0,
  /** The number of strings before that value. */
  string: 0,
  /** The number after those of the element; the places, if there is no such element. */
  nextAt: 0,
  /** What `flat` has read. It is kept so that no compiler removes the read. */
  first: 0,
};

/** Whether so many strings of this size stay packed in memory. */
export function staysPacked(strings: number, bytes: number): boolean {
  return strings <= STRINGS_MAX && bytes <= BYTES_MAX;
}

/** Whether there is an element with this name. The other functions refer to the last call. */
export function findPacked(packed: Bytes, width: 1 | 2, size: number, name: Bytes): boolean {
  const start = found.start = packed.indexOf("]") + 1;
  found.nextAt = 1;
  let from = start;
  let isFound = false;
  for (let string = 0; string < width * size; string++) {
    const endAt = found.nextAt;
    const end = nextEnd(packed);
    const to = start + end;
    const isName = width === 1 || (string & 1) === 0;
    if (isName) isFound = to - from === name.length && isAt(packed, from, name);
    if (isFound && (width === 1 || !isName)) {
      found.from = from;
      found.to = to;
      found.endAt = endAt;
      found.string = string;
      break;
    }
    from = to;
  }
  const isWhole = isFound ? found.to <= packed.length : from === packed.length;
  assertStored(isWhole, "all elements are packed");
  return isFound;
}

/** Reads the end of a string at `found.nextAt`, and moves on to the next number. */
function nextEnd(packed: Bytes): number {
  let at = found.nextAt;
  let end = 0;
  for (let code = packed.charCodeAt(at++); code >= ZERO; code = packed.charCodeAt(at++)) {
    end = end * 10 + code - ZERO;
  }
  found.nextAt = at;
  return end;
}

/** Names often begin alike, so their ends are compared first. */
function isAt(packed: Bytes, from: number, name: Bytes): boolean {
  for (let at = name.length - 1; at >= 0; at--) {
    if (packed.charCodeAt(from + at) !== name.charCodeAt(at)) return false;
  }
  return true;
}

/** All `count` strings, in their order. */
export function packedStrings(packed: Bytes, count: number): Bytes[] {
  const start = packed.indexOf("]") + 1;
  const strings: Bytes[] = [];
  let from = start;
  for (found.nextAt = 1; strings.length < count;) {
    const end = nextEnd(packed);
    strings.push(packed.slice(from, start + end));
    from = start + end;
  }
  assertStored(from === packed.length, "all elements are packed");
  return strings;
}

/** The value of the field that was found. */
export function foundValue(packed: Bytes): Bytes {
  return packed.slice(found.from, found.to);
}

/** The length of that value. */
export function foundLength(): number {
  return found.to - found.from;
}

/** The hash with another value in the field that was found. */
export function withValue(packed: Bytes, size: number, value: Bytes): Bytes {
  const { from, to, endAt } = found;
  const longer = value.length - (to - from);
  if (longer === 0) return flat(packed.slice(0, from) + value + packed.slice(to));
  let ends = packed.slice(0, endAt);
  found.nextAt = endAt;
  for (let string = found.string; string < 2 * size; string++) {
    ends += nextEnd(packed) + longer + ",";
  }
  return flat(ends + packed.slice(found.nextAt, from) + value + packed.slice(to));
}

/** The collection with the element that was not found as its last one. `packed` "": no others. */
export function withElement(packed: Bytes, name: Bytes, value: Bytes | undefined): Bytes {
  const nameEnd = packed === "" ? name.length : packed.length - found.start + name.length;
  const ends = value === undefined ? nameEnd + "," : `${nameEnd},${nameEnd + value.length},`;
  const strings = value === undefined ? name : name + value;
  if (packed === "") return flat(`[${ends}1]${strings}`);
  const { start, nextAt } = found;
  const lastAt = packed.lastIndexOf(",", start - 1) + 1;
  // Places with gaps are all listed.
  const rest = lastAt === nextAt
    ? packed.slice(nextAt)
    : `${packed.slice(nextAt, start - 1)},${Number(packed.slice(lastAt, start - 1)) + 1}` +
      packed.slice(start - 1);
  return flat(packed.slice(0, nextAt) + ends + rest + strings);
}

/** Joins the parts of a string now: as long as they are apart, they keep its former versions. */
function flat(text: Bytes): Bytes {
  found.first = text.charCodeAt(0);
  return text;
}
