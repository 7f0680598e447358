import { afterEach, beforeEach, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { closeSync, openSync, readdirSync, statSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { SYSTEM_CLOCK } from "../../../src/base/clock.ts";
import { Prng } from "../../../src/base/prng.ts";
import { CheckedTable } from "../../../src/storage/checksums/checked_table.ts";
import { SYSTEM_DISK } from "../../../src/storage/disk.ts";
import { prepareSchema } from "../../../src/storage/flush/schema.ts";
import { SnapshotMaker } from "../../../src/storage/snapshots/maker.ts";
import { SnapshotGivenUp, type SnapshotReader } from "../../../src/storage/snapshots/reader.ts";
import { SqliteStateFile } from "../../../src/storage/snapshots/state_file.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import type { SqlDatabase } from "../../../src/storage/sqlite/types.ts";
import { ScanControl, scanNow } from "../../../src/storage/verify/task.ts";
import { testSeed } from "../../seeds.ts";
import { temporaryDirectory } from "../log/fixture.ts";

const driver = await loadSqlite();
let temporary: ReturnType<typeof temporaryDirectory>;
let path: string;
let state: SqlDatabase;
let file: SqliteStateFile;
let maker: SnapshotMaker;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "state.db");
  state = driver.open(path, { synchronous: "normal", walAutocheckpointPages: 0 });
  state.exec("PRAGMA busy_timeout = 0");
  prepareSchema(state);
  state.exec("CREATE TABLE kv(k INTEGER PRIMARY KEY, v)");
  const clock = SYSTEM_CLOCK;
  file = new SqliteStateFile({ driver, path, disk: SYSTEM_DISK, clock });
  const task = { statePath: path, driver: driver.name, withDigest: false };
  const check = () =>
    Promise.resolve().then(() =>
      void scanNow(driver, { ...task, control: new ScanControl().memory })
    );
  maker = new SnapshotMaker({ file, clock, check, sync: () => Promise.resolve() });
});

afterEach(() => {
  maker.stop();
  state.close();
  file.close();
  temporary.remove();
});

function write(index: number, key: number, bytes: number): void {
  state.exec("BEGIN");
  new CheckedTable(state, "applied").put(1, index, 0, 0, 0, 0, "[]", new Uint8Array(), 1, null);
  state.prepare("REPLACE INTO kv VALUES (?, ?)").run(key, new Uint8Array(bytes).fill(index));
  state.exec("COMMIT");
}

function contentOf(sql: SqlDatabase): string {
  const rows = sql.prepare("SELECT k, hex(v) AS v, log_index FROM applied LEFT JOIN kv").all();
  return createHash("sha256").update(JSON.stringify(rows)).digest("hex");
}

/** Reads a snapshot in chunks that cut through pages, checks it, and returns its content. */
function restore(reader: SnapshotReader): string {
  const bytes = new Uint8Array(reader.info.bytes);
  for (let at = 0; at < bytes.length; at += 10_001) bytes.set(reader.readChunk(at, 10_001), at);
  expect(createHash("sha256").update(bytes).digest("hex")).toBe(reader.info.sha256);
  const copyPath = join(temporary.path, "copy.db");
  writeFileSync(copyPath, bytes);
  const copy = driver.open(copyPath, { synchronous: "normal" });
  try {
    expect(copy.prepare("PRAGMA integrity_check").all()).toEqual([{ integrity_check: "ok" }]);
    return contentOf(copy);
  } finally {
    copy.close();
  }
}

const checkpoint = (mode: string) => state.prepare(`PRAGMA wal_checkpoint(${mode})`).all()[0];

test("a snapshot has the committed state, and takes no file", async () => {
  write(5, 1, 50_000);
  const committed = contentOf(state);
  const names = readdirSync(temporary.path);
  state.exec("BEGIN; UPDATE applied SET log_index = 99; DELETE FROM kv");
  const reader = await maker.make("00ff");
  state.exec("COMMIT");
  expect(reader.info).toMatchObject({ index: 5, configuration: "00ff" });
  expect(readdirSync(temporary.path)).toEqual(names);
  expect(restore(reader)).toBe(committed);
  expect(reader.readChunk(reader.info.bytes + 1, 100).length).toBe(0);
});

const seed = testSeed();
test(`overlapping snapshots survive commits, checkpoints and shrinking (seed ${seed})`, async () => {
  const random = new Prng(seed);
  const open: [SnapshotReader, string][] = [];
  for (let index = 1; index <= 300; index++) {
    const step = random.below(10);
    if (step < 4) write(index, random.below(20), random.below(40_000));
    else if (step === 4) {
      state.exec(`DELETE FROM kv WHERE k > ${random.below(20)}; PRAGMA incremental_vacuum`);
    } else if (step < 7) checkpoint(random.below(3) === 0 ? "TRUNCATE" : "PASSIVE");
    else if (step === 7) {
      open.push([await maker.make("", index % 2 ? "peer" : "backup"), contentOf(state)]);
    } else if (open.length > 0 && random.below(4) > 0) {
      const [[reader, content]] = open.splice(random.below(open.length), 1);
      expect(restore(reader)).toBe(content);
      reader.close();
    }
  }
  for (const [reader, content] of open) expect(restore(reader)).toBe(content);
});

test(`a backup has all rows, and no remains of deleted rows or the feed (seed ${seed})`, async () => {
  const random = new Prng(seed);
  state.exec("CREATE INDEX kv_by_v ON kv(v); CREATE TABLE changes(k INTEGER PRIMARY KEY, v)");
  const put = (table: string, key: number, word: string) =>
    state.prepare(`REPLACE INTO ${table} VALUES (?, ?)`)
      .run(key, word.repeat(1 + random.below(random.below(2) === 0 ? 30 : 3000)));
  state.exec("BEGIN");
  for (let key = 0; key < 2000; key++) put("kv", key, "erased");
  for (let key = 0; key < 300; key++) put("changes", key, "erased");
  for (let left = 500; left > 0; left--) put("kv", random.below(2000), "stays");
  state.exec("DELETE FROM kv WHERE v LIKE 'erased%'; COMMIT");
  // The scan would reject this test's rows in `changes`.
  const done = () => Promise.resolve();
  maker = new SnapshotMaker({ file, clock: SYSTEM_CLOCK, check: done, sync: done });
  const textOf = (reader: SnapshotReader) => Buffer.from(reader.readChunk(0, Infinity)).toString();

  expect(textOf(await maker.make("", "peer")).includes("erased")).toBe(true);
  expect(maker.share(() => true, "backup")).toBeUndefined();
  const reader = await maker.make("", "backup");
  expect(textOf(reader).includes("erased")).toBe(false);
  expect(restore(reader)).toBe(contentOf(state));
});

test("readers share a snapshot, and the last one releases the -wal file", async () => {
  write(1, 1, 50_000);
  const first = await maker.make("");
  expect(maker.share(({ index }) => index >= 2)).toBeUndefined();
  const second = maker.share(({ index }) => index >= 1)!;
  write(2, 1, 50_000);
  first.close();
  expect(checkpoint("TRUNCATE").busy).toBe(1);
  await second.verify(SYSTEM_CLOCK);
  second.close();
  expect(maker.isActive).toBe(false);
  checkpoint("TRUNCATE");
  expect(statSync(`${path}-wal`).size).toBe(0);
});

test("an abandoned snapshot releases the -wal file, and its readers get the reason", async () => {
  write(1, 1, 50_000);
  const reader = await maker.make("");
  const making = maker.make("");
  await Promise.resolve();
  maker.giveUp("no space");
  await expect(making).rejects.toThrow("no space");
  expect(() => reader.readChunk(0, 1)).toThrow("abandoned: no space");
  expect(checkpoint("TRUNCATE").busy).toBe(0);
});

test("SQLite keeps its locks after a snapshot", async () => {
  write(1, 1, 100);
  (await maker.make("")).close();
  // Without the locks, another process would take itself for the last one and remove the file.
  const script = `const db = new (require("bun:sqlite").Database)(process.argv[1]);
    db.exec("PRAGMA journal_mode = DELETE")`;
  const { stderr } = spawnSync(process.execPath, ["-e", script, path], { encoding: "utf8" });
  expect(stderr).toContain("database is locked");
});

test("damage aborts a snapshot, and prevents the next one", async () => {
  for (let key = 1; key <= 20; key++) write(key, key, 1000);
  checkpoint("TRUNCATE");
  const reader = await maker.make("");
  const fd = openSync(path, "r+");
  writeSync(fd, new Uint8Array(100).fill(0xff), 0, 100, reader.info.bytes - 4096);
  closeSync(fd);
  await expect(reader.verify(SYSTEM_CLOCK)).rejects.toThrow(SnapshotGivenUp);
  await expect(maker.make("")).rejects.toThrow(/damaged|malformed/);
  expect(maker.isActive).toBe(false);
});
