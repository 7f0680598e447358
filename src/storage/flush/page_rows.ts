import { CheckedTable } from "../checksums/checked_table.ts";
import type { StoredPages } from "../pages/page_store.ts";
import type { SqlDatabase, SqlStatement } from "../sqlite/types.ts";

/** Reads the table `page`, and deletes the pages of deleted values. It opens no transaction. */
export class PageRows implements StoredPages {
  readonly #pages: CheckedTable;
  readonly #purges: CheckedTable;
  readonly #find: SqlStatement;
  readonly #purge: SqlStatement;
  readonly #dropPurge: SqlStatement;

  constructor(sql: SqlDatabase) {
    this.#pages = new CheckedTable(sql, "page");
    this.#purges = new CheckedTable(sql, "purge_owner");
    this.#find = sql.prepare("SELECT id, data, checksum FROM page WHERE id = ?");
    this.#purge = sql.prepare(
      "DELETE FROM page WHERE id IN (SELECT id FROM page WHERE owner = ? LIMIT +?)",
    );
    this.#dropPurge = sql.prepare("DELETE FROM purge_owner WHERE owner = ?");
  }

  lastPageId(): number {
    return Number(this.#pages.select("ORDER BY id DESC LIMIT 1")[0]?.id ?? 0);
  }

  page(id: number, owner: number): Uint8Array | undefined {
    const row = this.#find.get(id);
    if (row === undefined) return undefined;
    this.#pages.verify(row, this.#pages.checksumOf([id, owner, row.data]));
    return row.data instanceof Uint8Array ? row.data : undefined;
  }

  /** Marks the pages of an owner for deletion. */
  addPurge(owner: number): void {
    this.#purges.put(owner);
  }

  /** Whether pages of deleted values are still to be deleted. */
  get hasPurges(): boolean {
    return this.#purges.select("LIMIT 1").length > 0;
  }

  /** Deletes up to `limit` pages of deleted values. Returns true when none is left. */
  purge(limit: number): boolean {
    const [row] = this.#purges.select("LIMIT 1");
    if (row === undefined) return true;
    if (this.#purge.run(row.owner, limit) < limit) this.#dropPurge.run(row.owner);
    return false;
  }
}
