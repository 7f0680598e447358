import { closeSync, fsyncSync, openSync, renameSync, rmSync } from "node:fs";
import process from "node:process";
import { errnoOf } from "../base/errors.ts";
import { fsyncInBackground } from "../runtime/background_files.ts";
import type { Disk } from "./disk_interface.ts";

/** The methods of Disk that differ between operating systems. */
export type DurableFiles = Pick<
  Disk,
  "sync" | "syncInBackground" | "syncDirectory" | "rename" | "remove"
>;

/** The runtime's file functions. Tests can replace them to simulate another operating system. */
export interface FileCalls {
  readonly platform: string;
  fsync(fd: number): void;
  fsyncInBackground(fd: number): Promise<void>;
  /** Flushes the drive's cache, on systems where fsync does not. */
  flushDrive?(fd: number): void;
  rename(from: string, to: string): void;
  /** Does nothing when the file does not exist. */
  remove(path: string): void;
  /** Blocks the thread for this time. */
  pause(ms: number): void;
}

/** How long to wait for a file that a thread, a backup or a virus scanner has open (Windows). */
const WAIT_MS_MAX = 5000;
const PAUSE_MS = 20;
/** The error codes of Windows for such a file. */
const IN_USE_CODES: ReadonlySet<string | undefined> = new Set(["EPERM", "EACCES", "EBUSY"]);

/** An fcntl command of macOS. Network file systems may not support it, and only get the fsync. */
const F_FULLFSYNC = 51;

/** The part of `bun:ffi` that this file uses. */
interface BunFfi {
  dlopen(library: string, symbols: object): {
    readonly symbols: { readonly fcntl: (fd: number, command: number) => number };
  };
}

/**
 * Returns a function that calls fcntl with this command, on Bun. Returns undefined if FFI is
 * unavailable. The drive's cache is then flushed at the log's next commit, where SQLite calls fcntl
 * itself.
 */
export function fcntlOf(library: string, command: number): ((fd: number) => number) | undefined {
  try {
    const { dlopen } = process.getBuiltinModule("bun:ffi") as unknown as BunFfi;
    const { symbols } = dlopen(library, { fcntl: { args: ["i32", "i32"], returns: "i32" } });
    return (fd) => symbols.fcntl(fd, command);
  } catch {
    return undefined;
  }
}

/** File functions that make files durable on Linux, macOS and Windows. */
export function durableFiles(calls: FileCalls): DurableFiles {
  const isWindows = calls.platform === "win32";
  const sync = (fd: number) => {
    calls.fsync(fd);
    calls.flushDrive?.(fd);
  };
  const retryWhileInUse = (change: () => void): void => {
    for (let waitedMs = 0;; waitedMs += PAUSE_MS) {
      try {
        return change();
      } catch (error) {
        if (!isWindows || !IN_USE_CODES.has(errnoOf(error)) || waitedMs >= WAIT_MS_MAX) throw error;
        calls.pause(PAUSE_MS);
      }
    }
  };
  return {
    sync,
    async syncInBackground(fd) {
      await calls.fsyncInBackground(fd);
      calls.flushDrive?.(fd);
    },
    syncDirectory(path) {
      // Windows cannot sync a directory, but NTFS journals its names.
      if (isWindows) return;
      const fd = openSync(path, "r");
      try {
        sync(fd);
      } finally {
        closeSync(fd);
      }
    },
    rename: (from, to) => retryWhileInUse(() => calls.rename(from, to)),
    remove: (path) => retryWhileInUse(() => calls.remove(path)),
  };
}

export const SYSTEM_CALLS: FileCalls = {
  platform: process.platform,
  fsync: fsyncSync,
  fsyncInBackground,
  // Node and Deno do this in fsync, Bun does not.
  flushDrive: process.platform === "darwin" && process.versions.bun !== undefined
    ? fcntlOf("/usr/lib/libSystem.B.dylib", F_FULLFSYNC)
    : undefined,
  rename: renameSync,
  remove: (path) => rmSync(path, { force: true }),
  pause: (ms) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  },
};
