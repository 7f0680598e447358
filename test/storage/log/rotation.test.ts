import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { copyFileSync, cpSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SYSTEM_DISK } from "../../../src/storage/disk.ts";
import { LogCorruptError } from "../../../src/storage/errors.ts";
import {
  openRaftLog,
  type RaftLog,
  type RaftLogOptions,
} from "../../../src/storage/log/raft_log.ts";
import { databasePath, DATABASES_MAX } from "../../../src/storage/log/rotation.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import {
  bytesIn,
  entriesOf,
  entry,
  flipByte,
  plain,
  snapshotAt,
  stored,
  temporaryDirectory,
} from "./fixture.ts";

const driver = await loadSqlite();
const TERM_1 = { term: 1, votedFor: 1, commit: 0 };
const DATABASE_BYTES = 1_000_000;
/** Four entries of this size fill a database. */
const LARGE = 250_000;
let directory: ReturnType<typeof temporaryDirectory>;
let path: string;

beforeEach(() => {
  directory = temporaryDirectory();
  path = join(directory.path, "log.db");
});

afterEach(() => directory.remove());

function open(options: RaftLogOptions = {}): RaftLog {
  return openRaftLog(driver, path, { databaseBytes: DATABASE_BYTES, cacheBytes: 0, ...options });
}

/** Appends `count` entries one by one, and compacts all but the last `kept`. */
function fill(log: RaftLog, count: number, size = LARGE, kept = Infinity): void {
  for (let i = 0; i < count; i++) {
    log.append([entry(log.lastIndex + 1, 1, size)], TERM_1);
    if (log.lastIndex > kept) log.compact(snapshotAt(log.lastIndex - kept, 1));
  }
}

function databases(): number {
  return readdirSync(directory.path).filter((name) => name.endsWith(".db")).length;
}

test("large entries never reach a database file, and their space is used again", () => {
  const log = open();
  fill(log, 60, LARGE, 6);
  expect(databases()).toBe(3);
  expect(bytesIn(directory.path, ".db")).toBeLessThan(LARGE);
  expect(bytesIn(directory.path)).toBeLessThan(4 * DATABASE_BYTES);
  expect(stored(log)).toEqual(entriesOf(55, 60, 1, LARGE).map(plain));
  log.close();
});

test("small appends reuse a short -wal file", () => {
  const log = open();
  fill(log, 500, 100);
  expect(databases()).toBe(1);
  expect(bytesIn(directory.path, "-wal")).toBeLessThan(DATABASE_BYTES / 3);
  log.close();
});

test("the state of the node moves to the next database", () => {
  const identity = { clusterId: "ab", nodeId: 1, incarnation: 2, runs: [3] };
  const peers = { clusterId: "ab", nodes: { 2: { incarnation: 1, run: 2, term: 1, match: 4 } } };
  const clock = { boot: "x", aheadMs: 5 };
  let log = open();
  log.setIdentity(identity);
  log.setPeerRecords(peers);
  log.setClockRecord(clock);
  fill(log, 2, LARGE, 1);
  fill(log, 8);
  log.close();
  log = open();
  expect(databases()).toBe(3);
  expect([log.identity, log.peerRecords, log.clockRecord]).toEqual([identity, peers, clock]);
  expect([log.hardState, log.snapshot]).toEqual([{ ...TERM_1, commit: 1 }, snapshotAt(1, 1)]);
  log.close();
});

test("a compaction of the whole log returns the space of its last row too", () => {
  const log = open();
  fill(log, 1);
  log.compact(snapshotAt(1, 1));
  while (log.reclaim(true));
  expect(bytesIn(directory.path)).toBeLessThan(LARGE);
  log.close();
});

test("entries that replace cached ones are read in their place", () => {
  const log = open({ cacheBytes: 1e6 });
  fill(log, 3, 20);
  expect(() => log.append([entry(2, 2)], { term: 2, votedFor: 0, commit: 0 })).not.toThrow();
  expect(stored(log)).toEqual([entry(1, 1), entry(2, 2)].map(plain));
  log.close();
});

test("a truncation removes all later rows, not only the first", () => {
  let log = open();
  fill(log, 4, 20);
  log.append([entry(2, 2)], { term: 2, votedFor: 0, commit: 0 });
  log.close();
  log = open();
  expect(stored(log)).toEqual([entry(1, 1), entry(2, 2)].map(plain));
  log.close();
});

test("truncated entries of sealed databases do not come back", () => {
  let log = open();
  fill(log, 11);
  log.append([entry(3, 2)], { term: 2, votedFor: 0, commit: 0 });
  const expected = [...entriesOf(1, 2, 1, LARGE), entry(3, 2)].map(plain);
  expect(stored(log)).toEqual(expected);
  const { bytes } = log;
  log.close();
  log = open();
  expect([stored(log), log.bytes]).toEqual([expected, bytes]);
  log.close();
});

test("a compaction keeps the database of the next entry", () => {
  const log = open();
  fill(log, 11);
  for (let index = 1; index < 11; index++) {
    log.compact(snapshotAt(index, 1));
    expect(() => stored(log)).not.toThrow();
  }
  expect(stored(log)).toEqual([plain(entry(11, 1, LARGE))]);
  log.close();
});

test("a log that is not compacted has a limited number of databases", () => {
  const log = open({ databaseBytes: 100_000 });
  fill(log, DATABASES_MAX + 20);
  expect(databases()).toBe(DATABASES_MAX);
  expect(statSync(`${databasePath(path, DATABASES_MAX - 1)}-wal`).size).toBeLessThan(3 * LARGE);
  expect(stored(log).length).toBe(DATABASES_MAX + 20);
  log.close();
});

test("a database of many times the usual size is emptied in steps and used again", () => {
  let log = open({ databaseBytes: Infinity });
  fill(log, 10, 4_000_000);
  log.close();
  log = open();
  fill(log, 16, LARGE, 1);
  expect(statSync(path).size).toBeLessThan(DATABASE_BYTES);
  expect(stored(log)).toEqual([plain(entry(26, 1, LARGE))]);
  log.close();
});

test("a -wal file that one large batch made is truncated", () => {
  const log = open();
  fill(log, 1, 30_000_000);
  expect(bytesIn(directory.path)).toBeGreaterThan(30_000_000);
  fill(log, 10, LARGE, 1);
  expect(statSync(`${path}-wal`).size).toBeLessThanOrEqual(24 * 1024 * 1024);
  log.close();
});

test.each([
  ["free space", { freeBytes: () => DATABASE_BYTES }],
  ["a file descriptor", {
    syncDirectory: () => {
      throw Object.assign(new Error("too many open files"), { code: "EMFILE" });
    },
  }],
])("without %s for another database, the active one goes on", (_, faults) => {
  open().close();
  let log = open({ disk: { ...SYSTEM_DISK, ...faults } });
  fill(log, 12);
  expect(statSync(path).size).toBeGreaterThan(2 * DATABASE_BYTES);
  log.close();
  log = open();
  fill(log, 1);
  expect(stored(log)).toEqual(entriesOf(1, 13, 1, LARGE).map(plain));
  log.close();
});

test("the nodes of a cluster switch at different entries", () => {
  const switches = [1, 2, 3].map((nodeId) => {
    const log = open();
    log.setIdentity({ clusterId: "", nodeId, incarnation: 1, runs: [] });
    while (databases() === 1) fill(log, 1, 30_000);
    log.close();
    for (const name of readdirSync(directory.path)) rmSync(join(directory.path, name));
    return log.lastIndex;
  });
  expect(new Set(switches).size).toBe(3);
});

test("a log of format version 1 gets version 2 with its second database", () => {
  open().close();
  const format = (change: object = {}): { version: number } => {
    const database = driver.open(path, { synchronous: "full" });
    const row = database.prepare("SELECT value FROM meta WHERE key = 'format'").get();
    const value = JSON.stringify({ ...JSON.parse(String(row?.value)), ...change });
    database.prepare("UPDATE meta SET value = ?, checksum = ? WHERE key = 'format'")
      .run(value, Bun.hash.crc32(`format\0${value}`));
    database.close();
    return JSON.parse(value);
  };
  format({ version: 1 });
  const log = open();
  fill(log, 5);
  expect(stored(log)).toEqual(entriesOf(1, 5, 1, LARGE).map(plain));
  log.close();
  expect(format().version).toBe(2);
});

describe("a log is refused", () => {
  const damages: Record<string, [(files: string[]) => void, RegExp]> = {
    "without its active database": [(files) => rmSync(files[2]), /log-2\.db: .* is missing/],
    "with an emptied file": [(files) => writeFileSync(files[2], ""), /log-2\.db: .* is empty/],
    "with a damaged -wal file of a sealed database": [
      (files) => flipByte(`${files[1]}-wal`, 700_000),
      /log-1\.db-wal: offset \d+: it is damaged/,
    ],
    "with a database of another log": [(files) => {
      const other = join(directory.path, "other.db");
      openRaftLog(driver, other).close();
      rmSync(`${files[2]}-wal`);
      copyFileSync(other, files[2]);
    }, /log-2\.db: .* another log/],
  };
  for (const [name, [damage, message]] of Object.entries(damages)) {
    test(name, () => {
      const log = open();
      fill(log, 10);
      // A copy of an open log has the files that a crash leaves.
      const copy = temporaryDirectory();
      cpSync(directory.path, copy.path, { recursive: true });
      log.close();
      path = join(copy.path, "log.db");
      damage([0, 1, 2].map((number) => databasePath(path, number)));
      expect(open).toThrow(LogCorruptError);
      expect(open).toThrow(message);
      copy.remove();
    });
  }
});
