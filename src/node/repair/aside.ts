// Moves the files that a repair replaces out of the way, and keeps them for the operator if there
// is enough free space.

import { join } from "node:path";
import { diskMarginBytes } from "../../server/disk/disk_guard.ts";
import type { Disk } from "../../storage/disk_interface.ts";
import type { LostEntries } from "../../storage/errors.ts";

/** The folder in the data directory that keeps the damaged files of the last repair. */
const DAMAGED_FOLDER = "damaged";
/** The files are kept only if this multiple of their size is free, for new data and a snapshot. */
const FREE_SPACE_FACTOR = 2;

export const STATE_FILES = /^state\.db/;
/**
 * The files that a node gives up when it leaves the cluster. They include founding.json, because
 * the node would otherwise take its former place among the founders.
 */
export const MEMBER_FILES = /^((state|log(-\d+)?)\.db|founding\.json$|applying$|witness$)/;

/** Deletes the files of the last repair. */
export function clearDamagedFolder(disk: Disk, directory: string): void {
  const folder = join(directory, DAMAGED_FOLDER);
  disk.makeDirectory(folder);
  for (const name of disk.list(folder)) disk.remove(join(folder, name));
}

/** Moves files aside, or deletes them if free space is low. Returns their folder if they are kept. */
export function moveToDamagedFolder(
  disk: Disk,
  directory: string,
  pattern: RegExp,
): string | undefined {
  const folder = join(directory, DAMAGED_FOLDER);
  const names = disk.list(directory).filter((name) => pattern.test(name));
  if (names.length === 0) return undefined;
  clearDamagedFolder(disk, directory);
  const isKept = missingBytes(disk, directory, pattern, FREE_SPACE_FACTOR) === 0;
  // Sort the names to move a database before its -wal file. A database that a crash left behind
  // without its -wal file would look intact, but miss commits.
  for (const name of names.sort()) {
    if (isKept) disk.rename(join(directory, name), join(folder, name));
    else disk.remove(join(directory, name));
  }
  disk.syncDirectory(folder);
  disk.syncDirectory(directory);
  return isKept ? folder : undefined;
}

/** The folder that keeps the files with entries that the cluster has lost. No repair deletes it. */
export function lostWritesFolder(directory: string, { from, to }: LostEntries): string {
  return join(directory, `lost-writes-${from}-${to}`);
}

/** Moves a member's files to a folder, which `balsa salvage` accepts as a data directory. */
export function keepFiles(disk: Disk, directory: string, folder: string): void {
  disk.makeDirectory(folder);
  disk.syncDirectory(directory);
  for (const name of disk.list(directory).filter((name) => MEMBER_FILES.test(name))) {
    disk.rename(join(directory, name), join(folder, name));
  }
  disk.syncDirectory(folder);
  disk.syncDirectory(directory);
}

/** The free space that is missing for `copies` more copies of some files, in bytes. */
export function missingBytes(
  disk: Disk,
  directory: string,
  pattern: RegExp,
  copies: number,
): number {
  const bytes = disk.list(directory).filter((name) => pattern.test(name))
    .reduce((sum, name) => sum + (disk.size(join(directory, name)) ?? 0), 0);
  return Math.max(0, copies * bytes + diskMarginBytes(disk, directory) - disk.freeBytes(directory));
}
