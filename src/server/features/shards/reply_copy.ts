import type { Bytes } from "../../../base/bytes.ts";
import type { StoredReply } from "../../../storage/metadata/idempotency.ts";
import type { IdempotencyTable } from "../../../storage/metadata/legacy.ts";
import type { TenantId } from "../../../storage/databases.ts";
import { type SlotRange, slotTest } from "../../../base/slots.ts";
import type { ShardTable } from "../../../storage/metadata/shards.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import type { ChunkWriter } from "./chunks.ts";
import type { StoredReplies } from "../../../storage/keys/stored_replies.ts";

/** The approximate number of keys that one scan step queues. */
const STEP_KEYS = 1024;

/**
 * During a slot move, copies the stored replies of idempotent requests: those of the moving slots,
 * and those of the same tenants without a slot.
 */
export class ReplyCopy {
  /** Whether the backlog has been empty at least once. */
  hasCaughtUp = false;
  readonly #replies: StoredReplies;
  /** Replies that an earlier release stored, and that are not yet in `#replies`. */
  readonly #legacyTable: IdempotencyTable;
  readonly #shards: ShardTable;
  readonly #slots: readonly SlotRange[];
  readonly #isMoving: (slot: number) => boolean;
  readonly #sentRows = new WeakSet<StoredReply>();
  /** For each tenant, the scan cursor. Keys up to it are sent, or queued in `#queuedKeys`. */
  readonly #cursors = new Map<TenantId, number>();
  readonly #queuedKeys: { readonly tenant: TenantId; readonly key: Bytes }[] = [];

  constructor(
    { replies, shards }: Pick<RedisOperations, "replies" | "shards">,
    table: IdempotencyTable,
    slots: readonly SlotRange[],
  ) {
    this.#replies = replies;
    this.#shards = shards;
    this.#slots = slots;
    this.#legacyTable = table;
    this.#isMoving = slotTest(slots);
  }

  /** The number of keys that wait to be sent. */
  get backlog(): number {
    return this.#queuedKeys.length;
  }

  /** Call before a key is replaced or deleted. Queues it again if the scan has passed it. */
  willChange(tenant: TenantId, key: Bytes, position: number): void {
    if (position <= (this.#cursors.get(tenant) ?? 0)) this.#queuedKeys.push({ tenant, key });
  }

  /** Adds replies to a chunk. Returns whether none is left. */
  write(chunk: ChunkWriter): boolean {
    for (const row of this.#legacyTable.rows) {
      if (chunk.isFull) return false;
      if (!this.#sentRows.has(row)) this.#add(chunk, row);
      this.#sentRows.add(row);
    }
    let isScanComplete = false;
    if (this.#queuedKeys.length < STEP_KEYS) isScanComplete = this.#scan();
    while (this.#queuedKeys.length > 0) {
      if (chunk.isFull) return false;
      const { tenant, key } = this.#queuedKeys.pop()!;
      const stored = this.#replies.find(tenant, key);
      if (stored !== undefined) this.#add(chunk, stored);
    }
    this.hasCaughtUp ||= isScanComplete;
    return isScanComplete;
  }

  /** Queues the next keys. Returns whether these are the last. */
  #scan(): boolean {
    let keysLeft = STEP_KEYS;
    for (const tenant of this.#replies.tenants) {
      if (!this.#shards.hasSlotsAmong(tenant, this.#slots)) continue;
      for (;;) {
        const page = this.#replies.keysAfter(tenant, this.#cursors.get(tenant) ?? 0, STEP_KEYS);
        if (page === undefined) break;
        if (keysLeft <= 0) return false;
        for (const key of page.keys) this.#queuedKeys.push({ tenant, key });
        this.#cursors.set(tenant, page.cursor);
        // Even an empty page counts, so that a step reads at most 16 pages.
        keysLeft -= Math.max(page.keys.length, STEP_KEYS / 16);
      }
    }
    return true;
  }

  #add(chunk: ChunkWriter, stored: StoredReply): void {
    const [, slot] = stored.fingerprint.split(" ");
    const isMoving = slot === undefined
      ? this.#shards.hasSlotsAmong(stored.tenant, this.#slots)
      : this.#isMoving(this.#shards.baseOf(stored.tenant) + Number(slot));
    if (isMoving) chunk.reply(stored);
  }
}
