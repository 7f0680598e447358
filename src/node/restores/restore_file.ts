import { Buffer } from "node:buffer";
import type { SqliteDriverName } from "../../storage/sqlite/types.ts";
import { type BackupFile, readBackupFile } from "../backups/backup_file.ts";
import { BackupError, type CopyInfo, decodeCopyHeader } from "../backups/copy_file.ts";
import { listParts } from "../backups/shards_file.ts";
import { installCopy, NewDirectory } from "./new_directory.ts";

export interface RestoreFileOptions extends BackupFile {
  /** The data directory to make. */
  readonly path: string;
  readonly driver: SqliteDriverName | "auto";
  /** The beginning of the id of the cluster that the file must be from, or of one of its shards. */
  readonly cluster?: string;
  /** Inspects the data before the directory is closed. */
  readonly look?: (directory: NewDirectory) => Promise<void>;
  /** Called with the number of bytes that are read. */
  readonly progress?: (bytes: number, total: number) => void;
}

export interface RestoredFile {
  readonly info: CopyInfo;
  /** The id of the new cluster. */
  readonly clusterId: string;
  /** As in RestoredMoment. */
  readonly shard: string | undefined;
}

/**
 * Makes a data directory from a backup in one file. Throws BackupError, StorageFormatError, or an
 * error of the system.
 */
export async function restoreFile(options: RestoreFileOptions): Promise<RestoredFile> {
  const { path, driver, progress, look } = options;
  const source = readBackupFile(options, await shardByteRange(options));
  let start = new Uint8Array();
  let header: ReturnType<typeof decodeCopyHeader>;
  while (header === undefined) {
    const { done, value } = await source.next();
    if (done === true) throw new BackupError("it is not complete: it ends within its header");
    start = new Uint8Array(Buffer.concat([start, value]));
    header = decodeCopyHeader(start);
  }
  const { info, bytes: headerBytes } = header;
  async function* chunks() {
    let bytes = start.length - headerBytes;
    yield start.subarray(headerBytes);
    for await (const value of source) {
      bytes += value.length;
      progress?.(bytes, info.bytes);
      yield value;
    }
  }
  try {
    if (!info.cluster.startsWith(options.cluster ?? "")) {
      throw new BackupError(`it is a backup of cluster ${info.cluster}, not of ${options.cluster}`);
    }
    let shard: string | undefined;
    const clusterId = await NewDirectory.make(path, driver, async (directory) => {
      await installCopy(directory.storage, info, chunks());
      directory.origin = info.cluster;
      shard = directory.shard;
      directory.putBackHeld();
      await look?.(directory);
    });
    return { info, clusterId, shard };
  } finally {
    await source.return(undefined);
  }
}

/** In a file of several shards: the bytes of the selected one. */
async function shardByteRange(
  { cluster = "", ...source }: RestoreFileOptions,
): Promise<{ readonly start: number; readonly end: number } | undefined> {
  const parts = await listParts(source);
  if (parts === undefined) return undefined;
  const matching = parts.filter(({ id }) => id.startsWith(cluster));
  if (matching.length === 1) return { start: matching[0].start, end: matching[0].end };
  throw new BackupError(`name one of its shards: ${parts.map(({ id }) => id).join(", ")}`);
}
