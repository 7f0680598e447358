import type { Bytes } from "../../../src/base/bytes.ts";
import { DATABASE_COUNT } from "../../../src/constants.ts";
import { SettingsTable } from "../../../src/storage/metadata/settings.ts";
import { NO_EXPIRY, NOTHING_APPLIED } from "../../../src/storage/redis_operations.ts";
import type { Collections, CollectionType } from "../../../src/storage/collections/types.ts";
import type { KeyUsage } from "../../../src/storage/keys/key_usage.ts";
import { WorkMeter } from "../../../src/storage/meters/work_meter.ts";
import { ModelBloom } from "./bloom.ts";
import type { ModelCollection } from "./collection.ts";
import { ModelHash } from "./hash.ts";
import { ModelJson } from "./json.ts";
import { ModelList } from "./list.ts";
import { ModelSet } from "./set.ts";
import { ModelSortedSet } from "./sorted_set.ts";
import { ModelStream } from "./stream.ts";
import type {
  AppliedState,
  KeyName,
  KeyRecord,
  ScannedKey,
  ScanPage,
  StateStorage,
  StringEncoding,
} from "../../../src/storage/redis_operations.ts";
import type {
  FoldersRequest,
  NamePage,
  NamesRequest,
  Page,
  PageRequest,
  SearchRequest,
} from "../../../src/storage/types.ts";
import { CacheMisses } from "../../../src/storage/misses/cache_misses.ts";

interface ModelKey {
  /** Increases with each new key of a database. SCAN's cursor is the last visited ID. */
  readonly id: number;
  readonly record: KeyRecord;
  readonly collection: ModelCollection | undefined;
}

/** Creates an empty collection. The commands of the other types are tested on pages. */
const MAKE: Readonly<Partial<Record<CollectionType, () => ModelCollection>>> = {
  hash: () => new ModelHash(),
  set: () => new ModelSet(),
  list: () => new ModelList(),
  zset: () => new ModelSortedSet(),
  stream: () => new ModelStream(),
  "ReJSON-RL": () => new ModelJson(),
  "MBbloom--": () => new ModelBloom(),
};

class ModelDatabase {
  readonly keys = new Map<Bytes, ModelKey>();
  lastId = 0;
  /** How often all keys of the database were replaced at once. */
  cursorEpoch = 0;
  /** The IDs of keys that the current entry has deleted. */
  readonly left = new Map<Bytes, number>();

  /** The keys in the order of creation. An overwritten key keeps its place. */
  get sorted(): readonly (readonly [Bytes, ModelKey])[] {
    return [...this.keys].sort(([, a], [, b]) => a.id - b.id);
  }
}

/** The first names of a range. */
function pageOf(
  names: readonly Bytes[],
  { from, to, count }: Pick<NamesRequest, "from" | "to" | "count">,
): NamePage<Bytes> {
  const sorted = names.filter((name) => name >= from && (to === undefined || name < to)).sort();
  return { next: sorted[count], found: sorted.slice(0, count) };
}

/**
 * RedisOperations in plain Maps: slow and not durable, but obviously correct. The real
 * implementations are compared with it, and tests of commands use it.
 */
export class ModelRedisOperations implements StateStorage {
  #databases = Array.from({ length: DATABASE_COUNT }, () => new ModelDatabase());
  #version = 0;
  #applied: AppliedState = NOTHING_APPLIED;
  readonly work = new WorkMeter();
  readonly shards = new SettingsTable().shards;
  /** The model has no stored form. */
  declare readonly identity: StateStorage["identity"];
  declare readonly labels: StateStorage["labels"];
  declare readonly replies: StateStorage["replies"];
  declare readonly raw: StateStorage["raw"];
  /** The model does not count how keys are used. */
  readonly usage = {
    use: { isReported: false, isKept: false, counting: [], takeReads: () => [], configure() {} },
    bytes: () => 0,
    set() {},
  } as unknown as KeyUsage;

  readonly misses = new CacheMisses();

  load(): boolean {
    return false;
  }

  prefetch(): void {}
  reload(): void {}
  flushBeyond(): void {}

  readTogether(run: () => void): void {
    run();
  }

  goBack(): void {
    throw new Error("The model has no durable state to go back to");
  }

  find(db: number, key: Bytes): KeyRecord | undefined {
    return this.#databases[db].keys.get(key)?.record;
  }

  findWithoutUse(db: number, key: Bytes): KeyRecord | undefined {
    return this.find(db, key);
  }

  findStored(db: number, key: Bytes): KeyRecord | undefined {
    return this.find(db, key);
  }

  idleSeconds(): number {
    return 0;
  }

  set(
    db: number,
    key: Bytes,
    value: Bytes,
    expireAtMs: number,
    encoding?: StringEncoding,
  ): void {
    this.#put(db, key, { type: "string", value, expireAtMs, encoding, size: 0 });
  }

  setRange(db: number, key: Bytes, offset: number, patch: Bytes, replaces = false): number {
    const { value = "", expireAtMs = NO_EXPIRY } = (replaces ? undefined : this.find(db, key)) ??
      {};
    const after = value.slice(0, offset).padEnd(offset, "\0") + patch +
      value.slice(offset + patch.length);
    this.set(db, key, after, expireAtMs, "raw");
    return after.length;
  }

  mset(db: number, pairs: readonly (readonly [Bytes, Bytes])[]): void {
    for (const [key, value] of pairs) this.set(db, key, value, NO_EXPIRY);
  }

  del(db: number, key: Bytes): boolean {
    const { keys, left } = this.#databases[db];
    if (this.#applied.version >= 2 && keys.has(key)) left.set(key, keys.get(key)!.id);
    return keys.delete(key);
  }

  setExpiry(db: number, key: Bytes, expireAtMs: number): boolean {
    const record = this.find(db, key);
    if (record === undefined) return false;
    this.#put(db, key, { ...record, expireAtMs }, this.#collection(db, key));
    return true;
  }

  rename(db: number, key: Bytes, toDb: number, toKey: Bytes): boolean {
    const isDone = this.copy(db, key, toDb, toKey);
    if (isDone && (db !== toDb || key !== toKey)) this.del(db, key);
    return isDone;
  }

  copy(db: number, key: Bytes, toDb: number, toKey: Bytes): boolean {
    const record = this.find(db, key);
    if (record === undefined || (db === toDb && key === toKey)) return record !== undefined;
    const collection = this.#collection(db, key)?.clone();
    this.del(toDb, toKey);
    if (collection !== undefined) this.#attach(collection, toDb, toKey);
    this.#put(toDb, toKey, record, collection);
    return true;
  }

  collection<T extends CollectionType>(
    db: number,
    key: Bytes,
    type: T,
  ): Collections[T] | undefined {
    const collection = this.#collection(db, key);
    return collection?.type === type ? collection as unknown as Collections[T] : undefined;
  }

  edit<T extends CollectionType>(db: number, key: Bytes, type: T): Collections[T] {
    const collection = this.#collection(db, key) ?? MAKE[type]!();
    this.#attach(collection, db, key);
    return collection as unknown as Collections[T];
  }

  #collection(db: number, key: Bytes): ModelCollection | undefined {
    return this.#databases[db].keys.get(key)?.collection;
  }

  #attach(collection: ModelCollection, db: number, key: Bytes): void {
    collection.changed = () => {
      if (collection.isGone) return void this.del(db, key);
      const expireAtMs = this.find(db, key)?.expireAtMs ?? NO_EXPIRY;
      const { type, count } = collection;
      const record = { type, value: "", expireAtMs, encoding: undefined, size: count };
      this.#put(db, key, record, collection);
    };
  }

  #put(
    db: number,
    key: Bytes,
    change: Omit<KeyRecord, "version">,
    collection?: ModelCollection,
  ): void {
    const database = this.#databases[db];
    const id = database.keys.get(key)?.id ?? database.left.get(key) ?? ++database.lastId;
    const record = { ...change, version: ++this.#version, nextExpiryMs: collection?.nextExpiryMs };
    database.keys.set(key, { id, record, collection });
  }

  size(db: number): number {
    return this.#databases[db].keys.size;
  }

  sizeWithExpiry(db: number): number {
    let count = 0;
    for (const { record } of this.#databases[db].keys.values()) {
      if (record.expireAtMs !== NO_EXPIRY) count += 1;
    }
    return count;
  }

  sizeWithFieldExpiry(db: number): number {
    let count = 0;
    for (const { collection } of this.#databases[db].keys.values()) {
      if (collection !== undefined && collection.nextExpiryMs !== NO_EXPIRY) count += 1;
    }
    return count;
  }

  keys(db: number): Iterable<Bytes> {
    return this.#databases[db].sorted.map(([key]) => key);
  }

  scan(db: number, cursor: number, count: number): ScanPage {
    const keys: Bytes[] = [];
    for (const [key, { id }] of this.#databases[db].sorted) {
      if (id <= cursor) continue;
      keys.push(key);
      if (keys.length >= count) return { cursor: id, keys };
    }
    return { cursor: 0, keys };
  }

  page(db: number, { before, count }: PageRequest): Page<ScannedKey> {
    const older = this.#databases[db].sorted.toReversed().filter(([, { id }]) => id < before);
    const found = older.slice(0, count).map(([key, { record }]) => ({ ...record, key }));
    return { next: older.length > count ? older[count - 1][1].id : 0, found };
  }

  search(db: number, { before, span, part, count }: SearchRequest): Page<ScannedKey> {
    const from = Math.max(1, before - span);
    const all = this.#databases[db].sorted.toReversed()
      .filter(([key, { id }]) => id < before && id >= from && key.includes(part));
    const found = all.slice(0, count).map(([key, { record }]) => ({ ...record, key }));
    return { next: all[count - 1]?.[1].id ?? (from > 1 ? from : 0), found };
  }

  names(db: number, { from, to, part, count }: NamesRequest): NamePage<ScannedKey> {
    const { next, found } = pageOf([...this.#databases[db].keys.keys()], { from, to, count });
    const keys = found.filter((key) => key.includes(part));
    return { next, found: keys.map((key) => ({ ...this.find(db, key)!, key })) };
  }

  allNames(db: number, request: NamesRequest): Iterable<Iterable<ScannedKey>> {
    return [this.names(db, { ...request, count: Infinity }).found];
  }

  folders(db: number, request: FoldersRequest): NamePage<Bytes> {
    const { from, to, prefix, delimiter, count } = request;
    const inRange = [...this.#databases[db].keys.keys()].filter((key) =>
      key >= from && (to === undefined || key < to)
    );
    const entries = inRange.map((key) => {
      const [first, ...rest] = key.slice(prefix.length).split(delimiter);
      return rest.length === 0 ? key : prefix + first + delimiter;
    });
    return pageOf([...new Set(entries)], { from: "", to: undefined, count });
  }

  lineage(db: number): number {
    return this.#databases[db].cursorEpoch;
  }

  randomKey(db: number, random: number): Bytes | undefined {
    return [...this.keys(db)][Math.floor(random * this.size(db))];
  }

  databases(): number[] {
    return [...this.#databases.keys()];
  }

  deleteTenant(): void {
    throw new Error("The model has only the default tenant");
  }

  deleteAll(db: number): void {
    const { cursorEpoch, keys } = this.#databases[db];
    this.#databases[db] = new ModelDatabase();
    const isCounted = this.#applied.version >= 2 && keys.size > 0;
    this.#databases[db].cursorEpoch = cursorEpoch + (isCounted ? 1 : 0);
  }

  swap(dbA: number, dbB: number): void {
    const [a, b] = [this.#databases[dbA], this.#databases[dbB]];
    const more = this.#applied.version >= 2 && a !== b ? 1 : 0;
    [a.cursorEpoch, b.cursorEpoch] = [b.cursorEpoch + more, a.cursorEpoch + more];
    [this.#databases[dbA], this.#databases[dbB]] = [b, a];
  }

  nextExpiryMs(onlyDb?: number): number {
    let next = NO_EXPIRY;
    for (const [db, { keys }] of this.#databases.entries()) {
      if (db !== (onlyDb ?? db)) continue;
      for (const key of keys.values()) next = Math.min(next, dueAtMsOf(key));
    }
    return next;
  }

  expired(timeMs: number, limit: number, onlyDb?: number): readonly KeyName[] {
    const due: { db: number; key: Bytes; id: number; dueAtMs: number }[] = [];
    for (const [db, { keys }] of this.#databases.entries()) {
      if (db !== (onlyDb ?? db)) continue;
      for (const [key, found] of keys) {
        const dueAtMs = dueAtMsOf(found);
        if (dueAtMs <= timeMs) due.push({ db, key, id: found.id, dueAtMs });
      }
    }
    // Sort by time, database and creation, so that every node deletes the same keys.
    due.sort((a, b) => a.dueAtMs - b.dueAtMs || a.db - b.db || a.id - b.id);
    return due.slice(0, limit).map(({ db, key }) => ({ db, key }));
  }

  get applied(): Readonly<AppliedState> {
    return this.#applied;
  }

  skipVersions(count: number, upTo: number): number {
    const skipped = Math.max(count, upTo - this.#version);
    this.#version += skipped;
    return skipped;
  }

  setApplied(state: Readonly<AppliedState>): void {
    this.#applied = { ...state };
    for (const { left } of this.#databases) left.clear();
  }

  get durable(): Readonly<AppliedState> {
    return this.#applied;
  }
}

function dueAtMsOf({ record, collection }: ModelKey): number {
  return Math.min(
    record.expireAtMs,
    collection === undefined ? NO_EXPIRY : collection.nextExpiryMs,
  );
}
