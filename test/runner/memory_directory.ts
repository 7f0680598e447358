import { mkdtempSync, readFileSync, rmSync, statfsSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";

const PATH = "/dev/shm";
const FREE_BYTES_MIN = 8 * 2 ** 30;

/**
 * Creates a directory in memory for temporary files, which is removed when this process exits.
 * Returns undefined if TMPDIR is set, or if there is no such file system with enough space.
 */
export function memoryDirectory(): string | undefined {
  if (process.env.TMPDIR !== undefined || process.platform !== "linux") return undefined;
  const mounts = readFileSync("/proc/mounts", "utf8").split("\n");
  const mount = mounts.findLast((line) => line.includes(` ${PATH} tmpfs rw`));
  if (mount === undefined || mount.includes("noexec")) return undefined;
  const { bavail, bsize } = statfsSync(PATH);
  if (bavail * bsize < FREE_BYTES_MIN) return undefined;
  const path = mkdtempSync(join(PATH, "t"));
  process.on("exit", () => rmSync(path, { recursive: true, force: true }));
  return path;
}
