import type { MemoryMachine } from "./machine.ts";
import { dump } from "./sqlite.ts";
import type { Inode } from "./disk.ts";

/** The bytes of files, by path. */
export type FileCopies = ReadonlyMap<string, Uint8Array>;

/** Copies the files of a machine whose process has ended. */
export function copyFiles({ disk }: MemoryMachine): FileCopies {
  const bytesOf = ({ bytes, database }: Inode) =>
    database === undefined ? bytes.slice() : dump(database.raw, /* paddingBytes */ 0);
  return new Map([...disk.names].map(([path, inode]) => [path, bytesOf(inode)]));
}

/** Restores the files that match `paths` from their copies, and deletes those without a copy. */
export function restoreFiles({ disk }: MemoryMachine, copies: FileCopies, paths = /./): void {
  for (const path of new Set([...disk.names.keys(), ...copies.keys()])) {
    // The disk has had time to write the other files.
    disk.replace(path, paths.test(path) ? copies.get(path) : "as it is");
  }
}
