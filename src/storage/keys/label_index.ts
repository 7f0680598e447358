import type { Bytes } from "../../base/bytes.ts";
import { INDEX_DATABASE } from "../databases.ts";
import { IndexTree, LABEL_TREE_PREFIX } from "./index_store.ts";
import type { Keyspace } from "./keyspace.ts";
import type { Keyspaces } from "./keyspaces.ts";
import { type Label, PagedSeries, TIME_SERIES } from "../time_series/series.ts";

/** The section that maps each key to its labels, as JSON. */
const BY_KEY = 0;
/** The section with an entry for each label of each key: see `prefixOf`. */
const BY_LABEL = 1;
const REBUILD_PAGE_KEYS = 1024;

/**
 * Finds the time series of a database by label. Each database with labels has a tree, which is
 * updated at the end of each log entry.
 */
export class LabelIndex {
  readonly #keyspaces: () => Keyspaces;
  /** The keys whose labels the running entry may have changed. */
  readonly #changedKeys = new Map<Keyspace, Set<Bytes>>();
  /** The queue of each running query, with its database. It receives renamed series' new names. */
  readonly renameQueues: Map<Bytes[], number> = new Map();

  constructor(keyspaces: () => Keyspaces) {
    this.#keyspaces = keyspaces;
  }

  /** Records that a series was created, deleted or renamed, or that its labels have changed. */
  changed(keyspace: Keyspace, key: Bytes): void {
    this.#changedKeys.getOrInsertComputed(keyspace, () => new Set()).add(key);
  }

  renamed(keyspace: Keyspace, key: Bytes): void {
    this.changed(keyspace, key);
    for (const [queue, db] of this.renameQueues) if (db === keyspace.db) queue.push(key);
  }

  endEntry(): void {
    if (this.#changedKeys.size === 0) return;
    for (const [{ db }, keys] of this.#changedKeys) for (const key of keys) this.#update(db, key);
    this.#changedKeys.clear();
  }

  dropTree(db: number): void {
    this.#trees.remove(LABEL_TREE_PREFIX + db);
  }

  swapTrees(dbA: number, dbB: number): void {
    const trees = this.#trees;
    const a = LABEL_TREE_PREFIX + dbA;
    const b = LABEL_TREE_PREFIX + dbB;
    // The bare prefix serves as a temporary name.
    for (const [from, to] of [[a, LABEL_TREE_PREFIX], [b, a], [LABEL_TREE_PREFIX, b]]) {
      if (trees.recordOf(from) !== undefined) trees.renameTree(from, to, () => {});
    }
  }

  /** Builds the tree of a database again from all its keys, at the end of the entry. */
  rebuild(db: number): void {
    this.dropTree(db);
    const keyspace = this.#keyspaces().get(db);
    for (let before = Infinity; before > 0;) {
      const page = keyspace.pages.newestFirst({
        before,
        count: REBUILD_PAGE_KEYS,
        gapsMax: Infinity,
      });
      for (const { key, type } of page.found) if (type === TIME_SERIES) this.changed(keyspace, key);
      before = page.next;
    }
  }

  /** About how many series have a label. */
  count(db: number, label: Label): number {
    const tree = this.#tree(db);
    const prefix = prefixOf(label);
    return tree.rankOf(BY_LABEL, 0, `${prefix}1`) - tree.rankOf(BY_LABEL, 0, prefix);
  }

  /**
   * Up to `limit` keys with a label, in order, from the name `from` on. The caller must check their
   * labels, and add `unindexed`.
   */
  *keys(db: number, label: Label, from: Bytes, limit: number): Iterable<Bytes> {
    const prefix = `${prefixOf(label)}0`;
    const walk = this.#tree(db).walkFrom(BY_LABEL, 0, prefix + from);
    while (limit-- > 0 && walk.next() && walk.name.startsWith(prefix)) {
      yield walk.name.slice(prefix.length);
    }
  }

  /** The keys that the running entry has changed, which may have any label. */
  unindexed(db: number): Iterable<Bytes> {
    return this.#changedKeys.get(this.#keyspaces().get(db)) ?? [];
  }

  get #trees(): Keyspace {
    return this.#keyspaces().get(INDEX_DATABASE);
  }

  #tree(db: number): IndexTree {
    return new IndexTree(this.#trees, LABEL_TREE_PREFIX + db);
  }

  #update(db: number, key: Bytes): void {
    const keyspace = this.#keyspaces().find(db);
    const isSeries = keyspace?.recordOf(key)?.type === TIME_SERIES;
    const labels = isSeries ? new PagedSeries(keyspace, key).labels() : [];
    const tree = this.#tree(db);
    const oldJson = tree.valueAt(BY_KEY, 0, key) ?? "[]";
    const newJson = JSON.stringify(labels);
    if (oldJson === newJson) return;
    for (const label of JSON.parse(oldJson)) tree.delete(BY_LABEL, 0, `${prefixOf(label)}0${key}`);
    for (const label of labels) tree.put(BY_LABEL, 0, `${prefixOf(label)}0${key}`, 0, "");
    if (labels.length > 0) tree.put(BY_KEY, 0, key, 0, newJson);
    else tree.delete(BY_KEY, 0, key);
    const hasEntries = tree.seekRank(0);
    if (hasEntries) tree.changed(/* elements */ 0, /* bytes */ 0);
    else this.dropTree(db);
  }
}

/**
 * The prefix of a label's entries in BY_LABEL. An entry's name is the prefix, "0" and a key, so the
 * prefix followed by "1" sorts after all of them.
 */
function prefixOf([name, value]: Label): Bytes {
  return `${name.length} ${name}${value.length} ${value}`;
}
