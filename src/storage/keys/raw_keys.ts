import type { Bytes } from "../../base/bytes.ts";
import { ABSENT, type CacheRecord, TREE } from "../cache/record.ts";
import { BY_EXPIRY } from "../collections/hash.ts";
import { hasChildren } from "../pages/page.ts";
import type { PagedValue } from "../pages/paged_value.ts";
import type { Position } from "../pages/tree.ts";
import { NO_EXPIRY, type ScannedKey } from "../redis_operations.ts";
import { TIME_SERIES } from "../time_series/series.ts";
import type { KeyType, Page, PageRequest } from "../types.ts";
import type { Keyspace } from "./keyspace.ts";
import type { OpenState } from "./open_state.ts";
import { valueOf } from "./values.ts";

/** A key without the entries of its tree. */
export interface RawKey {
  /** Its position in SCAN. */
  readonly id: number;
  readonly type: KeyType;
  readonly encoding: Bytes | undefined;
  readonly expireAtMs: number;
  /** An inline string, or the counters of a tree. */
  readonly value: Bytes | TreeCounters;
}

export type TreeCounters = Readonly<
  Pick<CacheRecord, "size" | "elementBytes" | "lastInsertion" | "nextExpiryMs">
>;

export interface TreeEntry {
  readonly position: Position;
  readonly tag: number;
  readonly value: Bytes;
}

/** Is called before each change. It must not access the data. */
export interface RawObserver {
  /** `before` is absent for a new key. Unless `isWhole`, `willEdit` reports the changed entries. */
  willChange(
    db: number,
    key: Bytes,
    before: Pick<RawKey, "id" | "expireAtMs"> | undefined,
    isWhole: boolean,
  ): void;
  willEdit(db: number, key: Bytes, from: Position, to: Position): void;
  /** Also called after the database has got the keys of another one. */
  onDatabaseEmptied(db: number): void;
}

/**
 * Reads and writes keys of any type in their stored form, to move them between shards. This
 * includes _hidden_ keys: those in hash slots that this shard does not own. Changes made here are
 * not reported to listeners.
 */
export class RawKeys {
  observer: RawObserver | undefined;
  readonly #state: () => OpenState;

  constructor(state: () => OpenState) {
    this.#state = state;
  }

  observe(observer: RawObserver | undefined): void {
    const state = this.#state();
    this.observer = observer;
    state.willChange = observer && ((db, record, isReplaced) => {
      const isWhole = isReplaced || !record.has(TREE) || !hasChildren(record);
      observer.willChange(db, record.name, record.has(ABSENT) ? undefined : record, isWhole);
    });
    state.cursor.onEdit = observer && ((root, from, to) => {
      observer.willEdit(state.keyspaces.bySpace.get(root.space)!.db, root.name, from, to);
    });
  }

  page(db: number, request: PageRequest): Page<ScannedKey> {
    return this.#state().keyspaces.get(db).pages.newestFirst(request);
  }

  find(db: number, key: Bytes): RawKey | undefined {
    this.#state().cache.trim();
    const record = this.#state().keyspaces.find(db)?.recordOf(key);
    if (record === undefined) return undefined;
    const { id, type, encoding, expireAtMs } = record;
    if (!record.has(TREE)) return { id, type, encoding, expireAtMs, value: record.text };
    const { size, elementBytes, lastInsertion, nextExpiryMs } = record;
    const value = { size, elementBytes, lastInsertion, nextExpiryMs };
    return { id, type, encoding, expireAtMs, value };
  }

  /** The entries of a tree between two positions. Access no other data during the iteration. */
  *entries(db: number, key: Bytes, from: Position, to: Position): Generator<TreeEntry> {
    const tree = this.#tree(this.#state().keyspaces.get(db), key);
    const { cursor } = tree;
    for (let [rank, end] = ranksOf(tree, from, to); rank < end && tree.seekRank(rank);) {
      const { leaf } = cursor;
      for (let at = cursor.index; at < leaf.count && rank < end; at++, rank++) {
        yield { position: cursor.positionAt(at), tag: leaf.tag(at), value: leaf.value(at) };
      }
    }
  }

  putString(db: number, key: Bytes, text: Bytes, expireAtMs: number, encoding?: Bytes): void {
    this.#state().keyspaceToChange(db).putString(key, text, expireAtMs, encoding);
  }

  /** Replaces a key by an empty tree. */
  putTree(db: number, key: Bytes, type: KeyType): void {
    this.#state().keyspaceToChange(db).putTree(key, type, "raw", NO_EXPIRY);
  }

  putEntry(db: number, key: Bytes, { position, tag, value }: TreeEntry): void {
    this.#tree(this.#state().keyspaceToChange(db), key).put(...position, tag, value);
  }

  removeEntries(db: number, key: Bytes, from: Position, to: Position): void {
    const tree = this.#tree(this.#state().keyspaceToChange(db), key);
    const [rank, end] = ranksOf(tree, from, to);
    tree.deleteRanks(rank, end - rank);
  }

  /** Sets everything of a tree except its entries, and gives the key a new version. */
  setTreeAttributes(
    db: number,
    key: Bytes,
    counters: TreeCounters,
    expireAtMs: number,
    encoding?: Bytes,
  ): void {
    const keyspace = this.#state().keyspaceToChange(db);
    const record = this.#tree(keyspace, key).edit();
    // An index may have parsed an earlier state of the value.
    this.#state().cache.attach(record, undefined);
    keyspace.dataBytes += counters.elementBytes - record.elementBytes;
    record.size = counters.size;
    record.elementBytes = counters.elementBytes;
    record.lastInsertion = counters.lastInsertion;
    record.encoding = encoding;
    keyspace.setExpiry(record, expireAtMs);
    if (record.type === TIME_SERIES) keyspace.labelsChanged(key);
    // A move converts the times (time_shift.ts), after which another field may be first to expire.
    const byExpiry = this.#tree(keyspace, key).walkFrom(BY_EXPIRY);
    const hasExpiringField = counters.nextExpiryMs !== NO_EXPIRY && byExpiry.next();
    this.setNextExpiry(db, key, hasExpiringField ? byExpiry.key : NO_EXPIRY);
  }

  /** Sets when a hash is next checked for expired fields. */
  setNextExpiry(db: number, key: Bytes, nextExpiryMs: number): void {
    const keyspace = this.#state().keyspaceToChange(db);
    keyspace.setNextExpiry(this.#tree(keyspace, key).edit(), nextExpiryMs);
  }

  /** Sets the number by which SCAN recognizes the cursors of a database. */
  setLineage(db: number, lineage: number): void {
    const keyspace = this.#state().keyspaceToChange(db);
    keyspace.cursorEpoch = lineage;
    this.#state().keyspaces.noteChange(keyspace);
  }

  remove(db: number, key: Bytes): void {
    this.#state().keyspaceToChange(db).remove(key);
  }

  #tree(keyspace: Keyspace, key: Bytes): PagedValue {
    return valueOf(keyspace, key, keyspace.recordOf(key)!.type);
  }
}

/** The rank of the first entry of a range, and of the first one after it. */
function ranksOf(
  tree: PagedValue,
  from: Position,
  [section, key, name]: Position,
): [first: number, end: number] {
  return [tree.rankOf(...from), tree.rankOf(section, key, `${name}\0`)];
}
