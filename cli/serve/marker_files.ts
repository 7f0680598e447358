// The files by which a node tells `balsa healthcheck` what the health check cannot ask the node.
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { errnoOf } from "../../src/base/errors.ts";
import { REMOVED_MARKER } from "../../src/constants.ts";

/** Marks a node that imports or converts data, and has no listeners yet. It contains the PID. */
const LOADING_MARKER = "loading.pid";
/** A starting node that has written nothing for this long counts as stuck. */
const STALL_MS = 120_000;

/** Marks the directory that this process writes to while `load` runs. */
export async function whileLoading<T>(directory: string, load: () => Promise<T>): Promise<T> {
  const path = join(directory, LOADING_MARKER);
  try {
    writeFileSync(path, `${process.pid}`);
  } catch {
    // Ignore the error, because a node must start on a full disk.
  }
  try {
    return await load();
  } finally {
    if (existsSync(path)) rmSync(path);
  }
}

/** Whether a running process has marked this directory, and has recently written to it. */
export function isLoading(directory: string): boolean {
  try {
    if (!isRunning(Number(readFileSync(join(directory, LOADING_MARKER), "utf8")))) return false;
    return readdirSync(directory, { recursive: true, encoding: "utf8" }).some((name) => {
      const stats = statSync(join(directory, name), { throwIfNoEntry: false });
      return stats !== undefined && Date.now() - stats.mtimeMs < STALL_MS;
    });
  } catch {
    return false;
  }
}

/** Whether a process exists, of any user. */
export function isRunning(pid: number): boolean {
  try {
    return pid > 0 && process.kill(pid, 0);
  } catch (error) {
    return errnoOf(error) === "EPERM";
  }
}

// Tells the image's health check, which does not see the container's command, where the data are.

/** Only the image has this file. */
const VOLUME_RECORD = "/run/balsa-volume";

/** Records the directory of --data, if this is the image and its root file system is writable. */
export function recordVolume(directory: string): void {
  try {
    writeFileSync(VOLUME_RECORD, `${directory}\n`, { flag: "r+" });
  } catch {
    // The health check then uses BALSA_DATA.
  }
}

/** The directory of the container's node; undefined outside the image. */
export function recordedVolume(): string | undefined {
  try {
    return readFileSync(VOLUME_RECORD, "utf8").split("\n")[0] || undefined;
  } catch {
    return undefined;
  }
}

// A marker file tells `balsa healthcheck` that the node was removed, because the health check has
// no password with which to ask the node. The node itself reads the file when it starts, so that it
// serves no data even if it cannot reach its former cluster.

/** Records whether the node in this data directory is a member of its cluster. */
export function recordMembership(dataDirectory: string, isMember: boolean): void {
  const isRecordedAsMember = !wasRemoved(dataDirectory);
  if (isRecordedAsMember === isMember) return;
  try {
    if (isMember) rmSync(join(dataDirectory, REMOVED_MARKER));
    else writeFileSync(join(dataDirectory, REMOVED_MARKER), "", { mode: 0o600 });
  } catch {
    // Ignore the error, because a node must run on a full disk. Its log and GET /ready still report
    // the removal.
  }
}

/** Whether the node in this data directory knows that it was removed. */
export function wasRemoved(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, REMOVED_MARKER));
}
