import { spawnSync } from "node:child_process";
import { readFileSync, realpathSync, statfsSync } from "node:fs";
import process from "node:process";

/** File systems whose files are on another machine, as Linux names them. */
const NETWORK_TYPES =
  /^(nfs4?|cifs|smb3|smbfs|9p|afs|ceph|lustre|gpfs|beegfs|glusterfs|davfs|fuse\.(sshfs|glusterfs|ceph(-fuse)?|s3fs|gcsfuse|rclone|juicefs|mfs|blobfuse2?|mountpoint-s3))$/;
/** No file system with blocks up to this size counts in smaller units. */
const USUAL_BLOCK_BYTES = 4096;

/** The fields of `statfs` that give the space. Older runtimes lack `frsize`. */
export interface BlockCounts {
  readonly bsize: number;
  readonly frsize?: number;
  readonly blocks: number;
  readonly bavail: number;
}

/** The results of `askUnitBytes`, by path. */
const unitBytes = new Map<string, number>();

/**
 * The free and total bytes of the file system that contains `path`. Blocks are counted in units of
 * `frsize`. `bsize` is the preferred size of a transfer, which is 1 MiB on virtiofs.
 */
export function spaceOf(
  path: string,
  { bsize, frsize, blocks, bavail }: BlockCounts = statfsSync(path),
): { readonly freeBytes: number; readonly totalBytes: number } {
  const unit = frsize || (bsize > USUAL_BLOCK_BYTES && askUnitBytes(path)) || bsize;
  return { freeBytes: bavail * unit, totalBytes: blocks * unit };
}

/** Gets `frsize` from the program `stat`, once. 0 if that fails. */
function askUnitBytes(path: string): number {
  if (process.platform !== "linux") return 0;
  let bytes = unitBytes.get(path);
  if (bytes === undefined) {
    const { stdout } = spawnSync("stat", ["-f", "-c", "%S", "--", path], { encoding: "utf8" });
    unitBytes.set(path, bytes = Number(stdout) || 0);
  }
  return bytes;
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
    const point = escaped
      .replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(parseInt(code, 8)))
      .replace(/([^/])$/, "$1/");
    // A later mount at the same point hides an earlier one.
    if (`${path}/`.startsWith(point) && point.length >= found.point.length) found = { point, type };
  }
  return NETWORK_TYPES.test(found.type) ? found.type : undefined;
}
