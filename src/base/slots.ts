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

/** Consecutive hash slots, including both ends. */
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

/** Returns an array with a 1 for each slot in the ranges. */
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

/** `name` with a hash tag that puts it into the slot of `key`, unless it is there already. */
export function inSlotOf(key: Bytes, name: Bytes): Bytes {
  const slot = keySlot(key);
  if (keySlot(name) === slot) return name;
  let tag = 0;
  while (keySlot(`${tag}`) !== slot) tag++;
  // Only the first brace counts. A tag at the end keeps the name within a user's key patterns.
  return name.includes("{") ? `{${tag}}${name}` : `${name}{${tag}}`;
}
