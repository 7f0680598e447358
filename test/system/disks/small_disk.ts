import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { scratchDirectory } from "../harness.ts";
import { testWhere } from "../../machine.ts";

export const MIB = 1024 * 1024;
export const DISK_MIB = 64;
/** Service is whole within 10 seconds of space; the machine that runs tests may be busy. */
export const SPACE_MS = 40_000;

const mounts = new Set<string>();

/** Unmounts all file systems of `smallDisk`. */
export function unmountAll(): void {
  for (const mount of mounts) spawnSync("umount", ["-l", mount]);
  mounts.clear();
}

process.on("exit", unmountAll);

/** Mounts a small file system and returns its path. Throws if that is not allowed. */
export function smallDisk(): string {
  const path = scratchDirectory();
  const words = ["-t", "tmpfs", "-o", `size=${DISK_MIB}m`, "tmpfs", path];
  const result = spawnSync("mount", words, { encoding: "utf8" });
  if (result.status !== 0) throw new Error(result.error?.message ?? result.stderr.trim());
  mounts.add(path);
  return path;
}

function canMount(): boolean {
  try {
    smallDisk();
    return true;
  } catch {
    return false;
  } finally {
    unmountAll();
  }
}

/** `test` for tests that call `smallDisk`. */
export const testWithMount = testWhere(canMount(), "the permission to mount a file system");

let fillers = 0;

/** Fills the disk, as another program might. Returns the created file. */
export function takeAll(disk: string): string {
  const filler = join(disk, `filler ${fillers++}`);
  spawnSync("dd", ["if=/dev/zero", `of=${filler}`, "bs=4k"]);
  return filler;
}
