import { SpillFile } from "../../src/storage/cache/spill_file.ts";
import { SYSTEM_DISK } from "../../src/storage/disk.ts";
import type { Bytes } from "../../src/base/bytes.ts";
import { assert } from "../../src/base/assert.ts";
import { Prng } from "../../src/base/prng.ts";
import {
  type AppliedState,
  NO_EXPIRY,
  NOTHING_APPLIED,
  type StateStorage,
} from "../../src/storage/redis_operations.ts";
import { nameAfter } from "../../src/storage/keys/key_names.ts";
import { SqlRedisOperations } from "../../src/storage/keys/sql_operations.ts";
import {
  type SqlDatabase,
  type SqliteDriver,
  SqliteError,
} from "../../src/storage/sqlite/types.ts";
import type { CollectionType } from "../../src/storage/collections/types.ts";
import type { NamePage } from "../../src/storage/types.ts";
import { InlineCheckpointer } from "../../src/storage/flush/checkpointer.ts";
import { FakeFlushCheckpointer } from "./flush/fake_writer.ts";
import { crashImage } from "./crash_image.ts";
import {
  dumpCollection,
  FUZZED_TYPES,
  type FuzzValues,
  makeSteps,
  pageOfCollection,
  probeCollection,
  runSteps,
} from "./fuzz/collections.ts";
import { ModelRedisOperations } from "./model/redis_operations.ts";

type Change =
  | { call: "set"; db: number; key: Bytes; value: Bytes; expireAtMs: number; raw: boolean }
  | { call: "edit"; db: number; key: Bytes; type: CollectionType; steps: readonly unknown[] }
  | { call: "mset"; db: number; pairs: [Bytes, Bytes][] }
  | { call: "setExpiry"; db: number; key: Bytes; expireAtMs: number }
  | { call: "del"; db: number; key: Bytes }
  | { call: "rename" | "copy"; db: number; key: Bytes; toDb: number; toKey: Bytes }
  | { call: "flush"; db: number }
  | { call: "swap"; db: number; toDb: number }
  | { call: "expire"; timeMs: number; limit: number };

/** The contents of one log entry. */
interface FuzzEntry {
  readonly changes: readonly Change[];
  readonly applied: AppliedState;
}

const DATABASES = 3;

function run(ops: StateStorage, change: Change): unknown {
  switch (change.call) {
    case "set":
      return ops.set(
        change.db,
        change.key,
        change.value,
        change.expireAtMs,
        change.raw ? "raw" : undefined,
      );
    case "edit":
      return runSteps(ops, change.db, change.key, change.type, change.steps);
    case "mset":
      return ops.mset(change.db, change.pairs);
    case "setExpiry":
      return ops.setExpiry(change.db, change.key, change.expireAtMs);
    case "del":
      return ops.del(change.db, change.key);
    case "rename":
    case "copy":
      return ops[change.call](change.db, change.key, change.toDb, change.toKey);
    case "flush":
      return ops.deleteAll(change.db);
    case "swap":
      return ops.swap(change.db, change.toDb);
    case "expire": {
      const due = ops.expired(change.timeMs, change.limit);
      for (const { db, key } of due) {
        if (ops.find(db, key)!.expireAtMs <= change.timeMs) ops.del(db, key);
      }
      return due;
    }
  }
}

function applyEntry(ops: StateStorage, entry: FuzzEntry): unknown[] {
  const results = entry.changes.map((change) => run(ops, change));
  ops.setApplied(entry.applied);
  return results;
}

/**
 * Returns the versions of all keys. They must be equal whatever the cache holds, but the model
 * counts differently.
 */
function versions(ops: StateStorage): string {
  const found = [];
  for (let db = 0; db < DATABASES; db++) {
    found.push([...ops.keys(db)].map((key) => [key, ops.find(db, key)!.version]));
  }
  return JSON.stringify(found);
}

/** Returns all other visible data as text. */
export function dump(ops: StateStorage): string {
  const databases = [];
  for (let db = 0; db < DATABASES; db++) {
    const keys = [...ops.keys(db)].map((key) => {
      const found = ops.find(db, key);
      const { type, value, expireAtMs, size } = found!;
      const raw = type === "string" ? found!.encoding : undefined;
      return [key, type, value, String(expireAtMs), size, raw, dumpCollection(ops, db, key)];
    });
    databases.push([ops.size(db), ops.sizeWithExpiry(db), ops.sizeWithFieldExpiry(db), keys]);
  }
  const { index, term, logTimeMs, digest } = ops.applied;
  return JSON.stringify([databases, ops.nextExpiryMs(), index, term, logTimeMs, digest]);
}

/** A SCAN that continues while keys change. */
interface LongScan {
  readonly db: number;
  cursor: number;
  /** The keys that have existed since the scan started. */
  readonly expected: Set<Bytes>;
  readonly seen: Set<Bytes>;
}

export interface FuzzOptions {
  readonly driver: SqliteDriver;
  readonly directory: string;
  readonly seed: number;
  readonly entries: number;
}

/**
 * Applies the same random entries to the model and to two databases: one that is never flushed, and
 * one with a small cache. Compares all results. After simulated crashes, the cache replays
 * entries from its durable index. Throws on a difference.
 */
export function fuzzRedisOperations(options: FuzzOptions): void {
  new Fuzz(options).run();
}

class Fuzz {
  readonly #options: FuzzOptions;
  readonly #prng: Prng;
  readonly #model = new ModelRedisOperations();
  readonly #inMemory: SqlRedisOperations;
  readonly #keyCount: number;
  readonly #cacheBytes: number;
  readonly #crashes: boolean;
  /** The entries from which on the data has version 2, 3 and 4. */
  readonly #raisedAt: readonly number[];
  /** The probability that a transaction finds the disk full. */
  readonly #fullShare: number;
  #isFilling = false;
  #cached: SqlRedisOperations;
  #path: string;
  #images = 0;
  #nowMs = 0;
  #nowStepMs = 1;
  readonly #values: FuzzValues;
  /** Entries that may have to be replayed, and the model's contents before the first one. */
  #history: FuzzEntry[] = [];
  #dumps = new Map<number, string>();
  #scan: LongScan | undefined;

  constructor(options: FuzzOptions) {
    this.#options = options;
    this.#prng = new Prng(options.seed);
    this.#values = {
      prng: this.#prng,
      name: () =>
        `${this.#chance(0.1) ? "f".repeat(900) : "f"}${this.#prng.below(this.#pick([3, 30]))}`,
      value: () => this.#value(),
      expiry: () => this.#expiry(),
    };
    this.#keyCount = this.#pick([3, 12, 60, 400]);
    this.#cacheBytes = this.#pick([0, 1000, 4000, 20_000, 1e9]);
    this.#crashes = this.#chance(0.5);
    const second = this.#pick([1, 1, 100]);
    const third = second + [0, 0, 100, Infinity][options.seed % 4];
    this.#raisedAt = [second, third, third + [0, 150, 0][options.seed % 3]];
    this.#fullShare = this.#pick([0, 0, 0.3, 0.9]);
    const path = `${options.directory}/fuzz-${options.seed}`;
    this.#inMemory = new SqlRedisOperations(this.#open(`${path}-sql.db`), {
      cacheBytes: 1e9,
      now: () => 0,
    });
    this.#path = `${path}-cached.db`;
    this.#cached = this.#openCached();
    this.#dumps.set(0, dump(this.#model));
  }

  run(): void {
    const { entries } = this.#options;
    for (let index = 1; index <= entries; index++) {
      const entry = this.#makeEntry(index);
      this.#apply(entry);
      this.#nowStepMs = this.#pick([0, 1, 1, 5]);
      this.#isFilling = true;
      if (this.#chance(0.4)) this.#cached.flushStep(this.#prng.below(8));
      this.#isFilling = false;
      // Advance the time to the next attempt.
      if (this.#chance(0.5)) this.#nowMs += 1000;
      if (this.#chance(0.01)) this.#flushAll();
      this.#nowMs += this.#prng.below(30);
      this.#compareSome();
      if (this.#chance(0.05)) this.#compareAll();
      this.#stepScan();
      if (this.#crashes && this.#chance(0.02)) this.#crash();
    }
    this.#flushAll();
    this.#same(this.#cached.durable.index, entries, "durableIndex after flushAll");
    this.#compareAll();
    void this.#cached.close();
    this.#cached = this.#openCached();
    this.#same(dump(this.#cached), dump(this.#model), "dump after reopening");
    void this.#cached.close();
    void this.#inMemory.close();
  }

  #flushAll(): void {
    try {
      this.#cached.flushAll();
    } catch (error) {
      // The disk was full for the other thread, which is only noticed now.
      if ((error as SqliteError).code !== "SQLITE_FULL") throw error;
      this.#cached.flushAll();
    }
  }

  #apply(entry: FuzzEntry): void {
    this.#follow(entry);
    const expected = JSON.stringify(applyEntry(this.#model, entry));
    this.#same(
      JSON.stringify(applyEntry(this.#inMemory, entry)),
      expected,
      "results in memory",
      entry,
    );
    this.#same(JSON.stringify(applyEntry(this.#cached, entry)), expected, "results", entry);
    if (!this.#crashes) return;
    this.#history.push(entry);
    this.#dumps.set(entry.applied.index, dump(this.#model));
  }

  #makeEntry(index: number): FuzzEntry {
    const count = this.#prng.below(5);
    const changes = this.#chance(0.1)
      ? this.#makeRecreation()
      : Array.from({ length: count }, () => this.#makeChange());
    const digest = this.#prng.nextUint32();
    const term = 1 + (index >> 6);
    const version = 1 + this.#raisedAt.filter((from) => index >= from).length;
    const applied = { ...NOTHING_APPLIED, index, term, logTimeMs: 1000 + index, digest, version };
    return { changes, applied };
  }

  /** Uses one element of a key again and again, and deletes the key in between. */
  #makeRecreation(): Change[] {
    const [db, key, type] = [this.#prng.below(DATABASES), this.#key(), this.#pick(FUZZED_TYPES)];
    const name = this.#values.name();
    const values = { ...this.#values, name: () => name };
    return Array.from({ length: 6 }, (_, at): Change => {
      if (at % 2 === 1) return { call: "del", db, key };
      return { call: "edit", db, key, type, steps: makeSteps(type, values) };
    });
  }

  #makeChange(): Change {
    const db = this.#prng.below(DATABASES);
    const toDb = this.#prng.below(DATABASES);
    const key = this.#key();
    const toKey = this.#key();
    const dice = this.#prng.next();
    if (dice < 0.2) {
      const raw = this.#chance(0.2);
      return { call: "set", db, key, value: this.#value(), expireAtMs: this.#expiry(), raw };
    }
    if (dice < 0.4) {
      const type = this.#pick(FUZZED_TYPES);
      return { call: "edit", db, key, type, steps: makeSteps(type, this.#values) };
    }
    if (dice < 0.45) {
      const pairs = Array.from({ length: 3 }, (): [Bytes, Bytes] => [this.#key(), this.#value()]);
      return { call: "mset", db, pairs };
    }
    if (dice < 0.55) return { call: "setExpiry", db, key, expireAtMs: this.#expiry() };
    if (dice < 0.75) return { call: "del", db, key };
    if (dice < 0.85) return { call: "rename", db, key, toDb, toKey };
    if (dice < 0.93) return { call: "copy", db, key, toDb, toKey };
    if (dice < 0.95) return { call: "swap", db, toDb };
    if (dice < 0.965) return { call: "flush", db };
    return { call: "expire", timeMs: this.#time(), limit: 1 + this.#prng.below(20) };
  }

  #compareSome(): void {
    for (let i = 0; i < 3; i++) {
      const db = this.#prng.below(DATABASES);
      const key = this.#key();
      const found = (ops: StateStorage) => {
        const record = ops.find(db, key);
        if (record === undefined) return "absent";
        const { type, value, expireAtMs, size } = record;
        return JSON.stringify([type, value, String(expireAtMs), size]);
      };
      this.#compare(`find ${db} ${JSON.stringify(key)}`, found);
      this.#compare(`size ${db}`, (ops) => `${ops.size(db)} ${ops.sizeWithExpiry(db)}`);
    }
    const place = [this.#prng.below(DATABASES), this.#key(), this.#prng.below(30)] as const;
    const count = 1 + this.#prng.below(5);
    const page = (ops: StateStorage) => pageOfCollection(ops, ...place, count);
    this.#same(page(this.#cached), page(this.#inMemory), `a page of ${JSON.stringify(place)}`);
    probeCollection(this.#cached, this.#prng.below(DATABASES), this.#key(), this.#values);
    this.#compare("nextExpiryMs", (ops) => String(ops.nextExpiryMs()));
    const timeMs = this.#time();
    const limit = 1 + this.#prng.below(this.#pick([3, 300]));
    if (this.#chance(0.3)) {
      this.#compare("expired", (ops) => JSON.stringify(ops.expired(timeMs, limit)));
    }
  }

  #compareAll(): void {
    this.#compare("dump", dump);
    this.#same(versions(this.#cached), versions(this.#inMemory), "versions");
    const db = this.#prng.below(DATABASES);
    const count = 1 + this.#prng.below(10);
    this.#compare("scan", (ops) => {
      const keys: Bytes[] = [];
      let cursor = 0;
      do {
        const page = ops.scan(db, cursor, count);
        assert(page.keys.length <= count, "a page has no more keys than asked for");
        keys.push(...page.keys);
        cursor = page.cursor;
      } while (cursor !== 0);
      return JSON.stringify(keys);
    });
    const before = this.#pick([Infinity, this.#prng.below(200)]);
    this.#compare(`a page before ${before}`, (ops) => {
      const { next, found } = ops.page(db, { before, count, gapsMax: Infinity });
      return JSON.stringify([
        ops.lineage(db),
        next,
        found.map(({ key, type, expireAtMs }) => [key, type, String(expireAtMs)]),
      ]);
    });
    const prefix = this.#key().slice(0, this.#prng.below(4));
    const range = { from: this.#chance(0.5) ? prefix : this.#key(), to: nameAfter(prefix) };
    const part = this.#key().slice(1, 1 + this.#prng.below(3));
    const search = { before: 1 + this.#prng.below(300), span: 1 + this.#prng.below(300), count };
    this.#compare(`a search ${JSON.stringify({ ...search, part })}`, (ops) => {
      const { next, found } = ops.search(db, { ...search, part: part || "k" });
      return JSON.stringify([next, found.map(({ key, type }) => [key, type])]);
    });
    this.#compare(`names ${JSON.stringify({ ...range, part })}`, (ops) => {
      const keys = allPages(range.from, (from) => ops.names(db, { ...range, from, part, count }));
      return JSON.stringify(keys.map((key) => [key.key, key.type, String(key.expireAtMs)]));
    });
    const delimiter = this.#key().slice(0, 1) || ":";
    const from = range.from > prefix ? range.from : prefix;
    this.#compare(
      `folders ${JSON.stringify({ ...range, prefix, delimiter })}`,
      (ops) =>
        JSON.stringify(
          allPages(from, (from) => ops.folders(db, { ...range, from, prefix, delimiter, count })),
        ),
    );
    for (const ops of [this.#inMemory, this.#cached]) {
      const { pages, keys } = (ops as SqlRedisOperations)["state"].keyspaces.get(db);
      const ids = pages.ids({ before: Infinity, from: 1, count: keys + 1 });
      this.#same(ids.length, keys, "the number of ids");
    }
    const random = this.#prng.next();
    const keys = [this.#inMemory, this.#cached].map((ops) => ops.randomKey(db, random));
    if (this.#model.applied.version >= 2) this.#same(keys[0], keys[1], "randomKey");
    for (const key of keys) {
      const right = key === undefined ? this.#model.size(db) === 0 : this.#model.find(db, key);
      this.#same(Boolean(right), true, "randomKey gives an existing key");
    }
  }

  #stepScan(): void {
    const scan = this.#scan;
    if (scan === undefined) {
      const db = this.#prng.below(DATABASES);
      const expected = new Set(this.#model.keys(db));
      this.#scan = { db, cursor: 0, expected, seen: new Set() };
      return;
    }
    const page = this.#cached.scan(scan.db, scan.cursor, 1 + this.#prng.below(4));
    for (const key of page.keys) scan.seen.add(key);
    scan.cursor = page.cursor;
    if (scan.cursor !== 0) return;
    for (const key of scan.expected) {
      this.#same(scan.seen.has(key), true, `scan returns ${JSON.stringify(key)}`);
    }
    this.#scan = undefined;
  }

  /** Removes the keys that an entry may delete from the expected result of the running scan. */
  #follow(entry: FuzzEntry): void {
    const forget = (db: number, key: Bytes) => {
      if (this.#scan?.db === db) this.#scan.expected.delete(key);
    };
    for (const change of entry.changes) {
      if (change.call === "del" || change.call === "edit") forget(change.db, change.key);
      if (change.call === "copy" || change.call === "rename") {
        if (change.call === "rename") forget(change.db, change.key);
        forget(change.toDb, change.toKey);
      }
      if (change.call === "flush" || change.call === "swap" || change.call === "expire") {
        this.#scan = undefined;
      }
    }
  }

  /** Continues with the data that a crash at this moment would leave, and replays the log. */
  #crash(): void {
    // The other thread may have committed a flush that was not noticed yet.
    const knownIndex = this.#cached.durable.index;
    const { directory, seed } = this.#options;
    const image = crashImage(this.#path, `${directory}/fuzz-${seed}-${this.#images++}.db`);
    const old = this.#cached;
    this.#path = image;
    this.#cached = this.#openCached();
    const durableIndex = this.#cached.applied.index;
    if (durableIndex < knownIndex) this.#same(durableIndex, knownIndex, "index after a crash");
    this.#same(dump(this.#cached), this.#dumps.get(durableIndex)!, "state after a crash");
    this.#history = this.#history.filter(({ applied }) => applied.index > durableIndex);
    for (const entry of this.#history) applyEntry(this.#cached, entry);
    this.#same(dump(this.#cached), dump(this.#model), "state after replay");
    for (const index of this.#dumps.keys()) if (index < durableIndex) this.#dumps.delete(index);
    this.#scan = undefined;
    void old.close();
  }

  #compare(what: string, look: (ops: StateStorage) => string): void {
    const expected = look(this.#model);
    this.#same(look(this.#inMemory), expected, `${what} in memory`);
    this.#same(look(this.#cached), expected, what);
  }

  #same(found: unknown, expected: unknown, what: string, entry?: FuzzEntry): void {
    if (found === expected) return;
    const { seed } = this.#options;
    throw new Error(
      `seed ${seed}, entry ${this.#model.applied.index}: ${what}\n  found    ${String(found)}\n` +
        `  expected ${String(expected)}\n  ${entry === undefined ? "" : JSON.stringify(entry)}`,
    );
  }

  #open(path: string) {
    return this.#options.driver.open(path, { synchronous: "normal" });
  }

  /** Opens a database on a disk that is sometimes full when a transaction begins or ends. */
  #openFilling(): SqlDatabase {
    const sql = this.#open(this.#path);
    return {
      path: sql.path,
      prepare: (text) => sql.prepare(text),
      close: () => sql.close(),
      exec: (text) => {
        const isFull = /^(BEGIN|COMMIT)/.test(text) && this.#isFilling;
        if (isFull && this.#chance(this.#fullShare)) throw new SqliteError("full", "SQLITE_FULL");
        sql.exec(text);
      },
    };
  }

  #openCached(): SqlRedisOperations {
    const sql = this.#openFilling();
    const checkpointer = this.#chance(0.5)
      ? new InlineCheckpointer(sql)
      : new FakeFlushCheckpointer(sql, this.#openFilling(), () => this.#chance(0.5));
    return new SqlRedisOperations(sql, {
      checkpointer,
      spill: this.#chance(0.7) ? new SpillFile(SYSTEM_DISK, `${this.#path}-spill`) : undefined,
      cacheBytes: this.#cacheBytes,
      now: () => this.#nowMs += this.#nowStepMs,
      flushKeys: this.#pick([1, 20, 1e9]),
    });
  }

  #key(): Bytes {
    const n = this.#prng.below(this.#keyCount);
    return n % 5 === 4 ? `\xff${n}\0` : n === 0 ? "" : `k${n}`;
  }

  #value(): Bytes {
    const dice = this.#prng.below(40);
    if (dice === 0) return "\x80".repeat(this.#prng.below(20_000));
    return "v".repeat(dice) + this.#prng.below(1000);
  }

  #expiry(): number {
    return this.#chance(0.6) ? NO_EXPIRY : this.#time();
  }

  /** Returns a time from a small range, so that equal times are common. */
  #time(): number {
    return 1000 + this.#prng.below(50);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#prng.below(choices.length)];
  }

  #chance(probability: number): boolean {
    return this.#prng.next() < probability;
  }
}

/** What all pages have, from a name on. */
function allPages<T>(from: Bytes, page: (from: Bytes) => NamePage<T>): T[] {
  const all: T[] = [];
  for (let at: Bytes | undefined = from; at !== undefined;) {
    const { next, found } = page(at);
    assert(next === undefined || next > at, "each page begins behind the one before");
    all.push(...found);
    at = next;
  }
  return all;
}
