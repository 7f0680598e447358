import process from "node:process";
import { setInterval } from "node:timers";
import { unmapCode } from "./give_back.ts";
import { RUNTIME_NAME } from "./runtime.ts";

const CHECK_MS = 100;
/** The garbage that may gather in the old generation, as a share of the cache and at least. */
const CACHE_SHARE = 1 / 16;
const GARBAGE_BYTES_MIN = 6 * 1024 * 1024;
/** Collections take at most this share of the time. */
const TIME_SHARE = 1 / 50;

/** The parts of `bun:jsc` that this file uses. */
interface Jsc {
  heapSize(): number;
  fullGC(): number;
}

/**
 * Keeps the garbage of this process in proportion to the cache, for as long as it runs. Left alone,
 * the engines let the heap grow to a multiple of all live data, the cache's buffers included.
 */
export function limitGarbage(cacheBytes: number): void {
  // A start needs much code that is not used later.
  unmapCode();
  if (RUNTIME_NAME === "bun") {
    collectRegularly(Math.max(GARBAGE_BYTES_MIN, cacheBytes * CACHE_SHARE));
  }
}

function collectRegularly(garbageBytesMax: number): void {
  const jsc = process.getBuiltinModule("bun:jsc") as unknown as Jsc;
  let liveBytes = jsc.heapSize();
  let earliestMs = 0;
  setInterval(() => {
    // The size as of the last collection, of whichever generation.
    const bytes = jsc.heapSize();
    liveBytes = Math.min(liveBytes, bytes);
    const startMs = performance.now();
    if (bytes - liveBytes < garbageBytesMax || startMs < earliestMs) return;
    liveBytes = jsc.fullGC();
    earliestMs = startMs + (performance.now() - startMs) / TIME_SHARE;
  }, CHECK_MS).unref();
}
