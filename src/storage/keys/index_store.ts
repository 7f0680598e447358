import type { Bytes } from "../../base/bytes.ts";
import { TREE } from "../cache/record.ts";
import type { ScanPage } from "../redis_operations.ts";
import { INDEX_DATABASE } from "../databases.ts";
import { PagedValue } from "../pages/paged_value.ts";
import type { Keyspace } from "./keyspace.ts";
import type { OpenState } from "./open_state.ts";

/** The name of a tree of time series labels is this prefix followed by the database's id. */
export const LABEL_TREE_PREFIX = "labels ";

/** Is notified of everything that can change the contents of an index. */
export interface KeyObserver {
  /** A key is about to change, or has changed. */
  onKeyChanged(db: number, key: Bytes): void;
  onDatabaseEmptied(db: number): void;
  /** Two databases have exchanged their keys. */
  onDatabasesSwapped(dbA: number, dbB: number): void;
  /** The commands of a log entry have run. Changes of indexes are flushed with that entry. */
  endEntry(): void;
  /** Another state.db was opened: all trees are invalid. */
  onReopened(): void;
}

/**
 * The tree of a search index. Its entries are derived from the keys, and each node builds them at
 * its own pace. So changing them uses up no key version, and counts towards no limit.
 */
export class IndexTree extends PagedValue {
  /** No client sees this value, so any type that is allowed to be empty will do. */
  get type(): "stream" {
    return "stream";
  }
}

/** The trees of all search indexes: the values of a database that clients cannot select. */
export class IndexStore {
  observer: KeyObserver | undefined;
  readonly #state: () => OpenState;

  constructor(state: () => OpenState) {
    this.#state = state;
  }

  get #keyspace(): Keyspace {
    return this.#state().keyspaces.get(INDEX_DATABASE);
  }

  /** All trees, oldest first. */
  trees(): IndexTree[] {
    const trees: IndexTree[] = [];
    const keyspace = this.#keyspace;
    let cursor = 0;
    do {
      const page = keyspace.pages.oldestFirst(cursor, /* limit */ 1024);
      for (const name of page.keys) {
        if (!name.startsWith(LABEL_TREE_PREFIX)) trees.push(new IndexTree(keyspace, name));
      }
      cursor = page.cursor;
    } while (cursor !== 0);
    return trees;
  }

  /** Creates an empty tree. Only a logged command may call this, because it uses up a version. */
  create(name: Bytes): IndexTree {
    const tree = new IndexTree(this.#keyspace, name);
    tree.changed(/* elements */ 0, /* bytes */ 0);
    return tree;
  }

  /** Deletes a tree. Its pages are deleted in the background. */
  drop(name: Bytes): void {
    this.#keyspace.remove(name);
  }

  /** The position of a key in SCAN, which is the same on all nodes. 0 if it does not exist. */
  idOf(db: number, key: Bytes): number {
    return this.#state().keyspaces.get(db).recordOf(key)?.id ?? 0;
  }

  /** Like `RedisOperations.scan`, but includes the keys that are arriving from another shard. */
  scan(db: number, cursor: number, count: number): ScanPage {
    return this.#state().keyspaces.get(db).pages.oldestFirst(cursor, count);
  }

  /** Whether a key is arriving from another shard, and has only a part of its value so far. */
  isIncomplete(db: number, key: Bytes): boolean {
    const { shards, keyspaces } = this.#state();
    const record = shards.hides(db, key) ? keyspaces.get(db).recordOf(key) : undefined;
    return record !== undefined && record.has(TREE) && record.size + record.elementBytes === 0;
  }

  /** Call this after a change of a tree between two log entries, so that it is flushed. */
  recordChangeBetweenEntries(): void {
    this.#state().isChanged = true;
  }
}
