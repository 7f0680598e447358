import { closeSync, openSync, readSync } from "node:fs";
import { readInBackground } from "../../runtime/background_files.ts";
import { CachedReads, FILE_READS_MAX } from "../../runtime/file_reads.ts";
import { FRAME_HEADER_BYTES, WAL_HEADER_BYTES } from "../sqlite/wal_damage.ts";
import { BtreePage } from "./btree_page.ts";

/**
 * The maximum number of urgent reads queued in the thread pool. The pool keeps working on them
 * during a long iteration of the event loop.
 */
const URGENT_READS_MAX = 1024;
/**
 * A background read starts only while fewer reads than this are in progress: half of the threads.
 */
const BACKGROUND_READS_MAX = FILE_READS_MAX / 2;
/** This many background reads may always run, even while urgent reads use all threads. */
const BACKGROUND_READS_MIN = 2;
/** The maximum number of cached inner pages, which is enough for a million keys. */
const INNER_PAGES_MAX = 512;
/** A page used within this time is assumed to be in the file cache, because SQLite has read it. */
const USED_MS_MAX = 500;
/** The maximum number of page buffers that are kept for reuse. */
const FREE_PAGES_MAX = 256;

/** Receives a page that was read. If the read failed, the page is all zeros. */
export type OnPage = (page: BtreePage) => void;

/**
 * Reads pages of a database on the runtime's thread pool, from the file where SQLite would read
 * them. No descriptor is closed before `close`, because closing one drops all locks of the process
 * on that file.
 */
export class FilePages {
  readonly #path: string;
  readonly #pageBytes: number;
  readonly #fileCacheReads: CachedReads;
  readonly #openFds: number[] = [];
  #databaseFd: number | undefined;
  #walFd: number | undefined;
  #walIndex: WalIndex | undefined;
  /** Cached inner pages. Most walks pass through the same ones. */
  readonly #innerPages = new Map<number, { readonly page: BtreePage; usedMs: number }>();
  #nowMs = 0;
  readonly #freePages: BtreePage[] = [];
  readonly #urgentQueue: (readonly [number, OnPage])[] = [];
  readonly #backgroundQueue: (readonly [number, OnPage])[] = [];
  #urgentReads = 0;
  #backgroundReads = 0;

  constructor(path: string, pageBytes: number) {
    this.#path = path;
    this.#pageBytes = pageBytes;
    this.#fileCacheReads = new CachedReads(pageBytes);
  }

  /** Call it before a series of reads that must see the last commit. */
  refresh(nowMs: number): void {
    this.#nowMs = nowMs;
    this.#walIndex ??= new WalIndex(this.#openFile("-shm"));
    if (this.#walIndex.refresh()) this.dropInnerPages();
  }

  /** Drops the cached inner pages. */
  dropInnerPages(): void {
    this.#innerPages.clear();
  }

  /** Returns an inner page if it is cached and was used recently. */
  recentInnerPage(number: number): BtreePage | undefined {
    const entry = this.#innerPages.get(number);
    if (entry === undefined || this.#nowMs - entry.usedMs > USED_MS_MAX) return undefined;
    entry.usedMs = this.#nowMs;
    return entry.page;
  }

  /** Returns the page if it is in the OS file cache. Pass it to `keep` or `release`. */
  readIfCached(number: number): BtreePage | undefined {
    const frame = this.#walIndex!.frameOf(number);
    let bytes: Uint8Array | undefined;
    try {
      bytes = this.#fileCacheReads.read(this.#descriptor(frame), this.#position(number, frame));
    } catch {
      // The file cannot be opened.
    }
    if (bytes === undefined) return undefined;
    const page = this.#newPage();
    page.bytes.set(bytes);
    return page;
  }

  /** Reads a page, and calls `onPage` asynchronously. Then pass it to `keep` or `release`. */
  read(number: number, isUrgent: boolean, onPage: OnPage): void {
    if (this.#mayBegin(isUrgent)) this.#begin(number, isUrgent, onPage);
    else (isUrgent ? this.#urgentQueue : this.#backgroundQueue).push([number, onPage]);
  }

  /** Caches an inner page if there is space. `release` then does not recycle its buffer. */
  keep(number: number, page: BtreePage): void {
    const entry = this.#innerPages.get(number);
    if (entry !== undefined) {
      entry.usedMs = this.#nowMs;
      return;
    }
    page.isShared = this.#innerPages.size < INNER_PAGES_MAX;
    if (page.isShared) this.#innerPages.set(number, { page, usedMs: this.#nowMs });
  }

  /** Lets another read use the memory of a page. */
  release(page: BtreePage): void {
    if (!page.isShared && this.#freePages.length < FREE_PAGES_MAX) this.#freePages.push(page);
  }

  /** No read may be in progress. */
  close(): void {
    for (const fd of this.#openFds.splice(0)) closeSync(fd);
    this.#fileCacheReads.close();
  }

  #mayBegin(isUrgent: boolean): boolean {
    if (isUrgent) return this.#urgentReads < URGENT_READS_MAX;
    return this.#backgroundReads < BACKGROUND_READS_MIN ||
      this.#backgroundReads + this.#urgentReads < BACKGROUND_READS_MAX;
  }

  #begin(number: number, isUrgent: boolean, onPage: OnPage): void {
    const page = this.#newPage();
    const { bytes } = page;
    const frame = this.#walIndex!.frameOf(number);
    const position = this.#position(number, frame);
    if (isUrgent) this.#urgentReads++;
    else this.#backgroundReads++;
    try {
      readInBackground(this.#descriptor(frame), bytes, position, (isRead) => {
        this.#onReadEnded(page, isRead, isUrgent, onPage);
      });
    } catch {
      queueMicrotask(() => this.#onReadEnded(page, /* isRead */ false, isUrgent, onPage));
    }
  }

  #onReadEnded(page: BtreePage, isRead: boolean, isUrgent: boolean, onPage: OnPage): void {
    if (!isRead) page.bytes.fill(0);
    if (isUrgent) this.#urgentReads--;
    else this.#backgroundReads--;
    // Let the current walk continue before any queued read starts.
    onPage(page);
    this.#beginWaiting(this.#urgentQueue, /* isUrgent */ true);
    this.#beginWaiting(this.#backgroundQueue, /* isUrgent */ false);
  }

  #beginWaiting(queue: (readonly [number, OnPage])[], isUrgent: boolean): void {
    while (queue.length > 0 && this.#mayBegin(isUrgent)) {
      const [number, onPage] = queue.shift()!;
      this.#begin(number, isUrgent, onPage);
    }
  }

  #newPage(): BtreePage {
    return this.#freePages.pop() ?? new BtreePage(this.#pageBytes);
  }

  /** `frame`: that of the page in the -wal file, or 0. */
  #position(number: number, frame: number): number {
    if (frame === 0) return (number - 1) * this.#pageBytes;
    return WAL_HEADER_BYTES + frame * FRAME_HEADER_BYTES + (frame - 1) * this.#pageBytes;
  }

  #descriptor(frame: number): number {
    if (frame === 0) return this.#databaseFd ??= this.#openFile("");
    return this.#walFd ??= this.#openFile("-wal");
  }

  #openFile(suffix: string): number {
    const fd = openSync(this.#path + suffix, "r");
    this.#openFds.push(fd);
    return fd;
  }
}

// The layout of the WAL index: https://sqlite.org/walformat.html. Its numbers have the machine's
// byte order. CHANGE, LAST_FRAME, SALT and COPIED_FRAMES are indexes of 32-bit words in the header.
const HEADER_WORDS = 25;
const CHANGE = 2;
const LAST_FRAME = 4;
const SALT = 8;
const COPIED_FRAMES = 24;
/** The first block begins with the header and with bytes that Windows locks. */
const HEADER_BYTES = 136;
const BLOCK_BYTES = 32 * 1024;
const BLOCK_FRAMES = 4096;
const FIRST_BLOCK_FRAMES = BLOCK_FRAMES - HEADER_BYTES / 4;
const HASH_SLOTS = 8192;
const HASH_FACTOR = 383;

/** A copy of the WAL index (the -shm file). It is read without a lock, so it may be wrong. */
class WalIndex {
  readonly #fd: number;
  readonly #header = new Uint32Array(HEADER_WORDS);
  #change = -1;
  #salt = -1;
  /**
   * Two views of the copy. Each block has the page number of each of its frames (32 bits), followed
   * by a hash table of 16-bit slots that finds a page's frames in the block.
   */
  #pages = new Uint32Array(0);
  #slots = new Uint16Array(0);
  #blocks = 0;

  /** `fd`: the -shm file. */
  constructor(fd: number) {
    this.#fd = fd;
  }

  /** Updates the copy. Returns whether there were commits since the last call. */
  refresh(): boolean {
    const header = this.#header;
    readSync(this.#fd, header, 0, header.byteLength, 0);
    if (header[CHANGE] === this.#change && header[SALT] === this.#salt) return false;
    this.#change = header[CHANGE];
    this.#salt = header[SALT];
    this.#blocks = 1 + Math.ceil((header[LAST_FRAME] - FIRST_BLOCK_FRAMES) / BLOCK_FRAMES);
    const bytes = this.#blocks * BLOCK_BYTES;
    const isMostlyUnused = 4 * bytes < this.#pages.byteLength;
    if (bytes > this.#pages.byteLength || isMostlyUnused) {
      this.#pages = new Uint32Array(bytes / 4);
      this.#slots = new Uint16Array(this.#pages.buffer);
    }
    readSync(this.#fd, this.#pages, HEADER_BYTES, bytes - HEADER_BYTES, HEADER_BYTES);
    return true;
  }

  /** The 1-based frame from which SQLite reads a page, or 0 if it reads the database file. */
  frameOf(page: number): number {
    const copied = this.#header[COPIED_FRAMES];
    const last = this.#header[LAST_FRAME];
    for (let block = this.#blocks - 1; block >= 0 && copied < last; block--) {
      const framesBefore = block === 0 ? 0 : FIRST_BLOCK_FRAMES + (block - 1) * BLOCK_FRAMES;
      const pagesAt = (block === 0 ? HEADER_BYTES : block * BLOCK_BYTES) / 4;
      const slotsAt = (block + 1) * BLOCK_BYTES / 2 - HASH_SLOTS;
      let found = 0;
      for (let step = 0; step < HASH_SLOTS; step++) {
        const entry = this.#slots[slotsAt + (page * HASH_FACTOR + step) % HASH_SLOTS];
        if (entry === 0) break;
        const frame = framesBefore + entry;
        if (frame <= last && this.#pages[pagesAt + entry - 1] === page) found = frame;
      }
      if (found > 0) return found > copied ? found : 0;
    }
    return 0;
  }
}
