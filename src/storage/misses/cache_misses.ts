import { Histogram, TIME_BOUNDS_MS } from "../../base/histogram.ts";
import type { WorkMeter } from "../meters/work_meter.ts";
import type { PageLoader, Seek } from "./types.ts";

/** The maximum number of loads that an attempt starts in one round. */
const ROUND_LOADS_MAX = 128;
/**
 * With this many loads in progress, each attempt starts only one per round. Further pages might be
 * evicted from the file cache before they are used.
 */
const LOADS_MAX = 512;
/** An attempt records its loads, so after this many it is not reused for further commands. */
const SHARED_LOADS_MAX = 4096;

/** The work steps counted for a statement, which may wait a millisecond for the disk. */
const STATEMENT_STEPS = 32;
/** A longer wait counts as further steps, so that keepalives are still sent regularly. */
const STEPS_PER_WAITED_MS = 32;
/** Reading this many bytes of a value takes as long as reading one row. */
const ROW_BYTES = 2048;

/** A read that was suspended this often blocks instead, because each retry repeats its work. */
export const STOPS_MAX = 64;

/** Aborts a read that would wait for the disk. One shared instance, because many are thrown. */
export const NOT_LOADED: Error = new Error("The data are not in memory");

/**
 * Runs the reads of state.db for cache misses, so that a slow disk need not block the event loop.
 * See README.md in this folder.
 *
 * A _load_ brings the file pages that a statement needs into the OS file cache, in the background.
 * An _attempt_ (see `Attempt`) is a series of reads that aborts with NOT_LOADED when it needs a
 * load, and runs again afterwards. A read outside an attempt blocks.
 */
export class CacheMisses {
  /** How long clients have waited for loads, in milliseconds. */
  readonly waitMs: Histogram = new Histogram(TIME_BOUNDS_MS);
  /** The number of loads so far that have waited for the disk. */
  loads = 0;
  /** How long statements have blocked the event loop on a slow disk, in milliseconds. */
  blockedMs = 0;
  /** The attempt whose reads are running. */
  currentAttempt: Attempt | undefined;
  readonly #work: Pick<WorkMeter, "step"> | undefined;
  /** The work steps for the last statement's wait, which the next statement counts. */
  #owedSteps = 0;
  readonly #loader: PageLoader | undefined;
  /** The loads in progress, with the callbacks of the attempts that wait for each. */
  readonly #loading = new Map<string, (() => void)[]>();

  /** Without a loader, all reads block. */
  constructor(loader?: PageLoader, work?: Pick<WorkMeter, "step">) {
    this.#work = work;
    this.#loader = loader;
  }

  /** Whether reads should run as attempts. On a fast disk, blocking the event loop is faster. */
  get isSlow(): boolean {
    return this.#loader !== undefined && this.#loader.isSlow;
  }

  /** The number of loads in progress. */
  get loading(): number {
    return this.#loading.size;
  }

  /**
   * Runs a statement that reads the entries of `seek`. Within an attempt, it may throw NOT_LOADED.
   * `bytesOf` gives the size of the result, so that a large result is not mistaken for a slow disk.
   */
  read<T>(seek: Seek, statement: () => T, bytesOf?: (result: T) => number): T {
    if (this.currentAttempt?.load(seek) === false) throw NOT_LOADED;
    this.#work?.step(STATEMENT_STEPS + Math.abs(seek.count) + this.#owedSteps);
    const loader = this.#loader;
    if (loader === undefined) return statement();
    const startMs = loader.beginRead();
    const result = statement();
    const rows = Math.abs(seek.count) + Math.floor((bytesOf?.(result) ?? 0) / ROW_BYTES);
    const waitedMs = loader.endRead(startMs, rows);
    this.blockedMs += waitedMs;
    this.#owedSteps = Math.floor(waitedMs) * STEPS_PER_WAITED_MS;
    return result;
  }

  /** Starts a load, or joins the one with this id. Returns false if none is needed. */
  start(id: string, seek: Seek, isUrgent: boolean, done: () => void): boolean {
    const waiting = this.#loading.get(id);
    if (waiting !== undefined) {
      waiting.push(done);
      return true;
    }
    const callbacks = [done];
    const isLoaded = this.#loader!.load(seek, isUrgent, () => {
      this.#loading.delete(id);
      for (const callback of callbacks) callback();
    });
    if (isLoaded) return false;
    this.#loading.set(id, callbacks);
    this.loads++;
    return true;
  }

  tick(nowMs: number): void {
    this.#loader?.tick(nowMs);
  }
}

/**
 * Runs reads that abort instead of waiting for the disk, and that are retried when the missing
 * pages are loaded. Each try is a round, and gets at least as far as the previous one.
 */
export class Attempt {
  /** The number of rounds that have waited for loads. */
  rounds = 0;
  /** For the attempt's owner: how many reads of each long list earlier rounds have finished. */
  endedReads: WeakMap<object, { keys: number; elements: number }> | undefined;
  readonly #misses: CacheMisses;
  readonly #isUrgent: boolean;
  readonly #onLoaded: (() => void) | undefined;
  /** For each load of this attempt, whether it has finished. */
  #loads: Map<string, boolean> | undefined;
  /** The number of loads started in this round. */
  #startedLoads = 0;
  /** The number of loads still in progress. */
  #pendingLoads = 0;

  /** `isUrgent`: clients wait for it. `onLoaded` is called at the end of each round. */
  constructor(misses: CacheMisses, isUrgent: boolean, onLoaded?: () => void) {
    this.#misses = misses;
    this.#isUrgent = isUrgent;
    this.#onLoaded = onLoaded;
  }

  /** Whether loads are in progress. */
  get isWaiting(): boolean {
    return this.#pendingLoads > 0;
  }

  /** Whether the attempt has started all the loads that it may in this round. */
  get isAtLoadLimit(): boolean {
    return this.#startedLoads >= (this.#misses.loading < LOADS_MAX ? ROUND_LOADS_MAX : 1);
  }

  /** The number of its loads in all rounds. */
  get loadCount(): number {
    return this.#loads?.size ?? 0;
  }

  /** Whether the next command of a pipeline or entry may use it too. */
  get isReusable(): boolean {
    return this.loadCount < SHARED_LOADS_MAX;
  }

  /** Runs `reads`, which must change no data. Returns false if they have stopped for a load. */
  run(reads: () => void): boolean {
    const misses = this.#misses;
    const outer = misses.currentAttempt;
    misses.currentAttempt = this;
    try {
      reads();
      return true;
    } catch (error) {
      if (error !== NOT_LOADED) throw error;
      return false;
    } finally {
      misses.currentAttempt = outer;
    }
  }

  /** Returns true if the entries of `seek` are loaded. Otherwise the attempt is now waiting. */
  load(seek: Seek): boolean {
    const id = idOf(seek);
    const loads = this.#loads ??= new Map();
    const isLoaded = loads.get(id);
    if (isLoaded !== undefined) return isLoaded;
    if (this.isAtLoadLimit) return false;
    const isStarted = this.#misses.start(id, seek, this.#isUrgent, () => {
      loads.set(id, true);
      if (--this.#pendingLoads > 0) return;
      this.#startedLoads = 0;
      this.rounds++;
      this.#onLoaded?.();
    });
    loads.set(id, !isStarted);
    if (!isStarted) return true;
    this.#startedLoads++;
    this.#pendingLoads++;
    return false;
  }

  hasLoaded(seek: Seek): boolean {
    return this.#loads?.get(idOf(seek)) === true;
  }
}

function idOf({ tree, count, from }: Seek): string {
  return `${tree} ${count} ${from.join(" ")}`;
}
