import { ExpectedError } from "../../base/errors.ts";

/** Thrown when a read is within its own limits, but the process is close to its memory limit. */
export class ShortOfMemory extends ExpectedError {}

/**
 * Reports the allocations of commands to this node's memory budget. The budget's answer differs
 * between nodes, so it may cause cache eviction or abort a read, but must never affect a write.
 */
export class MemoryPressure {
  /** Called before an allocation. It must not access the data. Returns false if memory is short. */
  onAllocate: (bytes: number) => boolean = () => true;
  /** Called by `relieve`. It may evict from the cache. */
  onShort: () => void = () => {};
  /** `onAllocate` is called once per this many bytes. A smaller read is never aborted. */
  stepBytes: number = 256 * 1024;
  /** The bytes that the running node-local read has copied. Undefined if no such read runs. */
  readBytes: number | undefined;
  /** The bytes reported since the last call of `onAllocate`. */
  #grownBytes = 0;
  /** Whether the last call of `onAllocate` found memory short, and `relieve` has not run since. */
  #isShort = false;

  /** Reports an allocation. Returns false if memory is short. */
  reportAllocation(bytes: number): boolean {
    const grownBytes = this.#grownBytes += bytes;
    if (grownBytes < this.stepBytes) return true;
    this.#grownBytes = 0;
    this.#isShort = !this.onAllocate(grownBytes);
    return !this.#isShort;
  }

  /**
   * Like `reportAllocation`, at a point where a read can be aborted. Throws ShortOfMemory if memory
   * is short and the read has copied at least `stepBytes`.
   */
  reportCopy(bytes: number): void {
    const fits = this.reportAllocation(bytes);
    if (this.readBytes === undefined) return;
    this.readBytes += bytes;
    if (this.readBytes >= this.stepBytes && !fits) throw new ShortOfMemory();
  }

  /** Shrinks the cache if memory is short. The caller must hold no pointer to a cache record. */
  relieve(): void {
    if (!this.#isShort) return;
    this.#isShort = false;
    this.onShort();
  }
}
