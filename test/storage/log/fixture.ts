import {
  closeSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fromUint8Array } from "../../../src/base/bytes.ts";
import type { Configuration, Entry, EntryKind, SnapshotMeta } from "../../../src/raft/types.ts";
import type { RaftLog } from "../../../src/storage/log/raft_log.ts";
import type { LogWriter } from "../../../src/storage/log/types.ts";
import type { SqliteDriver } from "../../../src/storage/sqlite/types.ts";
import { WorkerLogWriter } from "../../../src/storage/workers/log_writer.ts";

export const CONFIGURATION: Configuration = {
  voters: [1, 2, 3],
  votersOutgoing: [],
  learners: [4],
  learnersNext: [],
  addresses: { 1: "a:1", 2: "b:2" },
};

/** Creates a temporary directory, which `remove` deletes. */
export function temporaryDirectory(): { path: string; remove(): void } {
  const path = mkdtempSync(join(tmpdir(), "balsa-log-"));
  return { path, remove: () => rmSync(path, { recursive: true, force: true }) };
}

/** Returns an entry with `size` bytes of data, which depend on its index and term. */
export function entry(index: number, term = 1, size = 20, kind: EntryKind = "normal"): Entry {
  const data = new Uint8Array(size);
  for (let i = 0; i < size; i++) data[i] = (index * 31 + term * 7 + i) & 255;
  return { index, term, kind, data };
}

/** Returns the entries from `first` to `last`, inclusive. */
export function entriesOf(first: number, last: number, term = 1, size = 20): Entry[] {
  return Array.from({ length: last - first + 1 }, (_, i) => entry(first + i, term, size));
}

export function snapshotAt(index: number, term: number): SnapshotMeta {
  return { index, term, configuration: CONFIGURATION };
}

/** Converts an entry to a plain value for comparisons. */
export function plain(e: Entry): unknown {
  return [e.index, e.term, e.kind, fromUint8Array(e.data)];
}

/** Returns all entries of a log as plain values. */
export function stored(log: RaftLog): unknown[] {
  return (log.entries(log.firstIndex, log.lastIndex + 1, Infinity) ?? []).map(plain);
}

export function makeWriter(driver: SqliteDriver): LogWriter {
  return new WorkerLogWriter(driver.name);
}

/** The size of the files in a directory whose names end with `suffix`, in bytes. */
export function bytesIn(directory: string, suffix = ""): number {
  return readdirSync(directory).filter((name) => name.endsWith(suffix))
    .reduce((sum, name) => sum + statSync(join(directory, name)).size, 0);
}

/** Changes one byte of a file in place. */
export function flipByte(path: string, at: number): void {
  const fd = openSync(path, "r+");
  const byte = new Uint8Array(1);
  readSync(fd, byte, 0, 1, at);
  byte[0] ^= 0x55;
  writeSync(fd, byte, 0, 1, at);
  closeSync(fd);
}
