import type { Bytes } from "../../base/bytes.ts";
import { CheckedTable, tablesIn } from "../checksums/checked_table.ts";
import { mix } from "../checksums/checksum.ts";
import { INDEX_DATABASE } from "../databases.ts";
import { assertStored } from "../errors.ts";
import { detailsFromSql } from "../flush/details.ts";
import { StateTables } from "../flush/tables.ts";
import { applyChange, readChange } from "../json/change.ts";
import { JSON_TEXT } from "../json/document.ts";
import { parseJson } from "../json/parse.ts";
import { writeJson } from "../json/write.ts";
import type { PackedPage } from "../pages/page.ts";
import { ROW_ID } from "../row_ids.ts";
import { bytesFromSql, sqlLength } from "../sqlite/bytes.ts";
import type { SqlDatabase, SqlRow, SqlValue } from "../sqlite/types.ts";
import { NODES } from "../streams/layout.ts";
import { type TableName, TABLES } from "../table_catalog.ts";
import type { KeyType } from "../types.ts";
import { StoredTrees } from "./stored_tree.ts";

/** The result of a scan that found no damage. */
export interface ScanResult {
  /** The index of the last applied entry. */
  readonly index: number;
  /** Equal on all healthy nodes at that index. 0 unless it was asked for. */
  readonly digest: number;
}

export interface ScanOptions {
  readonly withDigest: boolean;
  /** Called with the approximate size of each row that was read. It may wait, or throw. */
  readonly onRead?: (bytes: number) => void;
}

/** The approximate size of a row and its index entries, without its strings. */
const ROW_BYTES = 48;
/** Whether each index has an entry for the row `k`. */
const IS_INDEXED = `EXISTS (
  SELECT 1 FROM keys INDEXED BY keys_by_name WHERE slot = k.slot AND key = k.key AND +id = k.id
) AND (due_at_ms IS NULL OR EXISTS (
  SELECT 1 FROM keys INDEXED BY keys_by_due
  WHERE slot = k.slot AND due_at_ms = k.due_at_ms AND id = k.id
))`;

/**
 * Verifies all live rows of a state.db: their checksums, index entries, trees and counts. Call it
 * within a transaction. Throws DamagedStateError or SqliteError.
 */
export function scanState(sql: SqlDatabase, options: ScanOptions): ScanResult {
  return new StateScan(sql, options).run();
}

class StateScan {
  readonly #tables: StateTables;
  readonly #options: ScanOptions;
  readonly #trees = new StoredTrees();
  /** A sum, so that the order of rows does not matter. */
  #digest = 0;

  constructor(sql: SqlDatabase, options: ScanOptions) {
    this.#tables = new StateTables(sql);
    this.#options = options;
  }

  run(): ScanResult {
    for (const name of tablesIn(this.#tables.sql)) {
      if (name === "keys") this.#scanKeys();
      else if (name !== "page") this.#scanMetadata(name);
    }
    const digest = this.#options.withDigest ? this.#digest : 0;
    return { index: this.#tables.applied().applied.index, digest };
  }

  #scanMetadata(name: TableName): void {
    const { sql } = this.#tables;
    const table = new CheckedTable(sql, name);
    for (const row of sql.prepare(`SELECT ${table.columns} FROM ${name}`).iterate()) {
      table.verify(row);
      const compared = TABLES[name].compared.map((column) => bytesFromSql(row[column]));
      if (compared.length > 0) this.#addToDigest([name, row.tenant ?? null, ...compared]);
      this.#reportBytesRead(row.data);
    }
  }

  #scanKeys(): void {
    const { sql } = this.#tables;
    const table = new CheckedTable(sql, "keys");
    const rows = sql.prepare(
      `SELECT ${table.columns}, ${IS_INDEXED} AS is_indexed FROM keys AS k ` +
        `WHERE rowid > ${ROW_ID} AND rowid < ${ROW_ID}`,
    );
    for (const [db, { slot, keys }] of this.#tables.databases()) {
      // Each node builds its search indexes at its own pace.
      const isCompared = this.#options.withDigest && db !== INDEX_DATABASE;
      let count = 0;
      // Each ROW_ID takes a storage slot and an id within it.
      for (const row of rows.iterate(slot, 0, slot + 1, 0)) {
        table.verify(row);
        assertStored(row.slot === slot && row.is_indexed, "the indexes have each key");
        const value = row.owner === null ? row.value ?? "" : this.#scanTree(row, isCompared);
        if (isCompared) this.#addToDigest([db, row.key, row.type, row.expire_at_ms, value]);
        this.#reportBytesRead(row.value, row.key);
        count++;
      }
      assertStored(count === keys, "a database has as many keys as it counts");
    }
  }

  /** Returns the digest of the value. */
  #scanTree(row: SqlRow, isCompared: boolean): number {
    // Skip a JSON document that has only partly arrived from another shard.
    if (row.type === "ReJSON-RL" && detailsFromSql(row).size === 0) isCompared = false;
    const digest = isCompared ? new ValueDigest(row.type as KeyType) : undefined;
    const pageOf = (id: number): Uint8Array | undefined => {
      const page = this.#tables.pages.page(id, Number(row.owner));
      this.#reportBytesRead(page);
      return page;
    };
    this.#trees.walk(row.value, pageOf, (leaf) => digest?.add(leaf));
    return digest === undefined ? 0 : mix(digest.finish(), detailsFromSql(row).size);
  }

  #addToDigest(values: readonly SqlValue[]): void {
    this.#digest = (this.#digest + values.reduce(mix, 0)) >>> 0;
  }

  #reportBytesRead(value: SqlValue | undefined, key?: SqlValue): void {
    this.#options.onRead?.(ROW_BYTES + sqlLength(value) + sqlLength(key));
  }
}

/**
 * A digest of the entries of one tree. It omits what may differ between healthy nodes that
 * converted their data at different times: page boundaries, the positions in a list, the numbers of
 * groups and consumers, and when a JSON document was last rewritten.
 */
class ValueDigest {
  readonly #type: KeyType;
  #sum = 0;
  #rank = 0;
  readonly #text: Bytes[] = [];
  readonly #changes: Bytes[] = [];

  constructor(type: KeyType) {
    this.#type = type;
  }

  add(leaf: PackedPage): void {
    const type = this.#type;
    for (let at = 0; at < leaf.count; at++, this.#rank++) {
      const section = leaf.section(at);
      const value = leaf.value(at);
      if (type === "ReJSON-RL") {
        if (section === JSON_TEXT) this.#text.push(value);
        else this.#changes.push(value);
        continue;
      }
      const mayHaveGroupOrConsumerKey = type === "stream" && section < NODES;
      let key = 0;
      if (type === "list") key = this.#rank;
      else if (!mayHaveGroupOrConsumerKey) key = leaf.key(at);
      this.#sum = (this.#sum + mix(mix(mix(section, key), leaf.name(at)), value)) | 0;
    }
  }

  finish(): number {
    if (this.#type !== "ReJSON-RL") return this.#sum;
    const root = parseJson(this.#text.join(""));
    for (const change of this.#changes) applyChange(root, readChange(change));
    return mix(0, writeJson(root));
  }
}
