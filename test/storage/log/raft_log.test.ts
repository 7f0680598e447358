import { expect, test } from "bun:test";
import { join } from "node:path";
import { openRaftLog } from "../../../src/storage/log/raft_log.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import {
  bytesIn,
  entriesOf,
  entry,
  makeWriter,
  plain,
  snapshotAt,
  temporaryDirectory,
} from "./fixture.ts";
import { raftLogSuite } from "./suite.ts";

const driver = await loadSqlite();

raftLogSuite("on SQLite's files", () => {
  const directory = temporaryDirectory();
  const path = join(directory.path, "log.db");
  return { driver, path, options: {}, remove: () => directory.remove() };
});

test("a limited read of many small appends ends early, so that it cannot stall a leader", () => {
  const directory = temporaryDirectory();
  const log = openRaftLog(driver, join(directory.path, "log.db"), { cacheBytes: 0 });
  const [count, state] = [2500, { term: 1, votedFor: 1, commit: 0 }];
  for (let index = 1; index <= count; index++) log.append([entry(index, 1, 10)], state);
  const first = log.entries(1, count + 1, 2 ** 20)!;
  expect(first.length).toBeWithin(1000, count);
  const rest = log.entries(first.length + 1, count + 1, 2 ** 20)!;
  expect([...first, ...rest].map(plain)).toEqual(log.entries(1, count + 1, Infinity)!.map(plain));
  log.close();
  directory.remove();
});

test("a second connection is kept out", () => {
  const directory = temporaryDirectory();
  const path = join(directory.path, "log.db");
  const log = openRaftLog(driver, path);
  expect(() => openRaftLog(driver, path)).toThrow(/locked/);
  log.close();
  directory.remove();
});

test.each(["inline", "auto", "worker"] as const)(
  "returns the space of what was compacted (writer: %s)",
  async (writer) => {
    const directory = temporaryDirectory();
    const path = join(directory.path, "log.db");
    const log = openRaftLog(driver, path, { writer, makeWriter, databaseBytes: 4_000_000 });
    const state = { term: 1, votedFor: 1, commit: 0 };
    const append = (index: number) => log.append([entry(index, 1, 100_000)], state, () => {});
    for (let i = 1; i <= 100; i++) append(i);
    log.compact(snapshotAt(98, 1));
    while (log.reclaim(true));
    expect(bytesIn(directory.path)).toBeLessThan(500_000);
    append(101);
    log.settle();
    expect(log.entries(99, 102, 1e9)?.map(plain)).toEqual(
      entriesOf(99, 101, 1, 100_000).map(plain),
    );
    await log.stopWriter();
    log.close();
    directory.remove();
  },
);
