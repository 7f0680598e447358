import type { Bytes } from "./bytes.ts";

export const SLOTS = 16_384;
const POLYNOMIAL = 0x1021;

const CRC16_TABLE: readonly number[] = Array.from({ length: 256 }, (_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000) === 0 ? crc << 1 : (crc << 1) ^ POLYNOMIAL;
  return crc & 0xffff;
});

/** The hash slot of a key in Redis Cluster: CRC16 (XMODEM) of the key, or of its `{hash tag}`. */
export function keySlot(key: Bytes): number {
  const open = key.indexOf("{");
  const close = open < 0 ? -1 : key.indexOf("}", open + 1);
  const hashed = close > open + 1 ? key.slice(open + 1, close) : key;
  let crc = 0;
  for (let i = 0; i < hashed.length; i++) {
    crc = ((crc << 8) & 0xffff) ^ CRC16_TABLE[((crc >> 8) ^ hashed.charCodeAt(i)) & 0xff];
  }
  return crc % SLOTS;
}

/** Consecutive slots, including both ends. */
export type SlotRange = readonly [first: number, last: number];

export function hasSlot(ranges: readonly SlotRange[], slot: number): boolean {
  return ranges.some(([first, last]) => first <= slot && slot <= last);
}

export function overlap(a: readonly SlotRange[], b: readonly SlotRange[]): boolean {
  return a.some(([first, last]) => b.some(([from, to]) => from <= last && first <= to));
}

export function countSlots(ranges: readonly SlotRange[]): number {
  return ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0);
}

/** The same slots as ascending ranges that do not touch each other. */
export function merged(ranges: readonly SlotRange[]): SlotRange[] {
  const result: [first: number, last: number][] = [];
  for (const [first, last] of ranges.toSorted(([a], [b]) => a - b)) {
    const previous = result.at(-1);
    if (previous === undefined || first > previous[1] + 1) result.push([first, last]);
    else previous[1] = Math.max(previous[1], last);
  }
  return result;
}

/** The slots of `ranges` that are not in `removed`, merged. */
export function difference(
  ranges: readonly SlotRange[],
  removed: readonly SlotRange[],
): SlotRange[] {
  const holes = merged(removed);
  const result: SlotRange[] = [];
  let at = 0;
  for (const [first, last] of merged(ranges)) {
    let next = first;
    for (; at < holes.length && holes[at][0] <= last; at++) {
      const [from, to] = holes[at];
      if (from > next) result.push([next, from - 1]);
      next = Math.max(next, to + 1);
      // The hole may also cover the start of the next range.
      if (to > last) break;
    }
    if (next <= last) result.push([next, last]);
  }
  return result;
}

/** The slots that are in both `a` and `b`, merged. */
export function intersection(a: readonly SlotRange[], b: readonly SlotRange[]): SlotRange[] {
  return difference(a, difference(a, b));
}

/** The position of the range with a slot, or else of a neighbour, among ascending ranges. */
export function rangeIndexOf(
  ranges: readonly (readonly [first: number, last: number, ...unknown[]])[],
  slot: number,
): number {
  let low = 0;
  let high = ranges.length - 1;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (ranges[middle][1] < slot) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Like `hasSlot`, for many lookups in many ranges. */
export function slotTest(ranges: readonly SlotRange[]): (slot: number) => boolean {
  const sorted = merged(ranges);
  return (slot) => {
    const range = sorted[rangeIndexOf(sorted, slot)];
    return range !== undefined && range[0] <= slot && slot <= range[1];
  };
}

/** Returns an array with a 1 for each hash slot in the ranges. */
export function slotMask(ranges: readonly SlotRange[]): Uint8Array {
  const mask = new Uint8Array(SLOTS);
  for (const [first, last] of ranges) mask.fill(1, first, last + 1);
  return mask;
}

/** The inverse of `slotMask`: ascending ranges that do not touch each other. */
export function rangesOf(mask: Uint8Array): SlotRange[] {
  const ranges: SlotRange[] = [];
  for (let first = mask.indexOf(1); first >= 0;) {
    const end = mask.indexOf(0, first);
    ranges.push([first, end < 0 ? SLOTS - 1 : end - 1]);
    first = end < 0 ? -1 : mask.indexOf(1, end);
  }
  return ranges;
}

/** As CLUSTER NODES lists slots: "0-99 200". */
export function formatRanges(ranges: readonly SlotRange[]): string {
  return ranges.map(([first, last]) => first === last ? `${first}` : `${first}-${last}`).join(" ");
}

/** The text of a hash tag that has this slot. */
export function tagOfSlot(slot: number): Bytes {
  let tag = 0;
  while (keySlot(`${tag}`) !== slot) tag++;
  return `${tag}`;
}

/** `name` with a hash tag that puts it into the slot of `key`, unless it is there already. */
export function inSlotOf(key: Bytes, name: Bytes): Bytes {
  const slot = keySlot(key);
  if (keySlot(name) === slot) return name;
  const tag = tagOfSlot(slot);
  // Only the first brace counts. A tag at the end keeps the name within a user's key patterns.
  return name.includes("{") ? `{${tag}}${name}` : `${name}{${tag}}`;
}
