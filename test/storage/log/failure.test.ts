import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { openRaftLog, type RaftLog } from "../../../src/storage/log/raft_log.ts";
import { databasePath } from "../../../src/storage/log/rotation.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import {
  type SqliteDriver,
  SqliteError,
  type SqlValue,
} from "../../../src/storage/sqlite/types.ts";
import { entriesOf, plain, snapshotAt, stored, temporaryDirectory } from "./fixture.ts";
import { testWhere } from "../../machine.ts";

const driver = await loadSqlite();
const RUN = fileURLToPath(new URL("full_disk_run.ts", import.meta.url).href);
const TERM_1 = { term: 1, votedFor: 1, commit: 0 };
const TERM_2 = { term: 2, votedFor: 1, commit: 0 };
let directory: ReturnType<typeof temporaryDirectory>;
let path: string;

beforeEach(() => {
  directory = temporaryDirectory();
  path = join(directory.path, "log.db");
});

afterEach(() => directory.remove());

/** Opens a log whose statement number `failAt` fails, counted over all its databases. */
function openFaulty(
  databaseBytes?: number,
): { log: RaftLog; faulty: { code: string; failAt: number } } {
  const faulty = { code: "SQLITE_IOERR", failAt: 0 };
  const failing = <A extends unknown[], T>(run: (...params: A) => T) => (...params: A): T => {
    if (faulty.failAt > 0 && --faulty.failAt === 0) throw new SqliteError("injected", faulty.code);
    return run(...params);
  };
  const open: SqliteDriver["open"] = (at, options) => {
    const database = driver.open(at, options);
    return {
      path: at,
      exec: (
        sql,
      ) => (sql.startsWith("PRAGMA") ? database.exec(sql) : failing(() => database.exec(sql))()),
      prepare(sql) {
        const statement = database.prepare(sql);
        if (/^(SELECT|PRAGMA)/.test(sql)) return statement;
        return { ...statement, run: failing((...params: SqlValue[]) => statement.run(...params)) };
      },
      close: () => database.close(),
    };
  };
  return { log: openRaftLog({ ...driver, open }, path, { databaseBytes, cacheBytes: 0 }), faulty };
}

const OPERATIONS: Record<string, (log: RaftLog) => void> = {
  "an append": (log) => log.append(entriesOf(11, 12), undefined),
  "an append with a new term": (log) => log.append(entriesOf(11, 12, 2), TERM_2),
  "a truncation": (log) => log.append(entriesOf(4, 5, 2), TERM_2),
  "a vote": (log) => log.append([], TERM_2),
  "a compaction": (log) => log.compact(snapshotAt(4, 1)),
  "a reset": (log) => log.reset(snapshotAt(40, 2)),
};

function snapshotOf(log: RaftLog): unknown {
  const entries = log.entries(log.firstIndex, log.lastIndex + 1, Infinity) ?? [];
  return [log.hardState, log.snapshot, log.lastIndex, log.bytes, entries.map(plain)];
}

for (const [name, operate] of Object.entries(OPERATIONS)) {
  test(`a full disk at any statement of ${name} leaves all as it was`, () => {
    const { log, faulty } = openFaulty();
    log.append(entriesOf(1, 6), TERM_1);
    log.append(entriesOf(7, 10), TERM_1);
    const before = snapshotOf(log);
    faulty.code = "SQLITE_FULL";
    let failed = 0;
    for (let failAt = 1;; failAt++) {
      faulty.failAt = failAt;
      try {
        operate(log);
        break;
      } catch (error) {
        expect((error as SqliteError).code).toBe("SQLITE_FULL");
        expect(() => snapshotOf(log)).not.toThrow();
        expect(snapshotOf(log)).toEqual(before);
        failed++;
      }
    }
    faulty.failAt = 0;
    expect(failed).toBeGreaterThan(0);
    const after = snapshotOf(log);
    expect(after).not.toEqual(before);
    log.close();
    const reopened = openRaftLog(driver, path);
    expect(snapshotOf(reopened)).toEqual(after);
    reopened.close();
  });
}

test("a full disk at any statement of a switch loses nothing, and the switch comes later", () => {
  for (let failAt = 1, hasFailed = true; hasFailed; failAt++) {
    path = join(directory.path, `${failAt}.db`);
    const { log, faulty } = openFaulty(30_000);
    log.append(entriesOf(1, 1, 1, 40_000), TERM_1);
    Object.assign(faulty, { code: "SQLITE_FULL", failAt });
    try {
      log.append(entriesOf(2, 2, 1, 40_000), undefined);
    } catch (error) {
      expect((error as SqliteError).code).toBe("SQLITE_FULL");
    }
    hasFailed = faulty.failAt === 0;
    faulty.failAt = 0;
    log.append(entriesOf(log.lastIndex + 1, 3, 1, 40_000), undefined);
    log.close();
    expect(existsSync(databasePath(path, 1))).toBe(true);
    const reopened = openRaftLog(driver, path);
    expect(stored(reopened)).toEqual(entriesOf(1, 3, 1, 40_000).map(plain));
    expect(reopened.hardState).toEqual(TERM_1);
    reopened.close();
  }
});

test("an I/O error is final", () => {
  const { log, faulty } = openFaulty();
  log.append(entriesOf(1, 3), TERM_1);
  faulty.failAt = 1;
  expect(() => log.append(entriesOf(4, 4), undefined)).toThrow("injected");
  for (const operate of Object.values(OPERATIONS)) {
    expect(() => operate(log)).toThrow(/cannot be used any more: injected/);
  }
  log.close();
  const reopened = openRaftLog(driver, path);
  expect(reopened.lastIndex).toBe(3);
  reopened.close();
});

describe("a disk that is really full", () => {
  const small = ["-m", "sh", "-c"];
  const possible = spawnSync("unshare", [...small, "mount -t tmpfs -o size=1m none /mnt"])
    .status === 0;
  testWhere(possible, "the permission to mount a file system")(
    "refuses appends until there is free space",
    () => {
      const script = `mount -t tmpfs -o size=24m none "$0" && exec "$@"`;
      const command = [script, directory.path, process.execPath, RUN, directory.path];
      const run = spawnSync("unshare", [...small, ...command], { encoding: "utf8" });
      expect(run.stderr).toBe("");
      expect(run.stdout).toBe("ok\n");
    },
  );
});
