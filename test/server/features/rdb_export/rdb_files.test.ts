import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Bytes, fromUint8Array } from "../../../../src/base/bytes.ts";
import { RdbFileReader, type RdbItem } from "../../../../src/commands/rdb/file_reader.ts";
import { readValue } from "../../../../src/commands/rdb/read.ts";
import type { DumpedValue } from "../../../../src/commands/rdb/value.ts";
import { type NodeStorage, openNodeStorage } from "../../../../src/server/node_storage.ts";
import { writeRdbNow } from "../../../../src/server/features/rdb_export/task.ts";
import { SYSTEM_DISK } from "../../../../src/storage/disk.ts";
import type { Disk } from "../../../../src/storage/disk_interface.ts";
import { loadSqlite } from "../../../../src/storage/sqlite/load.ts";
import { type WallOffsets, withNewOffset } from "../../../../src/storage/wall_offsets.ts";
import { LocalRunner } from "../../../commands/local_runner.ts";
import { bulkStrings } from "../../../commands/redis_reference.ts";
import { ScanControl } from "../../../../src/storage/verify/task.ts";
import { NO_MEMORY_FOR_THREAD } from "../../../../src/storage/errors.ts";

const driver = await loadSqlite();
const NOW_MS = 1_000_000;
const OFFSET_MS = 5_000;
const many = (count: number, make: (i: number) => Bytes[]) =>
  Array.from({ length: count }, (_, i) => make(i)).flat();

/** Each type: small, and larger than what is written in one piece. */
const DATA: readonly (readonly Bytes[])[] = [
  ["SET", "text", "hello"],
  ["SET", "-7", "70000"],
  ["SET", "bytes \x00\xff", "\x00\xff"],
  ["SET", "long", "x\xff".repeat(1_500_000)],
  ["SET", "late", "x", "PX", "60000"],
  ["SET", "expired", "x", "PXAT", `${NOW_MS + OFFSET_MS + 1}`],
  ["RPUSH", "list", "a", "1", "-70000"],
  ["RPUSH", "long list", ...many(3_000, (i) => [`item ${i}`])],
  ["SADD", "numbers", "1", "2", "70000"],
  ["SADD", "set", "b", "a"],
  ["SADD", "large set", ...many(600, (i) => [`member ${i}`])],
  ["ZADD", "small sorted set", "1.5", "a", "-inf", "b", "inf", "c"],
  ["ZADD", "sorted set", ...many(600, (i) => [String(i / 7), `member ${i}`])],
  ["HSET", "small hash", "f", "v", "1", "2"],
  ["HSET", "hash", ...many(600, (i) => [`field ${i}`, `${i}`])],
  ["HSET", "small expiring hash", "f", "v", "1", "2", "g", "gone"],
  ["HPEXPIRE", "small expiring hash", "60000", "FIELDS", "1", "f"],
  ["HPEXPIRE", "small expiring hash", "1", "FIELDS", "1", "g"],
  ["HSET", "expiring hash", ...many(600, (i) => [`field ${i}`, `${i}`])],
  ["HPEXPIRE", "expiring hash", "60000", "FIELDS", "2", "field 1", "field 8"],
  ...Array.from({ length: 300 }, (_, i) => ["XADD", "stream", `${i + 1}-0`, "f", `${i}`, "g", "x"]),
  ["XDEL", "stream", "7-0", "8-0"],
  ["XGROUP", "CREATE", "stream", "group", "0"],
  ["XREADGROUP", "GROUP", "group", "someone", "COUNT", "9", "STREAMS", "stream", ">"],
  ["XGROUP", "CREATE", "empty stream", "group", "0", "MKSTREAM"],
  ["SELECT", "9"],
  ["SADD", "set", "x"],
  ["JSON.SET", "document", "$", `{"a":[1,1.0,"x"],"b":"${"x".repeat(100_000)}"}`],
];

let path: string;
let storage: NodeStorage;
beforeEach(() => {
  path = mkdtempSync(join(tmpdir(), "balsa-rdb-"));
  storage = openNodeStorage(driver, { path, cacheBytes: 2 ** 24 });
});
afterEach(async () => {
  await storage.close();
  rmSync(path, { recursive: true });
});

function read(file: string): RdbItem[] {
  const reader = new RdbFileReader();
  return [...reader.push(fromUint8Array(readFileSync(file))), ...reader.end()];
}

/** A value in an order that does not depend on the form in which it is written. */
function sorted(value: DumpedValue | undefined): unknown {
  if (value?.type === "set") return [...value.items].sort();
  const byName = (a: { name: Bytes }, b: { name: Bytes }) => a.name < b.name ? -1 : 1;
  if (value?.type === "zset") return value.members.toSorted(byName);
  if (value?.type !== "hash") return value;
  // Before a command, the server removes fields that have expired.
  return value.fields.filter(({ expireAtMs }) => expireAtMs > NOW_MS + OFFSET_MS + 10)
    .toSorted(byName);
}

function runnerAt(logTimeMs: number, wall: WallOffsets): LocalRunner {
  const runner = new LocalRunner(logTimeMs, storage.ops);
  runner.context.wall = wall;
  return runner;
}

/** What DUMP and PEXPIRETIME tell of all keys. */
function dumped(runner: LocalRunner): Map<string, unknown> {
  const all = new Map<string, unknown>();
  for (const db of ["0", "9"]) {
    runner.exec(["SELECT", db], 2);
    for (const key of bulkStrings(runner.exec(["KEYS", "*"], 2))) {
      const [payload] = bulkStrings(`*1\r\n${runner.exec(["DUMP", key], 2)}`);
      const expiry = runner.exec(["PEXPIRETIME", key], 2);
      all.set(`${db} ${key}`, [expiry, sorted(readValue(payload))]);
    }
  }
  return all;
}

test("a file has each value as DUMP returns it, as of one log index", async () => {
  const { ops } = storage;
  const wall = withNewOffset(withNewOffset(ops.applied.wall, 0, 1), OFFSET_MS, NOW_MS);
  const applied = { ...ops.applied, index: 41, term: 3, logTimeMs: NOW_MS, version: 9, wall };
  ops.setApplied(applied);
  const runner = runnerAt(NOW_MS, wall);
  for (const argv of DATA) expect(runner.exec(argv, 2)).not.toStartWith("-");
  // state.db has the change of a long document beside its text.
  ops.setApplied(applied);
  ops.flushAll();
  expect(runner.exec(["JSON.NUMINCRBY", "document", "$.a[0]", "1"], 2)).toContain("[2]");
  const logTimeMs = NOW_MS + 10;
  ops.setApplied({ ...applied, index: 42, logTimeMs });
  ops.flushAll();
  const expected = dumped(runnerAt(logTimeMs, wall));
  expect(expected.size).toBe(20);

  const writing = storage.rdb.write();
  runner.exec(["FLUSHALL"], 2);
  ops.setApplied({ ...applied, index: 43, logTimeMs });
  const file = await writing;
  expect(file).toMatchObject({ index: 42, term: 3, keys: 20, newer: 2 });
  const found = read(file.path).flatMap((item) => {
    if (item.kind !== "key") return [];
    const expiry = `:${item.expireAtMs ?? -1}\r\n`;
    return [[`${item.db} ${item.key}`, [expiry, sorted(readValue(item.content))]] as const];
  });
  expect(new Map<string, unknown>(found)).toEqual(expected);
});

test("only a file that is kept is synced, in small chunks up to its end", () => {
  const value = "x".repeat(3_000_000);
  new LocalRunner(NOW_MS, storage.ops).exec(["SET", "long", value], 2);
  storage.ops.setApplied({ ...storage.ops.applied, index: 1 });
  storage.ops.flushAll();
  const { statePath } = storage.directory;
  for (const isKept of [true, false]) {
    let unsynced = 0;
    const pieces: number[] = [];
    const disk: Disk = {
      ...SYSTEM_DISK,
      write(fd, from, offset, length, position) {
        const written = SYSTEM_DISK.write(fd, from, offset, length, position);
        unsynced += written;
        return written;
      },
      sync() {
        pieces.push(unsynced);
        unsynced = 0;
      },
    };
    const task = { statePath, path: join(path, "made.rdb"), isKept };
    const { bytes } = writeRdbNow(driver, { ...task, stop: new SharedArrayBuffer(4) }, { disk });
    expect(bytes).toBeGreaterThan(value.length);
    expect(unsynced).toBe(isKept ? 0 : bytes);
    expect(Math.max(0, ...pieces)).toBeLessThanOrEqual(256 * 1024);
  }
});

test("an export stops before a value for which the process has no space", () => {
  new LocalRunner(NOW_MS, storage.ops).exec(["RPUSH", "list", "x".repeat(3_000_000)], 2);
  storage.ops.setApplied({ ...storage.ops.applied, index: 1 });
  storage.ops.flushAll();
  const { statePath } = storage.directory;
  const task = { statePath, path: join(path, "made.rdb"), isKept: false };
  const write = (freeBytes: number) =>
    writeRdbNow(driver, { ...task, stop: new SharedArrayBuffer(4) }, {
      collect: (bytes) => bytes <= freeBytes,
    });
  expect(() => write(2_000_000)).toThrow(NO_MEMORY_FOR_THREAD);
  expect(write(20_000_000).bytes).toBeGreaterThan(3_000_000);
});

test("a stopped node leaves no file", async () => {
  new LocalRunner(NOW_MS, storage.ops).exec(["SET", "a", "b"], 2);
  storage.ops.setApplied({ ...storage.ops.applied, index: 1 });
  const written = storage.rdb.write();
  await storage.rdb.stop();
  await expect(written).rejects.toThrow("the node stops");
  expect(readdirSync(storage.directory.snapshotsPath)).toEqual([]);
});

test("files wait for each other, and one that is no longer wanted is not written", async () => {
  const first = storage.rdb.write();
  const unwanted = storage.rdb.write(false, { isWanted: () => false }).catch(String);
  const last = storage.rdb.write(false, { isWanted: () => storage.rdb.threads === 0 });
  await Promise.all([first, last]);
  expect(await unwanted).toContain("closed the connection");
  expect(readdirSync(storage.directory.snapshotsPath)).toHaveLength(2);
});

test("the number of queued files is limited", async () => {
  const request = () => storage.rdb.write(false, { isWanted: () => false }).catch(String);
  const errors = await Promise.all(Array.from({ length: 130 }, request));
  expect(errors.findIndex((error) => `${error}`.includes("try again later"))).toBe(128);
  expect((await storage.rdb.write()).bytes).toBeGreaterThan(0);
});

test("stopped threads fail with the reason, and later ones run", async () => {
  const { rdb, scans } = storage;
  const file = rdb.write().catch(String);
  while (rdb.threads === 0) await new Promise((resolve) => setImmediate(resolve));
  const digest = scans.digest(new ScanControl(), undefined).catch(String);
  scans.stopDigests("no memory");
  await rdb.stop("no memory");
  expect([await file, await digest]).toEqual(["Error: no memory", "Error: no memory"]);
  expect(rdb.threads + scans.threadCount).toBe(0);
  expect((await rdb.write()).bytes).toBeGreaterThan(0);
});

test("without memory for a thread, a file waits and a digest fails", async () => {
  const { pressure } = storage.ops.work;
  pressure.onAllocate = () => false;
  const file = storage.rdb.write();
  await expect(storage.scans.digest(new ScanControl(), undefined)).rejects.toThrow(
    "short of memory",
  );
  await new Promise((resolve) => setImmediate(resolve));
  expect(storage.rdb.threads).toBe(0);
  pressure.onAllocate = () => true;
  expect((await file).bytes).toBeGreaterThan(0);
});
