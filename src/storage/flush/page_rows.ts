import type { StoredPages } from "../pages/page_store.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";

/** Reads the table `page`, and deletes the pages of deleted values. It opens no transaction. */
export class PageRows implements StoredPages {
  readonly #sql: SqlDatabase;
  readonly #find: SqlStatement;
  readonly #purge: SqlStatement;
  readonly #addPurge: SqlStatement;
  readonly #nextPurge: SqlStatement;
  readonly #dropPurge: SqlStatement;

  constructor(sql: SqlDatabase) {
    this.#sql = sql;
    this.#find = sql.prepare("SELECT data FROM page WHERE id = ?");
    this.#purge = sql.prepare(
      "DELETE FROM page WHERE id IN (SELECT id FROM page WHERE owner = ? LIMIT +?)",
    );
    this.#addPurge = sql.prepare("INSERT OR IGNORE INTO purge_owner VALUES (?)");
    this.#nextPurge = sql.prepare("SELECT owner FROM purge_owner LIMIT 1");
    this.#dropPurge = sql.prepare("DELETE FROM purge_owner WHERE owner = ?");
  }

  lastPageId(): number {
    return Number(this.#sql.prepare("SELECT max(id) AS id FROM page").get()?.id ?? 0);
  }

  page(id: number): Uint8Array | undefined {
    const data = this.#find.get(id)?.data;
    return data instanceof Uint8Array ? data : undefined;
  }

  /** Marks the pages of an owner for deletion. */
  addPurge(owner: number): void {
    this.#addPurge.run(owner);
  }

  /** Whether pages of deleted values are still to be deleted. */
  get hasPurges(): boolean {
    return this.#nextPurge.get() !== undefined;
  }

  /** Deletes up to `limit` pages of deleted values. Returns true when none is left. */
  purge(limit: number): boolean {
    const row = this.#nextPurge.get();
    if (row === undefined) return true;
    if (this.#purge.run(row.owner, limit) < limit) this.#dropPurge.run(row.owner);
    return false;
  }
}
