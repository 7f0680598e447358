import type { Bytes } from "../../../base/bytes.ts";
import type { StoredReply } from "../../../storage/metadata/idempotency.ts";
import type { IdempotencyTable } from "../../../storage/metadata/legacy.ts";
import type { TenantId } from "../../../storage/databases.ts";
import type { ChunkWriter } from "./chunks.ts";
import type { StoredReplies } from "../../../storage/keys/stored_replies.ts";

/** The approximate number of keys that one scan step queues. */
const STEP_KEYS = 1024;

/**
 * During a slot move, copies the stored replies of idempotent requests: those of the moving slots,
 * and those without a slot.
 */
export class ReplyCopy {
  /** Whether the backlog has been empty at least once. */
  hasCaughtUp = false;
  readonly #replies: StoredReplies;
  /** Replies that an earlier release stored, and that are not yet in `#replies`. */
  readonly #table: IdempotencyTable;
  /** 1 for each slot that is moving. */
  readonly #mask: Uint8Array;
  readonly #sentRows = new WeakSet<StoredReply>();
  /** For each tenant, the scan cursor. Keys up to it are sent, or queued in `#due`. */
  readonly #positions = new Map<TenantId, number>();
  readonly #due: { readonly tenant: TenantId; readonly key: Bytes }[] = [];

  constructor(replies: StoredReplies, table: IdempotencyTable, mask: Uint8Array) {
    this.#replies = replies;
    this.#table = table;
    this.#mask = mask;
  }

  /** The number of keys that wait to be sent. */
  get backlog(): number {
    return this.#due.length;
  }

  /** Call before a key is replaced or deleted. Queues it again if the scan has passed it. */
  willChange(tenant: TenantId, key: Bytes, position: number): void {
    if (position <= (this.#positions.get(tenant) ?? 0)) this.#due.push({ tenant, key });
  }

  /** Adds replies to a chunk. Returns whether none is left. */
  write(chunk: ChunkWriter): boolean {
    for (const row of this.#table.rows) {
      if (chunk.isFull) return false;
      if (!this.#sentRows.has(row)) this.#add(chunk, row);
      this.#sentRows.add(row);
    }
    const isScanned = this.#due.length < STEP_KEYS && this.#scan();
    while (this.#due.length > 0) {
      if (chunk.isFull) return false;
      const { tenant, key } = this.#due.pop()!;
      const stored = this.#replies.find(tenant, key);
      if (stored !== undefined) this.#add(chunk, stored);
    }
    this.hasCaughtUp ||= isScanned;
    return isScanned;
  }

  /** Finds the next keys. Returns whether these are the last. */
  #scan(): boolean {
    let left = STEP_KEYS;
    for (const tenant of this.#replies.tenants) {
      for (;;) {
        const page = this.#replies.keysAfter(tenant, this.#positions.get(tenant) ?? 0, STEP_KEYS);
        if (page === undefined) break;
        if (left <= 0) return false;
        for (const key of page.keys) this.#due.push({ tenant, key });
        this.#positions.set(tenant, page.cursor);
        left -= Math.max(page.keys.length, STEP_KEYS / 16);
      }
    }
    return true;
  }

  #add(chunk: ChunkWriter, stored: StoredReply): void {
    const [, slot] = stored.fingerprint.split(" ");
    if (slot === undefined || this.#mask[Number(slot)] === 1) chunk.reply(stored);
  }
}
