import { afterEach, beforeEach, expect, test } from "bun:test";
import { SYSTEM_CLOCK } from "../../../src/base/clock.ts";
import { Snapshots } from "../../../src/node/snapshot_transfer/snapshots.ts";
import type { LogPurger } from "../../../src/server/cluster/log_purger.ts";
import type { RaftGroup } from "../../../src/server/group.ts";
import { type NodeStorage, openNodeStorage } from "../../../src/server/node_storage.ts";
import { STATE_VERSION_NEWEST } from "../../../src/state_versions.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { entry, snapshotAt, temporaryDirectory } from "../../storage/log/fixture.ts";
import { until } from "../../system/harness.ts";

const IDLE_MS = 1000;
const SILENT = { debug() {}, info() {}, warn() {}, error() {} };
const driver = await loadSqlite();
let directory: ReturnType<typeof temporaryDirectory>;
let storage: NodeStorage;
let snapshots: Snapshots;

beforeEach(() => {
  directory = temporaryDirectory();
  storage = openNodeStorage(driver, { path: directory.path, cacheBytes: 2 ** 20 });
  snapshots = new Snapshots({
    storage,
    purger: {} as LogPurger,
    clock: SYSTEM_CLOCK,
    logger: SILENT,
    open: () => new Promise(() => {}),
    fatal: (error) => expect(error).toBeUndefined(),
    snapshotIdleMs: IDLE_MS,
  });
  // A follower whose log is being written.
  snapshots.attach({
    monotonicMs: () => 0,
    leadership: { isLeader: false },
    driver: { hasUnwritten: true },
    versions: { newestVersionOf: () => STATE_VERSION_NEWEST },
  } as unknown as RaftGroup);
});

afterEach(async () => {
  snapshots.stop();
  await storage.close();
  directory.remove();
});

function applyAndFlush(index: number): void {
  const { log, ops } = storage;
  log.append([entry(index, 1)], { term: 1, votedFor: 0, commit: index });
  ops.setApplied({ ...ops.applied, index, term: 1 });
  ops.flushAll();
}

test("an open snapshot is not sent once the log no longer continues from it", async () => {
  applyAndFlush(1);
  const ofBackup = await storage.maker.make("00");
  for (const index of [2, 3]) applyAndFlush(index);
  storage.log.compact(snapshotAt(2, 1));
  expect(snapshots.feed(2, 0, 0)).toBe("sending");
  await until(() => snapshots.hold() < Infinity, "the transfer");
  expect(snapshots.hold()).toBe(3);
  ofBackup.close();
});

test.each([false, true])("a received snapshot is kept only while it is installed: %p", (isUsed) => {
  const meta = snapshotAt(5, 1);
  storage.snapshots.adopt({ ...meta, configuration: "00", bytes: 1, sha256: "0".repeat(64) });
  if (isUsed) snapshots.install(meta);
  snapshots.tick(2 * IDLE_MS);
  expect(storage.snapshots.holds(meta)).toBe(isUsed);
});
