import { EMPTY_CONFIGURATION } from "../../raft/types.ts";
import { memoryBytes } from "../../runtime/memory.ts";
import { SqlRedisOperations } from "../../storage/keys/sql_operations.ts";
import { NOTHING_APPLIED } from "../../storage/redis_operations.ts";
import type { SqlDatabase, SqliteDriver } from "../../storage/sqlite/types.ts";
import { SYSTEM_CLOCK } from "../../base/clock.ts";
import { RdbFileError, type RdbKey } from "../../commands/rdb/file_reader.ts";
import { dataType } from "../../commands/data_types.ts";
import { VALKEY_VERSION_MIN } from "../../commands/rdb/footer.ts";
import { readValue } from "../../commands/rdb/read.ts";
import { DATABASE_COUNT } from "../../constants.ts";
import { encodeConfiguration } from "../../raft/membership.ts";
import { fromUint8Array } from "../../base/bytes.ts";
import { STATE_VERSION_NEWEST } from "../../state_versions.ts";
import type { Disk } from "../../storage/disk_interface.ts";
import { type AppliedState, NO_EXPIRY } from "../../storage/redis_operations.ts";
import { expiryAt, NO_OFFSETS, withNewOffset } from "../../storage/wall_offsets.ts";
import { DATABASES_IN_EFFECT, SettingsTable } from "../../storage/metadata/settings.ts";

/** The log position of the loaded data. The log begins after it. */
const POSITION = { index: 1, term: 1 };

/** The applied state of a new state.db. */
export type LoadedState = Omit<AppliedState, "digest" | "origins">;

/** The destination of a new state.db. */
export interface LoadingTarget {
  readonly driver: SqliteDriver;
  readonly disk: Disk;
  /** The path at which it is written. */
  readonly statePath: string;
  /** Installs the complete file. */
  install(state: LoadedState): Promise<void>;
}

/** Keys are written when they take this much memory. */
const BATCH_BYTES = 16 * 1024 * 1024;
/**
 * The share of the machine's memory for the cache. It is large because the elements of a large
 * collection come in random order, so that its pages should stay in memory.
 */
const CACHE_SHARE = 1 / 8;
/** The largest page cache of SQLite. */
const INDEX_BYTES_MAX = 256 * 1024 * 1024;

/** Builds a state.db from keys in Redis's format. A crash leaves no usable file. */
export class DataLoader {
  readonly #target: LoadingTarget;
  readonly #sql: SqlDatabase;
  readonly #ops: SqlRedisOperations;
  readonly #databaseCount: number;
  readonly #applied: AppliedState;
  readonly #cacheBytes = Math.max(BATCH_BYTES, memoryBytes() * CACHE_SHARE);
  /** Why the collection that is arriving in parts was skipped. */
  #skipReason: string | undefined;
  #isClosed = false;

  /** The state records `databaseCount`, so that a node serves all keys without --databases. */
  constructor(target: LoadingTarget, databaseCount: number = DATABASE_COUNT) {
    this.#target = target;
    this.#databaseCount = databaseCount;
    const settings = new SettingsTable();
    const nowMs = SYSTEM_CLOCK.wallMs();
    this.#applied = {
      ...NOTHING_APPLIED,
      ...POSITION,
      logTimeMs: nowMs,
      version: STATE_VERSION_NEWEST,
      wall: withNewOffset(NO_OFFSETS, 0, nowMs),
      configuration: fromUint8Array(encodeConfiguration(EMPTY_CONFIGURATION)),
    };
    this.#sql = target.driver.open(target.statePath, {
      synchronous: "normal",
      unsafe: true,
      // Names come in random order, so their index should stay in memory.
      cacheBytes: Math.min(this.#cacheBytes / 2, INDEX_BYTES_MAX),
    });
    try {
      this.#ops = new SqlRedisOperations(this.#sql, {
        // Each document is used once.
        documentBytes: 0,
        cacheBytes: this.#cacheBytes,
        now: () => 0,
        sideTables: [settings],
      });
    } catch (error) {
      this.#sql.close();
      throw error;
    }
    if (databaseCount > DATABASE_COUNT) settings.set(DATABASES_IN_EFFECT, String(databaseCount));
    this.#ops.setApplied(this.#applied);
  }

  /**
   * Adds a key, or a part of a collection. Returns the reason if it cannot be added: then the whole
   * key is left out. Throws RdbFileError if the key was added before.
   */
  add(item: RdbKey): string | undefined {
    const { db, key, part } = item;
    if (db >= this.#databaseCount) {
      return `database ${db} exceeds --databases ${this.#databaseCount}`;
    }
    if (part === undefined || part === "first") {
      this.#skipReason = undefined;
      if (this.#ops.findWithoutUse(db, key) !== undefined) {
        throw new RdbFileError("the file has two keys of the same name");
      }
    }
    if (this.#skipReason === undefined && !this.#store(item)) {
      this.#skipReason = "ERR Bad data format";
      this.#ops.del(db, key);
    }
    const hasMoreParts = part === "first" || part === "middle";
    // Within a collection, flush later and keep the cache, because the next parts change the same
    // pages. After a whole key, empty the cache with `reload`.
    if (this.#ops.memory.dirtyBytes > (hasMoreParts ? this.#cacheBytes / 2 : BATCH_BYTES)) {
      this.#ops.setApplied(this.#applied);
      this.#ops.flushAll();
      if (!hasMoreParts) this.#ops.reload();
    }
    return this.#skipReason;
  }

  /** Returns false if the value is damaged. */
  #store({ db, key, content, version, expireAtMs, part }: RdbKey): boolean {
    const ops = this.#ops;
    const { wall } = this.#applied;
    const atMs = expireAtMs === undefined ? NO_EXPIRY : expiryAt(wall, expireAtMs);
    const value = readValue(content, version >= VALKEY_VERSION_MIN ? "valkey" : "redis");
    if (value === undefined) return false;
    if (value.type === "string") ops.set(db, key, value.value, atMs);
    else {
      dataType(value.type).fill(ops.edit(db, key, value.type), value, wall);
      if (atMs !== NO_EXPIRY && (part === undefined || part === "last")) {
        ops.setExpiry(db, key, atMs);
      }
    }
    return true;
  }

  /** Completes the file, and installs it. */
  async finish(): Promise<void> {
    this.#ops.setApplied(this.#applied);
    this.#ops.flushAll();
    while (this.#ops.flushStep(Infinity));
    this.close();
    await this.#target.install(this.#applied);
  }

  /** Closes the file. The file is unusable unless `finish` has completed it. */
  close(): void {
    if (!this.#isClosed) this.#sql.close();
    this.#isClosed = true;
  }
}
