import type { Clock } from "../../base/clock.ts";
import type { MemoryPlan } from "./plan.ts";

const MIB = 1024 * 1024;

/**
 * The levels of pressure, by the share of the margin that is still free. The margin is for the
 * pages of the executable, and for what is allocated between two measurements.
 */
export const LEVEL = {
  /** Garbage is collected, and large requests and reads take turns. */
  high: 1,
  /** Optional work is refused. */
  critical: 3 / 4,
  /** Even a read that runs alone is stopped. */
  alone: 5 / 8,
  /** Clients within their limits are disconnected. */
  last: 1 / 2,
  /** What a command that cannot be refused may lead to. */
  ceiling: 1 / 4,
} as const;

/** A node claims this much however little other processes leave, or it could serve nothing. */
const CAPACITY_BYTES_MIN = 160 * MIB;
const CAPACITY_CHECK_MS = 500;
/** V8 ends a process whose heap stays above this share of its limit, despite collections. */
const HEAP_SHARE = 0.8;

/** The memory of the real process. */
export interface ProcessMemory {
  /** Its resident size in bytes, without the pages of files. */
  privateBytes(): number;
  /** What the system could still give it, by dropping all pages of files. */
  availableBytes?(): number;
  /** The size of its heap, on a runtime that limits that. */
  heapBytes?(): number;
  /** Collects garbage, which stops the loop. Slow steps are skipped below `bytesMax`. */
  collect(bytesMax: number): void;
}

/** Measures how much more memory the process can have. */
export class MemoryGauge {
  /** The size that the process could reach beside the others. */
  capacityBytes: number;
  /** What the rest of a large command in the log will need. A node cannot refuse that. */
  reservedBytes: () => number = () => 0;
  readonly #plan: MemoryPlan;
  readonly #clock: Clock;
  readonly #process: ProcessMemory | undefined;
  #checkedMs = -Infinity;

  constructor(plan: MemoryPlan, clock: Clock, process?: ProcessMemory) {
    this.capacityBytes = plan.totalBytes;
    this.#plan = plan;
    this.#clock = clock;
    this.#process = process;
  }

  get marginBytes(): number {
    const bytes = Math.min(this.capacityBytes, 2 * this.#plan.heapBytes);
    return Math.floor(Math.max(bytes / 8, Math.min(56 * MIB, bytes * 0.3)));
  }

  /** The free bytes at which a level begins. */
  at(level: number): number {
    const { marginBytes } = this;
    return Math.max(level * marginBytes, LEVEL.ceiling * marginBytes + this.reservedBytes());
  }

  /** The free bytes now. The last eighth of V8's heap counts as the margin. */
  read(): number {
    if (this.#process === undefined) return this.capacityBytes;
    const { totalBytes, heapBytes } = this.#plan;
    const [bytes, nowMs] = [this.#process.privateBytes(), this.#clock.monotonicMs()];
    if (nowMs - this.#checkedMs >= CAPACITY_CHECK_MS) {
      this.#checkedMs = nowMs;
      const possibleBytes = bytes + (this.#process.availableBytes?.() ?? Infinity);
      this.capacityBytes = Math.min(totalBytes, Math.max(CAPACITY_BYTES_MIN, possibleBytes));
    }
    const heapShare = (this.#process.heapBytes?.() ?? 0) / (HEAP_SHARE * heapBytes);
    return Math.min(this.capacityBytes - bytes, 8 * this.marginBytes * (1 - heapShare));
  }
}
