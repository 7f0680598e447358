import process from "node:process";
import { setInterval } from "node:timers";
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { callC } from "./c_library.ts";
import { unmapCode, v8Collector } from "./give_back.ts";
import { RUNTIME_NAME } from "./runtime.ts";

const CHECK_MS = 100;
/** The garbage that may gather in the old generation, as a share of the cache and at least. */
const CACHE_SHARE = 1 / 16;
const GARBAGE_BYTES_MIN = 6 * 1024 * 1024;
/** Collections take at most this share of the time. */
const TIME_SHARE = 1 / 50;

/**
 * glibc's parameter for the most heaps. By default each thread has one, which keeps what it freed.
 */
const M_ARENA_MAX = -8;

/** The heap of this thread. The names are those of `bun:jsc`. */
interface Heap {
  /** The size in bytes, with buffers and with the garbage of the old generation. */
  heapSize(): number;
  /** Collects all garbage, and returns the size that is left. */
  fullGC(): number;
}

/**
 * Keeps the garbage of this process in proportion to the cache, for as long as it runs. Left alone,
 * the engines let the heap grow to a multiple of all live data, the cache's buffers included.
 */
export function limitGarbage(cacheBytes: number): void {
  // A start needs much code that is not used later.
  unmapCode();
  const heap = RUNTIME_NAME === "bun"
    ? process.getBuiltinModule("bun:jsc") as unknown as Heap
    : v8Heap();
  collectRegularly(heap, Math.max(GARBAGE_BYTES_MIN, cacheBytes * CACHE_SHARE));
}

function v8Heap(): Heap {
  // The young generation would grow to 40 MB or more under load, without making anything faster.
  setFlagsFromString("--semi-space-growth-factor=1");
  if (RUNTIME_NAME === "deno") {
    callC("mallopt", ["i32", "i32"], [[M_ARENA_MAX, 1]]);
  }
  const collect = v8Collector();
  const heapSize = (): number => {
    const { used_heap_size, external_memory } = getHeapStatistics();
    return used_heap_size + external_memory;
  };
  const fullGC = (): number => {
    collect?.({ type: "major", execution: "sync" });
    return heapSize();
  };
  return { heapSize, fullGC };
}

function collectRegularly(heap: Heap, garbageBytesMax: number): void {
  let liveBytes = heap.heapSize();
  let earliestMs = 0;
  setInterval(() => {
    const bytes = heap.heapSize();
    liveBytes = Math.min(liveBytes, bytes);
    const startMs = performance.now();
    if (bytes - liveBytes < garbageBytesMax || startMs < earliestMs) return;
    liveBytes = heap.fullGC();
    earliestMs = startMs + (performance.now() - startMs) / TIME_SHARE;
  }, CHECK_MS).unref();
}
