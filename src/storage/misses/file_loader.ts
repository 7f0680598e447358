import process from "node:process";
import { readPragma } from "../sqlite/open.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import { FilePages } from "./file_pages.ts";
import { type Trees, walk } from "./tree_walk.ts";
import type { PageLoader, Seek } from "./types.ts";

/** The cached inner pages are dropped this often, because one read during a commit may be stale. */
const INNER_PAGES_KEPT_MS = 30_000;

type OpenTrees = Trees & { readonly pages: FilePages };

/** The PageLoader for a real state.db. It opens the files at its first load. */
export class FileLoader implements PageLoader {
  readonly #sql: () => SqlDatabase;
  readonly #slowDisk = new SlowDiskDetector();
  #trees: OpenTrees | undefined;
  #clearedAtMs = 0;
  #pendingLoads = 0;
  /** Set from `stop` to `close`. */
  #stopped: PromiseWithResolvers<void> | undefined;

  /** `sql` returns the open connection to state.db. */
  constructor(sql: () => SqlDatabase) {
    this.#sql = sql;
  }

  get isSlow(): boolean {
    return this.#slowDisk.isSlow && this.#stopped === undefined;
  }

  beginRead(): number {
    return performance.now();
  }

  endRead(startMs: number, rows: number): number {
    return this.#slowDisk.recordBlockingRead(performance.now() - startMs, rows);
  }

  load(seek: Seek, isUrgent: boolean, done: () => void): boolean {
    this.#slowDisk.recordLoad();
    const onLoadEnded = () => {
      if (--this.#pendingLoads === 0) this.#stopped?.resolve();
      done();
    };
    const trees = this.#refreshTrees();
    if (trees === undefined) return true;
    const wasCached = walk(trees, seek, isUrgent, onLoadEnded);
    if (!wasCached) this.#pendingLoads++;
    return wasCached;
  }

  /** Undefined if the files cannot be read: the statement will block, and report an error. */
  #refreshTrees(): Trees | undefined {
    if (this.#stopped !== undefined) return undefined;
    try {
      this.#trees ??= treesOf(this.#sql());
      this.#trees.pages.refresh(performance.now());
      return this.#trees;
    } catch {
      return undefined;
    }
  }

  tick(nowMs: number): void {
    this.#slowDisk.tick(nowMs);
    if (nowMs - this.#clearedAtMs < INNER_PAGES_KEPT_MS) return;
    this.#clearedAtMs = nowMs;
    this.#trees?.pages.dropInnerPages();
  }

  stop(): Promise<void> {
    this.#stopped ??= Promise.withResolvers();
    if (this.#pendingLoads === 0) this.#stopped.resolve();
    return this.#stopped.promise;
  }

  close(): void {
    this.#trees?.pages.close();
    this.#trees = this.#stopped = undefined;
  }
}

function treesOf(sql: SqlDatabase): OpenTrees {
  const rows = sql.prepare("SELECT name, rootpage FROM sqlite_schema").all();
  return {
    pages: new FilePages(sql.path, Number(readPragma(sql, "page_size"))),
    roots: new Map(rows.map(({ name, rootpage }) => [String(name), Number(rootpage)])),
  };
}

/** A read that takes this long, beyond the time for its rows, has waited for a disk. */
const SLOW_MS = 0.4;
/** The expected time for each row of a read. */
const ROW_MS = 0.01;
/** The weight of one read in the moving fraction of slow reads. */
const WEIGHT = 1 / 64;
/**
 * The disk counts as slow when that fraction reaches this value. That takes seven slow reads in a
 * row. Fewer would not do, because a garbage collection or another process delays a read
 * occasionally.
 */
const SLOW_SHARE = 0.1;
/**
 * The disk counts as fast again if the process has hardly read from it during a period. A period
 * ends after this many loads, or after this time.
 */
const PERIOD_LOADS = 1000;
const PERIOD_MS = 60_000;
/** The disk stays slow if a period reads at least this many blocks of 512 bytes: ten pages. */
const PERIOD_BLOCKS_MIN = 80;

/** Decides whether cache misses are slow. Those that the file cache serves are not. */
export class SlowDiskDetector {
  isSlow = false;
  readonly #readBlocks: () => number;
  /** The moving fraction of slow reads. */
  #slowShare = 0;
  /** The number of loads in the current period. */
  #periodLoads = 0;
  /** When the current period began. The period's first `tick` sets it. */
  #periodStartMs: number | undefined;
  /** The result of `readBlocks` when the current period began. */
  #blocksAtPeriodStart = 0;

  /** `readBlocks` returns the number of blocks that the process has read from disks. */
  constructor(readBlocks: () => number = () => process.resourceUsage().fsRead) {
    this.#readBlocks = readBlocks;
  }

  /** Records a read that blocked the event loop for `ms`. Returns the time due to a slow disk. */
  recordBlockingRead(ms: number, rows: number): number {
    const hasWaited = ms >= SLOW_MS + rows * ROW_MS;
    if (this.isSlow) return hasWaited ? ms - rows * ROW_MS : 0;
    this.#slowShare += WEIGHT * (Number(hasWaited) - this.#slowShare);
    if (this.#slowShare < SLOW_SHARE) return 0;
    this.#slowShare = 0;
    this.isSlow = true;
    this.#beginPeriod();
    return ms;
  }

  /** Counts a load. Its duration is not used, because it includes event loop delay. */
  recordLoad(): void {
    this.#periodLoads++;
  }

  tick(nowMs: number): void {
    if (!this.isSlow) return;
    this.#periodStartMs ??= nowMs;
    if (this.#periodLoads < PERIOD_LOADS && nowMs - this.#periodStartMs < PERIOD_MS) return;
    const blocksBefore = this.#blocksAtPeriodStart;
    this.#beginPeriod();
    this.isSlow = this.#blocksAtPeriodStart - blocksBefore >= PERIOD_BLOCKS_MIN;
  }

  #beginPeriod(): void {
    this.#periodLoads = 0;
    this.#periodStartMs = undefined;
    this.#blocksAtPeriodStart = this.#readBlocks();
  }
}
