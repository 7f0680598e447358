import { addUint64, toUint64, type Uint64, UINT64_MAX } from "../../base/int64.ts";

/** The id of a stream entry: a time in milliseconds, and a sequence number within it. */
export interface StreamId {
  readonly ms: Uint64;
  readonly seq: Uint64;
}

/** The smallest id. No entry has it. */
export const ID_ZERO: StreamId = { ms: 0, seq: 0 };
export const ID_MAX: StreamId = { ms: UINT64_MAX, seq: UINT64_MAX };

/** Negative when `a` is smaller, 0 when both are equal. */
export function compareIds(a: StreamId, b: StreamId): number {
  // Every bigint is greater than every number, and comparing the two would be slow.
  if (typeof a.ms === "number" && typeof b.ms === "bigint") return -1;
  if (a.ms !== b.ms) return a.ms < b.ms ? -1 : 1;
  if (a.seq !== b.seq) return a.seq < b.seq ? -1 : 1;
  return 0;
}

/** Whether this is the greatest id. Faster than `compareIds`, as most ids have no bigints. */
export function isMaxId({ ms, seq }: StreamId): boolean {
  return typeof ms === "bigint" && ms === UINT64_MAX && seq === UINT64_MAX;
}

export function isZeroId(id: StreamId): boolean {
  return id.ms === 0 && id.seq === 0;
}

/** The smaller of two ids. */
export function minId(a: StreamId, b: StreamId): StreamId {
  return compareIds(a, b) < 0 ? a : b;
}

/** The next greater id. Undefined for the greatest one. */
export function idAfter({ ms, seq }: StreamId): StreamId | undefined {
  if (typeof seq === "number" || seq !== UINT64_MAX) return { ms, seq: addUint64(seq, 1) };
  return ms === UINT64_MAX ? undefined : { ms: addUint64(ms, 1), seq: 0 };
}

/** The next smaller id. Undefined for the smallest one. */
export function idBefore({ ms, seq }: StreamId): StreamId | undefined {
  if (seq !== 0) return { ms, seq: toUint64(BigInt(seq) - 1n) };
  return ms === 0 ? undefined : { ms: toUint64(BigInt(ms) - 1n), seq: UINT64_MAX };
}

/** A plain id, without the other fields of an entry or a node. */
export function idOf({ ms, seq }: StreamId): StreamId {
  return { ms, seq };
}

/** The time that was formatted last: consecutive entries often share it. */
const lastFormatted = { ms: 0 as Uint64, prefix: "0-" };

/** The id in the form that clients see. */
export function idText({ ms, seq }: StreamId): string {
  if (ms !== lastFormatted.ms) {
    lastFormatted.ms = ms;
    lastFormatted.prefix = `${ms}-`;
  }
  return lastFormatted.prefix + seq;
}
