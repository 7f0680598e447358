import { pushAll } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { ABSENT, type CacheRecord, PAGE } from "../cache/record.ts";
import type { StoredSample } from "../flush/sampled_rows.ts";
import type { StateTables, StoredExpiry } from "../flush/tables.ts";
import { NO_EXPIRY } from "../redis_operations.ts";
import type { NameReader } from "./kept_names.ts";
import { USES_OF_NEW_KEY } from "./key_use.ts";
import type { Keyspace } from "./keyspace.ts";
import { isGroupFull, nameBytes } from "../groups.ts";
import { randomId } from "./random_key.ts";

/** A candidate for eviction, with this node's access statistics for it. */
export interface KeySample {
  readonly key: Bytes;
  readonly version: number;
  readonly expireAtMs: number;
  /** The seconds since its last use, as far as this node knows. */
  readonly idleS: number;
  /** Whether this node knows of any use since its start. */
  readonly hasKnownUse: boolean;
  /** Redis's logarithmic counter of its uses, with its decay. */
  readonly uses: number;
  /** What its deletion frees, as maxmemory counts it. */
  readonly bytes: number;
}

/** The number of rows read at a time, and the smallest pool that a sample is drawn from. */
const ROWS_PER_READ = 64;
/** The number of keys or ids that are examined when the random draws have failed. */
const SEARCHED_MAX = 256;
/** If less than this fraction of the keys has an expiry, they are sampled in expiry order. */
const EXPIRING_SHARE_MIN = 1 / 16;
/** The number of random draws before a search gives up. */
const ATTEMPTS = 64;

/**
 * Draws random keys of one keyspace. Cached keys are drawn from the cache. All other keys are read
 * in row order, a few dozen at a time and cyclically, because a random row id would favor keys that
 * stand alone among deleted ones.
 */
export class KeySampler implements NameReader {
  readonly #keyspace: Keyspace;
  readonly #tables: StateTables;
  /** Stored keys that were not in memory when they were read. */
  #rows: StoredSample[] = [];
  /** The next read of `#rows` returns ids below this one. */
  #beforeId = Infinity;
  /** Stored keys with an expiry, read in the order of expiry. */
  #expiringRows: StoredExpiry[] = [];
  /** With `#afterId`, the position in that order at which the next read continues. */
  #afterMs = -Infinity;
  #afterId = 0;
  /** The drawn key whose lookup was suspended for a slow disk. */
  #suspendedKey: Bytes | undefined;

  constructor(keyspace: Keyspace) {
    this.#keyspace = keyspace;
    this.#tables = keyspace.context.tables;
  }

  /** A random key; with `mustExpire`, one that has an expiry. Undefined if none was found. */
  draw(random: () => number, mustExpire: boolean): KeySample | undefined {
    const { keys, expiring } = this.#keyspace;
    if (keys === 0 || (mustExpire && expiring === 0)) return undefined;
    if (mustExpire && expiring < keys * EXPIRING_SHARE_MIN) return this.#drawExpiring(random);
    for (let attemptsLeft = ATTEMPTS; attemptsLeft > 0; attemptsLeft--) {
      const sample = this.#drawAny(random);
      if (sample !== undefined && (!mustExpire || sample.expireAtMs !== NO_EXPIRY)) return sample;
    }
    return undefined;
  }

  /** The keys that expire first, up to `limit`. */
  earliest(limit: number): KeySample[] {
    return this.#keyspace.expired(Infinity, limit).sort((a, b) => a.dueAtMs - b.dueAtMs)
      .flatMap(({ key }) => this.#find(key) ?? [])
      .filter(({ expireAtMs }) => expireAtMs !== NO_EXPIRY);
  }

  /** Refreshes a sample. Returns undefined if the cache shows that the key changed or is gone. */
  refresh(sample: KeySample): KeySample | undefined {
    const record = this.#keyspace.peek(sample.key);
    if (record === undefined) return sample;
    return record.id === 0 || record.version !== sample.version
      ? undefined
      : this.#sampleOfRecord(record);
  }

  #drawAny(random: () => number): KeySample | undefined {
    const keyspace = this.#keyspace;
    if (random() * keyspace.keys < keyspace.residentKeys) return this.#drawCached(random);
    if (!isGroupFull(this.#rows, ROWS_PER_READ)) this.#readRows();
    const row = takeRandom(this.#rows, random);
    // It may have been read, changed or deleted since.
    return row === undefined || keyspace.peek(row.key) !== undefined
      ? undefined
      : this.#sampleOf(row);
  }

  #drawCached(random: () => number): KeySample | undefined {
    const { context, space, pages } = this.#keyspace;
    for (let attemptsLeft = ATTEMPTS; attemptsLeft > 0; attemptsLeft--) {
      const record = context.cache.draw(random);
      if (record?.space === space && !record.has(PAGE | ABSENT)) {
        return this.#sampleOfRecord(record);
      }
    }
    // Nearly all records are pages or belong to other databases: take a key by its id.
    const before = randomId(this.#keyspace, random).id + 1;
    const [found] = pages.newestFirst({ before, count: 1, gapsMax: SEARCHED_MAX }).found;
    return found && this.#find(found.key);
  }

  #readRows(): void {
    const { slot } = this.#keyspace;
    const rows = this.#tables.samples.page(slot, this.#beforeId, ROWS_PER_READ);
    this.#beforeId = isGroupFull(rows, ROWS_PER_READ) ? rows[rows.length - 1].id : Infinity;
    pushAll(this.#rows, rows.filter(({ key }) => this.#keyspace.peek(key) === undefined));
    this.#recordNameBytes();
  }

  #recordNameBytes(): void {
    const bytes = nameBytes(this.#rows) + nameBytes(this.#expiringRows);
    this.#keyspace.context.keptNames.recordBytes(this, bytes);
  }

  dropNames(): void {
    this.#rows = [];
    this.#expiringRows = [];
  }

  #drawExpiring(random: () => number): KeySample | undefined {
    if (!isGroupFull(this.#expiringRows, ROWS_PER_READ)) {
      const { slot } = this.#keyspace;
      const rows = this.#tables.expiries(slot, this.#afterMs, this.#afterId, ROWS_PER_READ);
      const last = isGroupFull(rows, ROWS_PER_READ) ? rows.at(-1) : undefined;
      this.#afterMs = last?.dueAtMs ?? -Infinity;
      this.#afterId = last?.id ?? 0;
      pushAll(this.#expiringRows, rows);
      this.#recordNameBytes();
    }
    for (let attemptsLeft = ATTEMPTS; attemptsLeft > 0; attemptsLeft--) {
      const key = this.#suspendedKey ??= takeRandom(this.#expiringRows, random)?.key;
      if (key === undefined) break;
      const sample = this.#find(key);
      this.#suspendedKey = undefined;
      if (sample !== undefined && sample.expireAtMs !== NO_EXPIRY) return sample;
    }
    // All such keys may be newer than the last flush.
    const earliest = this.earliest(SEARCHED_MAX);
    return earliest[Math.floor(random() * earliest.length)];
  }

  #find(key: Bytes): KeySample | undefined {
    const record = this.#keyspace.peek(key);
    if (record !== undefined) return record.id === 0 ? undefined : this.#sampleOfRecord(record);
    const row = this.#tables.samples.find(this.#keyspace.slot, key);
    return row && this.#sampleOf(row);
  }

  #sampleOfRecord(record: CacheRecord): KeySample {
    const { name, version, expireAtMs, dataBytes, usedAtS, uses } = record;
    return this.#sampleOf({ key: name, version, expireAtMs, dataBytes, usedAtS, uses });
  }

  /** Combines the statistics of the cached record, if there is one, with those in KeyUse. */
  #sampleOf(sampled: SampledKey): KeySample {
    const { ledger: { use }, cache: { nowS } } = this.#keyspace.context;
    const lastUse = use.recall(sampled.key, nowS);
    const usedAtS = Math.max(Math.abs(sampled.usedAtS ?? 0), lastUse?.usedAtS ?? 0);
    const idleS = nowS - usedAtS;
    const isUnknown = sampled.uses === undefined && lastUse === undefined;
    const uses = isUnknown ? USES_OF_NEW_KEY : Math.max(sampled.uses ?? 0, lastUse?.uses ?? 0);
    return {
      key: sampled.key,
      version: sampled.version,
      expireAtMs: sampled.expireAtMs,
      idleS,
      hasKnownUse: usedAtS > 0,
      uses: use.decayed(uses, idleS),
      bytes: sampled.dataBytes,
    };
  }
}

/** A key in the cache, or a StoredSample. */
interface SampledKey {
  readonly key: Bytes;
  readonly version: number;
  readonly expireAtMs: number;
  readonly dataBytes: number;
  /** As in CacheRecord, where the sign is the CLOCK bit. */
  readonly usedAtS?: number;
  readonly uses?: number;
}

function takeRandom<T>(items: T[], random: () => number): T | undefined {
  if (items.length === 0) return undefined;
  const at = Math.floor(random() * items.length);
  const item = items[at];
  const last = items.pop() as T;
  if (at < items.length) items[at] = last;
  return item;
}
