import type { Bytes } from "../../../base/bytes.ts";
import type { TenantId } from "../../../storage/databases.ts";
import { fail } from "../../command_error.ts";

/** The maximum number of open cursors of one tenant on one node. */
const CURSORS_MAX = 128;

/** An aggregation that its client reads in parts. */
export interface Cursor<T> {
  /** The database and the user that may read it. */
  readonly owner: Bytes;
  readonly tenant: TenantId;
  readonly aggregation: T;
  /** The memory that the aggregation keeps between requests. */
  readonly heldBytes: number;
  /** When the cursor expires unless it is read, on the monotonic clock. */
  readonly expiresAtMs: number;
}

/** The open cursors of this node. */
export class Cursors<T extends { readonly index: { readonly isClosed: boolean } }> {
  readonly #cursors = new Map<number, Cursor<T>>();

  /**
   * The memory of all cursors in bytes. Also closes the cursors that have been idle for too long.
   */
  heldBytes(nowMs: number): number {
    let bytes = 0;
    for (const [id, { expiresAtMs, heldBytes }] of this.#cursors) {
      if (expiresAtMs <= nowMs) this.#cursors.delete(id);
      else bytes += heldBytes;
    }
    return bytes;
  }

  /**
   * Stores a cursor under this id, or the next free one. Returns the id used. Throws CommandError.
   */
  put(id: number, cursor: Cursor<T>): number {
    const own = [...this.#cursors].filter(([, { tenant }]) => tenant === cursor.tenant);
    if (own.length >= CURSORS_MAX) {
      // A cursor whose index was dropped can no longer be read.
      const [unusableId] = own.find(([, { aggregation }]) => aggregation.index.isClosed) ?? fail(
        `A node has at most ${CURSORS_MAX} cursors: read them to their end, or use FT.CURSOR DEL`,
      );
      this.#cursors.delete(unusableId);
    }
    while (this.#cursors.has(id)) id++;
    this.#cursors.set(id, cursor);
    return id;
  }

  /** Removes a cursor and returns it. Throws CommandError. */
  take(id: number, owner: Bytes, nowMs: number): Cursor<T> {
    const cursor = this.#cursors.get(id);
    if (cursor?.owner !== owner || cursor.expiresAtMs <= nowMs) {
      fail(
        `Cursor not found, id: ${id}. A cursor exists only on the node that opened it`,
      );
    }
    this.#cursors.delete(id);
    return cursor;
  }
}
