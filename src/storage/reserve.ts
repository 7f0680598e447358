import { join } from "node:path";
import { Prng } from "../base/prng.ts";
import type { Disk } from "./disk_interface.ts";
import { isDiskFull } from "./files.ts";

const BYTES_MAX = 4 * 1024 * 1024;
/** The largest share of the file system. */
const SHARE_MAX = 0.05;
/**
 * The number of parts that are freed and filled again one by one, as other programs may take freed
 * space that the node does not use.
 */
const PARTS = 64;

/**
 * The uses of the reserve and their parts, from the most important one: votes, the node's identity
 * and its start; log entries, which may delete data; state.db. None takes what a more important one
 * may need: a flush that needs more than there is would otherwise leave nothing for deletions,
 * after which it needs less.
 */
const SHARES = { node: PARTS / 4, append: PARTS / 4, flush: PARTS / 2 } as const;

export type ReserveUse = keyof typeof SHARES;

const USES: readonly ReserveUse[] = ["node", "append", "flush"];

/**
 * A file that only occupies disk space. When other programs have filled the disk, it makes space
 * for essential writes of the node; see README.md.
 */
export class DiskReserve {
  /** Whether parts were freed and are not filled again yet. */
  isSpent = false;
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #path: string;
  #partSize = 0;
  /** The number of parts left for each use. */
  #left: Record<ReserveUse, number> = { node: 0, append: 0, flush: 0 };
  /** The content of a part, kept while parts are missing. */
  #filling: Uint8Array | undefined;

  /** `directory` is the data directory. It may not exist yet. */
  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
    this.#path = join(directory, "reserve");
    const bytes = disk.size(this.#path) ?? 0;
    if (bytes > 0) this.#share(Math.min(PARTS, Math.floor(bytes / this.#partBytes)));
  }

  /** The size of the missing parts, in bytes. */
  get missingBytes(): number {
    return (PARTS - this.#parts) * this.#partBytes;
  }

  /** The size of what is left for a use, in bytes. */
  bytesFor(use: ReserveUse): number {
    return this.#left[use] * this.#partBytes;
  }

  /** By how much a file becomes longer when it gets `bytes`. One in memory only has no size. */
  growthBytes(path: string, bytes: number): number {
    const size = this.#disk.size(path) || bytes;
    return Math.max(0, bytes - size);
  }

  /**
   * Whether a database can take what is in its -wal file, and then have `bytes`. A checkpoint
   * without space would take all the space that is left before it fails, and deletions need some.
   */
  hasSpaceToGrow(path: string, bytes: number): boolean {
    const growth = this.growthBytes(path, bytes);
    return growth === 0 || growth <= this.#disk.freeBytes(path);
  }

  get #parts(): number {
    const { node, append, flush } = this.#left;
    return node + append + flush;
  }

  /** Divides this number of parts among the uses. */
  #share(parts: number): void {
    for (const use of USES) {
      this.#left[use] = Math.min(parts, SHARES[use]);
      parts -= this.#left[use];
    }
  }

  get #partBytes(): number {
    if (this.#partSize > 0) return this.#partSize;
    const bytes = Math.min(BYTES_MAX, this.#disk.totalBytes(this.#directory) * SHARE_MAX);
    return this.#partSize = Math.ceil(bytes / PARTS);
  }

  /**
   * Frees space for a write of about `bytes`. Returns false when there is not enough for this use:
   * then nothing is freed, as a smaller write may need it.
   */
  give(use: ReserveUse, bytes = 0): boolean {
    // The node itself goes before all else.
    const from = use === "node" ? USES.findLast((each) => this.#left[each] > 0) : use;
    const parts = Math.floor(bytes / this.#partBytes) + 1;
    if (from === undefined || this.#left[from] < parts) return false;
    this.isSpent = true;
    this.#left[from] -= parts;
    this.#cut();
    return true;
  }

  /** Frees all but what the next start needs, for acknowledged entries at a stop. */
  giveForStop(): void {
    this.isSpent = true;
    this.#left.append = this.#left.flush = 0;
    this.#cut();
  }

  /** Fills another part. Returns false when none is missing or the disk has no space for it. */
  restore(): boolean {
    if (this.#parts === PARTS) return false;
    try {
      this.#grow();
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#cut();
      return false;
    }
    this.#left[USES.find((use) => this.#left[use] < SHARES[use])!]++;
    if (this.#parts === PARTS) {
      this.isSpent = false;
      this.#filling = undefined;
    }
    return true;
  }

  #grow(): void {
    const fd = this.#disk.open(this.#path, this.#parts === 0 ? "w" : "r+");
    const from = this.#parts * this.#partBytes;
    const part = this.#filling ??= noise(this.#partBytes);
    try {
      for (let done = 0; done < part.length;) {
        done += this.#disk.write(fd, part, done, part.length - done, from + done);
      }
    } finally {
      this.#disk.close(fd);
    }
  }

  /** Makes the file as short as its parts are. */
  #cut(): void {
    if (this.#parts === 0) return this.#disk.remove(this.#path);
    const fd = this.#disk.open(this.#path, "r+");
    try {
      this.#disk.truncate(fd, this.#parts * this.#partBytes);
    } finally {
      this.#disk.close(fd);
    }
  }
}

/** Random content, as some file systems store repeated content without using space. */
function noise(bytes: number): Uint8Array {
  const random = new Prng(bytes);
  const words = Uint32Array.from({ length: Math.ceil(bytes / 4) }, () => random.nextUint32());
  return new Uint8Array(words.buffer, 0, bytes);
}
