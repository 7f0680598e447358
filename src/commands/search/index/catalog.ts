import type { Bytes } from "../../../base/bytes.ts";
import { PrefixIndex } from "../../../base/prefix_index.ts";
import { type TenantId, tenantOf } from "../../../storage/databases.ts";
import { DamagedStateError } from "../../../storage/errors.ts";
import type { KeyObserver } from "../../../storage/keys/index_store.ts";
import { TENANT_UNITS } from "../../../storage/meters/work_meter.ts";
import { SqliteError } from "../../../storage/sqlite/types.ts";
import { readHead, writeHead } from "./entries.ts";
import { ALIASES } from "./layout.ts";
import type { Definition } from "./schema.ts";
import { type IndexedOperations, type IndexingProgress, SearchIndex } from "./search_index.ts";

/** An alias of an index that does not exist. The index adopts the alias when it is created. */
export interface DanglingAlias {
  readonly db: number;
  readonly alias: Bytes;
  readonly target: Bytes;
}

/** The replicated part of a tenant's indexes. */
export interface SearchDefinitions {
  readonly indexes: readonly Definition[];
  readonly aliases: readonly DanglingAlias[];
}

export const NO_SEARCH_DEFINITIONS: SearchDefinitions = { indexes: [], aliases: [] };

/** The name of the tree with the dangling aliases. It exists only if there are any. */
const ALIAS_TREE = "aliases";
/** The work units to read one indexed byte. */
const BYTE_UNITS = 1 / 4;
/** The work units to compare one word or value with the index. */
const VALUE_UNITS = 28;
/** The work units to store one new term. */
const TERM_UNITS = 50;

/**
 * The search indexes of all databases. Definitions change only through commands of the log.
 * Contents are updated from the changed keys at the end of each log entry.
 */
export class SearchCatalog implements KeyObserver {
  /** Called when an unexpected error has stopped an index on this node. */
  onDefect: (name: Bytes, error: unknown) => void = () => {};
  #ops: IndexedOperations | undefined;
  #indexes: readonly SearchIndex[] = [];
  #byDatabase: ReadonlyMap<number, readonly SearchIndex[]> = new Map();
  /** The indexes by key prefix. Rebuilt lazily by the first write after the indexes change. */
  readonly #byPrefix = new Map<number, PrefixIndex<SearchIndex>>();
  #danglingAliases: readonly DanglingAlias[] = [];
  /** The keys that the running entry has changed. */
  readonly #changedKeys = new Map<SearchIndex, Set<Bytes>>();
  /** The changed keys whose indexing `chargeWrite` has yet to charge to the running write. */
  readonly #unchargedKeys = new Map<SearchIndex, Set<Bytes>>();

  /** Connects the storage. Without it there are no indexes. */
  attach(ops: IndexedOperations): void {
    this.#ops = ops;
    ops.indexes.observer = this;
    this.onReopened();
  }

  get all(): readonly SearchIndex[] {
    return this.#indexes;
  }

  get definitionBytes(): number {
    return this.#indexes.reduce((sum, index) => sum + index.definitionBytes, 0);
  }

  /** The indexes of a database. */
  inDatabase(db: number): readonly SearchIndex[] {
    return this.#byDatabase.get(db) ?? [];
  }

  /** The indexes with a prefix that matches the key, in their order in the database. */
  covering(db: number, key: Bytes): readonly SearchIndex[] {
    if (!this.#byDatabase.has(db)) return [];
    let byPrefix = this.#byPrefix.get(db);
    if (byPrefix === undefined) {
      byPrefix = new PrefixIndex();
      this.#byPrefix.set(db, byPrefix);
      for (const index of this.inDatabase(db)) {
        for (const prefix of index.definition.prefixes) byPrefix.add(prefix, index);
      }
    }
    return byPrefix.find(key);
  }

  /** The number of indexes in all databases of a tenant. */
  countOf(tenant: TenantId): number {
    let count = 0;
    for (const [db, { length }] of this.#byDatabase) if (tenantOf(db) === tenant) count += length;
    return count;
  }

  /** Finds an index by its name or an alias. */
  find(db: number, name: Bytes): SearchIndex | undefined {
    return this.inDatabase(db).find(({ definition: each }) =>
      each.name === name || each.aliases.includes(name)
    );
  }

  get danglingAliases(): readonly DanglingAlias[] {
    return this.#danglingAliases;
  }

  /** Replaces the dangling aliases of all databases. */
  setDanglingAliases(aliases: readonly DanglingAlias[]): void {
    const { indexes } = this.#ops!;
    if (this.#danglingAliases.length > 0) indexes.drop(ALIAS_TREE);
    if (aliases.length > 0) {
      writeHead(indexes.create(ALIAS_TREE), ALIASES, aliases);
    }
    this.#danglingAliases = aliases;
  }

  /** Removes the dangling aliases of a database that pass a test, and returns their names. */
  takeDanglingAliases(db: number, test: (alias: DanglingAlias) => boolean): Bytes[] {
    const taken = this.#danglingAliases.filter((each) => each.db === db && test(each));
    if (taken.length > 0) {
      this.setDanglingAliases(this.#danglingAliases.filter((each) => !taken.includes(each)));
    }
    return taken.map(({ alias }) => alias);
  }

  /** Adds an index whose name is not in use. With `scans`, it will index the existing keys. */
  create(definition: Definition, scans: boolean): void {
    const { all } = this;
    const { db, name, aliases } = definition;
    this.takeDanglingAliases(db, ({ alias }) => alias === name);
    const adoptedAliases = this.takeDanglingAliases(db, ({ target }) => target === name);
    definition = { ...definition, aliases: [...aliases, ...adoptedAliases] };
    const tree = this.#ops!.indexes.create(treeName(definition));
    // A scan starts at the cursor 0. A null cursor means that there is nothing to scan.
    const keyCount = this.#ops!.size(db) + this.#ops!.shards.hiddenCount(db, "keys");
    const progress = { cursor: scans && keyCount > 0 ? 0 : null };
    this.#setIndexes([...all, SearchIndex.define(this.#ops!, tree, definition, progress)]);
    this.#byPrefix.delete(db);
  }

  /** Gives an index other aliases or more fields. With `scans`, it will read all keys again. */
  alter(index: SearchIndex, definition: Definition, scans: boolean): void {
    this.takeDanglingAliases(definition.db, ({ alias }) => definition.aliases.includes(alias));
    const progress: IndexingProgress = {
      ...index.progress,
      ...scans && { cursor: 0, scannedKeys: 0 },
    };
    if (scans && !index.isScanning) progress.completeFields = index.definition.fields.length;
    const altered = SearchIndex.define(this.#ops!, index.tree, definition, progress);
    const changed = this.#changedKeys.get(index);
    if (changed !== undefined) this.#changedKeys.set(altered, changed);
    this.#close(index);
    this.#setIndexes(this.all.map((each) => each === index ? altered : each));
  }

  drop(index: SearchIndex): void {
    this.#ops!.indexes.drop(treeName(index.definition));
    this.#close(index);
    this.#setIndexes(this.all.filter((each) => each !== index));
  }

  /** The indexes and dangling aliases of a tenant. */
  definitionsOf(tenant: TenantId): SearchDefinitions {
    const isOwn = ({ db }: { readonly db: number }): boolean => tenantOf(db) === tenant;
    return {
      indexes: this.#indexes.map(({ definition }) => definition).filter(isOwn),
      aliases: this.#danglingAliases.filter(isOwn),
    };
  }

  /** Replaces the indexes and dangling aliases of a tenant. An unchanged index keeps its entries. */
  define(tenant: TenantId, { indexes, aliases }: SearchDefinitions): void {
    const missing = new Map(indexes.map((each) => [JSON.stringify(each), each]));
    for (
      const index of this.#indexes.filter(({ definition }) => tenantOf(definition.db) === tenant)
    ) {
      if (!missing.delete(JSON.stringify(index.definition))) this.drop(index);
    }
    const otherAliases = this.#danglingAliases.filter(({ db }) => tenantOf(db) !== tenant);
    if (otherAliases.length < this.#danglingAliases.length) this.setDanglingAliases(otherAliases);
    for (const definition of missing.values()) this.create(definition, /* scans */ true);
    if (aliases.length > 0) this.setDanglingAliases([...otherAliases, ...aliases]);
  }

  #close(index: SearchIndex): void {
    index.isClosed = true;
    this.#byPrefix.delete(index.definition.db);
    this.#changedKeys.delete(index);
    this.#unchargedKeys.delete(index);
  }

  /**
   * Advances the initial scan of one index until `isOver` returns true. Call it only between two
   * log entries.
   */
  scanSome(isOver: () => boolean): void {
    const index = this.all.find(({ isScanning }) => isScanning);
    if (index === undefined) return;
    this.#changeOrStop(index, () => {
      do index.scanSome(); while (index.isScanning && !isOver());
    });
    this.#ops!.indexes.recordChangeBetweenEntries();
  }

  /**
   * Changes the contents of an index. A bug stops only the index, because otherwise the node would
   * crash at each replay of the log.
   */
  #changeOrStop(index: SearchIndex, run: () => void): void {
    if (index.progress.defect !== undefined) return;
    try {
      run();
    } catch (error) {
      if (error instanceof SqliteError || error instanceof DamagedStateError) throw error;
      index.progress.defect = error instanceof Error ? error.name : "Error";
      this.onDefect(index.definition.name, error);
    }
    index.saveProgress();
  }

  // --- KeyObserver ---------------------------------------------------------------------------

  onKeyChanged(db: number, key: Bytes): void {
    if (this.#indexes.length === 0) return;
    const indexes = this.covering(db, key);
    if (indexes.length === 0) return;
    for (const index of indexes) {
      addKey(this.#changedKeys, index, key);
      // A write is calibrated if its tenant has `max-work`. Only such a write pays for indexing.
      if (this.#ops!.work.isCalibrated && this.#ops!.work.addedBytes > 0) {
        addKey(this.#unchargedKeys, index, key);
      }
    }
    this.#ops!.work.spendOnce(db, key, indexes.length * TENANT_UNITS.indexedKey);
  }

  /**
   * Charges a tenant's write for the indexing that it causes at the end of its entry. The charge
   * depends only on the keys, because the size of an index differs between nodes. Throws
   * TooMuchWork.
   */
  chargeWrite(): void {
    if (this.#unchargedKeys.size === 0) return;
    const { work } = this.#ops!;
    const uncharged = [...this.#unchargedKeys];
    this.#unchargedKeys.clear();
    for (const [index, keys] of uncharged) {
      // Count at most one new term for each two bytes that the write has added. The key's other
      // terms exist already, and are only compared.
      let newTermsMax = work.addedBytes / 2;
      for (const key of keys) {
        const { bytes, values, terms } = work.memory.uncounted(() => index.measure(key));
        const newTerms = Math.min(terms, newTermsMax);
        newTermsMax -= newTerms;
        work.spend(bytes * BYTE_UNITS + values * VALUE_UNITS + newTerms * TERM_UNITS);
      }
    }
  }

  /** Updates the indexes from the keys that the log entry has changed. */
  endEntry(): void {
    if (this.#changedKeys.size === 0) return;
    this.#unchargedKeys.clear();
    for (const [index, keys] of this.#changedKeys) {
      this.#changeOrStop(index, () => keys.forEach((key) => index.update(key)));
    }
    this.#changedKeys.clear();
  }

  /** As in Redis, FLUSHDB drops the indexes too. */
  onDatabaseEmptied(db: number): void {
    for (const index of this.inDatabase(db)) this.drop(index);
    this.takeDanglingAliases(db, () => true);
  }

  /** After SWAPDB, an index keeps its database number and is rebuilt. */
  onDatabasesSwapped(dbA: number, dbB: number): void {
    for (const index of [...this.inDatabase(dbA), ...this.inDatabase(dbB)]) {
      this.drop(index);
      this.create(index.definition, /* scans */ true);
    }
  }

  /** Loads all indexes and dangling aliases from storage, and closes the previous indexes. */
  onReopened(): void {
    const ops = this.#ops!;
    for (const index of this.#indexes) this.#close(index);
    this.#danglingAliases = [];
    this.#setIndexes(
      ops.indexes.trees().flatMap((tree) => {
        const aliases = readHead(tree, ALIASES);
        if (aliases === undefined) return [new SearchIndex(ops, tree)];
        this.#danglingAliases = JSON.parse(aliases);
        return [];
      }),
    );
  }

  #setIndexes(indexes: readonly SearchIndex[]): void {
    this.#indexes = indexes;
    this.#byDatabase = Map.groupBy(indexes, ({ definition }) => definition.db);
  }
}

function addKey(keysOf: Map<SearchIndex, Set<Bytes>>, index: SearchIndex, key: Bytes): void {
  keysOf.getOrInsertComputed(index, () => new Set()).add(key);
}

function treeName({ db, name }: Definition): Bytes {
  return `${db} ${name}`;
}
