import { afterEach, beforeEach, describe, expect, spyOn, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { LogCommits } from "../../../src/storage/log/commits.ts";
import { LogDatabase } from "../../../src/storage/log/database.ts";
import { openRaftLog, type RaftLog } from "../../../src/storage/log/raft_log.ts";
import type { AppendOutcome, LogJob, LogWriter } from "../../../src/storage/log/types.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { SqliteError } from "../../../src/storage/sqlite/types.ts";
import { WorkerLogWriter } from "../../../src/storage/workers/log_writer.ts";
import {
  bytesIn,
  entriesOf,
  entry,
  makeWriter,
  plain,
  snapshotAt,
  stored,
  temporaryDirectory,
} from "./fixture.ts";

const driver = await loadSqlite();
const TERM_1 = { term: 1, votedFor: 1, commit: 0 };
let directory: ReturnType<typeof temporaryDirectory>;
let path: string;

beforeEach(() => {
  directory = temporaryDirectory();
  path = join(directory.path, "log.db");
});

afterEach(() => directory.remove());

/** Opens a log with a writer thread, in term 1, with the entries 1 to 3. */
function openBeside(): RaftLog {
  const log = openRaftLog(driver, path, { writer: "worker", makeWriter, databaseBytes: 4_000_000 });
  log.append(entriesOf(1, 3), TERM_1);
  return log;
}

/** Appends entries on the writer thread. Resolves to the outcome. */
function appended(log: RaftLog, first: number, last: number): Promise<AppendOutcome> {
  return new Promise((resolve, reject) => {
    log.onWritten = () => {
      try {
        log.poll();
      } catch (error) {
        reject(error);
      }
    };
    expect(log.append(entriesOf(first, last), undefined, resolve)).toBe(false);
  });
}

describe("a log whose appends a worker writes", () => {
  test("shows them when they are durable", async () => {
    const log = openBeside();
    const writing = appended(log, 4, 5);
    expect(log.lastIndex).toBe(3);
    expect(await writing).toBe("durable");
    expect(log.lastIndex).toBe(5);
    expect(log.metrics.fsyncs).toBeGreaterThan(1);
    await log.stopWriter();
    log.close();
    const reopened = openRaftLog(driver, path, { cacheBytes: 0 });
    expect(stored(reopened)).toEqual(entriesOf(1, 5).map(plain));
    reopened.close();
  });

  test("has entries that are larger than the memory of both threads", async () => {
    const log = openBeside();
    const entries = [entry(4, 1, 3_000_000), entry(5, 1, 1_500_000), entry(6, 1, 20)];
    for (const each of entries) {
      const written = new Promise<AppendOutcome>((resolve) => {
        log.onWritten = () => log.poll();
        expect(log.append([each], undefined, resolve)).toBe(false);
      });
      expect(await written).toBe("durable");
    }
    const all = new Promise<AppendOutcome>((resolve) => {
      log.append([entry(7, 1, 3_000_000), entry(8, 1, 1_500_000)], undefined, resolve);
    });
    expect(await all).toBe("durable");
    await log.stopWriter();
    log.close();
    const reopened = openRaftLog(driver, path, { cacheBytes: 0 });
    const sizes = [20, 20, 20, 3_000_000, 1_500_000, 20, 3_000_000, 1_500_000];
    expect(reopened.entries(1, 9, Infinity)?.map(({ data }) => data.length)).toEqual(sizes);
    expect(reopened.entries(8, 9, Infinity)?.map(plain)).toEqual([plain(entry(8, 1, 1_500_000))]);
    reopened.close();
  });

  test("switches to a database that the worker has created or emptied", async () => {
    const log = openBeside();
    const empty = spyOn(LogDatabase.prototype, "empty");
    const all = Array.from({ length: 200 }, (_, at) => entry(4 + at, 1, 100_000));
    for (const each of all) {
      await new Promise<AppendOutcome>((resolve) => {
        log.onWritten = () => log.poll();
        log.append([each], undefined, resolve);
      });
      if (each.index > 10 && each.index < 190) log.compact(snapshotAt(each.index - 5, 1));
    }
    expect(empty).not.toHaveBeenCalled();
    empty.mockRestore();
    expect(readdirSync(directory.path).filter((name) => name.endsWith(".db"))).toHaveLength(2);
    expect(bytesIn(directory.path)).toBeLessThan(12_000_000);
    await log.stopWriter();
    log.close();
    const reopened = openRaftLog(driver, path, { cacheBytes: 0 });
    expect(stored(reopened)).toEqual(all.filter(({ index }) => index > 184).map(plain));
    reopened.close();
  });

  test("continues with a new worker after an idle one has stopped", async () => {
    const writer = new WorkerLogWriter(driver.name, 20);
    const log = openRaftLog(driver, path, { writer: "worker", makeWriter: () => writer });
    log.append(entriesOf(1, 3), TERM_1);
    for (let index = 4; index < 7; index++) {
      const rested = new Promise<void>((resolve) => writer.onIdle = resolve);
      expect(await appended(log, index, index)).toBe("durable");
      await rested;
    }
    await log.stopWriter();
    expect(stored(log)).toEqual(entriesOf(1, 6).map(plain));
    log.close();
  });

  test("makes other writes wait for the append in progress", async () => {
    const log = openBeside();
    for (let index = 4; index < 40; index += 4) {
      const outcomes: AppendOutcome[] = [];
      const written = (outcome: AppendOutcome) => outcomes.push(outcome);
      expect(log.append(entriesOf(index, index + 3), undefined, written)).toBe(false);
      log.compact(snapshotAt(index - 2, 1));
      expect(log.lastIndex).toBe(index + 3);
      expect(outcomes).toEqual([]);
      log.poll();
      expect(outcomes).toEqual(["durable"]);
    }
    // A truncation and a vote are written on the event loop.
    const replaced = { term: 2, votedFor: 0, commit: 0 };
    expect(log.append(entriesOf(39, 39, 2), replaced, () => {})).toBe(true);
    expect(log.append([], { ...replaced, votedFor: 2 }, () => {})).toBe(true);
    await log.stopWriter();
    log.close();
    const reopened = openRaftLog(driver, path, { cacheBytes: 0 });
    expect([reopened.firstIndex, reopened.lastIndex]).toEqual([35, 39]);
    expect(reopened.hardState).toMatchObject({ term: 2, votedFor: 2 });
    expect(stored(reopened)).toEqual([...entriesOf(35, 38), entry(39, 2)].map(plain));
    reopened.close();
  });

  test("follows the log from one database to the next", async () => {
    const log = openBeside();
    let next = 4;
    for (let i = 0; i < 20; i++) {
      const entries = entriesOf(next, next + 2, 1, 300_000);
      const isDone = new Promise<AppendOutcome>((resolve) => {
        log.onWritten = () => log.poll();
        log.append(entries, undefined, resolve);
      });
      expect(await isDone).toBe("durable");
      log.compact(snapshotAt(next, 1));
      next += 3;
    }
    expect(bytesIn(directory.path)).toBeLessThan(12_000_000);
    log.onApplied(next - 1);
    expect(stored(log)).toEqual(entriesOf(next - 2, next - 1, 1, 300_000).map(plain));
    await log.stopWriter();
    log.close();
  });
});

/** A writer that fails on request. */
class FailingWriter implements LogWriter {
  onDone = (): void => {};
  failure: unknown;
  job: LogJob | undefined;

  begin(_: LogDatabase, job: LogJob): void {
    this.job = job;
  }

  finishedJobMs(): number | undefined {
    if (this.failure !== undefined) throw this.failure;
    return undefined;
  }

  wait(): void {}

  close(): Promise<void> {
    return Promise.resolve();
  }
}

describe("a writer that fails", () => {
  let writer: FailingWriter;
  let log: RaftLog;

  beforeEach(() => {
    writer = new FailingWriter();
    log = openRaftLog(driver, path, { writer: "worker", makeWriter: () => writer });
    log.append(entriesOf(1, 3), TERM_1);
  });

  test("a full disk leaves the log unchanged, and the next append runs inline", () => {
    const outcomes: AppendOutcome[] = [];
    const append = () => log.append(entriesOf(4, 4), undefined, (each) => outcomes.push(each));
    expect(append()).toBe(false);
    log.poll();
    expect(outcomes).toEqual([]);
    writer.failure = new SqliteError("database or disk is full", "SQLITE_FULL");
    log.poll();
    expect([...outcomes, log.lastIndex]).toEqual(["full", 3]);
    // Only the event loop may use the reserve.
    expect(append()).toBe(true);
    log.compact(snapshotAt(2, 1));
    expect(stored(log)).toEqual(entriesOf(3, 4).map(plain));
    log.close();
  });

  test("a full disk leaves the commit index unchanged, as other entries may replace these", () => {
    expect(log.append(entriesOf(4, 4), { ...TERM_1, commit: 4 }, () => {})).toBe(false);
    writer.failure = new SqliteError("database or disk is full", "SQLITE_FULL");
    log.poll();
    expect([log.lastIndex, log.hardState.commit]).toEqual([3, 0]);
    log.close();
  });

  test("permanently makes the log unusable", () => {
    log.append(entriesOf(4, 4), undefined, () => {});
    writer.failure = new Error("the worker died");
    expect(() => log.poll()).toThrow("the worker died");
    expect(() => log.append(entriesOf(4, 4), undefined)).toThrow(/cannot be used any more/);
    expect(() => log.compact(snapshotAt(2, 1))).toThrow(/cannot be used any more/);
    log.close();
    const reopened = openRaftLog(driver, path);
    expect(reopened.lastIndex).toBe(3);
    reopened.close();
  });
});

test("a worker that cannot open its database is an error", async () => {
  const writer = makeWriter(driver);
  const begin = writer.begin.bind(writer);
  const missing = { path: join(directory.path, "missing", "log.db") } as LogDatabase;
  writer.begin = (_, job) => begin(missing, job);
  const log = openRaftLog(driver, path, { writer: "worker", makeWriter: () => writer });
  log.append(entriesOf(1, 3), TERM_1);
  await expect(appended(log, 4, 4)).rejects.toThrow(missing.path);
  expect(() => log.append(entriesOf(4, 4), undefined)).toThrow(/cannot be used any more/);
  await log.stopWriter();
  log.close();
});

describe("auto", () => {
  test("a disk is slow while commits take several milliseconds, not after one slow commit", () => {
    const pace = new LogCommits();
    for (let i = 0; i < 100; i++) pace.recordCommit(0.2);
    pace.recordCommit(500);
    expect(pace.isSlow).toBe(false);
    for (let i = 0; i < 20; i++) pace.recordCommit(5);
    expect(pace.isSlow).toBe(true);
    for (let i = 0; i < 100; i++) pace.recordCommit(2.5);
    expect(pace.isSlow).toBe(true);
    // Large appends take this long on a fast disk too.
    for (let i = 0; i < 100; i++) pace.recordCommit(2.5, 512 * 1024);
    expect(pace.isSlow).toBe(false);
    for (let i = 0; i < 100; i++) pace.recordCommit(2, 1000);
    expect(pace.isSlow).toBe(true);
  });

  test("the loop writes until the disk is slow", () => {
    const writer = new FailingWriter();
    const log = openRaftLog(driver, path, { writer: "auto", makeWriter: () => writer });
    log.append(entriesOf(1, 3), TERM_1);
    const isBeside = !log.append(entriesOf(4, 4), undefined, () => {});
    // On any disk, a job must have begun exactly if the append was not durable at once.
    expect(writer.job !== undefined).toBe(isBeside);
    log.close();
  });
});
