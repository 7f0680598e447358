import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { cpSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { openRaftLog } from "../../../src/storage/log/raft_log.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { entry, flipByte, makeWriter, temporaryDirectory } from "./fixture.ts";

const driver = await loadSqlite();
const root = temporaryDirectory();
const ENTRIES = 20;
const FRAME_BYTES = 24 + 8192;
const log = openRaftLog(driver, join(root.path, "log.db"));
for (let index = 1; index <= ENTRIES; index++) {
  log.append([entry(index, 1, 30_000)], { term: 1, votedFor: 1, commit: 0 });
}
const copies = temporaryDirectory();
const walBytes = statSync(join(root.path, "log.db-wal")).size;

afterAll(() => {
  log.close();
  root.remove();
  copies.remove();
});

/** Returns the path of log.db in the files that a crash would leave. */
function crashed(): string {
  const directory = join(copies.path, String(readdirSync(copies.path).length));
  cpSync(root.path, directory, { recursive: true });
  return join(directory, "log.db");
}

const PLACES = {
  "the magic number": 1,
  "the page size": 10,
  "the salt": 17,
  "the first frame's header": 32 + 9,
  "the first page": 1000,
  "a frame's checksum": 32 + 30 * FRAME_BYTES + 17,
  "the middle": walBytes >> 1,
};
for (const [place, at] of Object.entries(PLACES)) {
  test(`a changed byte in ${place} is reported, and the file stays`, () => {
    const path = crashed();
    flipByte(`${path}-wal`, at);
    const before = readFileSync(`${path}-wal`);
    expect(() => openRaftLog(driver, path)).toThrow(/log\.db-wal: offset \d+: it is damaged/);
    expect(readFileSync(`${path}-wal`).equals(before)).toBe(true);
  });
}

test("zeros in place of the first blocks are reported", () => {
  const path = crashed();
  writeFileSync(`${path}-wal`, readFileSync(`${path}-wal`).fill(0, 0, 65_536));
  expect(() => openRaftLog(driver, path)).toThrow(/log\.db-wal: offset 0/);
});

test("a torn last commit is no damage, also at the second start", () => {
  const path = crashed();
  flipByte(`${path}-wal`, walBytes - 2 * FRAME_BYTES - 100);
  const first = openRaftLog(driver, path);
  expect(first.lastIndex).toBe(ENTRIES - 1);
  // This shorter commit leaves frames of the torn one after it.
  first.append([], { term: 2, votedFor: 1, commit: 0 });
  const again = `${join(path, "..")}-again`;
  cpSync(join(path, ".."), again, { recursive: true });
  first.close();
  const second = openRaftLog(driver, join(again, "log.db"));
  expect([second.lastIndex, second.hardState.term]).toEqual([ENTRIES - 1, 2]);
  second.close();
});

test("another program cannot take a lock that would stop a later write", async () => {
  const path = crashed();
  const opened = openRaftLog(driver, path, { writer: "auto", makeWriter });
  const read = `new (require("bun:sqlite").Database)(${JSON.stringify(path)}, { readonly: true })
    .query("SELECT count(*) FROM log").get()`;
  const { stderr } = spawnSync(process.execPath, ["-e", read], { encoding: "utf8" });
  await opened.stopWriter();
  opened.close();
  expect(stderr).toContain("database is locked");
});
