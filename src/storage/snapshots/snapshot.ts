import { type Hash, randomBytes } from "node:crypto";
import { dirname, join } from "node:path";
import { toBuffer, utf8Encode } from "../../base/bytes.ts";
import { type Clock, sleep } from "../../base/clock.ts";
import { crashPoint } from "../crash_point.ts";
import { SYSTEM_DISK } from "../disk.ts";
import { type Disk } from "../disk_interface.ts";
import { writeAndSync } from "../files.ts";
import { stateWitnessPath } from "../flush/checkpoint.ts";

/** The number of bytes hashed in one iteration of the event loop. */
export const HASH_CHUNK_BYTES = 256 * 1024;

/** Identifies a snapshot, on every node. */
export interface SnapshotInfo {
  /** The index and term of the last entry in the state. */
  readonly index: number;
  readonly term: number;
  /** The members at that entry: an encoded Configuration, in hex. */
  readonly configuration: string;
  readonly bytes: number;
  /** The SHA-256 of the file, in hex. */
  readonly sha256: string;
}

/** A new name for an unfinished snapshot. */
export function temporaryPath(directory: string): string {
  return join(directory, `make-${randomBytes(8).toString("hex")}.tmp`);
}

/** The path of a snapshot's file in `directory`. */
export function snapshotPath(directory: string, info: SnapshotInfo): string {
  return join(directory, `snapshot-${info.index}-${info.term}-${info.sha256.slice(0, 16)}.db`);
}

/** The path of a snapshot's description. A snapshot file without a description is ignored. */
export function descriptionPath(directory: string, info: SnapshotInfo): string {
  return snapshotPath(directory, info).replace(/\.db$/, ".json");
}

/**
 * Gives a complete, durable file its final name, and then writes its description. On failure it
 * removes both, because the file would otherwise waste space until the next start.
 */
export function publishSnapshot(
  directory: string,
  temporary: string,
  info: SnapshotInfo,
  disk: Disk,
): SnapshotInfo {
  const file = snapshotPath(directory, info);
  const description = descriptionPath(directory, info);
  // There may already be a snapshot of the same state.
  const alreadyExists = disk.size(description) !== undefined;
  try {
    disk.rename(temporary, file);
    crashPoint("receive_named");
    writeAndSync(disk, `${description}.tmp`, toBuffer(utf8Encode(JSON.stringify(info) + "\n")));
    disk.syncDirectory(directory);
    disk.rename(`${description}.tmp`, description);
    disk.syncDirectory(directory);
  } catch (error) {
    disk.remove(`${description}.tmp`);
    if (!alreadyExists) {
      disk.remove(description);
      disk.remove(file);
    }
    throw error;
  }
  crashPoint("receive_described");
  return info;
}

/**
 * Hashes the first `bytes` bytes of a file, and lets other work run in between. It stops when
 * `currentFd` returns undefined. Returns the number of hashed bytes.
 */
export async function hashInBackground(
  disk: Disk,
  currentFd: () => number | undefined,
  bytes: number,
  hash: Hash,
  clock: Clock,
): Promise<number> {
  const slice = new Uint8Array(HASH_CHUNK_BYTES);
  let offset = 0;
  while (offset < bytes) {
    const fd = currentFd();
    if (fd === undefined) break;
    const bytesRead = disk.read(fd, slice, 0, Math.min(slice.length, bytes - offset), offset);
    if (bytesRead === 0) break;
    hash.update(slice.subarray(0, bytesRead));
    offset += bytesRead;
    await sleep(clock, 0);
  }
  return offset;
}

/**
 * Replaces state.db with a snapshot, whose file is moved. No connection to state.db may be open.
 *
 * Call it after `RaftLog.reset` has made the snapshot's position durable. After a crash during the
 * call, the state may end before the log's start. Call it again at the next start then.
 */
export function installSnapshot(
  directory: string,
  info: SnapshotInfo,
  statePath: string,
  disk: Disk = SYSTEM_DISK,
): void {
  // SQLite would apply an old WAL to the new database.
  disk.remove(`${statePath}-wal`);
  disk.remove(`${statePath}-shm`);
  disk.remove(stateWitnessPath(statePath));
  disk.syncDirectory(dirname(statePath));
  crashPoint("install_wal_removed");
  disk.rename(snapshotPath(directory, info), statePath);
  disk.syncDirectory(dirname(statePath));
  crashPoint("install_renamed");
  disk.remove(descriptionPath(directory, info));
  disk.syncDirectory(directory);
}
