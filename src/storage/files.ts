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

/** Opens a file, passes its descriptor to `use`, and closes it. */
export function withFile<T>(
  disk: Disk,
  path: string,
  flags: "r" | "r+" | "w",
  use: (fd: number) => T,
): T {
  const fd = disk.open(path, flags);
  try {
    return use(fd);
  } finally {
    disk.close(fd);
  }
}

/** Writes all of `bytes` at `position`, because one write may take only a part. */
export function writeAll(disk: Disk, fd: number, bytes: Uint8Array, position: number): void {
  for (let done = 0; done < bytes.length;) {
    done += disk.write(fd, bytes, done, bytes.length - done, position + done);
  }
}

/** Fills `into` from `position` on. Returns the bytes read: fewer only at the end of the file. */
export function readAll(disk: Disk, fd: number, into: Uint8Array, position: number): number {
  let done = 0;
  while (done < into.length) {
    const count = disk.read(fd, into, done, into.length - done, position + done);
    if (count === 0) break;
    done += count;
  }
  return done;
}

/** Makes a file's data durable. */
export function syncFile(disk: Disk, path: string): void {
  withFile(disk, path, "r+", (fd) => disk.sync(fd));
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
export function writeAndSync(disk: Disk, path: string, content: Uint8Array): void {
  withFile(disk, path, "w", (fd) => {
    writeAll(disk, fd, content, 0);
    disk.sync(fd);
  });
}

/** Replaces a file atomically. The new file is durable when this returns. */
export function writeFileDurably(disk: Disk, path: string, content: Uint8Array): void {
  const temporary = `${path}.tmp`;
  writeAndSync(disk, temporary, content);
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
