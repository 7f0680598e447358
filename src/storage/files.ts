import { closeSync, openSync } from "node:fs";
import { dirname } from "node:path";
import { errnoOf } from "../base/errors.ts";
import type { Disk } from "./disk_interface.ts";

/** Whether an error from SQLite or the system means that the disk or its quota is full. */
export function isDiskFull(error: unknown): boolean {
  return ["SQLITE_FULL", "ENOSPC", "EDQUOT"].includes(errnoOf(error) ?? "");
}

/** Whether an error means that the process cannot open another file. */
export function isOutOfDescriptors(error: unknown): boolean {
  return ["EMFILE", "ENFILE"].includes(errnoOf(error) ?? "");
}

/** Makes a file's data durable. */
export function syncFile(disk: Disk, path: string): void {
  const fd = disk.open(path, "r+");
  try {
    disk.sync(fd);
  } finally {
    disk.close(fd);
  }
}

/** Like `syncFile`, without blocking the event loop. A missing file needs no fsync. */
export async function syncFileInBackground(disk: Disk, path: string): Promise<void> {
  if (disk.size(path) === undefined) return;
  const fd = disk.open(path, "r+");
  try {
    await disk.syncInBackground(fd);
  } finally {
    disk.close(fd);
  }
}

/** Writes a whole file. Its data are durable when this returns, but its name may not be. */
export function writeWhole(disk: Disk, path: string, content: Uint8Array): void {
  const fd = disk.open(path, "w");
  try {
    for (let done = 0; done < content.length;) {
      done += disk.write(fd, content, done, content.length - done, done);
    }
    disk.sync(fd);
  } finally {
    disk.close(fd);
  }
}

/** Replaces a file atomically. The new file is durable when this returns. */
export function writeFileDurably(disk: Disk, path: string, content: Uint8Array): void {
  const temporary = `${path}.tmp`;
  writeWhole(disk, temporary, content);
  disk.rename(temporary, path);
  disk.syncDirectory(dirname(path));
}

/**
 * Creates a missing database file, readable only by its owner. SQLite gives its other files the
 * same mode. Errors are ignored, as SQLite gets them too.
 */
export function createPrivate(path: string): void {
  try {
    // An existing file must not be opened: closing it would release the locks of other connections
    // in this process.
    closeSync(openSync(path, "wx", 0o600));
  } catch {
    // The file exists, or cannot be created.
  }
}
