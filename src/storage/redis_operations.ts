import type { Bytes } from "../base/bytes.ts";
import { STATE_VERSION_FIRST } from "../state_versions.ts";
import type { PagedString } from "./collections/long_string.ts";
import type { Collections, CollectionType } from "./collections/types.ts";
import type { TenantId } from "./databases.ts";
import type { KeyUsage } from "./keys/key_usage.ts";
import type { RawKeys } from "./keys/raw_keys.ts";
import type { ShardTable } from "./metadata/shards.ts";
import type { WorkMeter } from "./meters/work_meter.ts";
import type { LabelIndex } from "./keys/label_index.ts";
import type {
  FoldersRequest,
  KeyType,
  NamePage,
  NamesRequest,
  Page,
  PageRequest,
  SearchRequest,
} from "./types.ts";
import { NO_OFFSETS, type WallOffsets } from "./wall_offsets.ts";
import type { CacheMisses } from "./misses/cache_misses.ts";
import type { StoredReplies } from "./keys/stored_replies.ts";

/** The encodings of strings that were not made by SET. */
export type StringEncoding = "raw" | "embstr";

/** The `expireAtMs` of a key that never expires. */
export const NO_EXPIRY = Infinity;
/** The maximum number of keys in one `prefetch`. */
export const PREFETCH_MAX = 64;

/** A stored key with its metadata, as of the lookup. Read a long value before changing the key. */
export interface KeyRecord {
  readonly type: KeyType;
  /** The value of a string. "" for collections, whose elements have their own operations. */
  readonly value: Bytes;
  /** Access to the parts of a long string. Reading `value` joins all parts. */
  readonly long?: PagedString;
  /** A point in log time (see wall_offsets.ts), or NO_EXPIRY. Storage compares it with no clock. */
  readonly expireAtMs: number;
  /** For a hash: the earliest expiry of a field, or NO_EXPIRY. */
  readonly nextExpiryMs?: number;
  /** Increases with each change of the key and is never reused. WATCH compares it. */
  readonly version: number;
  /**
   * The reply of OBJECT ENCODING. Undefined for a string whose value determines it. "raw" for
   * strings that were not made by SET. It may differ between nodes.
   */
  readonly encoding: Bytes | undefined;
  /** The number of elements of a collection, 0 for a string. */
  readonly size: number;
  /** The size of key and value, as maxmemory counts it. */
  readonly dataBytes?: number;
}

/** The last applied command among those that one node received from its clients. */
export interface OriginState {
  readonly node: number;
  /** The run of that node's process. */
  readonly incarnation: number;
  /** The number of its last applied command. */
  readonly sequence: number;
}

/**
 * How far the state machine has applied the log. This record becomes durable in the same
 * transaction as the data.
 */
export interface AppliedState {
  /** The index of the last applied log entry, 0 for none. */
  index: number;
  /** The term of that entry. */
  term: number;
  /**
   * The log time of that entry in milliseconds. Log time starts as a Unix time, and then advances
   * with elapsed time. `wall` has its offset from the wall clock.
   */
  logTimeMs: number;
  wall: WallOffsets;
  /** The rolling digest of all applied entries, an unsigned 32-bit integer. */
  digest: number;
  /** One item for each node that received commands. The array is never changed in place. */
  origins: readonly OriginState[];
  /** The members in effect, encoded as in the configuration entry. "" before the first one. */
  configuration: Bytes;
  /** The version of the state machine that applies the next entry. */
  version: number;
}

/** The position of the state machine before its first entry. */
export const NOTHING_APPLIED: Readonly<AppliedState> = Object.freeze({
  index: 0,
  term: 0,
  logTimeMs: 0,
  wall: NO_OFFSETS,
  digest: 0,
  origins: [],
  configuration: "",
  version: STATE_VERSION_FIRST,
});

/** One page of SCAN. */
export interface ScanPage {
  /** The start of the next page. 0 when the iteration is complete. */
  readonly cursor: number;
  readonly keys: readonly Bytes[];
}

/** The data of each key in a page. */
export type ScannedKey = Pick<KeyRecord, "type" | "expireAtMs"> & { readonly key: Bytes };

/** A key with its database. */
export interface KeyName {
  readonly db: number;
  readonly key: Bytes;
}

/**
 * The data of the state machine, which commands read and change. `SqlRedisOperations` in
 * keys/sql_operations.ts implements this interface. `db` is an id: see databases.ts.
 *
 * The interface is synchronous and uses no clock and no random numbers, so the same calls give the
 * same state on every node. A key stays until it is deleted: the caller decides by log time whether
 * it has expired.
 *
 * Any call may throw, and commands must let the error propagate:
 *
 * - TooMuchWork or TooMuchMemory at a limit. The command is undone and refused.
 * - NOT_LOADED, only in a read that may be suspended for a slow disk. The read is retried later.
 * - An error caused by a bug. The command is undone, and fails if the error recurs
 *   (server/writes/undo.ts).
 * - DamagedStateError. The node repairs itself from other members, or stops.
 * - An I/O failure, which stops the node.
 */
export interface RedisOperations {
  // --- one key -------------------------------------------------------------------------------
  /** The record of a key. Undefined when the key does not exist. */
  find(db: number, key: Bytes): KeyRecord | undefined;
  /** A hint that these keys, at most PREFETCH_MAX, will be looked up next. It changes nothing. */
  prefetch(db: number, keys: readonly Bytes[]): void;
  /** Loads a key into the cache without counting an access. Returns whether it has pages. */
  load(db: number, key: Bytes): boolean;
  /** Lets reads be suspended instead of blocking on a slow disk. */
  readonly misses: CacheMisses;
  /** Runs a series of commands in one read transaction, which makes their disk reads faster. */
  readTogether(run: () => void): void;
  /** Like `find`, but does not count as a use of the key. */
  findWithoutUse(db: number, key: Bytes): KeyRecord | undefined;
  /** Like `findWithoutUse`, but also finds a key of a slot that this shard does not own. */
  findStored(db: number, key: Bytes): KeyRecord | undefined;
  /**
   * The time since this node last used a key, in seconds. 0 for a key that does not exist. It is
   * not part of the state and differs between nodes.
   */
  idleSeconds(db: number, key: Bytes): number;
  /**
   * Makes `key` a string with this value and replaces any old value. `encoding` is the reply of
   * OBJECT ENCODING if it differs from that for a value from SET.
   */
  set(db: number, key: Bytes, value: Bytes, expireAtMs: number, encoding?: StringEncoding): void;
  /**
   * Writes `patch` into the string at `key`, from byte `offset` on. A missing key is created, and a
   * gap is filled with zero bytes. Pass `replaces` if the stored key has expired: it then counts as
   * missing. Returns the new length.
   */
  setRange(db: number, key: Bytes, offset: number, patch: Bytes, replaces?: boolean): number;

  /** Calls `set` for each pair, without expiry. */
  mset(db: number, pairs: readonly (readonly [Bytes, Bytes])[]): void;
  /** Deletes a key of any type. Returns false when it does not exist. */
  del(db: number, key: Bytes): boolean;
  /** Sets the expiry, or (NO_EXPIRY) removes it. Returns false when the key does not exist. */
  setExpiry(db: number, key: Bytes, expireAtMs: number): boolean;
  /** Moves a key with its expiry and replaces the target key. False if the key does not exist. */
  rename(db: number, key: Bytes, toDb: number, toKey: Bytes): boolean;
  /** Copies a key with its expiry and replaces the target key. False if the key does not exist. */
  copy(db: number, key: Bytes, toDb: number, toKey: Bytes): boolean;

  // --- collections ---------------------------------------------------------------------------
  /**
   * The collection of this type at `key`, for reading. Undefined when there is none. It is valid
   * until anything changes.
   */
  collection<T extends CollectionType>(
    db: number,
    key: Bytes,
    type: T,
  ): Collections[T] | undefined;
  /**
   * The collection at `key`, for changes. It is empty when the key does not exist. The key must not
   * have another type. The first element creates the key, without expiry, and removing the last one
   * deletes it. The collection is valid until the key is deleted or overwritten by another call, or
   * the entry is applied.
   */
  edit<T extends CollectionType>(db: number, key: Bytes, type: T): Collections[T];

  // --- a database ----------------------------------------------------------------------------
  /**
   * The ids of the databases that may have keys, ascending: those of `tenant`, or by default all,
   * including the internal ones. Which empty databases are listed differs between nodes.
   */
  databases(tenant?: TenantId): readonly number[];
  /** The number of stored keys, including expired ones that are not deleted yet. */
  size(db: number): number;
  /** The number of stored keys with an expiry. */
  sizeWithExpiry(db: number): number;
  /** The number of stored hashes with a field that has an expiry. */
  sizeWithFieldExpiry(db: number): number;
  /** All keys of a database, in stored order. Do not change anything during the iteration. */
  keys(db: number): Iterable<Bytes>;
  /**
   * A page of about `count` keys from `cursor` (0 at the start), oldest first, as SCAN of the first
   * release returns it. A key that exists during the whole iteration is returned at least once. A
   * page may be empty.
   */
  scan(db: number, cursor: number, count: number): ScanPage;
  /** A page of keys, newest first. It ends early at SCAN_BYTES of names. */
  page(db: number, request: PageRequest): Page<ScannedKey>;
  /** Like `page`, but filters by name, several times as fast per key. Equal on all nodes. */
  search(db: number, request: SearchRequest): Page<ScannedKey>;
  /**
   * A page of keys in the order of their names. The pages of a range have all its keys, but which
   * key is on which page differs between nodes.
   */
  names(db: number, request: NamesRequest): NamePage<ScannedKey>;
  /** All keys of a name range, unordered, in groups of `count` rows. Change no key meanwhile. */
  allNames(db: number, request: NamesRequest): Iterable<Iterable<ScannedKey>>;
  /** A page of the folders and keys of one level, in order. It skips the contents of folders. */
  folders(db: number, request: FoldersRequest): NamePage<Bytes>;
  /** A number that changes whenever all keys of a database are replaced together. */
  lineage(db: number): number;
  /** An object whose identity changes when the database is flushed, swapped or reloaded. */
  identity(db: number): object | undefined;
  /** A key chosen by `random`, a number in [0, 1). Undefined when the database is empty. */
  randomKey(db: number, random: number): Bytes | undefined;
  /** Deletes all keys of a database. The time does not depend on their number. */
  deleteAll(db: number): void;
  /** Deletes the databases of a removed tenant, in the same way. */
  deleteTenant(tenant: TenantId): void;
  /** Exchanges two databases. */
  swap(dbA: number, dbB: number): void;

  // --- expiry --------------------------------------------------------------------------------
  /**
   * The earliest expiry of a stored key or element of `db`, or NO_EXPIRY. Without `db`, this and
   * `expired` cover what the cluster must delete: all tenants that do not follow a source.
   */
  nextExpiryMs(db?: number): number;
  /**
   * Up to `limit` keys that have expired by `timeMs`, or have such elements, earliest first. They
   * include hidden keys, which must expire too. They end early at GROUP_BYTES of names.
   */
  expired(timeMs: number, limit: number, db?: number): readonly KeyName[];

  /** The hash slots of this shard. `find`, listings, counts and listeners omit other slots. */
  readonly shards: ShardTable;
  /** All keys in their stored form, for moves between shards. */
  readonly raw: RawKeys;
  /** The replies that are stored by idempotency key. */
  readonly replies: StoredReplies;
  /** Finds time series by their labels. */
  readonly labels: LabelIndex;
  /** The sizes of the databases, and the access statistics of their keys. */
  readonly usage: KeyUsage;

  /** Counts the work of commands, so that the node can report a long command and limit it. */
  readonly work: WorkMeter;

  // --- the state machine ---------------------------------------------------------------------
  /** The state of the last `StateLifecycle.setApplied`. */
  readonly applied: Readonly<AppliedState>;
  /**
   * Advances the counter from which keys get their versions, by at least `count` and at least to
   * `upTo`. Returns the number of versions skipped.
   */
  skipVersions(count: number, upTo: number): number;
}

/** Controls when the data become durable and what stays in memory. Commands cannot access it. */
export interface StateLifecycle {
  /**
   * Records the applied state. It becomes durable together with all earlier changes. An entry that
   * `changesNoData`, as one that only blocks a client, is no reason for a flush or a backup.
   */
  setApplied(state: Readonly<AppliedState>, changesNoData?: boolean): void;
  /**
   * Makes all applied entries durable, and drops from memory what can be read again. Call it only
   * between applied entries. With `dropsFilters`, lookups of missing keys use SQL again, as after a
   * start.
   */
  reload(dropsFilters?: boolean): void;
  /**
   * Drops everything in memory, including unflushed changes. The applied state reverts to the
   * durable state, and the log must be replayed from there.
   */
  goBack(): void;
  /** Flushes immediately if unflushed changes exceed their usual limit by more than `bytes`. */
  flushBeyond(bytes: number): void;
  /** The state in state.db. After a restart, the log is applied from there. */
  readonly durable: Readonly<AppliedState>;
}

/** The storage as the state machine uses it. */
export type StateStorage = RedisOperations & StateLifecycle;
