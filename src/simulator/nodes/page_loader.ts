import { Prng } from "../../base/prng.ts";
import type { PageLoader, Seek } from "../../storage/misses/types.ts";
import type { Process } from "../process.ts";

/** The share of loads that the file cache serves. */
const CACHED_SHARE = 0.25;
/** Seeds alternate in blocks of this length: every second block has slow reads. */
const SEEDS_PER_BLOCK = 256;
/** With slow reads, the cache is so small that many lookups miss. */
export const SLOW_CACHE_BYTES = 2000;
const LOAD_MS_MAX = 6;
/** The share of loads that hang, and the longest hang. */
const HANG_SHARE = 0.002;
const HANG_MS_MAX = 1500;
/** How likely the disk becomes slow at a read on the loop, and fast again at a load. */
const SLOWS_SHARE = 0.3;
const RECOVERS_SHARE = 0.005;

export function hasSlowReads(seed: number): boolean {
  return Math.floor(seed / SEEDS_PER_BLOCK) % 2 === 1;
}

/** What a loader needs of its simulation. */
interface LoaderWorld {
  /** A hang can outlast a request's timeout, so it is a fault, and ends with the other faults. */
  readonly isHealed: boolean;
  count(kind: string): void;
}

/** The simulated counterpart of FileLoader. A load only takes time, like a real one that fails. */
export class SimPageLoader implements PageLoader {
  readonly #process: Process;
  readonly #random: Prng;
  readonly #world: LoaderWorld;
  #isSlow: boolean;
  #loadsInProgress = 0;
  #stopped: PromiseWithResolvers<void> | undefined;

  constructor(process: Process, seed: number, world: LoaderWorld) {
    this.#process = process;
    this.#random = new Prng(seed);
    this.#world = world;
    this.#isSlow = this.#random.next() < 0.5;
  }

  get isSlow(): boolean {
    return this.#isSlow && this.#stopped === undefined;
  }

  beginRead(): number {
    return 0;
  }

  endRead(): number {
    this.#isSlow ||= this.#random.next() < SLOWS_SHARE;
    return 0;
  }

  load(_seek: Seek, _isUrgent: boolean, done: () => void): boolean {
    const random = this.#random;
    if (random.next() < CACHED_SHARE) return true;
    const hangs = random.next() < HANG_SHARE && !this.#world.isHealed;
    const msMax = hangs ? HANG_MS_MAX : LOAD_MS_MAX;
    this.#loadsInProgress++;
    this.#world.count("slow reads");
    this.#process.clock.after(random.next() * msMax, () => {
      if (random.next() < RECOVERS_SHARE) this.#isSlow = false;
      if (--this.#loadsInProgress === 0) this.#stopped?.resolve();
      done();
    });
    return false;
  }

  tick(): void {}

  stop(): Promise<void> {
    this.#stopped ??= Promise.withResolvers();
    if (this.#loadsInProgress === 0) this.#stopped.resolve();
    return this.#stopped.promise;
  }

  close(): void {
    this.#stopped = undefined;
  }
}
