// What a start and `balsa verify --data` find in files that are zeroed, older or of several moments.
import { afterAll, expect, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { salvage } from "../../src/node/restores/salvage.ts";
import { verifyDirectory } from "../../src/node/verify/directory.ts";
import { createLogger } from "../../src/server/log.ts";
import { type NodeStorage, openNodeStorage } from "../../src/server/node_storage.ts";
import { SYSTEM_DISK } from "../../src/storage/disk.ts";
import { damageOf } from "../../src/storage/errors.ts";
import { checkpoint } from "../../src/storage/flush/checkpoint.ts";
import { forkOf } from "../../src/storage/log/history.ts";
import { NO_EXPIRY } from "../../src/storage/redis_operations.ts";
import { publishSnapshot, temporaryPath } from "../../src/storage/snapshots/snapshot.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { temporaryDirectory } from "./log/fixture.ts";
import { hashFile } from "./snapshots/hash_file.ts";
import { sample } from "../sample.ts";

const driver = await loadSqlite();
const root = temporaryDirectory();
afterAll(() => root.remove());
let directories = 0;
const newPath = () => join(root.path, String(directories++));
const open = (path: string) => openNodeStorage(driver, { path, cacheBytes: 1 << 24 });
const configuration = {
  voters: [1],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  addresses: { 1: "" },
};

function create(): NodeStorage {
  const storage = open(newPath());
  storage.log.reset({ index: 0, term: 0, configuration });
  storage.log.setIdentity({ clusterId: "a".repeat(32), nodeId: 1, incarnation: 1, runs: [1] });
  return storage;
}

function append({ log }: NodeStorage, term = 1, index = log.lastIndex + 1, mark = 0): number {
  const entry = { index, term, kind: "noop", data: new Uint8Array([mark]) } as const;
  log.append([entry], { term, votedFor: 1, commit: 0 });
  return index;
}

/** Sets 300 keys in one entry, and flushes. */
function write(storage: NodeStorage, value: string): void {
  const { ops } = storage;
  for (let n = 0; n < 300; n++) ops.set(0, `key${n}`, value.repeat(100), NO_EXPIRY);
  ops.setApplied({ ...ops.applied, index: append(storage), term: 1 });
  ops.flushAll();
}

function runCheckpoint({ directory }: NodeStorage): void {
  const sql = driver.open(directory.statePath, { synchronous: "normal" });
  checkpoint(sql, "passive", SYSTEM_DISK);
  sql.close();
}

/** The files that a killed process would leave. */
function copyOf(source: NodeStorage | string): string {
  const path = newPath();
  cpSync(typeof source === "string" ? source : source.directory.path, path, { recursive: true });
  return path;
}

function change(path: string, name: string, edit: (bytes: Uint8Array) => unknown): void {
  const bytes = readFileSync(join(path, name));
  edit(bytes);
  writeFileSync(join(path, name), bytes);
}

function contentOf(path: string): string[] {
  return readdirSync(path).filter((name) => statSync(join(path, name)).isFile()).sort()
    .filter((name) => !name.startsWith("lock.db"))
    .map((name) => `${name} ${Bun.hash(readFileSync(join(path, name)))}`);
}

/** The kind of damage that refuses a start. Neither that nor a check may change a file. */
async function refusal(path: string): Promise<string | undefined> {
  const before = contentOf(path);
  const { damage } = await verifyDirectory(driver.name, path, () => {});
  expect(contentOf(path)).toEqual(before);
  try {
    await open(path).close();
  } catch (error) {
    if (damageOf(error) === undefined) throw error;
    expect([contentOf(path), damage.length > 0]).toEqual([before, true]);
    expect(damageOf(error)?.message).not.toContain("inspected");
    return damageOf(error)?.kind;
  }
  return undefined;
}

async function salvaged(from: string) {
  const to = newPath();
  const logger = createLogger({ level: "error", format: "text" });
  return { ...await salvage({ from, to, driverName: driver.name, logger }), to };
}

test("a log that is shorter than its sync record is damaged, whatever the cause", async () => {
  const storage = create();
  append(storage);
  await storage.close();
  const reopened = open(storage.directory.path);
  const older = copyOf(reopened);
  for (let n = 0; n < 5; n++) append(reopened);
  const faults = [
    (path: string) => change(path, "log.db-wal", (bytes) => bytes.fill(0)),
    (path: string) => change(path, "log.db-wal", (bytes) => bytes[bytes.length - 1] ^= 1),
    (path: string) => rmSync(join(path, "log.db-wal")),
    (path: string) => cpSync(join(older, "log.db-wal"), join(path, "log.db-wal")),
  ];
  for (const fault of faults) {
    const path = copyOf(reopened);
    fault(path);
    expect(await refusal(path)).toBe("log");
  }
  expect(await refusal(copyOf(reopened))).toBeUndefined();
  await reopened.close();
});

test("a lost vote is damage", async () => {
  const storage = create();
  append(storage);
  const older = copyOf(storage);
  storage.log.append([], { term: 2, votedFor: 3, commit: 0 });
  cpSync(join(storage.directory.path, "witness"), join(older, "witness"));
  expect(await refusal(older)).toBe("log");
  await storage.close();
});

test("a stale, damaged or missing sync record raises no alarm, nor does a truncation", async () => {
  const storage = create();
  append(storage);
  const behind = readFileSync(join(storage.directory.path, "witness"));
  for (let n = 0; n < 5; n++) append(storage, 3);
  const entry = { index: 2, term: 2, kind: "noop", data: new Uint8Array() } as const;
  storage.log.append([entry], { term: 4, votedFor: 0, commit: 0 });
  for (const witness of [undefined, behind, "", "{"]) {
    const path = copyOf(storage);
    if (witness !== undefined) writeFileSync(join(path, "witness"), witness);
    expect(await refusal(path)).toBeUndefined();
  }
  await storage.close();
});

test("state.db needs the frames of a checkpoint that a reader has cut short", async () => {
  const storage = create();
  write(storage, "a");
  runCheckpoint(storage);
  write(storage, "b");
  const reader = driver.open(storage.directory.statePath, { synchronous: "normal" });
  reader.exec("BEGIN");
  reader.prepare("SELECT count(*) FROM keys").get();
  storage.ops.setApplied({ ...storage.ops.applied, index: append(storage) });
  storage.ops.flushAll();
  storage.log.compact({ index: 1, term: 1, configuration });
  runCheckpoint(storage);
  const [lost, broken, intact] = [copyOf(storage), copyOf(storage), copyOf(storage)];
  reader.close();
  await storage.close();
  rmSync(join(lost, "state.db-wal"));
  change(broken, "state.db-wal", (bytes) => bytes[32 + 24 + 2000] ^= 1);
  expect([await refusal(lost), await refusal(broken)]).toEqual(["state", "state"]);
  expect(await refusal(intact)).toBeUndefined();
  // SQLite has deleted the -wal file at the close.
  expect(await refusal(intact)).toBeUndefined();
  // Without the first row, salvage cannot replay the whole log.
  const log = driver.open(join(lost, "log.db"), { synchronous: "full" });
  log.exec("DELETE FROM log WHERE first = 1");
  log.close();
  expect((await salvaged(lost)).otherLosses.join()).toContain("incomplete checkpoint");
});

test("another program may complete the checkpoint that it has blocked", async () => {
  const storage = create();
  const { statePath } = storage.directory;
  write(storage, "a");
  runCheckpoint(storage);
  write(storage, "b");
  const reader = driver.open(statePath, { synchronous: "normal" });
  reader.exec("BEGIN");
  reader.prepare("SELECT count(*) FROM keys").get();
  write(storage, "c");
  runCheckpoint(storage);
  const [completed, partial] = [copyOf(storage), copyOf(storage)];
  reader.close();
  await storage.close();
  const before = readFileSync(join(partial, "state.db"));
  for (const path of [completed, partial]) {
    const other = driver.open(join(path, "state.db"), { synchronous: "normal" });
    other.prepare("SELECT count(*) FROM keys").get();
    other.close();
    rmSync(join(path, "state.db-wal"), { force: true });
  }
  expect(await refusal(completed)).toBeUndefined();
  // A checkpoint copies in ascending order: the applied index has arrived, the last pages have not.
  const at = before.length - 4 * 4096;
  change(partial, "state.db", (file) => file.set(before.subarray(at), at));
  expect(await refusal(partial)).toBe("state");
});

test("state.db and its -wal file must belong together", async () => {
  const storage = create();
  write(storage, "a");
  runCheckpoint(storage);
  write(storage, "b");
  const older = copyOf(storage);
  runCheckpoint(storage);
  write(storage, "c");
  runCheckpoint(storage);
  storage.ops.setApplied({ ...storage.ops.applied, index: append(storage) });
  storage.ops.flushAll();
  for (const name of ["state.db", "state.db-wal"]) {
    const path = copyOf(storage);
    cpSync(join(older, name), join(path, name));
    expect([name, await refusal(path)]).toEqual([name, "state"]);
  }
  // Commits that no checkpoint has used are applied again from the log.
  const path = copyOf(storage);
  rmSync(join(path, "state.db-wal"));
  expect(await refusal(path)).toBeUndefined();
  await storage.close();
});

test.each(["state.db", "log.db"])(
  "no bit in the header of %s blames another release",
  async (name) => {
    const storage = create();
    write(storage, "a");
    await storage.close();
    for (let at = 16; at < 100; at++) {
      for (const bit of sample([1, 64], 2, at)) {
        const path = copyOf(storage);
        rmSync(join(path, "reserve"), { force: true });
        change(path, name, (bytes) => bytes[at] ^= bit);
        try {
          const opened = open(path);
          expect(opened.ops.find(0, "key7")?.value).toBe("a".repeat(100));
          write(opened, "b");
          await opened.close();
        } catch (error) {
          expect([at, bit, damageOf(error) ? "damage" : String(error)]).toEqual([
            at,
            bit,
            "damage",
          ]);
        }
        rmSync(path, { recursive: true });
      }
    }
  },
);

test("salvage needs neither the first block of a database nor the format file", async () => {
  const storage = create();
  storage.log.reset({ index: 10, term: 1, configuration });
  write(storage, "a");
  storage.log.compact({ index: 11, term: 1, configuration });
  append(storage);
  await storage.close();
  const { path } = storage.directory;
  for (const name of ["state.db", "log.db"]) change(path, name, (bytes) => bytes.fill(0, 0, 4096));
  rmSync(join(path, "format"));
  const before = contentOf(path);
  expect(await salvaged(path)).toMatchObject({ keys: 300, lostKeys: [], otherLosses: [] });
  expect(contentOf(path)).toEqual(before);
});

test("histories show where two logs diverge, also after compaction and within a term", async () => {
  const [a, b, c] = [create(), create(), create()];
  for (const [storage, term, mark] of [[a, 2, 1], [b, 3, 1], [c, 2, 2]] as const) {
    for (let n = 0; n < 4; n++) append(storage);
    append(storage, term, 5, mark);
    for (let n = 0; n < 4; n++) append(storage, term);
  }
  b.log.compact({ index: 8, term: 3, configuration });
  expect(forkOf(a.log.history(9), b.log.history(9))).toBe(5);
  expect(forkOf(a.log.history(9), c.log.history(6))).toBe(5);
  expect(forkOf(a.log.history(4), b.log.history(9))).toBeUndefined();
  c.log.reset({ index: 7, term: 2, configuration });
  expect(forkOf(a.log.history(9), c.log.history(7))).toBeUndefined();
  await Promise.all([a.close(), b.close(), c.close()]);
});

test("a start installs the snapshot at which the log begins, also beside a newer one", async () => {
  const [leader, follower] = [create(), create()];
  const { snapshotsPath, path } = follower.directory;
  const [wanted] = ["a", "b"].map((value) => {
    write(leader, value);
    runCheckpoint(leader);
    const file = temporaryPath(snapshotsPath);
    cpSync(leader.directory.statePath, file);
    const info = { index: leader.log.lastIndex, term: 1, configuration: "00", ...hashFile(file) };
    return publishSnapshot(snapshotsPath, file, info, SYSTEM_DISK);
  });
  follower.log.reset({ index: wanted.index, term: 1, configuration });
  await Promise.all([leader.close(), follower.close()]);
  let started!: NodeStorage;
  expect(() => started = open(path)).not.toThrow();
  expect([started.ops.applied.index, started.ops.find(0, "key0")?.value])
    .toEqual([wanted.index, "a".repeat(100)]);
  await started.close();
});
