import { errnoOf } from "../base/errors.ts";
import type { Disk } from "./disk_interface.ts";
import {
  closeSync,
  ftruncateSync,
  linkSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  statSync,
  writeSync,
} from "node:fs";
import { durableFiles, SYSTEM_CALLS } from "./durable_files.ts";
import { spaceOf } from "./file_system.ts";
import { removeInBackground } from "./remove_aside.ts";

/** The real file system, as a `Disk`. */
export const SYSTEM_DISK: Disk = {
  ...durableFiles(SYSTEM_CALLS),
  open: (path, flags) => openSync(path, flags, 0o600),
  close: closeSync,
  read: readSync,
  write: writeSync,
  link: linkSync,
  removeInBackground: (path) => removeInBackground(SYSTEM_DISK, path),
  truncate: ftruncateSync,
  list: (directory) => readdirSync(directory),
  makeDirectory: (path) => {
    mkdirSync(path, { recursive: true, mode: 0o700 });
  },
  size(path) {
    try {
      return statSync(path, { throwIfNoEntry: false })?.size;
    } catch (error) {
      if (errnoOf(error) === "ENOTDIR") return undefined;
      throw error;
    }
  },
  modifiedMs: (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs,
  readText(path) {
    try {
      return readFileSync(path, "utf8");
    } catch (error) {
      if (errnoOf(error) === "ENOENT") return undefined;
      throw error;
    }
  },
  freeBytes: (path) => spaceOf(path).freeBytes,
  totalBytes: (path) => spaceOf(path).totalBytes,
};
