import { spawnSync } from "node:child_process";
import { readFileSync, realpathSync, statfsSync } from "node:fs";
import process from "node:process";

/** File systems whose files are on another machine, as Linux names them. */
const NETWORK_TYPES =
  /^(nfs4?|cifs|smb3|smbfs|9p|afs|ceph|lustre|gpfs|beegfs|glusterfs|davfs|fuse\.(sshfs|glusterfs|ceph(-fuse)?|s3fs|gcsfuse|rclone|juicefs|mfs|blobfuse2?|mountpoint-s3))$/;
/** Up to this `bsize`, every file system counts its blocks in units of `bsize`. */
const USUAL_BLOCK_BYTES = 4096;
/** The type of FUSE file systems on Linux, which include virtiofs. */
const FUSE_TYPE = 0x65735546;

/**
 * The fields of `statfs` that describe space. Older runtimes have no `frsize`, and Deno sets it to
 * `bsize`.
 */
export interface BlockCounts {
  readonly type: number;
  readonly bsize: number;
  readonly frsize?: number;
  readonly blocks: number;
  readonly bavail: number;
}

/** The results of `askUnitBytes`, by block size and path. */
const unitBytesCache = new Map<string, number>();

/**
 * The free and total bytes of the file system that contains `path`. Blocks are counted in units of
 * `frsize`. `bsize` is the preferred size of a transfer, which is 1 MiB on virtiofs.
 */
export function spaceOf(
  path: string,
  counts: BlockCounts = statfsSync(path),
): { readonly freeBytes: number; readonly totalBytes: number } {
  const unit = unitOf(path, counts);
  return { freeBytes: counts.bavail * unit, totalBytes: counts.blocks * unit };
}

function unitOf(path: string, { type, bsize, frsize }: BlockCounts): number {
  if (frsize && frsize !== bsize) return frsize;
  if (bsize <= USUAL_BLOCK_BYTES || process.platform !== "linux") return bsize;
  const key = `${bsize} ${path}`;
  const fallbackBytes = type === FUSE_TYPE ? USUAL_BLOCK_BYTES : bsize;
  return unitBytesCache.getOrInsertComputed(key, () => askUnitBytes(path) || fallbackBytes);
}

/** Gets `frsize` from the program `stat`. 0 if it cannot run, as in a minimal container. */
function askUnitBytes(path: string): number {
  try {
    const args = ["-f", "-c", "%S", "--", path];
    return Number(spawnSync("stat", args, { encoding: "utf8" }).stdout) || 0;
  } catch {
    return 0;
  }
}

/**
 * The type of the network file system that contains `path`. Undefined if it is a local one, or if
 * the system does not say: only Linux and Windows do.
 */
export function networkFileSystemOf(path: string): string | undefined {
  try {
    const real = realpathSync.native(path);
    if (process.platform === "win32") return real.startsWith("\\\\") ? "smb" : undefined;
    return networkTypeIn(readFileSync("/proc/self/mounts", "utf8"), real);
  } catch {
    return undefined;
  }
}

/** Like `networkFileSystemOf`, for a path without links and a table in the format of fstab. */
export function networkTypeIn(mounts: string, path: string): string | undefined {
  let found = { point: "", type: "" };
  for (const line of mounts.split("\n")) {
    const [, escaped = "", type = ""] = line.split(" ");
    // Decode octal escapes such as \040, and end the mount point with a slash.
    const point = escaped
      .replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(parseInt(code, 8)))
      .replace(/([^/])$/, "$1/");
    // A later mount at the same point hides an earlier one.
    if (`${path}/`.startsWith(point) && point.length >= found.point.length) found = { point, type };
  }
  return NETWORK_TYPES.test(found.type) ? found.type : undefined;
}
