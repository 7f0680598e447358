import type { Bytes } from "../../base/bytes.ts";
import { CheckedTable } from "../checksums/checked_table.ts";
import {
  databaseNumber,
  DEFAULT_TENANT,
  holdsReplies,
  INDEX_DATABASE,
  isInternal,
  PERMANENT_DATABASES,
  type TenantId,
  tenantOf,
} from "../databases.ts";
import { detailsFromSql } from "../flush/details.ts";
import { PageRows } from "../flush/page_rows.ts";
import { EMPTY_DATABASE, StateTables, type StoredDatabase } from "../flush/tables.ts";
import { TenantsTable } from "../metadata/tenants.ts";
import { NO_EXPIRY } from "../redis_operations.ts";
import { ID_IN_SLOT, ROW_ID, SLOT_STRIDE } from "../row_ids.ts";
import { bytesFromSql } from "../sqlite/bytes.ts";
import { unlessDamaged } from "../sqlite/errors.ts";
import type { SqlDatabase, SqlRow, SqlValue } from "../sqlite/types.ts";
import { TABLE_NAMES, type TableName, TABLES } from "../table_catalog.ts";
import { KEY_BYTES } from "../types.ts";
import { StoredTrees } from "../verify/stored_tree.ts";

/** What could not be copied. */
export interface StateLosses {
  /** `place` names the database and its tenant, as users know them. */
  readonly keys: { readonly db: number; readonly place: string; readonly key: Bytes }[];
  /** A description of each other loss. */
  readonly others: string[];
}

/**
 * Copies all intact rows of a damaged state.db to an empty one that has all tables. A key is copied
 * whole or not at all.
 */
export function salvageState(source: SqlDatabase, target: SqlDatabase): StateLosses {
  target.exec("BEGIN IMMEDIATE");
  const losses = new StateCopy(source, target).run();
  target.exec("COMMIT");
  return losses;
}

/** The name for a tenant whose record is lost. */
export function salvagedName(tenant: TenantId): Bytes {
  return `salvaged-${tenant}`;
}

/** Names a database and its tenant, as users know them. */
export function placeOf(db: number, tenants: TenantsTable): string {
  const tenant = tenantOf(db);
  if (tenant === DEFAULT_TENANT) return `database ${db}`;
  const name = tenants.withId(tenant)?.name ?? salvagedName(tenant);
  return `database ${databaseNumber(db)} of tenant ${name}`;
}

/** One run of `salvageState`. It recomputes the counters of each database from the copied keys. */
class StateCopy {
  readonly #source: SqlDatabase;
  readonly #target: StateTables;
  readonly #keys: { readonly from: CheckedTable; readonly to: CheckedTable };
  readonly #pages: { readonly from: PageRows; readonly to: CheckedTable };
  readonly #tenants = new TenantsTable();
  readonly #trees = new StoredTrees();
  readonly #losses: StateLosses = { keys: [], others: [] };
  /** The highest version or owner of a key. */
  #highestVersion = 0;

  constructor(source: SqlDatabase, target: SqlDatabase) {
    this.#source = source;
    this.#target = new StateTables(target);
    this.#keys = { from: new CheckedTable(source, "keys"), to: new CheckedTable(target, "keys") };
    this.#pages = { from: new PageRows(source), to: new CheckedTable(target, "page") };
  }

  run(): StateLosses {
    const { others } = this.#losses;
    this.#target.sql.exec("DELETE FROM changes_trimmed");
    for (const name of TABLE_NAMES) {
      const noun = TABLES[name].salvagedAs;
      if (noun !== undefined && !this.#copyTable(name)) others.push(`one or more ${noun}`);
    }
    this.#tenants.load(this.#target.sql);
    const databaseRows = [...this.#intactRows(new CheckedTable(this.#source, "database"))];
    const usedSlots = new Set(databaseRows.map((row) => row?.slot));
    const rowsByDb = new Map(databaseRows.flatMap((row) => row ? [[Number(row.db), row]] : []));
    // Without tenants, a damaged row is taken to be that of a missing permanent database, if any.
    const mayHaveOtherDatabases = this.#tenants.size > 0 ||
      PERMANENT_DATABASES.every((db) => rowsByDb.has(db));
    if (databaseRows.includes(undefined) && mayHaveOtherDatabases) {
      others.push("one or more databases of tenants, or with a number above 15");
    }
    for (const db of new Set([...PERMANENT_DATABASES, ...rowsByDb.keys()])) {
      const row = rowsByDb.get(db);
      // If the row is lost, guess the storage slot: the initial one, or else the next unused one.
      let slot = Number(row?.slot ?? PERMANENT_DATABASES.indexOf(db));
      while (row === undefined && usedSlots.has(slot)) slot++;
      usedSlots.add(slot);
      const copiedKeys = this.#copyDatabase(db, slot, row);
      if (row === undefined && !isInternal(db)) {
        others.push(
          `the record of database ${db}: its ${copiedKeys} keys may be incomplete, or another's`,
        );
      }
    }
    if (!this.#copyTable("applied")) {
      this.#target.setApplied(this.#target.applied().applied, this.#highestVersion);
    }
    return this.#losses;
  }

  /** Yields undefined in place of damaged rows. */
  *#intactRows(table: CheckedTable, slot?: number): Generator<SqlRow | undefined> {
    for (const row of readableRows(this.#source, table, slot)) {
      yield row && unlessDamaged(() => {
        table.verify(row);
        return row;
      });
    }
  }

  /** Returns false if a row is lost. */
  #copyTable(name: TableName): boolean {
    const to = new CheckedTable(this.#target.sql, name);
    let isWhole = true;
    for (const row of this.#intactRows(new CheckedTable(this.#source, name))) {
      if (row === undefined) isWhole = false;
      else to.put(...to.valuesOf(row));
    }
    return isWhole;
  }

  /** Returns the number of copied keys. */
  #copyDatabase(db: number, slot: number, stored: SqlRow | undefined): number {
    const lastId = Number(stored?.last_id ?? 0);
    const cursorEpoch = Number(stored?.turns ?? 0);
    const counters = { ...EMPTY_DATABASE, slot, lastId, cursorEpoch };
    for (const row of this.#intactRows(this.#keys.from, slot)) {
      if (row !== undefined) this.#copyKey(row, counters);
    }
    const expected = Number(stored?.keys ?? counters.keys);
    const lost = counters.keys < expected ? this.#copyByIndex(counters) : [];
    const lostWithoutName = expected - counters.keys - lost.length;
    if (!isInternal(db)) {
      const place = placeOf(db, this.#tenants);
      for (const key of lost) this.#losses.keys.push({ db, place, key });
      if (lostWithoutName > 0) {
        this.#losses.others.push(`${lostWithoutName} keys of ${place}, and their names`);
      }
    } else if (db === INDEX_DATABASE && counters.keys < expected) {
      this.#losses.others.push("one or more search indexes (compare FT._LIST)");
    } else if (holdsReplies(db) && counters.keys < expected) {
      this.#losses.others.push("one or more idempotency keys");
    }
    this.#target.setDatabase(db, counters);
    return counters.keys;
  }

  /** Looks for the missing keys in the index of names. Returns the keys that remain lost. */
  #copyByIndex(counters: StoredDatabase): Bytes[] {
    const lost: Bytes[] = [];
    const names = this.#source.prepare(
      `SELECT ${ID_IN_SLOT} AS id, key FROM keys WHERE slot = ? ORDER BY key`,
    );
    const byId = `WHERE rowid = ${ROW_ID}`;
    const selectCopied = this.#target.sql.prepare(`SELECT 1 FROM keys ${byId}`);
    unlessDamaged(() => {
      for (const { id, key } of names.iterate(counters.slot)) {
        if (selectCopied.get(counters.slot, id) !== undefined || typeof key === "number") continue;
        const row = unlessDamaged(() => this.#keys.from.select(byId, counters.slot, id)[0]);
        if (row === undefined || !this.#copyKey(row, counters)) lost.push(bytesFromSql(key));
      }
    });
    return lost;
  }

  /** Returns false if one of its pages is lost. */
  #copyKey(row: SqlRow, counters: StoredDatabase): boolean {
    const details = row.owner === null ? undefined : detailsFromSql(row);
    if (details !== undefined && !this.#copyPages(row.value, details.owner)) return false;
    const { to } = this.#keys;
    to.put(...to.valuesOf({ ...row, slot: counters.slot }));
    counters.keys++;
    counters.expiring += Number(row.expire_at_ms !== null);
    counters.due += Number(row.due_at_ms !== null);
    counters.expiringHashes += Number(details !== undefined && details.nextExpiryMs !== NO_EXPIRY);
    counters.lastId = Math.max(counters.lastId, Number(row.id));
    counters.dataBytes += KEY_BYTES + bytesFromSql(row.key).length +
      (details?.elementBytes ?? bytesFromSql(row.value).length);
    this.#highestVersion = Math.max(this.#highestVersion, Number(row.version), Number(row.owner));
    return true;
  }

  #copyPages(root: SqlValue, owner: number): boolean {
    const { from, to } = this.#pages;
    const copy = (id: number): Uint8Array | undefined => {
      const page = from.page(id, owner);
      if (page !== undefined) to.put(id, owner, page);
      return page;
    };
    if (unlessDamaged(() => this.#trees.walk(root, copy, () => {})) !== undefined) return true;
    this.#target.pages.addPurge(owner);
    return false;
  }
}

/**
 * The rows of a table (for `keys`: of a storage slot), unverified. Yields undefined for each
 * unreadable range, and then finds the first readable row after it by exponential and binary
 * search.
 */
function* readableRows(
  sql: SqlDatabase,
  { name, columns }: { readonly name: string; readonly columns: string },
  slot?: number,
): Generator<SqlRow | undefined> {
  const base = BigInt(slot ?? 0) * BigInt(SLOT_STRIDE);
  const to = slot === undefined ? Number.MAX_SAFE_INTEGER : SLOT_STRIDE - 1;
  let from = 0;
  const statement = unlessDamaged(() =>
    sql.prepare(
      `SELECT CAST(rowid - ${base} AS REAL) AS row_id, ${columns} FROM ${name} ` +
        `WHERE rowid >= (${base} | ?) ORDER BY rowid LIMIT 1`,
    )
  );
  if (statement === undefined) return yield undefined;
  /** Returns an empty array at the end of the table, and undefined for damage. */
  const firstRowFrom = (id: number): SqlRow[] | undefined => {
    const rows = unlessDamaged(() => statement.all(id));
    return Number(rows?.[0]?.row_id) < id ? undefined : rows;
  };
  while (from <= to) {
    const rows = firstRowFrom(from);
    if (rows !== undefined) {
      if (rows.length === 0 || Number(rows[0].row_id) > to) return;
      from = Number(rows[0].row_id) + 1;
      yield rows[0];
      continue;
    }
    yield undefined;
    // Find the end of the unreadable rows: first in doubling steps, and then in halving ones.
    let step = 1;
    for (; from + step <= to && firstRowFrom(from + step) === undefined; step *= 2) from += step;
    for (step /= 2; step >= 1; step /= 2) {
      if (from + step <= to && firstRowFrom(from + step) === undefined) from += step;
    }
    from++;
  }
}
