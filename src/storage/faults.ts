import { messageOf } from "../base/errors.ts";
import type { Disk } from "./disk_interface.ts";
import { damageOf, SyncError } from "./errors.ts";
import { isOutOfDescriptors } from "./files.ts";

/**
 * Reports the file errors that must stop the node, even if the caller that hits one handles it.
 *
 * Linux reports a failed write-back only once and marks the pages clean, so a later fsync would
 * succeed without writing them. Therefore the first failure of any fsync is permanent.
 */
export class StorageFaults {
  /** The disk for all files of the node. After a failed fsync, each further one fails too. */
  readonly disk: Disk;
  /** Resolves to the error of the first failed fsync. */
  readonly syncFailed: Promise<Error>;
  /** Resolves to the first error passed to `watch` or `report` that indicates damage. */
  readonly damageFound: Promise<Error>;
  readonly #onSyncFailure: (error: Error) => void;
  readonly #onDamage: (error: Error) => void;
  /** The paths of open files, for messages. */
  readonly #paths = new Map<number, string>();
  /** The fsync in progress for each path. */
  readonly #syncsInProgress = new Map<string | undefined, Promise<void>>();
  #failure: Error | undefined;

  constructor(disk: Disk) {
    ({ promise: this.syncFailed, resolve: this.#onSyncFailure } = Promise.withResolvers<Error>());
    ({ promise: this.damageFound, resolve: this.#onDamage } = Promise.withResolvers<Error>());
    this.disk = {
      open: (path, flags) => {
        const fd = disk.open(path, flags);
        this.#paths.set(fd, path);
        return fd;
      },
      close: (fd) => {
        this.#paths.delete(fd);
        disk.close(fd);
      },
      read: (...args) => disk.read(...args),
      write: (...args) => disk.write(...args),
      truncate: (...args) => disk.truncate(...args),
      rename: (...args) => disk.rename(...args),
      link: (...args) => disk.link(...args),
      remove: (...args) => disk.remove(...args),
      removeInBackground: (...args) => disk.removeInBackground(...args),
      list: (...args) => disk.list(...args),
      makeDirectory: (...args) => disk.makeDirectory(...args),
      size: (...args) => disk.size(...args),
      modifiedMs: (...args) => disk.modifiedMs(...args),
      readText: (...args) => disk.readText(...args),
      freeBytes: (...args) => disk.freeBytes(...args),
      totalBytes: (...args) => disk.totalBytes(...args),
      sync: (fd) => this.#runSync(this.#paths.get(fd), () => disk.sync(fd)),
      syncDirectory: (path) => this.#runSync(path, () => disk.syncDirectory(path)),
      syncInBackground: (fd) => this.#syncInBackground(disk, fd),
    };
  }

  /** Checks an error of background work, such as a snapshot or an export, for damage. */
  report(error: unknown): void {
    if (damageOf(error) !== undefined) this.#onDamage(error as Error);
  }

  /** Returns `work`, and reports its error. */
  watch<T>(work: Promise<T>): Promise<T> {
    work.catch((error) => this.report(error));
    return work;
  }

  #runSync(path: string | undefined, sync: () => void): void {
    try {
      if (this.#failure === undefined) sync();
    } catch (error) {
      // If the directory could not be opened, no fsync has run, so the caller can retry safely.
      if (isOutOfDescriptors(error)) throw error;
      this.#fail(path, error);
    }
    if (this.#failure !== undefined) throw this.#failure;
  }

  async #syncInBackground(disk: Disk, fd: number): Promise<void> {
    const path = this.#paths.get(fd);
    // Serialize the fsyncs of a file, because only one of two concurrent calls may see an error.
    while (this.#syncsInProgress.has(path)) await this.#syncsInProgress.get(path);
    this.#runSync(path, () => {
      const synced = disk.syncInBackground(fd).catch((error) => this.#fail(path, error));
      this.#syncsInProgress.set(path, synced.finally(() => this.#syncsInProgress.delete(path)));
    });
    await this.#syncsInProgress.get(path);
    if (this.#failure !== undefined) throw this.#failure;
  }

  #fail(path: string | undefined, cause: unknown): void {
    const reason = messageOf(cause);
    const message = `Cannot sync ${path}: ${reason}. Check the disk before you restart`;
    this.#failure ??= new SyncError(message, { cause });
    this.#onSyncFailure(this.#failure);
  }
}
