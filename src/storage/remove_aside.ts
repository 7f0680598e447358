import { randomBytes } from "node:crypto";
import { linkSync } from "node:fs";
import { stat, truncate, unlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setTimeout } from "node:timers/promises";
import type { Disk } from "./disk_interface.ts";

/** A large file is truncated in steps of this size. */
const STEP_BYTES = 4 * 1024 * 1024;
const PAUSE_MS = 10;

/**
 * Removes a file in the snapshots directory. Deleting 100 MB takes a file system 100 ms or more,
 * and delays the log's fsyncs for as long. So a large file is renamed and then truncated in steps.
 * If the process ends first, the next start removes the rest.
 */
export function removeInBackground(disk: Disk, path: string): void {
  const bytes = disk.size(path) ?? 0;
  if (bytes <= STEP_BYTES) return disk.remove(path);
  const trash = trashPath(dirname(path));
  disk.rename(path, trash);
  void truncateInSteps(trash, bytes).catch(() => {}).then(() => disk.remove(trash)).catch(() => {});
}

/**
 * Replaces `to` with `from`, and removes the old file on another thread. The old file is not
 * truncated, because it may be open or have another link. `directory` is the snapshots directory.
 */
export function replaceInBackground(disk: Disk, from: string, to: string, directory: string): void {
  const former = trashPath(directory);
  let isLinked = true;
  try {
    linkSync(to, former);
  } catch {
    // There is no old file, or the file system has no hard links.
    isLinked = false;
  }
  disk.rename(from, to);
  if (isLinked) void unlink(former).catch(() => {});
}

function trashPath(directory: string): string {
  return join(directory, `make-${randomBytes(8).toString("hex")}.old`);
}

async function truncateInSteps(path: string, bytes: number): Promise<void> {
  // Do not truncate a file with another link, which may belong to a backup of the directory.
  if ((await stat(path)).nlink > 1) return;
  for (let left = bytes - STEP_BYTES; left > 0; left -= STEP_BYTES) {
    await truncate(path, left);
    await setTimeout(PAUSE_MS, undefined, { ref: false });
  }
}
