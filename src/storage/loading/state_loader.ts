import type { Bytes } from "../../base/bytes.ts";
import { compileModule } from "../../base/wasm_module.ts";
import type { Collection } from "../collections/collection.ts";
import type { CollectionHost } from "../collections/collection_host.ts";
import type { ElementRow } from "../collections/element_tables.ts";
import { makeCollection } from "../collections/make.ts";
import {
  fitsPacked,
  isPackedType,
  pack,
  type PackedLimits,
  type PackedType,
} from "../collections/packing.ts";
import { type Collections, type CollectionType, TABLES_OF } from "../collections/types.ts";
import type { Disk } from "../disk_interface.ts";
import { detailsToSql } from "../flush/details.ts";
import { dueAtMsOf, StateTables, type StoredKey } from "../flush/tables.ts";
import { type CollectionDetails, detailsOf } from "../keys/cached_key.ts";
import { ELEMENT_BYTES, elementBytesOf, KEY_BYTES } from "../keys/data_bytes.ts";
import { WorkMeter } from "../keys/work_meter.ts";
import { type AppliedState, NO_EXPIRY } from "../redis_operations.ts";
import { timeToSql } from "../sqlite/time.ts";
import type { SqliteDriver, SqliteOpenOptions } from "../sqlite/types.ts";
import type { StartLoadingThread } from "./key_feed.ts";
import { ElementWriter } from "./element_writer.ts";
import { PageLoader } from "./page_loader.ts";
import { Row } from "./row.ts";
import packed from "./wasm/loader_wasm.json" with { type: "json" };

const OPEN: SqliteOpenOptions = { synchronous: "normal", unsafe: true };
/** The same as in wasm/packing.c. Scores do not count as bytes. */
const PACKED_LIMITS: PackedLimits = { strings: 1024, bytes: 16 * 1024 };

export interface StateLoaderOptions {
  readonly driver: SqliteDriver;
  readonly disk: Disk;
  /** Of the new state.db. */
  readonly path: string;
  /** The score that a text in an RDB file stands for. */
  readonly score: (text: Bytes) => number | undefined;
  /** Whether small collections are packed into the rows of their keys. */
  readonly isPacking?: boolean;
  /** Starts a second thread, which pays off for large files. */
  readonly startThread?: StartLoadingThread;
}

/**
 * Writes a new state.db from keys that come one after the other, many times as fast as commands
 * would: see README.md. A crash leaves no usable file.
 */
export class StateLoader {
  readonly #options: StateLoaderOptions;
  /** Takes keys as they stand in an RDB file. */
  readonly pages: PageLoader;
  /** The slot of each database. */
  readonly #slots: readonly number[];
  readonly #row = new Row();
  readonly #elements: ElementWriter;
  readonly #host: CollectionHost;

  constructor(options: StateLoaderOptions) {
    const { driver, disk, path, score, isPacking = false, startThread } = options;
    this.#options = options;
    const sql = driver.open(path, OPEN);
    try {
      const databases = new StateTables(sql).databases();
      this.#slots = databases.map(({ slot }) => slot);
      const rows = sql.prepare("SELECT name, rootpage FROM sqlite_schema").all();
      const roots = new Map(rows.map(({ name, rootpage }) => [String(name), Number(rootpage)]));
      const module = compileModule(packed);
      const pages = { disk, path, roots, databases, score, isPacking, module, startThread };
      this.pages = new PageLoader(pages);
    } finally {
      sql.close();
    }
    this.#elements = new ElementWriter(this.pages, this.#row);
    this.#host = {
      // A new collection reads none.
      elements: undefined as never,
      work: new WorkMeter(),
      entry: 0,
      copiedAbove: Infinity,
      isPacking: false,
      cacheBytes: 0,
      changed: () => {},
    };
  }

  /**
   * Adds a string. `expireAtMs`: a point in log time, or NO_EXPIRY. Returns false if its name is
   * too long.
   */
  addString(db: number, key: Bytes, value: Bytes, expireAtMs: number): boolean {
    return this.#addKey(db, { key, type: "string", expireAtMs, text: value, details: undefined });
  }

  /** Adds a collection, which `fill` gives its elements. */
  addCollection<T extends CollectionType>(
    db: number,
    key: Bytes,
    type: T,
    fill: (collection: Collections[T]) => void,
    expireAtMs: number,
  ): boolean {
    const collection: Collection = makeCollection(this.#host, type);
    const owner = collection.owner = this.pages.nextVersion();
    fill(collection as unknown as Collections[T]);
    const { changes } = collection.takeChanges();
    const details = detailsOf(collection);
    if (this.#options.isPacking && isPackedType(type) && isSmall(type, details)) {
      const text = pack(type, sortedByPlace(type, changes[0].values()));
      return this.#addKey(db, { key, type, expireAtMs, text, details });
    }
    for (const [at, rows] of changes.entries()) {
      if (rows.size > 0) this.#elements.write(TABLES_OF[type][at], owner, [...rows.values()]);
    }
    return this.#addKey(db, { key, type, expireAtMs, text: "", details });
  }

  #addKey(db: number, key: Omit<StoredKey, "id" | "version">): boolean {
    const { expireAtMs, text, details } = key;
    const dueAtMs = dueAtMsOf(key);
    this.#row.encode([
      null,
      this.#slots[db],
      key.key,
      key.type,
      this.pages.nextVersion(),
      timeToSql(expireAtMs),
      text,
      timeToSql(dueAtMs),
      details?.owner || null,
      detailsToSql(details),
    ]);
    const valueBytes = details === undefined ? text.length : elementBytesOf(details);
    const dataBytes = KEY_BYTES + key.key.length + valueBytes;
    return this.pages.addKey(this.#row, db, key.key, expireAtMs, dueAtMs, dataBytes);
  }

  /**
   * Completes the file as of a log entry. Resolves to false, and the file is of no use, if two keys
   * have the same name.
   */
  async finish(applied: Omit<AppliedState, "digest" | "origins">): Promise<boolean> {
    if (!await this.pages.finish()) return false;
    const databases = this.pages.databases();
    const version = this.pages.lastVersion;
    const sql = this.#options.driver.open(this.#options.path, OPEN);
    try {
      const tables = new StateTables(sql);
      sql.exec("BEGIN");
      for (const [db, row] of databases.entries()) tables.setDatabase(db, { ...row, turns: 0 });
      tables.setApplied({ ...tables.applied().applied, ...applied }, version);
      sql.exec("COMMIT");
    } finally {
      sql.close();
    }
    return true;
  }

  /** Closes the files. Before `finish` state.db is of no use. */
  abandon(): void {
    this.pages.close();
  }
}

function isSmall(type: PackedType, details: CollectionDetails): boolean {
  const { size, dataBytes, nextExpiryMs } = details;
  const bytes = dataBytes - size * ELEMENT_BYTES;
  return fitsPacked(type, size, bytes, PACKED_LIMITS) && nextExpiryMs === NO_EXPIRY;
}

function sortedByPlace(type: PackedType, rows: Iterable<ElementRow>): ElementRow[] {
  const at = type === "list" ? 0 : 1;
  return [...rows].sort((a, b) => (a[at] as number) - (b[at] as number));
}
