import { BY_EXPIRY, FIELD_EXPIRIES } from "../collections/hash.ts";
import { packNumbers, unpackNumbers } from "../pages/numbers.ts";
import type { Position } from "../pages/tree.ts";
import { CONSUMERS, DELIVERIES, PENDING, shiftDeliveryName } from "../streams/layout.ts";
import { NEVER_ACTIVE } from "../streams/types.ts";
import type { KeyType } from "../types.ts";
import { expiryAt, timeOfDayOf, type WallOffsets } from "../wall_offsets.ts";
import type { TreeEntry } from "./raw_keys.ts";

/**
 * Converts the times in a value from one shard's log time to another's. The conversion is
 * deterministic, so converted entries can be found again. A relative expiry keeps its duration, and
 * an absolute expiry keeps its wall-clock time.
 */
export class TimeShift {
  readonly #aheadMs: number;
  readonly #sourceOffsets: () => WallOffsets;
  readonly #targetOffsets: WallOffsets;

  /** `aheadMs`: the other log time minus this one, in whole milliseconds. */
  constructor(aheadMs: number, from: () => WallOffsets, to: WallOffsets) {
    this.#aheadMs = aheadMs;
    this.#sourceOffsets = from;
    this.#targetOffsets = to;
  }

  expiry(expireAtMs: number): number {
    // Only absolute expiries have a fraction: see ../wall_offsets.ts.
    if (Math.floor(expireAtMs) === expireAtMs) return expireAtMs + this.#aheadMs;
    return expiryAt(this.#targetOffsets, timeOfDayOf(this.#sourceOffsets(), expireAtMs));
  }

  position(type: KeyType, position: Position): Position {
    const [section, key, name] = position;
    if (type === "hash" && section === BY_EXPIRY) return [section, this.expiry(key), name];
    if (type !== "stream" || section !== DELIVERIES) return position;
    return [section, key, shiftDeliveryName(name, this.#aheadMs)];
  }

  entry(type: KeyType, { position, tag, value }: TreeEntry): TreeEntry {
    const [section] = position;
    if (type === "hash" && section === FIELD_EXPIRIES) {
      value = packNumbers([this.expiry(unpackNumbers(value, 1).numbers[0] as number)]);
    } else if (type === "stream" && section === CONSUMERS) {
      const times = unpackNumbers(value, 2).numbers as number[];
      value = packNumbers(times.map((ms) => ms === NEVER_ACTIVE ? ms : ms + this.#aheadMs));
    } else if (type === "stream" && section === PENDING) {
      const { numbers: [deliveredAtMs, deliveries], rest: consumer } = unpackNumbers(value, 2);
      // A released entry has its release order instead of a time.
      const shiftMs = consumer === "" ? 0 : this.#aheadMs;
      value = packNumbers([deliveredAtMs as number + shiftMs, deliveries]) + consumer;
    }
    return { position: this.position(type, position), tag, value };
  }
}
