import { Buffer } from "node:buffer";
import { createReadStream } from "node:fs";
import type { SqliteDriverName } from "../../storage/sqlite/types.ts";
import { BackupError, type CopyInfo, decodeCopyHeader } from "../backups/copy_file.ts";
import { installCopy, NewDirectory } from "./new_directory.ts";

const CHUNK_BYTES = 1024 * 1024;

export interface RestoreFileOptions {
  /** The backup, from `balsa backup` or GET /backup. */
  readonly file: string;
  /** The data directory to make. */
  readonly path: string;
  readonly driver: SqliteDriverName | "auto";
  /** The beginning of the id of the cluster that the file must be from. */
  readonly cluster?: string;
  /** Inspects the data before the directory is closed. */
  readonly look?: (made: NewDirectory) => Promise<void>;
  /** Called with the number of bytes that are read. */
  readonly progress?: (bytes: number, total: number) => void;
}

export interface Restored {
  readonly info: CopyInfo;
  /** The id of the new cluster. */
  readonly clusterId: string;
}

/**
 * Makes a data directory from a backup in one file. Throws BackupError, StorageFormatError, or an
 * error of the system.
 */
export async function restoreFile(options: RestoreFileOptions): Promise<Restored> {
  const { file, path, driver, progress, look } = options;
  const source: AsyncIterator<Uint8Array> = createReadStream(file, { highWaterMark: CHUNK_BYTES })
    [Symbol.asyncIterator]();
  let start = new Uint8Array();
  let header: ReturnType<typeof decodeCopyHeader>;
  while (header === undefined) {
    const { done, value } = await source.next();
    if (done === true) throw new BackupError("it is not complete: it ends within its header");
    start = new Uint8Array(Buffer.concat([start, value]));
    header = decodeCopyHeader(start);
  }
  const { info, bytes: headerBytes } = header;
  async function* pieces() {
    let bytes = start.length - headerBytes;
    yield start.subarray(headerBytes);
    for (;;) {
      const { done, value } = await source.next();
      if (done === true) return;
      bytes += value.length;
      progress?.(bytes, info.bytes);
      yield value;
    }
  }
  try {
    if (!info.cluster.startsWith(options.cluster ?? "")) {
      throw new BackupError(`it is a backup of cluster ${info.cluster}, not of ${options.cluster}`);
    }
    const clusterId = await NewDirectory.make(path, driver, async (made) => {
      await installCopy(made.storage, info, pieces());
      await look?.(made);
    });
    return { info, clusterId };
  } finally {
    await source.return?.();
  }
}
