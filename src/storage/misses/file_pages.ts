import { closeSync, openSync } from "node:fs";
import { readInBackground } from "../../runtime/background_files.ts";
import { CachedReads, FILE_READS_MAX } from "../../runtime/file_reads.ts";
import { BtreePage } from "./btree_page.ts";
import { WalIndex } from "./wal_index.ts";

/** The reads that the pool gets at once. It goes on with them during a long turn of the loop. */
const URGENT_READS_MAX = 1024;
/** Background reads leave half of its threads to others, and nearly all while those are used. */
const BACKGROUND_READS_MAX = FILE_READS_MAX / 2;
const BACKGROUND_READS_MIN = 2;
/** The inner pages that are kept. Those of a million keys fit. */
const INNER_PAGES_MAX = 512;
/** One that was used within this time is taken to be in the file cache, as SQLite has read it. */
const USED_MS_MAX = 500;
const FREE_PAGES_MAX = 256;
const WAL_HEADER_BYTES = 32;
const FRAME_HEADER_BYTES = 24;

/** Takes a page that was read. After a failure it is all zero. */
export type OnPage = (page: BtreePage) => void;

/**
 * Reads pages of a database with the runtime's thread pool, from where SQLite would read them.
 * Closing a descriptor drops all locks of the process on its file, so none is closed before `close`.
 */
export class FilePages {
  readonly #path: string;
  readonly #pageBytes: number;
  readonly #cached: CachedReads;
  readonly #open: number[] = [];
  #database: number | undefined;
  #wal: number | undefined;
  #index: WalIndex | undefined;
  /** Most walks pass the same inner pages. */
  readonly #inner = new Map<number, { readonly page: BtreePage; usedMs: number }>();
  #nowMs = 0;
  readonly #free: BtreePage[] = [];
  readonly #urgent: (readonly [number, OnPage])[] = [];
  readonly #background: (readonly [number, OnPage])[] = [];
  #urgentReads = 0;
  #backgroundReads = 0;

  constructor(path: string, pageBytes: number) {
    this.#path = path;
    this.#pageBytes = pageBytes;
    this.#cached = new CachedReads(pageBytes);
  }

  /** Call it before a series of reads that must see the last commit. */
  refresh(nowMs: number): void {
    this.#nowMs = nowMs;
    this.#index ??= new WalIndex(this.#openFile("-shm"));
    if (this.#index.refresh()) this.forget();
  }

  /** Forgets the inner pages. */
  forget(): void {
    this.#inner.clear();
  }

  /** An inner page that needs no read. */
  known(number: number): BtreePage | undefined {
    const kept = this.#inner.get(number);
    if (kept === undefined || this.#nowMs - kept.usedMs > USED_MS_MAX) return undefined;
    kept.usedMs = this.#nowMs;
    return kept.page;
  }

  /** A page that the file cache has. Pass it to `keep` or `release`. */
  cached(number: number): BtreePage | undefined {
    const frame = this.#index!.frameOf(number);
    let bytes: Uint8Array | undefined;
    try {
      bytes = this.#cached.read(this.#descriptor(frame), this.#position(number, frame));
    } catch {
      // The file cannot be opened.
    }
    if (bytes === undefined) return undefined;
    const page = this.#newPage();
    page.bytes.set(bytes);
    return page;
  }

  /** Reads a page, and calls `onPage` in a later turn. Pass the page to `keep` or `release` then. */
  read(number: number, isUrgent: boolean, onPage: OnPage): void {
    if (this.#mayBegin(isUrgent)) this.#begin(number, isUrgent, onPage);
    else (isUrgent ? this.#urgent : this.#background).push([number, onPage]);
  }

  /** Keeps an inner page if there is space. `release` then leaves it alone. */
  keep(number: number, page: BtreePage): void {
    const kept = this.#inner.get(number);
    if (kept !== undefined) return void (kept.usedMs = this.#nowMs);
    page.isShared = this.#inner.size < INNER_PAGES_MAX;
    if (page.isShared) this.#inner.set(number, { page, usedMs: this.#nowMs });
  }

  /** Lets another read use the memory of a page. */
  release(page: BtreePage): void {
    if (!page.isShared && this.#free.length < FREE_PAGES_MAX) this.#free.push(page);
  }

  /** No read may be in progress. */
  close(): void {
    for (const fd of this.#open.splice(0)) closeSync(fd);
    this.#cached.close();
  }

  #mayBegin(isUrgent: boolean): boolean {
    if (isUrgent) return this.#urgentReads < URGENT_READS_MAX;
    return this.#backgroundReads < BACKGROUND_READS_MIN ||
      this.#backgroundReads + this.#urgentReads < BACKGROUND_READS_MAX;
  }

  #begin(number: number, isUrgent: boolean, onPage: OnPage): void {
    const page = this.#newPage();
    const { bytes } = page;
    const frame = this.#index!.frameOf(number);
    const position = this.#position(number, frame);
    if (isUrgent) this.#urgentReads++;
    else this.#backgroundReads++;
    try {
      readInBackground(this.#descriptor(frame), bytes, position, (isRead) => {
        this.#ended(page, isRead, isUrgent, onPage);
      });
    } catch {
      queueMicrotask(() => this.#ended(page, false, isUrgent, onPage));
    }
  }

  #ended(page: BtreePage, isRead: boolean, isUrgent: boolean, onPage: OnPage): void {
    if (!isRead) page.bytes.fill(0);
    if (isUrgent) this.#urgentReads--;
    else this.#backgroundReads--;
    // A walk that has begun goes on before others begin.
    onPage(page);
    this.#beginWaiting(this.#urgent, true);
    this.#beginWaiting(this.#background, false);
  }

  #beginWaiting(queue: (readonly [number, OnPage])[], isUrgent: boolean): void {
    while (queue.length > 0 && this.#mayBegin(isUrgent)) {
      const [number, onPage] = queue.shift()!;
      this.#begin(number, isUrgent, onPage);
    }
  }

  #newPage(): BtreePage {
    return this.#free.pop() ?? new BtreePage(this.#pageBytes);
  }

  /** `frame`: that of the page in the -wal file, or 0. */
  #position(number: number, frame: number): number {
    if (frame === 0) return (number - 1) * this.#pageBytes;
    return WAL_HEADER_BYTES + frame * FRAME_HEADER_BYTES + (frame - 1) * this.#pageBytes;
  }

  #descriptor(frame: number): number {
    if (frame === 0) return this.#database ??= this.#openFile("");
    return this.#wal ??= this.#openFile("-wal");
  }

  #openFile(suffix: string): number {
    const fd = openSync(this.#path + suffix, "r");
    this.#open.push(fd);
    return fd;
  }
}
