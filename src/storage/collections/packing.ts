import type { Bytes } from "../../base/bytes.ts";
import { assertStored } from "../errors.ts";
import type { ElementRow } from "./element_tables.ts";
import { GAP } from "../lists/list_chunk.ts";
import type { KeyType } from "../types.ts";

/** The types whose small collections are in the rows of their keys. */
export type PackedType = "hash" | "set" | "list" | "zset";

/** How many strings an element has: a name with a value or a score, or only one of them. */
function stringsOf(type: PackedType): 1 | 2 {
  return type === "hash" || type === "zset" ? 2 : 1;
}

/** A collection with more strings or bytes of them has a row for each element. */
export interface PackedLimits {
  readonly strings: number;
  readonly bytes: number;
}

/** The limits for what commands change. */
export const PACKED_LIMITS: PackedLimits = { strings: 512, bytes: 8 * 1024 };

export function isPackedType(type: KeyType): type is PackedType {
  return type === "hash" || type === "set" || type === "list" || type === "zset";
}

/** Whether so many elements are few enough to be packed. `bytes`: the size of their strings. */
export function fitsPacked(
  type: PackedType,
  size: number,
  bytes: number,
  limits = PACKED_LIMITS,
): boolean {
  return size * stringsOf(type) <= limits.strings && bytes <= limits.bytes;
}

/**
 * All elements as one byte string: the ends of their strings and their places as JSON, and then the
 * strings. Elements are sorted by place.
 *
 * A hash with `name` = Ada and `born` = 1815 is `[4,7,11,15,1]nameAdaborn1815`: the first place is 1.
 * Usual places have the same distance, so the first one is enough; otherwise all of them follow.
 */
export function pack(type: PackedType, rows: readonly ElementRow[]): Bytes {
  const isList = type === "list";
  const step = stepOf(type);
  const first = placeOf(type, rows[0]);
  let [ends, strings, end, isEven] = ["", "", 0, true];
  for (let at = 0; at < rows.length; at++) {
    const row = rows[at];
    const name = row[isList ? 1 : 0] as Bytes;
    end += name.length;
    ends += end + ",";
    strings += name;
    if (stringsOf(type) === 2) {
      const value = String(row[2]);
      end += value.length;
      ends += end + ",";
      strings += value;
    }
    if (placeOf(type, row) !== first + at * step) isEven = false;
  }
  const places = isEven ? first : rows.map((row) => placeOf(type, row)).join();
  return `[${ends}${places}]${strings}`;
}

/** The rows of `size` packed elements, sorted by place. */
export function unpack(type: PackedType, size: number, packed: Bytes): ElementRow[] {
  const width = stringsOf(type);
  const step = stepOf(type);
  const start = packed.indexOf("]") + 1;
  const numbers = packed.slice(1, start - 1).split(",");
  const count = width * size;
  const isEven = numbers.length === count + 1;
  const isWhole = isEven || numbers.length === count + size;
  assertStored(
    isWhole && start + Number(numbers[count - 1]) === packed.length,
    "all elements are packed",
  );
  const rows: ElementRow[] = [];
  let from = start;
  const next = (at: number) => {
    const to = start + Number(numbers[at]);
    const string = packed.slice(from, to);
    from = to;
    return string;
  };
  for (let at = 0; at < size; at++) {
    const place = isEven ? Number(numbers[count]) + at * step : Number(numbers[count + at]);
    const name = next(width * at);
    if (type === "set") rows.push([name, place]);
    else if (type === "list") rows.push([place, name]);
    else if (type === "hash") rows.push([name, place, next(2 * at + 1), null]);
    // A score of an import may be -0.
    else rows.push([name, place, Number(next(2 * at + 1)) || 0]);
  }
  return rows;
}

/** The usual distance between places. */
function stepOf(type: PackedType): number {
  return type === "list" ? GAP : 1;
}

function placeOf(type: PackedType, row: ElementRow): number {
  return row[type === "list" ? 0 : 1] as number;
}
