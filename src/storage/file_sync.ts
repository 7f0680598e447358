import type { Disk } from "./disk_interface.ts";

/**
 * Syncs a file that SQLite writes. Linux reports a failed write-back once and marks the pages
 * clean, so a later fsync would succeed without writing them. Therefore the first failure is final.
 */
export class FileSync {
  /** Once it is set, the node must stop. */
  failure: Error | undefined;
  readonly #disk: Disk;
  readonly #path: string;
  #running: Promise<void> | undefined;

  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
  }

  /** Resolves when all that the file has now is durable. A missing file needs no fsync. */
  async sync(): Promise<void> {
    // Of two fsyncs at a time, only one may get the error.
    while (this.#running !== undefined) await this.#running;
    if (this.failure !== undefined) throw this.failure;
    if (this.#disk.size(this.#path) === undefined) return;
    const fd = this.#disk.open(this.#path, "r+");
    try {
      await (this.#running = this.#syncOnce(fd));
    } finally {
      this.#running = undefined;
      this.#disk.close(fd);
    }
  }

  async #syncOnce(fd: number): Promise<void> {
    try {
      await this.#disk.syncInBackground(fd);
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause);
      const message = `Cannot sync ${this.#path}: ${reason}. Check the disk before you restart`;
      throw this.failure = new Error(message, { cause });
    }
  }
}
