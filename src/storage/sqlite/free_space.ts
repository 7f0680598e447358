import { closeSync, openSync, rmSync, writeSync } from "node:fs";
import process from "node:process";
import { isDiskFull } from "../files.ts";

const PROBE_BYTES = 64 * 1024;

/**
 * Whether a file next to `path` can be written. SQLite reports a full disk, but treats a used-up
 * quota (EDQUOT) as an I/O error.
 */
export function hasSpaceBeside(path: string): boolean {
  const probe = `${path}.${process.pid}.probe`;
  try {
    const fd = openSync(probe, "w", 0o600);
    try {
      // Writes at a position, as SQLite does.
      return writeSync(fd, new Uint8Array(PROBE_BYTES), 0, PROBE_BYTES, 0) === PROBE_BYTES;
    } finally {
      closeSync(fd);
      rmSync(probe, { force: true });
    }
  } catch (error) {
    // Other errors are ignored here: the caller reports the original error.
    return !isDiskFull(error);
  }
}
