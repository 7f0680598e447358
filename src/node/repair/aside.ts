import { join } from "node:path";
import { diskReserveBytes } from "../../server/disk/disk_guard.ts";
import type { Disk } from "../../storage/disk_interface.ts";

/** The folder of the data directory with the files of the last repair. */
const ASIDE = "damaged";
/** The files are kept only while this multiple of their size is free: for new data and a snapshot. */
const FREE_SHARE = 2;

export const STATE_FILES = /^state\.db/;
/** With founding.json, the node would take its former place among the founders. */
export const MEMBER_FILES = /^((state|log(-\d+)?)\.db|founding\.json$|applying$)/;

/** Deletes the files of the last repair. */
export function clearAside(disk: Disk, directory: string): void {
  const aside = join(directory, ASIDE);
  disk.makeDirectory(aside);
  for (const name of disk.list(aside)) disk.remove(join(aside, name));
}

/** Moves files aside, or deletes them if free space is low. Returns their folder if they are kept. */
export function setAside(disk: Disk, directory: string, pattern: RegExp): string | undefined {
  const aside = join(directory, ASIDE);
  const names = disk.list(directory).filter((name) => pattern.test(name));
  if (names.length === 0) return undefined;
  clearAside(disk, directory);
  const bytes = names.reduce((sum, name) => sum + (disk.size(join(directory, name)) ?? 0), 0);
  const isKept =
    disk.freeBytes(directory) >= FREE_SHARE * bytes + diskReserveBytes(disk, directory);
  // A database goes before its -wal file, without which it would seem whole and lack commits.
  for (const name of names.sort()) {
    if (isKept) disk.rename(join(directory, name), join(aside, name));
    else disk.remove(join(directory, name));
  }
  disk.syncDirectory(aside);
  disk.syncDirectory(directory);
  return isKept ? aside : undefined;
}
