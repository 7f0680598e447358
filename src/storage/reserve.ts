import { join } from "node:path";
import { Prng } from "../base/prng.ts";
import type { Disk } from "./disk_interface.ts";
import { isDiskFull, withFile, writeAll } from "./files.ts";

/** The size of a full reserve, unless SHARE_MAX makes it smaller. */
const BYTES_MAX = 4 * 1024 * 1024;
/** The reserve takes at most this fraction of the file system. */
const SHARE_MAX = 0.05;
/**
 * The reserve is released and refilled in this many parts, one at a time, because other programs
 * may take any released space that the node does not use.
 */
const PARTS = 64;

/**
 * The number of parts for each use, most important first:
 * - `node`: votes, the node's identity and its start;
 * - `append`: log entries, which may delete data;
 * - `flush`: state.db.
 *
 * No use takes the parts of a more important one. Otherwise an oversized flush would leave no space
 * for the deletions that would make the flush smaller.
 */
const PARTS_BY_USE = { node: PARTS / 4, append: PARTS / 4, flush: PARTS / 2 } as const;

export type ReserveUse = keyof typeof PARTS_BY_USE;

const USES: readonly ReserveUse[] = ["node", "append", "flush"];

/**
 * A file that only occupies disk space. When other programs have filled the disk, the node shrinks
 * it to make space for essential writes. See FILES.md.
 */
export class DiskReserve {
  /** Whether parts were released and have not all been refilled yet. */
  isSpent = false;
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #path: string;
  /** Caches `#partBytes`. 0 until the size is first needed. */
  #cachedPartBytes = 0;
  /** The number of parts left for each use. */
  #partsLeft: Record<ReserveUse, number> = { node: 0, append: 0, flush: 0 };
  /** The content of a part, kept while parts are missing. */
  #partContent: Uint8Array | undefined;

  /** `directory` is the data directory. It may not exist yet. */
  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
    this.#path = join(directory, "reserve");
    const bytes = disk.size(this.#path) ?? 0;
    if (bytes > 0) this.#distributeParts(Math.min(PARTS, Math.floor(bytes / this.#partBytes)));
  }

  /** The size of the missing parts, in bytes. */
  get missingBytes(): number {
    return (PARTS - this.#parts) * this.#partBytes;
  }

  /** The size of what is left for a use, in bytes. */
  bytesFor(use: ReserveUse): number {
    return this.#partsLeft[use] * this.#partBytes;
  }

  /** How much a file must grow to reach `bytes`. Returns 0 for an in-memory database. */
  growthBytes(path: string, bytes: number): number {
    const size = this.#disk.size(path) || bytes;
    return Math.max(0, bytes - size);
  }

  /**
   * Whether the disk has space for a checkpoint that grows a database to `bytes`. A checkpoint
   * without enough space would use up all free space before it fails, and deletions need some.
   */
  hasSpaceToGrow(path: string, bytes: number): boolean {
    const growth = this.growthBytes(path, bytes);
    return growth === 0 || growth <= this.#disk.freeBytes(path);
  }

  get #parts(): number {
    const { node, append, flush } = this.#partsLeft;
    return node + append + flush;
  }

  /** Divides this number of parts among the uses, filling the most important use first. */
  #distributeParts(parts: number): void {
    for (const use of USES) {
      this.#partsLeft[use] = Math.min(parts, PARTS_BY_USE[use]);
      parts -= this.#partsLeft[use];
    }
  }

  get #partBytes(): number {
    if (this.#cachedPartBytes > 0) return this.#cachedPartBytes;
    const bytes = Math.min(BYTES_MAX, this.#disk.totalBytes(this.#directory) * SHARE_MAX);
    return this.#cachedPartBytes = Math.ceil(bytes / PARTS);
  }

  /**
   * Releases space for a write of about `bytes`. If this use has too little left, returns false and
   * releases nothing, because a smaller write may need the space.
   */
  release(use: ReserveUse, bytes = 0): boolean {
    // The use "node" may take the parts of any use, starting with the least important.
    const from = use === "node" ? USES.findLast((each) => this.#partsLeft[each] > 0) : use;
    const parts = Math.floor(bytes / this.#partBytes) + 1;
    if (from === undefined || this.#partsLeft[from] < parts) return false;
    this.isSpent = true;
    this.#partsLeft[from] -= parts;
    this.#truncate();
    return true;
  }

  /**
   * At shutdown, releases the parts of "append" and "flush", so that acknowledged entries can be
   * written. The parts of "node" stay, because the next start needs them.
   */
  releaseForStop(): void {
    this.isSpent = true;
    this.#partsLeft.append = this.#partsLeft.flush = 0;
    this.#truncate();
  }

  /** Fills another part. Returns false when none is missing or the disk has no space for it. */
  refillPart(): boolean {
    if (this.#parts === PARTS) return false;
    try {
      this.#appendPart();
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#truncate();
      return false;
    }
    const refilled = USES.find((use) => this.#partsLeft[use] < PARTS_BY_USE[use])!;
    this.#partsLeft[refilled]++;
    if (this.#parts === PARTS) {
      this.isSpent = false;
      this.#partContent = undefined;
    }
    return true;
  }

  #appendPart(): void {
    withFile(this.#disk, this.#path, this.#parts === 0 ? "w" : "r+", (fd) => {
      this.#partContent ??= randomBytes(this.#partBytes);
      writeAll(this.#disk, fd, this.#partContent, this.#parts * this.#partBytes);
    });
  }

  /** Truncates the file to the parts that are left. */
  #truncate(): void {
    if (this.#parts === 0) return this.#disk.remove(this.#path);
    const bytes = this.#parts * this.#partBytes;
    withFile(this.#disk, this.#path, "r+", (fd) => this.#disk.truncate(fd, bytes));
  }
}

/** Random bytes, because some file systems compress or deduplicate repeated content. */
function randomBytes(bytes: number): Uint8Array {
  const random = new Prng(bytes);
  const words = Uint32Array.from({ length: Math.ceil(bytes / 4) }, () => random.nextUint32());
  return new Uint8Array(words.buffer, 0, bytes);
}
