import { rmSync, statSync, writeSync } from "node:fs";
import { type FileHandle, open, rename, rm } from "node:fs/promises";
import process from "node:process";

const INTERRUPTED_EXIT_CODE = 130;
/**
 * The bytes written between two syncs. One long fsync at the end would delay the fsyncs of a server
 * on the same disk, by 300 ms for 100 MB.
 */
const SYNC_BYTES = 4 * 1024 * 1024;

/** Receives the bytes of a file in their order. */
export type Output = Pick<GrowingFile, "write">;

/** An append-only output file. */
export class GrowingFile {
  readonly #file: FileHandle;
  #unsyncedBytes = 0;
  #syncing: Promise<void> | undefined;

  constructor(file: FileHandle) {
    this.#file = file;
  }

  async write(bytes: Uint8Array): Promise<void> {
    // Write synchronously, because handing the write to a thread takes longer than the write.
    for (let at = 0; at < bytes.length;) {
      at += writeSync(this.#file.fd, bytes, at, bytes.length - at);
    }
    this.#unsyncedBytes += bytes.length;
    if (this.#unsyncedBytes < SYNC_BYTES) return;
    this.#unsyncedBytes = 0;
    await this.#syncing;
    // The next bytes are written during the sync.
    this.#syncing = this.#file.sync();
    this.#syncing.catch(() => {}); // It is awaited above, or below.
  }

  /** Makes the whole file durable. */
  async end(): Promise<void> {
    await this.#syncing;
    await this.#file.sync();
  }
}

/** Writes a temporary file that only its owner can read, and renames it when it is complete and synced. */
export async function writeAtomically<T>(
  path: string,
  write: (file: GrowingFile) => Promise<T>,
): Promise<T> {
  const isDirectory = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
  if (isDirectory) throw Object.assign(new Error("it is a directory"), { code: "EISDIR" });
  const temporary = `${path}.${process.pid}.tmp`;
  const file = await open(temporary, "wx", 0o600);
  const onInterrupt = () => {
    rmSync(temporary, { force: true });
    process.exit(INTERRUPTED_EXIT_CODE);
  };
  process.once("SIGINT", onInterrupt).once("SIGTERM", onInterrupt);
  try {
    let result: T;
    try {
      const growing = new GrowingFile(file);
      result = await write(growing);
      await growing.end();
    } finally {
      await file.close();
    }
    await rename(temporary, path);
    return result;
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  } finally {
    process.off("SIGINT", onInterrupt).off("SIGTERM", onInterrupt);
  }
}
