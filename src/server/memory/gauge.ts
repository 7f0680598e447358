import type { Clock } from "../../base/clock.ts";
import type { MemoryPlan } from "./plan.ts";

const MIB = 1024 * 1024;

/**
 * The levels of memory pressure, as the fraction of the margin that is still free: a smaller number
 * means more pressure. The margin leaves space for the executable's pages, and for allocations
 * between two measurements.
 */
export const LEVEL = {
  /** Garbage is collected, and fewer large requests and reads are admitted concurrently. */
  high: 1,
  /** Optional work is refused. */
  critical: 3 / 4,
  /** Even a read that runs alone is aborted. */
  alone: 5 / 8,
  /** Clients are disconnected even if they are within their limits. */
  last: 1 / 2,
  /** The highest pressure that a command which cannot be refused may cause. */
  ceiling: 1 / 4,
} as const;

/** The minimum capacity, however much other processes use. With less, a node could not serve. */
const CAPACITY_BYTES_MIN = 160 * MIB;
/** How often the system is asked for its available memory. */
const CAPACITY_CHECK_MS = 500;
/** V8 aborts a process whose heap stays above this fraction of its limit despite GC. */
const HEAP_SHARE = 0.8;

/** The memory of the real process. */
export interface ProcessMemory {
  /** The resident size in bytes, without file-backed pages. */
  privateBytes(): number;
  /** The memory that the system could still provide if it dropped all file-backed pages. */
  availableBytes?(): number;
  /** The size of the heap, on a runtime that limits the heap. */
  heapBytes?(): number;
  /** Forces a GC, which blocks the event loop. Skips slow steps if the size is below `bytesMax`. */
  collect(bytesMax: number): void;
}

/** Measures how much more memory the process can have. */
export class MemoryGauge {
  /** The size that the process could reach, given the memory that other processes use. */
  capacityBytes: number;
  /** The memory that incomplete large commands in the log still need. They cannot be refused. */
  reservedBytes: () => number = () => 0;
  readonly #plan: MemoryPlan;
  readonly #clock: Clock;
  readonly #process: ProcessMemory | undefined;
  #checkedAtMs = -Infinity;

  constructor(plan: MemoryPlan, clock: Clock, process?: ProcessMemory) {
    this.capacityBytes = plan.totalBytes;
    this.#plan = plan;
    this.#clock = clock;
    this.#process = process;
  }

  /**
   * The _margin_: the memory that the process tries to keep free (see `LEVEL`). It is an eighth of
   * the capacity. A small machine keeps more: 30 %, up to 56 MiB.
   */
  get marginBytes(): number {
    const bytes = Math.min(this.capacityBytes, 2 * this.#plan.heapBytes);
    return Math.floor(Math.max(bytes / 8, Math.min(56 * MIB, bytes * 0.3)));
  }

  /** The free bytes at which a level begins. */
  freeBytesAt(level: number): number {
    const { marginBytes } = this;
    return Math.max(level * marginBytes, LEVEL.ceiling * marginBytes + this.reservedBytes());
  }

  /**
   * The free bytes now, of the system or of V8's heap, whichever is less. The heap's free fraction
   * is scaled so that its last eighth equals the margin.
   */
  measureFreeBytes(): number {
    if (this.#process === undefined) return this.capacityBytes;
    const { totalBytes, heapBytes } = this.#plan;
    const bytes = this.#process.privateBytes();
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#checkedAtMs >= CAPACITY_CHECK_MS) {
      this.#checkedAtMs = nowMs;
      const possibleBytes = bytes + (this.#process.availableBytes?.() ?? Infinity);
      this.capacityBytes = Math.min(totalBytes, Math.max(CAPACITY_BYTES_MIN, possibleBytes));
    }
    const usedHeapShare = (this.#process.heapBytes?.() ?? 0) / (HEAP_SHARE * heapBytes);
    return Math.min(this.capacityBytes - bytes, 8 * this.marginBytes * (1 - usedHeapShare));
  }
}
