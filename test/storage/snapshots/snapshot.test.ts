import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  installSnapshot,
  publishSnapshot,
  type SnapshotInfo,
  snapshotPath,
  temporaryPath,
} from "../../../src/storage/snapshots/snapshot.ts";
import { hashFile } from "./hash_file.ts";
import { SYSTEM_DISK } from "../../../src/storage/disk.ts";
import { type Disk } from "../../../src/storage/disk_interface.ts";
import { SnapshotReceiver } from "../../../src/storage/snapshots/receiver.ts";
import { SnapshotStore } from "../../../src/storage/snapshots/store.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import type { SqlDatabase } from "../../../src/storage/sqlite/types.ts";
import { temporaryDirectory } from "../log/fixture.ts";

const driver = await loadSqlite();
let temporary: ReturnType<typeof temporaryDirectory>;
let directory: string;
let statePath: string;
let state: SqlDatabase;

beforeEach(() => {
  temporary = temporaryDirectory();
  directory = join(temporary.path, "snapshots");
  statePath = join(temporary.path, "state.db");
  state = driver.open(statePath, { synchronous: "normal" });
  state.exec("CREATE TABLE applied(i); INSERT INTO applied VALUES (0); CREATE TABLE kv(k, v)");
});

afterEach(() => {
  state.close();
  temporary.remove();
});

/** Adds a row, sets the applied index and stores a copy as if it were received. */
function snapshotAt(index: number, disk = SYSTEM_DISK): SnapshotInfo {
  state.exec(`BEGIN; UPDATE applied SET i = ${index}`);
  state.prepare("INSERT INTO kv VALUES (?, ?)").run(index, new Uint8Array(50_000).fill(index));
  state.exec("COMMIT");
  state.exec("PRAGMA wal_checkpoint(TRUNCATE)");
  mkdirSync(directory, { recursive: true });
  const path = temporaryPath(directory);
  writeFileSync(path, readFileSync(statePath));
  const info = { index, term: 2, configuration: "00ff", ...hashFile(path) };
  return publishSnapshot(directory, path, info, disk);
}

function chunkOf(info: SnapshotInfo, offset: number, length: number): Uint8Array {
  return readFileSync(snapshotPath(directory, info)).subarray(offset, offset + length);
}

async function transfer(info: SnapshotInfo, to: SnapshotStore): Promise<boolean> {
  const receiver = await SnapshotReceiver.open(to.directory, info);
  while (receiver.offset < info.bytes) {
    receiver.write(receiver.offset, chunkOf(info, receiver.offset, 10_000));
  }
  const ok = await receiver.finish();
  receiver.close();
  return ok;
}

test("a snapshot whose description finds no space leaves no file behind", () => {
  const full: Disk = {
    ...SYSTEM_DISK,
    write: () => {
      throw Object.assign(new Error("ENOSPC: write"), { code: "ENOSPC" });
    },
  };
  expect(() => snapshotAt(5, full)).toThrow("ENOSPC");
  expect(readdirSync(directory)).toEqual([]);
});

describe("SnapshotStore", () => {
  test("finds the newest after a restart and removes what is unfinished", () => {
    const old = snapshotAt(5);
    const info = snapshotAt(10);
    writeFileSync(join(directory, "make-0123.tmp"), "half");
    writeFileSync(join(directory, "snapshot-20-2-0123456789abcdef.db"), "no description");
    writeFileSync(join(directory, "snapshot-30-2-0123456789abcdef.json"), "{");
    const store = new SnapshotStore(directory);
    expect(store.current).toEqual(info);
    expect(existsSync(snapshotPath(directory, old))).toBe(false);
    expect(readdirSync(directory).length).toBe(2);
  });

  test("goes back to an older snapshot when a leader sends that one", () => {
    const store = new SnapshotStore(directory);
    const old = snapshotAt(5);
    const info = snapshotAt(10);
    store.adopt(info);
    store.adopt(old);
    expect(store.holds(old)).toBe(true);
    expect(existsSync(snapshotPath(directory, info))).toBe(false);
    expect(new SnapshotStore(directory).current).toEqual(old);
  });

  test("finds the snapshot at the log's position, even if a newer one reappears", () => {
    const old = snapshotAt(5);
    const newer = snapshotAt(10);
    expect(new SnapshotStore(directory, undefined, old).current).toEqual(old);
    expect(existsSync(snapshotPath(directory, newer))).toBe(false);
    const newest = snapshotAt(20);
    expect(new SnapshotStore(directory, undefined, { ...old, term: 99 }).current).toEqual(newest);
  });
});

describe("SnapshotReceiver", () => {
  test("receives a snapshot in chunks, and resumes after a restart", async () => {
    const info = snapshotAt(7);
    const targetPath = join(temporary.path, "target");
    let target = new SnapshotStore(targetPath);
    const first = await SnapshotReceiver.open(targetPath, info);
    expect(first.write(0, chunkOf(info, 0, 20_000))).toBe(true);
    expect(first.write(30_000, chunkOf(info, 30_000, 100))).toBe(false);
    expect(first.write(10_000, chunkOf(info, 10_000, 20_000))).toBe(false);
    expect(first.write(20_000, new Uint8Array(info.bytes))).toBe(false);
    expect(first.offset).toBe(20_000);
    first.close();
    target = new SnapshotStore(targetPath);
    const second = await SnapshotReceiver.open(targetPath, info);
    expect(second.offset).toBe(20_000);
    second.close();
    expect(await transfer(info, target)).toBe(true);
    target.adopt(info);
    expect(new SnapshotStore(targetPath).current).toEqual(info);
  });

  test("discards what does not match its hash and starts over", async () => {
    const info = snapshotAt(7);
    const target = new SnapshotStore(join(temporary.path, "target"));
    const receiver = await SnapshotReceiver.open(target.directory, info);
    expect(receiver.write(0, new Uint8Array(info.bytes))).toBe(true);
    expect(await receiver.finish()).toBe(false);
    expect(receiver.offset).toBe(0);
    receiver.close();
    expect(target.current).toBeUndefined();
    expect(await transfer(info, target)).toBe(true);
  });
});

test("an install puts the snapshot in place of the state and of its WAL", () => {
  const info = snapshotAt(5);
  const targetState = join(temporary.path, "target.db");
  const target = driver.open(targetState, { synchronous: "normal" });
  target.exec("CREATE TABLE old(a)");
  target.close();
  writeFileSync(`${targetState}-wal`, "left by a crash");
  installSnapshot(directory, info, targetState);
  expect(existsSync(`${targetState}-wal`)).toBe(false);
  const installed = driver.open(targetState, { synchronous: "normal" });
  expect(installed.prepare("SELECT i FROM applied").get()?.i).toBe(5);
  expect(installed.prepare("SELECT count(*) AS n FROM kv").get()?.n).toBe(1);
  installed.close();
  expect(new SnapshotStore(directory).current).toBeUndefined();
});
