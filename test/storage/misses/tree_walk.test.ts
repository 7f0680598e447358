import { afterAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Prng } from "../../../src/base/prng.ts";
import { uncopiedFrames } from "../../../src/storage/flush/checkpoint.ts";
import { StateTables } from "../../../src/storage/flush/tables.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { CacheMisses } from "../../../src/storage/misses/cache_misses.ts";
import type { BtreePage } from "../../../src/storage/misses/btree_page.ts";
import { FilePages } from "../../../src/storage/misses/file_pages.ts";
import { type Trees, walk } from "../../../src/storage/misses/tree_walk.ts";
import type { Seek } from "../../../src/storage/misses/types.ts";
import { NO_EXPIRY } from "../../../src/storage/redis_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { cleanupAll, scratchDirectory } from "../../system/harness.ts";

// A walk is right if its statement also runs on a copy of the file that has only the walk's pages.

const PAGE_BYTES = 4096;
const KEYS = 6000;
const driver = await loadSqlite();
const directory = scratchDirectory();
const path = join(directory, "state.db");
const sql = driver.open(path, { synchronous: "normal" });
const checkpointer = { isBusy: false, afterCommit() {}, run() {}, close: async () => {} };
sql.exec("PRAGMA wal_autocheckpoint = 0");
const ops = new SqlRedisOperations(sql, { cacheBytes: 2 ** 26, now: () => 0, checkpointer });
const number = (query: string) => Number(Object.values(sql.prepare(query).get()!)[0]);
const schemaPages = number("PRAGMA page_count");
const nameOf = (at: number) => at % 7 === 0 ? `\xff${at}` : `key:${at}`.padEnd(at % 3 * 60, "-");

function fill(step: number, bytes: number) {
  for (let at = 0; at < KEYS; at += step) {
    const value = "v".repeat(at % 101 === 0 ? 9000 : bytes);
    ops.set(0, nameOf(at), value, at % 2 ? NO_EXPIRY : 1.8e12 + at % 500);
    ops.edit(0, "hash", "hash").set(`f${at}`, value.slice(0, 50), NO_EXPIRY);
  }
  ops.setApplied({ ...ops.applied, index: ops.applied.index + 1 });
  ops.flushAll();
}

fill(1, 200);
sql.exec("PRAGMA wal_checkpoint(PASSIVE)");
// These pages are in the -wal file alone, whose index gets a second block.
for (let round = 0; uncopiedFrames(sql) < 4200; round++) {
  fill(40, 150 + round);
}
const roots = new Map(
  sql.prepare("SELECT name, rootpage FROM sqlite_schema").all().map((
    { name, rootpage },
  ) => [String(name), Number(rootpage)]),
);
const pages = new FilePages(path, PAGE_BYTES);

afterAll(async () => {
  await ops.close();
  pages.close();
  cleanupAll();
});

/** The pages that a walk reads, by their number. `change` gets each before the walk does. */
async function walked(seek: Seek, change = (_bytes: Uint8Array) => {}) {
  const loaded = new Map<number, Uint8Array>();
  const observe = (number: number, page: BtreePage) => {
    change(page.bytes);
    loaded.set(number, page.bytes.slice());
    return page;
  };
  const observed: Trees["pages"] = {
    // The file cache lacks every third page.
    readIfCached(number) {
      const page = number % 3 === 0 ? undefined : pages.readIfCached(number);
      return page && observe(number, page);
    },
    recentInnerPage: (number) => pages.recentInnerPage(number),
    keep: (number, page) => pages.keep(number, page),
    release: (page) => pages.release(page),
    read: (number, isUrgent, onPage) =>
      pages.read(number, isUrgent, (page) => onPage(observe(number, page))),
  };
  pages.refresh(0);
  pages.dropInnerPages();
  await new Promise<void>((done) => {
    if (walk({ pages: observed, roots }, seek, !seek.isDeletion, done)) done();
  });
  return loaded;
}

const main = readFileSync(path);
const pageCount = number("PRAGMA page_count");

function copyWith(read: Map<number, Uint8Array>) {
  const bytes = Buffer.alloc(pageCount * PAGE_BYTES);
  main.copy(bytes, 0, 0, schemaPages * PAGE_BYTES);
  bytes.writeUInt32BE(pageCount, 28);
  for (const [number, page] of read) bytes.set(page, (number - 1) * PAGE_BYTES);
  // Without a pointer map, SQLite follows the overflow pages as a walk does.
  bytes.writeUInt32BE(0, 52);
  bytes.writeUInt32BE(0, 64);
  writeFileSync(join(directory, "copy.db"), bytes);
  return driver.open(join(directory, "copy.db"), { synchronous: "normal" });
}

/** Runs a read, and returns its result and its seek. */
function seekOf(read: (tables: StateTables) => unknown) {
  const misses = new CacheMisses();
  let seek!: Seek;
  misses.read = (given, statement) => (seek = given, statement());
  const result = read(new StateTables(sql, misses));
  return { seek, result };
}

const random = new Prng(1);
const [{ id: pageId, owner }] = sql.prepare("SELECT id, owner FROM page LIMIT 1 OFFSET 20").all();
const READS: Record<string, (tables: StateTables, at: number) => unknown> = {
  "a key": (tables, at) => tables.find(0, nameOf(at)),
  "a long value": (tables, at) => tables.find(0, nameOf(at - at % 101)),
  "a key that is absent": (tables, at) => tables.find(0, `${nameOf(at)}!`),
  "a page": (tables, at) => tables.pages.page(Number(pageId) + at % 20, Number(owner)),
  "ascending keys": (tables, at) => tables.page(0, at, KEYS, 300),
  "descending keys": (tables, at) => tables.descendingScan.page(0, at + 1, 300),
  "a search": (tables, at) =>
    tables.search(0, { before: 4000, from: 3500, span: 500, part: "9", count: at }),
  "ids": (tables, at) => tables.ids(0, { before: 4000, from: 1, count: 1 + at % 300 }),
  "expiries": (tables, at) => tables.expiries(0, 1.8e12 + at % 500, at, 30),
  "the first expiries": (tables) => tables.expiries(0, -Infinity, 0, 30),
};

for (const [name, read] of Object.entries(READS)) {
  test(`a walk reads the pages of ${name}, and few others`, async () => {
    for (let left = 6; left > 0; left--) {
      const at = random.below(KEYS);
      const { seek, result } = seekOf((tables) => read(tables, at));
      const loaded = await walked(seek);
      const copy = copyWith(loaded);
      try {
        expect(read(new StateTables(copy), at)).toEqual(result);
      } finally {
        copy.close();
      }
      expect(loaded.size).toBeLessThan(Math.abs(seek.count) === 1 ? 16 : 100);
    }
  });
}

test("a statement fails on a copy that lacks one of these pages", async () => {
  const loaded = await walked(seekOf((tables) => tables.find(0, nameOf(50))).seek);
  loaded.delete([...loaded.keys()].at(-1)!);
  const copy = copyWith(loaded);
  const tables = new StateTables(copy);
  expect(() => tables.find(0, nameOf(50))).toThrow(/malformed|damaged|checksum/);
  copy.close();
});

test("a walk terminates on arbitrary page contents", async () => {
  const damage = (bytes: Uint8Array) => {
    for (let left = 40; left > 0; left--) bytes[random.below(4096)] = random.below(256);
    if (random.next() < 0.2) bytes[1 + random.below(20)] = random.below(256);
  };
  for (let round = 0; round < 10; round++) {
    for (const read of Object.values(READS)) {
      const { seek } = seekOf((tables) => read(tables, random.below(KEYS)));
      expect((await walked({ ...seek, isDeletion: true }, damage)).size).toBeGreaterThan(0);
    }
  }
});
