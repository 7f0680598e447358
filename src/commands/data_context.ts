import type { KeyUseElsewhere } from "./keys/use_elsewhere.ts";
import type { Bytes } from "../base/bytes.ts";
import { Prng } from "../base/prng.ts";
import { DATABASE_COUNT, REPLY_STRING_BYTES } from "../constants.ts";
import { ErrorReply, type Reply, WRONG_TYPE } from "../resp/reply.ts";
import { SINCE, STATE_VERSION_NEWEST } from "../state_versions.ts";
import type { Collections, CollectionType, HashOperations } from "../storage/collections/types.ts";
import { type TenantId, tenantOf } from "../storage/databases.ts";
import { expiredThroughMs, isExpiredAt } from "../storage/expiry_rule.ts";
import { countExpiredFields, haveAllFieldsExpired } from "../storage/field_expiry.ts";
import { siblingDatabase, traitsOfDatabase } from "../storage/tenant_traits.ts";
import { type Tenant, TenantsTable } from "../storage/metadata/tenants.ts";
import { TENANT_UNITS } from "../storage/meters/work_meter.ts";
import {
  dueMs,
  expiryAt,
  NO_OFFSETS,
  timeOfDayUs,
  type WallOffsets,
  withNewOffset,
} from "../storage/wall_offsets.ts";
import type { Denial } from "./acl/denial.ts";
import type { DataCommand } from "./command.ts";
import type { SearchCatalog } from "./search/index/catalog.ts";
import type { EffectsView, TenantEffects } from "./effects_view.ts";
import type { IdempotencyTable } from "../storage/metadata/legacy.ts";
import type { CallObserver, ScriptSurroundings } from "./scripting/surroundings.ts";
import { ITEM_BYTES } from "../storage/meters/memory_meter.ts";
import type { ElementParts, Run } from "../storage/pages/run.ts";
import type { SettingsTable } from "../storage/metadata/settings.ts";
import type { ConsumerPolls } from "./streams/polls.ts";
import type { Streams } from "../storage/metadata/stream_position.ts";
import type { Sources } from "../storage/metadata/source.ts";
import type { User, UsersTable } from "../storage/metadata/users.ts";
import {
  type AppliedState,
  type KeyRecord,
  NO_EXPIRY,
  type RedisOperations,
  type ScannedKey,
} from "../storage/redis_operations.ts";
import type { KeyType, ModuleTypeName } from "../storage/types.ts";
import { TENANT_REMOVED } from "./tenants/limits.ts";
import { TenantWork } from "./tenants/work.ts";
import type { LoggedCounts } from "./pubsub/logged_counts.ts";
import { runMetered } from "./tenants/metered.ts";
import type { HeldView } from "./put_back.ts";
import { UNCOUNTED_BYTES } from "../storage/groups.ts";
import { REPLICATED_LIMITS } from "../storage/meters/replicated_limits.ts";
import { estimate } from "../storage/meters/estimates.ts";

/** The class of a keyspace event, as notify-keyspace-events selects them. */
export type EventClass =
  | "generic"
  | Exclude<KeyType, ModuleTypeName>
  | "array"
  | "module"
  | "expired"
  | "evicted"
  | "miss"
  | "new"
  | "overwritten"
  | "type changed";

/** Receives keyspace events. `fields`: the fields of a hash that an event concerns. */
export interface Notifier {
  (eventClass: EventClass, event: Bytes, key: Bytes, db: number, fields?: readonly Bytes[]): void;
  /** Whether the receiver wants events for overwritten keys, which cost an extra lookup. */
  readonly wantsOverwritten?: boolean;
  /** The key that is being replaced. Creating this key does not send the event "new". */
  replacedKey?: Bytes;
}

/** The key events that INFO counts for each tenant. */
export type CountedEvent = "hits" | "misses" | "expired" | "evicted";

/** Thrown when the reply of a read on this node grows too long. */
export class ReplyTooLong extends Error {}

/** The settings of a client that change what its reads do. */
export interface ReadSettings {
  readonly noTouch: boolean;
  readonly deepestFirst: boolean;
  readonly keyUseElsewhere?: KeyUseElsewhere;
}

/**
 * The environment of a data command: the keyspace, the time, the client's settings, and the limits
 * on memory and work. One object serves many commands: do not keep a reference.
 *
 * A write runs on every node, from a Raft log entry, so it must be deterministic: its time, random
 * numbers and limits come from the log. A client's read runs on one node (`isLocal`).
 */
export class DataContext {
  // --- fixed -------------------------------------------------------------------------------------
  readonly ops: RedisOperations;
  /** The replies stored by idempotency key. Set in writes only. */
  readonly idempotency: IdempotencyTable | undefined;
  /** The Lua engine, scripts and function libraries. */
  readonly scripting: ScriptSurroundings | undefined;
  /** The ACL users. */
  readonly users: UsersTable | undefined;
  /** The settings that CONFIG SET changed for all nodes. */
  readonly settings: SettingsTable | undefined;
  /** The servers from which tenants replicate. Set in writes only. */
  readonly sources: Sources | undefined;
  /** The tenants' replication streams for Redis replicas. Set in writes only. */
  readonly streams: Streams | undefined;
  /** The search indexes. Set in writes only. */
  readonly search: SearchCatalog | undefined;
  /** The popped elements that await their delivery. Set in writes only. */
  readonly held: HeldView | undefined;
  readonly tenants: TenantsTable;
  /** The work of tenants' reads since `beginEntry`. */
  readonly #readWork = new TenantWork();
  /** The random numbers of reads, which run on one node only. */
  readonly #readPrng: Prng;

  // --- this node's observers and counters, which must not influence a write ----------------------
  /** Receives keyspace events; undefined while this node has no subscribers. */
  notifier: Notifier | undefined;
  /** Called when databases were emptied, even if they held no keys. */
  onFlush: () => void = () => {};
  /** Counts a key that a write did not store, since its expiry had already passed. */
  countExpired: () => void = () => {};
  /** How many key lookups by reads on this node found a key, and how many did not. */
  readonly lookups = { hits: 0, misses: 0 };
  /** Counts an event in a database of a metered tenant. */
  countForTenant: (tenant: TenantId, event: CountedEvent) => void = () => {};
  /** Counts evicted keys. */
  countEvicted: (keys: number) => void = () => {};
  /** The polls of stream consumers that were not logged. */
  polls: ConsumerPolls | undefined;

  // --- the entry: see beginEntry -----------------------------------------------------------------
  /** The version of the state machine: see state_versions.ts. */
  version = STATE_VERSION_NEWEST;
  /**
   * Log time, the clock carried by log entries, in milliseconds. It decides whether a key has
   * expired.
   */
  logTimeMs = 0;
  /**
   * The time for computing TTLs and new expiries, in milliseconds. A write uses the log time. A
   * read uses the time that a new log entry would get, if that is later.
   */
  nowMs = 0;
  /** `nowMs` with microseconds, for TIME only. */
  exactNowMs = 0;
  /**
   * The result of TIME in reads, in Unix microseconds; undefined in writes. It is separate from
   * `wall`, because after a step of the leader's wall clock, TIME reports the new time before the
   * log has recorded the step.
   */
  readWallUs: number | undefined;
  /** The offsets that turn log time into the time of day. */
  wall: WallOffsets = withNewOffset(NO_OFFSETS, /* offsetMs */ 0, /* logTimeMs */ 0);
  /** The random numbers of writes. The seed comes from the entry, so all nodes draw the same. */
  entryPrng: Prng;
  /** Receives the effects of commands while any tenant has a stream for Redis replicas. */
  tenantEffects: TenantEffects | undefined;
  /**
   * Set while expired data await their deletion. Deletes those among the keys of a write, with
   * their events, so that the write does not replace them silently.
   */
  expireKeysOf: ((command: DataCommand, argv: readonly Bytes[]) => void) | undefined;
  /** The limit for the memory of a command, in bytes. */
  memoryBytes = Infinity;

  // --- the command: beginCommand sets each of them -----------------------------------------------
  /** The id of the connection's selected database. */
  db = 0;
  /**
   * Whether the command is a read whose reply goes to one client only. The reply may then contain
   * node-local information.
   */
  isLocal = false;
  /** CLIENT NO-TOUCH: reads do not update the keys' last use. */
  noTouch = false;
  /** `..` in a JSONPath of a read selects inner values first, as clients over HTTP expect. */
  deepestFirst = false;
  /** For OBJECT in a read; undefined if only the use of keys at this node counts. */
  keyUseElsewhere: KeyUseElsewhere | undefined;
  /** Receives the commands that scripts call; undefined when the client is on another node. */
  callObserver: CallObserver | undefined;
  /** Bytes of memory that the reply may still use. Limited only for reads of a single client. */
  replyBytesLeft = Infinity;
  /**
   * Set when a read found a key that has expired by the clock but not yet by log time. The server
   * then repeats the read after a newer log entry.
   */
  dueSeen = false;
  /**
   * Whether the current command has accessed a key or field that has expired but is not yet
   * deleted.
   */
  hasSeenExpired = false;
  /** The expiry of the key or field that was accessed last. */
  seenExpireAtMs: number = NO_EXPIRY;
  /** The changed key that woke the blocked command; undefined at the command's first run. */
  wokenBy: Bytes | undefined;
  /**
   * The command comes from the server from which the tenant replicates. That server deletes
   * expired keys itself, so no key counts as expired for its commands.
   */
  isFromSource = false;
  /**
   * Set while a script that may write is tried as a read (noops.ts). It gets the replies that it
   * would get in the log, but changes nothing. `hasEffect`: the script must run in the log instead.
   */
  trial: { hasEffect: boolean } | undefined;
  /** Whether a script called the current command. */
  isInScript = false;
  /** Whether the current command is a read that a script calls for a client of this node. */
  isOwnScriptRead = false;
  /** Whether a client of this node waits for the current command. */
  #hasClient = false;
  /** Whether the store had no space for more data when the client called the running script. */
  isFull = false;
  /**
   * The user of a script or of a command with `checksUser`, if ACL rules limit that user.
   * `refused` receives each denial.
   */
  scriptUser: {
    readonly name: Bytes;
    readonly user: User;
    readonly refused?: (denial: Denial) => void;
    /** Whether the user may write all keys with a prefix by this request. */
    writesPrefix(
      request: { command: DataCommand; argv: readonly Bytes[]; db: number },
      prefix: Bytes,
    ): boolean;
  } | undefined;
  /** The subscriber counts that PUBSUB returns in a script that runs from the log. */
  subscribers: LoggedCounts | undefined;
  /** Receives the reads of the running script, if its client tracks keys. */
  onScriptRead: ((command: DataCommand, argv: readonly Bytes[]) => void) | undefined;

  constructor(
    ops: RedisOperations,
    prng: Prng,
    metadata: {
      readonly idempotency?: IdempotencyTable;
      readonly scripting?: ScriptSurroundings;
      readonly users?: UsersTable;
      readonly settings?: SettingsTable;
      readonly sources?: Sources;
      readonly streams?: Streams;
      readonly search?: SearchCatalog;
      readonly held?: HeldView;
      readonly tenants?: TenantsTable;
      readonly readPrng?: Prng;
    } = {},
  ) {
    this.ops = ops;
    this.entryPrng = prng;
    this.#readPrng = metadata.readPrng ?? new Prng(1);
    this.idempotency = metadata.idempotency;
    this.scripting = metadata.scripting;
    this.users = metadata.users;
    this.settings = metadata.settings;
    this.sources = metadata.sources;
    this.streams = metadata.streams;
    this.search = metadata.search;
    this.held = metadata.held;
    this.tenants = metadata.tenants ?? new TenantsTable();
  }

  get tenantId(): TenantId {
    return tenantOf(this.db);
  }

  /** The tenant of the selected database. */
  get tenant(): Tenant {
    return this.tenants.of(tenantOf(this.db));
  }

  /** Whether the tenant replicates from another server, so that its clients may not change data. */
  get isReplica(): boolean {
    return this.sources !== undefined && this.sources.isFollowing(tenantOf(this.db));
  }

  /** Receives the effects of commands while the tenant has a stream for Redis replicas. */
  get effects(): EffectsView | undefined {
    return this.tenantEffects?.of(this.db);
  }

  /** How many databases the default tenant has. */
  get databaseCount(): number {
    return this.settings?.databaseCount ?? DATABASE_COUNT;
  }

  /** The id of the tenant's database with this number; undefined if there is none. */
  database(number: number): number | undefined {
    return siblingDatabase(this.db, number, this.databaseCount);
  }

  /** Runs a read for a client of this node, within the limits of its tenant. */
  runRead(command: DataCommand, argv: readonly Bytes[]): Reply {
    const { tenant } = this;
    if (!tenant.traits.isMetered) return command.run(this, argv);
    if (!tenant.exists) return TENANT_REMOVED;
    return this.#readWork.runRead(tenant, this.ops.work, () => runMetered(this, command, argv));
  }

  /**
   * Runs a read on this node only, during or between the commands of a log entry. The reply may
   * have at most `replyBytes`. Other nodes may skip the read or abort it at another point, so it
   * must leave no trace: the context and the work and memory counters are restored, even if it
   * throws.
   */
  runIsolatedRead(command: DataCommand, argv: readonly Bytes[], replyBytes: number): Reply {
    const { db, isLocal, isInScript, isFull, subscribers, replyBytesLeft, ops: { work } } = this;
    const read = () => this.runRead(command, argv);
    this.isLocal = true;
    this.replyBytesLeft = replyBytes;
    try {
      return work.unmetered(() => work.memory.withSeparateLimit(this.memoryBytes, read));
    } finally {
      Object.assign(this, { db, isLocal, isInScript, isFull, subscribers, replyBytesLeft });
    }
  }

  /**
   * The random number generator. Reads have their own, because other nodes do not run them and the
   * entry's generator must advance equally on all nodes. A draw ends a trial, because an effect that
   * depends on it would need a second lucky draw in the log.
   */
  get prng(): Prng {
    if (this.trial !== undefined) this.trial.hasEffect = true;
    return this.isLocal ? this.#readPrng : this.entryPrng;
  }

  /** The following commands run at this point of the log. Reads may have a later `nowMs`. */
  beginEntry(
    { version, logTimeMs, wall }: Pick<AppliedState, "version" | "logTimeMs" | "wall">,
    nowMs = logTimeMs,
  ): void {
    this.version = version;
    this.logTimeMs = logTimeMs;
    this.nowMs = nowMs;
    this.wall = wall;
    this.#readWork.beginBatch();
  }

  /**
   * Starts a command, and resets all state of the previous command, which may have thrown.
   * `isLocal`: the command is a read. `client` and `callObserver` are absent if no client of this
   * node waits for the reply.
   */
  beginCommand(
    db: number,
    isLocal = false,
    client?: ReadSettings,
    callObserver?: CallObserver,
  ): void {
    this.db = db;
    this.isLocal = isLocal;
    this.noTouch = isLocal && client !== undefined && client.noTouch;
    this.deepestFirst = client !== undefined && client.deepestFirst;
    this.keyUseElsewhere = client?.keyUseElsewhere;
    this.callObserver = callObserver;
    this.#hasClient = client !== undefined;
    this.replyBytesLeft = Infinity;
    this.seenExpireAtMs = NO_EXPIRY;
    this.dueSeen = false;
    this.hasSeenExpired = false;
    this.isFromSource = false;
    this.trial = undefined;
    this.isInScript = false;
    this.isOwnScriptRead = false;
    this.isFull = false;
    this.wokenBy = undefined;
    this.scriptUser = undefined;
    this.subscribers = undefined;
    this.onScriptRead = undefined;
  }

  /**
   * Sends the keyspace event of a change, after the change. `event` is Redis's name for it
   * (redis.io/docs/manual/keyspace-notifications). `db` defaults to the connection's database.
   */
  notify(eventClass: EventClass, event: Bytes, key: Bytes, db = this.db): void {
    if (this.notifier !== undefined) this.notifier(eventClass, event, key, db);
  }

  countEvent(db: number, event: CountedEvent): void {
    if (traitsOfDatabase(db).isMetered) this.countForTenant(tenantOf(db), event);
  }

  /** Sends the keyspace event of a change to these fields of a hash, if there are any. */
  notifyFields(event: Bytes, key: Bytes, fields: readonly Bytes[], db = this.db): void {
    if (fields.length > 0) this.notifier?.("hash", event, key, db, fields);
  }

  /**
   * Deletes a key of the selected database, and calls `fill`, which may create it again. If the key
   * `existed`, that sends no event "new", because Redis replaces only the value.
   */
  replace(key: Bytes, existed: boolean, fill: () => void): void {
    const { notifier } = this;
    this.ops.del(this.db, key);
    if (notifier === undefined || !existed) return fill();
    notifier.replacedKey = key;
    try {
      fill();
    } finally {
      notifier.replacedKey = undefined;
    }
  }

  /** Returns the type of a key that is about to be overwritten, for `notifyOverwritten`. */
  typeToOverwrite(key: Bytes, db = this.db): KeyType | undefined {
    if (this.notifier?.wantsOverwritten !== true) return undefined;
    const record = this.ops.findWithoutUse(db, key);
    if (record === undefined || this.hasExpired(record.expireAtMs)) return undefined;
    return this.isEmptied(db, key, record, this.nowMs) ? undefined : record.type;
  }

  /** Sends the keyspace events of a key whose whole value was replaced, if it had one. */
  notifyOverwritten(key: Bytes, oldType: KeyType | undefined, db = this.db): void {
    if (oldType === undefined || this.notifier?.wantsOverwritten !== true) return;
    const newType = this.ops.findWithoutUse(db, key)?.type;
    if (newType === undefined) return;
    this.notify("overwritten", "overwritten", key, db);
    if (newType !== oldType) this.notify("type changed", "type_changed", key, db);
  }

  /**
   * Counts `strings` strings of `bytes` in total toward the reply's limit. Call it before reading
   * more from disk. Throws ReplyTooLong above the limit. In writes and scripts, the bytes count
   * toward the command's memory limit instead.
   */
  chargeReply(bytes: number, strings = 1): void {
    const { memory, pressure } = this.ops.work;
    if (this.isInScript || memory.isWriting) return memory.hold(bytes + strings * ITEM_BYTES);
    this.replyBytesLeft -= bytes + strings * REPLY_STRING_BYTES;
    if (this.replyBytesLeft < 0) throw new ReplyTooLong();
    pressure.reportCopy(bytes + strings * REPLY_STRING_BYTES);
  }

  /**
   * Counts a run (consecutive elements of a page) as work, and toward the reply's limit like
   * `chargeReply`. The selected `parts` of each element count as one string. A run that may exceed
   * a limit is counted element by element.
   */
  chargeRun(run: Run, parts: ElementParts): void {
    const { work } = this.ops;
    const { count } = run;
    const bytes = run.bytesOf(parts, 0, count);
    const bytesMax = bytes + count * Math.max(ITEM_BYTES, REPLY_STRING_BYTES);
    if (bytesMax <= this.replyBytesLeft && run.fits(work, bytesMax)) {
      run.meter(work, 0, count);
      return this.chargeReply(bytes, count);
    }
    for (let at = 0; at < count; at++) {
      run.meter(work, at);
      this.chargeReply(run.bytesOf(parts, at, at + 1));
    }
  }

  /** Like `chargeReply`, for a string that counts only if it is long. Returns the string. */
  chargeLongText(text: Bytes): Bytes {
    this.chargeIfLong(text.length);
    return text;
  }

  /** `chargeLongText` for a string of this length. */
  chargeIfLong(bytes: number): void {
    if (bytes > UNCOUNTED_BYTES && this.version >= SINCE.groupsByBytes) this.chargeReply(bytes);
  }

  /** Like `chargeReply`, for a row of a reply that consists of `items` numbers or short strings. */
  chargeRow(items: number): void {
    const bytes = estimate("rowItem", this.version);
    if (bytes > 0) this.chargeReply(items * bytes);
  }

  /**
   * Returns an error if the definitions of a kind, such as users, may not grow by `moreBytes`.
   * `bytes` is their current size, which is the same on every node.
   */
  growthError(kind: string, bytes: number, moreBytes: number): ErrorReply | undefined {
    const bytesMax = REPLICATED_LIMITS.texts(this.memoryBytes);
    if (moreBytes <= 0 || bytes + moreBytes <= bytesMax) return undefined;
    return this.version < SINCE.metadataWithinMemory ? undefined : new ErrorReply(
      `OOM The definitions of all ${kind} may have ${bytesMax} bytes: delete some first`,
    );
  }

  /** Counts memory that the command is about to allocate. Throws TooMuchMemory above its limit. */
  hold(bytes: number): void {
    this.ops.work.memory.hold(bytes);
  }

  /**
   * Throws if `bytes` of changes would exceed the command's memory limit. Call it before the first
   * change, so that a rejection leaves nothing to undo: see `changesOnlyKeys` in command.ts.
   */
  checkMemoryFor(bytes: number): void {
    if (this.version >= SINCE.refusalBeforeChanges) this.ops.work.memory.need(bytes);
  }

  /** Counts the work of a random sample of `size` elements. A negative `count` allows repeats. */
  chargeSample(count: number, size: number): void {
    // A sample of the whole collection needs no draws.
    const draws = count < size ? Math.abs(count) : 0;
    this.ops.work.spendOfTenant(this.db, draws * TENANT_UNITS.draw);
  }

  /** Returns strings for the reply, and counts them. Throws as `chargeReply` does. */
  collectReply(strings: Iterable<Bytes>): Bytes[] {
    const collected: Bytes[] = [];
    for (const text of strings) {
      this.chargeReply(text.length);
      collected.push(text);
    }
    return collected;
  }

  /**
   * Returns the number that CONFIG SET gave a parameter, or else `defaultValue`. The value comes
   * from the replicated state, because the startup configuration may differ between nodes. For
   * writes only.
   */
  setting(name: string, defaultValue: number): number {
    const value = this.version >= SINCE.settingsInCommands ? this.settings?.find(name) : undefined;
    return value === undefined ? defaultValue : Number(value);
  }

  /** `nowMs` as Unix time in milliseconds. */
  get wallMs(): number {
    return this.nowMs + this.wall.offsetMs;
  }

  /** The current Unix time in microseconds, for TIME. */
  get wallUs(): number {
    return this.readWallUs ?? timeOfDayUs(this.wall, Math.max(this.exactNowMs, this.nowMs));
  }

  /** Returns an expiry as Unix time in milliseconds. NO_EXPIRY stays NO_EXPIRY. */
  wallTimeOf(expireAtMs: number): number {
    return dueMs(this.wall, expireAtMs) + this.wall.offsetMs;
  }

  /** Whether a stored key or field with this expiry has expired. */
  hasExpired(expireAtMs: number): boolean {
    return !this.isFromSource && isExpiredAt(this, expireAtMs, this.nowMs);
  }

  /** Whether a new expiry deletes its key now. As in Redis, the current millisecond does. */
  isPast(expireAtMs: number): boolean {
    return !this.isFromSource && dueMs(this.wall, expireAtMs) <= this.nowMs;
  }

  /**
   * Returns a stored expiry re-encoded with the current offset between log time and the wall clock.
   * A fractional part marks the offset under which an expiry was stored (wall_offsets.ts), and a
   * whole number needs no conversion.
   */
  rebaseExpiry(expireAtMs: number): number {
    if (Math.floor(expireAtMs) === expireAtMs) return expireAtMs;
    return this.hasExpired(expireAtMs)
      ? Math.min(expiredThroughMs(this.version, this.nowMs), expireAtMs)
      : expiryAt(this.wall, this.wallTimeOf(expireAtMs));
  }

  /** Returns the record of an unexpired key of the connection's database. */
  find(key: Bytes): KeyRecord | undefined {
    return this.findInDatabase(this.db, key);
  }

  /** Returns the record of an unexpired key. */
  findInDatabase(db: number, key: Bytes): KeyRecord | undefined {
    if ((this.isLocal || this.trial !== undefined) && !this.noTouch) {
      const use = this.ops.usage.use;
      if (use.isReported) use.recordRead(key);
    }
    const record = this.noTouch ? this.ops.findWithoutUse(db, key) : this.ops.find(db, key);
    return this.#countLookup(db, key, record);
  }

  /** `find` without updating the key's last use. */
  findWithoutUse(key: Bytes): KeyRecord | undefined {
    return this.#countLookup(this.db, key, this.ops.findWithoutUse(this.db, key));
  }

  /**
   * Returns the record unless it has expired. Counts reads, and sends an event for a missing key.
   */
  #countLookup(db: number, key: Bytes, record: KeyRecord | undefined): KeyRecord | undefined {
    this.ops.work.spendOfTenant(db, TENANT_UNITS.lookup);
    const found = this.#unlessExpired(db, key, record);
    if (!this.isLocal && !this.isOwnScriptRead) return found;
    this.#countRead(db, found !== undefined);
    if (found === undefined && this.isLocal) this.notifier?.("miss", "keymiss", key, db);
    return found;
  }

  /**
   * Counts the keyspace hits and misses of a write before it runs, on its client's node. It must
   * not charge work or change the context, because other nodes skip it.
   */
  countReadKeys({ readKeys }: DataCommand, argv: readonly Bytes[]): void {
    if (readKeys === undefined || !this.#hasClient || this.isLocal) return;
    for (const key of readKeys(argv)) {
      const record = this.ops.findWithoutUse(this.db, key);
      this.#countRead(this.db, record !== undefined && !this.hasExpired(record.expireAtMs));
    }
  }

  #countRead(db: number, isHit: boolean): void {
    const event = isHit ? "hits" : "misses";
    this.lookups[event]++;
    this.countEvent(db, event);
  }

  /** `findWithoutUse` that is not counted as a read and sends no event for a missing key. */
  findSilently(key: Bytes): KeyRecord | undefined {
    this.ops.work.spendOfTenant(this.db, TENANT_UNITS.lookup);
    return this.#unlessExpired(this.db, key, this.ops.findWithoutUse(this.db, key));
  }

  /** Applies the rule of `isLiving` to a key, and to a hash whose fields have all expired. */
  #unlessExpired(db: number, key: Bytes, record: KeyRecord | undefined): KeyRecord | undefined {
    if (record === undefined || !this.isLiving(record)) return undefined;
    if (record.type !== "hash" || !this.isEmptied(db, key, record, this.nowMs)) return record;
    this.hasSeenExpired = true;
    if (this.isEmptied(db, key, record, this.logTimeMs)) return undefined;
    this.dueSeen = true;
    return record;
  }

  /** Whether a key is a hash whose fields have all expired at `timeMs`, and are still stored. */
  isEmptied(db: number, key: Bytes, record: KeyRecord, timeMs: number): boolean {
    return this.#hasExpiredFields(record) &&
      haveAllFieldsExpired(this, this.ops.collection(db, key, "hash")!, timeMs);
  }

  /** The number of unexpired fields of a hash. Sets `dueSeen` as `isLiving` does. */
  livingSize(hash: HashOperations): number {
    if (!this.#hasExpiredFields(hash)) return hash.size;
    const expired = countExpiredFields(this, hash, this.logTimeMs);
    this.dueSeen ||= countExpiredFields(this, hash, this.nowMs) > expired;
    return hash.size - expired;
  }

  /** Whether a hash has expired fields, which must not count. */
  #hasExpiredFields({ nextExpiryMs = NO_EXPIRY }: { readonly nextExpiryMs?: number }): boolean {
    return nextExpiryMs !== NO_EXPIRY && this.version >= SINCE.expiredAsDeleted &&
      this.hasExpired(nextExpiryMs);
  }

  /** `isLiving` for a key of a listing. A hash is looked up only if its fields may have expired. */
  isListed(db: number, listed: ScannedKey): boolean {
    const { ops } = this;
    if (!this.isLiving(listed)) return false;
    if (listed.type !== "hash" || ops.sizeWithFieldExpiry(db) === 0) return true;
    return ops.nextExpiryMs(db) > this.nowMs ||
      this.#unlessExpired(db, listed.key, ops.findWithoutUse(db, listed.key)) !== undefined;
  }

  /**
   * Whether a key, or a field of a hash, has not expired. If it has expired by `nowMs` but not yet
   * by log time, it still counts as living, and `dueSeen` is set so that the read is repeated.
   */
  isLiving({ expireAtMs }: { readonly expireAtMs: number }): boolean {
    this.seenExpireAtMs = expireAtMs;
    if (!this.hasExpired(expireAtMs)) return true;
    this.hasSeenExpired = true;
    if (isExpiredAt(this, expireAtMs, this.logTimeMs)) return false;
    this.dueSeen = true;
    return true;
  }

  /** Returns the collection at a key for reading; undefined when the key does not exist. */
  read<T extends CollectionType>(key: Bytes, type: T): Collections[T] | undefined | ErrorReply {
    const record = this.find(key);
    if (record === undefined) return undefined;
    if (record.type !== type) return WRONG_TYPE;
    return this.ops.collection(this.db, key, type);
  }

  /** Returns the number of elements at a key. This does not read the elements. */
  count(key: Bytes, type: CollectionType): number | ErrorReply {
    const record = this.find(key);
    if (record === undefined) return 0;
    return record.type === type ? record.size : WRONG_TYPE;
  }

  /**
   * Returns the collection at a key for changes. A missing key gives an empty collection, and the
   * key exists only once an element is added. See RedisOperations.edit.
   */
  edit<T extends CollectionType>(key: Bytes, type: T): Collections[T] | ErrorReply {
    const record = this.find(key);
    if (record === undefined) this.ops.del(this.db, key);
    else if (record.type !== type) return WRONG_TYPE;
    return this.ops.edit(this.db, key, type);
  }
}
