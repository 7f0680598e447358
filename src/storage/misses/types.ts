import { SLOT_STRIDE } from "../row_ids.ts";

/** A value of an index of state.db, or a row id. Strings are ASCII. */
export type SeekValue = number | bigint | string | Uint8Array;

/** The entries of a B-tree that a statement will read. Those of an index come with their rows. */
export interface Seek {
  readonly tree: "keys" | "page" | "keys_by_name" | "keys_by_due" | "page_by_owner";
  /** A row id, or the first columns of an index entry. */
  readonly from: readonly SeekValue[];
  /** This many entries from there on. If it is negative, those before. */
  readonly count: number;
  /** The rows of `keys` will be deleted, which changes their index entries too. */
  readonly isDeletion?: boolean;
}

/** Brings pages of state.db into the OS file cache, without blocking the event loop. */
export interface PageLoader {
  /** Whether blocking reads have been slow, so that pages are worth loading first. */
  readonly isSlow: boolean;
  /** Measures a blocking read: pass the result of `beginRead` to `endRead`. */
  beginRead(): number;
  /** Returns how long the read has waited for a slow disk, in milliseconds. */
  endRead(startMs: number, rows: number): number;
  /**
   * Returns true if there is nothing to wait for. Otherwise calls `done` asynchronously, even after
   * a failure. Urgent loads have priority over all others.
   */
  load(seek: Seek, isUrgent: boolean, done: () => void): boolean;
  /** Call it about once a second, with a monotonic time. */
  tick(nowMs: number): void;
  /** Resolves when no load is in progress. `isSlow` is false from now until `close`. */
  stop(): Promise<void>;
  /** Closes the files. Call it after `stop`, when no connection has state.db open any more. */
  close(): void;
}

/** The row id of the key with number `id` in a storage slot (../row_ids.ts). */
export function rowIdOf(slot: number, id: number): number | bigint {
  const rowId = slot * SLOT_STRIDE + id;
  return Number.isSafeInteger(rowId) ? rowId : BigInt(slot) * BigInt(SLOT_STRIDE) + BigInt(id);
}

/** `count` rows of `keys` from the one with number `id` in a slot on; if it is negative, before. */
export function rowsFrom(slot: number, id: number, count: number): Seek {
  return { tree: "keys", from: [rowIdOf(slot, id)], count };
}
