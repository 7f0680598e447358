// Where logs before `SINCE.repliesAsData` keep the replies of idempotency keys.
import type { Bytes } from "../../base/bytes.ts";
import { CheckedTable } from "../checksums/checked_table.ts";
import { scopedName, type TenantId } from "../databases.ts";
import { traitsOf } from "../tenant_traits.ts";
import { ExpiryHeap, type ExpiryItem } from "./expiry_heap.ts";
import { NO_EXPIRY } from "../redis_operations.ts";
import { BYTES_PER_WRITE, ROWS_PER_WRITE, type SideTable } from "./side_table.ts";
import { bytesFromSql, bytesToSql } from "../sqlite/bytes.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";
import type { FingerprintedReply, StoredReply } from "./idempotency.ts";

interface ReplyRow extends Omit<StoredReply, "dueAtMs">, ExpiryItem {
  /** Whether a flush has written this row, or the current flush will. */
  isFrozen: boolean;
  isRemoved: boolean;
}

const TABLE = `CREATE TABLE IF NOT EXISTS idempotency(
  id INTEGER PRIMARY KEY,
  key NOT NULL,
  fingerprint TEXT NOT NULL,
  expire_at_ms INTEGER NOT NULL,
  reply NOT NULL,
  tenant INTEGER NOT NULL,
  checksum INTEGER
)`;

/** The estimated size of a row without its key and reply, in bytes. */
const ROW_BYTES = 200;

/**
 * The replies stored by idempotency key, each for a limited time. They are part of the state, so
 * every node has the same ones. All are in memory, at most `bytesMax` bytes. A full table refuses
 * new replies, because evicting a reply early would let its command run twice.
 *
 * From `SINCE.repliesAsData` on, the table only migrates its rows to `StoredReplies`.
 */
export class IdempotencyTable implements SideTable {
  readonly bytesMax: number;
  #bytes = 0;
  readonly #bytesByTenant = new Map<TenantId, number>();
  /** By scoped key. */
  #rows = new Map<string, ReplyRow>();
  #expiries = new ExpiryHeap<ReplyRow>();
  #lastId = 0;
  #addedRows: ReplyRow[] = [];
  #deletedIds: number[] = [];
  #frozenAddedRows: ReplyRow[] = [];
  #frozenDeletedIds: number[] = [];
  /** How many frozen changes are written. Deletions come first. */
  #written = 0;
  #sqlTable: CheckedTable | undefined;
  #delete: SqlStatement | undefined;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  get size(): number {
    return this.#rows.size;
  }

  /** All replies, oldest first. An iteration also finds those that are added meanwhile. */
  get rows(): IterableIterator<StoredReply> {
    return this.#rows.values();
  }

  /** Whether the table takes no more replies until one expires. */
  get isFull(): boolean {
    return this.#bytes >= this.bytesMax;
  }

  /** Whether a tenant has used up its share of the table. */
  isFullFor(tenant: TenantId): boolean {
    return (this.#bytesByTenant.get(tenant) ?? 0) >= this.bytesMax * traitsOf(tenant).spaceShare;
  }

  /** Deletes the replies of a removed tenant. */
  clear(tenant: TenantId): void {
    if (!this.#bytesByTenant.has(tenant)) return;
    for (const row of this.#rows.values()) if (row.tenant === tenant) this.#remove(row);
    this.#bytesByTenant.delete(tenant);
  }

  /** The earliest time at which a reply expires, or NO_EXPIRY. */
  nextExpiryMs(): number {
    return this.#expiries.top?.dueAtMs ?? NO_EXPIRY;
  }

  /** The reply stored for `key` that is still valid at `timeMs`. */
  find(key: Bytes, timeMs: number, tenant: TenantId): FingerprintedReply | undefined {
    const row = this.#rows.get(scopedName(tenant, key));
    return row === undefined || row.dueAtMs <= timeMs ? undefined : row;
  }

  /** Stores a reply until `dueAtMs`. It replaces an earlier reply for the same key. */
  add(
    key: Bytes,
    fingerprint: Bytes,
    dueAtMs: number,
    reply: Bytes,
    tenant: TenantId,
  ): void {
    this.delete(tenant, key);
    const row: ReplyRow = {
      tenant,
      key,
      fingerprint,
      dueAtMs,
      reply,
      id: ++this.#lastId,
      heapIndex: -1,
      isFrozen: false,
      isRemoved: false,
    };
    this.#addToMemory(row);
    this.#addedRows.push(row);
  }

  /** Deletes up to `limit` expired replies, the earliest first. */
  expire(timeMs: number, limit: number): void {
    for (let i = 0; i < limit && this.nextExpiryMs() <= timeMs; i++) {
      this.#remove(this.#expiries.top as ReplyRow);
    }
  }

  /** Removes and returns the reply that expires first. */
  takeFirst(): StoredReply | undefined {
    const row = this.#expiries.top;
    if (row !== undefined) this.#remove(row);
    return row;
  }

  delete(tenant: TenantId, key: Bytes): void {
    const row = this.#rows.get(scopedName(tenant, key));
    if (row !== undefined) this.#remove(row);
  }

  #addToMemory(row: ReplyRow): void {
    this.#rows.set(scopedName(row.tenant, row.key), row);
    this.#expiries.push(row);
    this.#addBytes(row.tenant, bytesOf(row));
  }

  #addBytes(tenant: TenantId, bytes: number): void {
    this.#bytes += bytes;
    this.#bytesByTenant.set(tenant, (this.#bytesByTenant.get(tenant) ?? 0) + bytes);
  }

  #remove(row: ReplyRow): void {
    this.#rows.delete(scopedName(row.tenant, row.key));
    this.#expiries.remove(row);
    this.#addBytes(row.tenant, -bytesOf(row));
    row.isRemoved = true;
    if (row.isFrozen) this.#deletedIds.push(row.id);
  }

  // --- state.db --------------------------------------------------------------------------------

  load(sql: SqlDatabase): void {
    sql.exec(TABLE);
    this.#sqlTable = new CheckedTable(sql, "idempotency");
    this.#delete = sql.prepare("DELETE FROM idempotency WHERE id = ?");
    this.#rows = new Map();
    this.#bytesByTenant.clear();
    this.#expiries = new ExpiryHeap();
    this.#bytes = this.#lastId = this.#written = 0;
    this.#addedRows = [];
    this.#deletedIds = [];
    this.#frozenAddedRows = [];
    this.#frozenDeletedIds = [];
    for (const row of this.#sqlTable.select("ORDER BY id")) {
      this.#lastId = Number(row.id);
      this.#addToMemory({
        tenant: Number(row.tenant),
        key: bytesFromSql(row.key),
        fingerprint: String(row.fingerprint),
        dueAtMs: Number(row.expire_at_ms),
        reply: bytesFromSql(row.reply),
        id: this.#lastId,
        heapIndex: -1,
        isFrozen: true,
        isRemoved: false,
      });
    }
  }

  freeze(): void {
    const rows = [...this.#frozenAddedRows, ...this.#addedRows];
    this.#frozenAddedRows = rows.filter((row) => !row.isRemoved);
    for (const row of this.#frozenAddedRows) row.isFrozen = true;
    this.#frozenDeletedIds = [...this.#frozenDeletedIds, ...this.#deletedIds];
    this.#addedRows = [];
    this.#deletedIds = [];
    this.#written = 0;
  }

  writeSome(): boolean {
    const deletions = this.#frozenDeletedIds.length;
    const end = deletions + this.#frozenAddedRows.length;
    const stop = Math.min(end, this.#written + ROWS_PER_WRITE);
    for (let bytes = 0; this.#written < stop && bytes < BYTES_PER_WRITE; this.#written++) {
      if (this.#written < deletions) {
        this.#delete!.run(this.#frozenDeletedIds[this.#written]);
        continue;
      }
      const row = this.#frozenAddedRows[this.#written - deletions];
      this.#write(row);
      bytes += bytesOf(row);
    }
    return this.#written === end;
  }

  rewind(): void {
    this.#written = 0;
  }

  onFlushCommitted(): void {
    this.#frozenAddedRows = [];
    this.#frozenDeletedIds = [];
    this.#written = 0;
  }

  #write({ id, key, fingerprint, dueAtMs, reply, tenant }: ReplyRow): void {
    this.#sqlTable!.put(id, bytesToSql(key), fingerprint, dueAtMs, bytesToSql(reply), tenant);
  }
}

function bytesOf({ key, reply }: ReplyRow): number {
  return ROW_BYTES + key.length + reply.length;
}
