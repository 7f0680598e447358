import { randomBytes } from "node:crypto";
import { linkSync } from "node:fs";
import { stat, truncate, unlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setTimeout } from "node:timers/promises";
import type { Disk } from "./disk_interface.ts";

/** This many bytes are given back at a time. */
const STEP_BYTES = 4 * 1024 * 1024;
const PAUSE_MS = 10;

/**
 * Removes a file of the snapshots' directory. File systems take 100 ms and more for 100 MB, and
 * delay the log's fsyncs as long. So a large file gets another name and becomes shorter in steps.
 * If the process ends before that, its next start removes the rest.
 */
export function removeInBackground(disk: Disk, path: string): void {
  const bytes = disk.size(path) ?? 0;
  if (bytes <= STEP_BYTES) return disk.remove(path);
  const doomed = doomedPath(dirname(path));
  disk.rename(path, doomed);
  void shorten(doomed, bytes).catch(() => {}).then(() => disk.remove(doomed)).catch(() => {});
}

/**
 * Replaces a file with another one. Another thread then removes the old file. It is not truncated,
 * as it may be open or have another link. `directory`: that of the snapshots.
 */
export function replaceInBackground(disk: Disk, from: string, to: string, directory: string): void {
  const former = doomedPath(directory);
  let isLinked = true;
  try {
    linkSync(to, former);
  } catch {
    // There is none, or the file system has no links.
    isLinked = false;
  }
  disk.rename(from, to);
  if (isLinked) void unlink(former).catch(() => {});
}

function doomedPath(directory: string): string {
  return join(directory, `make-${randomBytes(8).toString("hex")}.old`);
}

async function shorten(path: string, bytes: number): Promise<void> {
  // A backup of the data directory may have a link to it.
  if ((await stat(path)).nlink > 1) return;
  for (let left = bytes - STEP_BYTES; left > 0; left -= STEP_BYTES) {
    await truncate(path, left);
    await setTimeout(PAUSE_MS, undefined, { ref: false });
  }
}
