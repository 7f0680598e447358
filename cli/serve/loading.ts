// Lets `balsa healthcheck` see a node that imports or converts data, and has no listeners yet.
import * as fs from "node:fs";
import { join } from "node:path";
import process from "node:process";

/** Has the ID of the starting process. */
const NAME = "loading.pid";
/** A start that has written nothing for this long makes no progress. */
const STALL_MS = 120_000;

/** Marks the directory that this process writes to while `load` runs. */
export async function whileLoading<T>(directory: string, load: () => Promise<T>): Promise<T> {
  const path = join(directory, NAME);
  try {
    fs.writeFileSync(path, `${process.pid}`);
  } catch {
    // A node starts on a full disk too.
  }
  try {
    return await load();
  } finally {
    if (fs.existsSync(path)) fs.rmSync(path);
  }
}

/** Whether a running process has marked this directory, and has recently written to it. */
export function isLoading(directory: string): boolean {
  try {
    if (!isRunning(Number(fs.readFileSync(join(directory, NAME), "utf8")))) return false;
    return fs.readdirSync(directory, { recursive: true, encoding: "utf8" }).some((name) => {
      const stats = fs.statSync(join(directory, name), { throwIfNoEntry: false });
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
    return (error as { code?: string }).code === "EPERM";
  }
}
