import process from "node:process";
import { setTimeout } from "node:timers";
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { callC } from "./c_library.ts";
import { unmapCode, v8Collector } from "./give_back.ts";
import { RUNTIME_NAME } from "./runtime.ts";

const CHECK_MS = 25;
/** While the process uses less than this share of a core, the interval grows to at least this. */
const IDLE_CHECK_MS = 250;
const IDLE_SHARE = 0.05;
/** The heap is measured after this much processor time, in microseconds. */
const BUSY_CPU_US = 50_000;
/** The same for an idle process, whose time goes to wake-ups, which allocate little. */
const IDLE_CPU_US = 500_000;
/** The garbage that may gather in the old generation, as a share of the cache and at least. */
const CACHE_SHARE = 1 / 16;
const GARBAGE_BYTES_MIN = 6 * 1024 * 1024;
/** Collections take at most this share of the time. */
const TIME_SHARE = 1 / 20;

/**
 * glibc's parameter for the most heaps. By default each thread has one, which keeps what it freed.
 */
const M_ARENA_MAX = -8;

/** The next check, while the process is idle and no timer is set for it. */
let idleCheck: { readonly dueMs: number; readonly run: () => void } | undefined;

/** Call it when the process wakes up anyway: `limitGarbage` does not wake an idle process. */
export function checkGarbage(): void {
  if (idleCheck !== undefined && performance.now() >= idleCheck.dueMs) idleCheck.run();
}

/** The heap of this thread. */
interface Heap {
  /** The size in bytes, with buffers and with the garbage of the old generation. */
  size(): number;
  collectAll(): void;
}

/**
 * Keeps the garbage of this process in proportion to the cache, for as long as it runs. Left alone,
 * the engines let the heap grow to a multiple of all live data, the cache's buffers included.
 * `slabBytes` returns the present size of those buffers, whose growth is no reason to collect.
 */
export function limitGarbage(cacheBytes: number, slabBytes: () => number): void {
  // A start needs much code that is not used later.
  unmapCode();
  const heap = RUNTIME_NAME === "bun" ? bunHeap() : v8Heap();
  const size = (): number => heap.size() - slabBytes();
  collectRegularly({ ...heap, size }, Math.max(GARBAGE_BYTES_MIN, cacheBytes * CACHE_SHARE));
}

function bunHeap(): Heap {
  const { Bun } = globalThis as unknown as { Bun: { gc(isSync: boolean): void } };
  const jsc = process.getBuiltinModule("bun:jsc") as unknown as {
    heapSize(): number;
  };
  return { size: jsc.heapSize, collectAll: () => Bun.gc(true) };
}

function v8Heap(): Heap {
  // The young generation would grow to 40 MB or more under load, without making anything faster.
  setFlagsFromString("--semi-space-growth-factor=1");
  if (RUNTIME_NAME === "deno") {
    callC("mallopt", ["i32", "i32"], [[M_ARENA_MAX, 1]]);
  }
  const collect = v8Collector();
  const size = (): number => {
    const { used_heap_size, external_memory } = getHeapStatistics();
    return used_heap_size + external_memory;
  };
  return { size, collectAll: () => collect?.({ type: "major", execution: "sync" }) };
}

function collectRegularly(heap: Heap, garbageBytesMax: number): void {
  let liveBytes = heap.size();
  let earliestMs = 0;
  let checkedAtUs = 0;
  let seenUs = 0;
  let seenMs = performance.now();
  let delayMs = CHECK_MS;
  const check = (): void => {
    // A process that does not work makes no garbage.
    const usedUs = process.cpuUsage().user;
    const nowMs = performance.now();
    delayMs = usedUs - seenUs < IDLE_SHARE * (nowMs - seenMs) * 1000
      ? Math.min(2 * delayMs, IDLE_CHECK_MS)
      : CHECK_MS;
    seenUs = usedUs;
    seenMs = nowMs;
    const isIdle = delayMs === IDLE_CHECK_MS;
    idleCheck = isIdle ? { dueMs: nowMs + delayMs, run: check } : undefined;
    if (!isIdle) setTimeout(check, delayMs).unref();
    if (usedUs - checkedAtUs < (isIdle ? IDLE_CPU_US : BUSY_CPU_US)) return;
    checkedAtUs = usedUs;
    const bytes = heap.size();
    liveBytes = Math.min(liveBytes, bytes);
    const startMs = performance.now();
    if (bytes - liveBytes < garbageBytesMax || startMs < earliestMs) return;
    heap.collectAll();
    liveBytes = heap.size();
    earliestMs = startMs + (performance.now() - startMs) / TIME_SHARE;
  };
  setTimeout(check, delayMs).unref();
}
