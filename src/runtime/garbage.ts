import { totalmem } from "node:os";
import process from "node:process";
import { setFlagsFromString } from "node:v8";
import { unmapCode } from "./give_back.ts";
import { RUNTIME_NAME } from "./runtime.ts";

/**
 * Bun's heap settings, by the size of the machine. Each garbage collection (GC) stops the event
 * loop for 4 ms or more, however little it frees, so fewer GCs are better.
 *
 * - `youngBytes`: the size of the young generation.
 * - `growth`: the fraction by which the old generation grows between full GCs.
 * - `purgeMs`: the minimum interval at which free memory is returned to the system.
 */
const SMALL_MACHINE = { youngBytes: 8_000_000, growth: 1 / 6, purgeMs: 250 } as const;
const LARGE_MACHINE = { youngBytes: 32_000_000, growth: 1 / 3, purgeMs: 5000 } as const;

/** The options of Bun's heap, which it reads only at its start. */
export function bunHeapOptions(isSmall = isSmallMachine()): Readonly<Record<string, string>> {
  const { youngBytes, growth, purgeMs } = isSmall ? SMALL_MACHINE : LARGE_MACHINE;
  return {
    // Despite its name, the size of the young generation. By default it grows with the cache.
    BUN_JSC_gcMaxHeapSize: String(youngBytes),
    // How often the allocator may return free blocks to the system. By default, its thread wakes up
    // after nearly every heartbeat.
    MIMALLOC_PURGE_HOLES_MIN_INTERVAL: String(purgeMs),
    // Otherwise Bun adds up to two GCs a second.
    BUN_GC_TIMER_DISABLE: "1",
    // Makes the heap's spare capacity equal to its live data, on a machine of any size.
    BUN_JSC_heapGrowthFunctionThresholdInMB: "1000000000",
    // By default, every GC is a full one once the process uses 80 % of the memory. Bun counts the
    // pages of the executable in that, so a node in 256 MB would always be above the threshold. A
    // fraction of 2 is never reached, which disables the threshold.
    BUN_JSC_smallHeapRAMFraction: "2",
    BUN_JSC_criticalGCMemoryThreshold: "2",
    // A concurrent full GC begins when the spare capacity is less than this fraction of the heap.
    // In units of the live data, the spare capacity is 1, and the heap is 2 plus its growth.
    BUN_JSC_minEdenToOldGenerationRatio: (1 / (2 + growth)).toFixed(3),
    // Otherwise a GC drops the type profile of a method that has had few calls. The profile of
    // `this` is not recorded again, so the method and its callers are deoptimized at each call.
    BUN_JSC_thresholdForValueProfilePredictions: "0",
  };
}

/** Whether the machine or container has less than 1 GB. A VM of that size shows about 0.9 GiB. */
function isSmallMachine(): boolean {
  return Math.min(process.constrainedMemory() || Infinity, totalmem()) < 900 * 1024 * 1024;
}

/** Limits the growth of V8's old generation between full GCs. By default it may quadruple. */
const V8_GROWTH = "--heap-growing-percent=30";

/**
 * Gives V8 the old generation limit that it has on a large machine. On a smaller machine its
 * default is half of the memory, which is less than the node's memory budget may use. The initial
 * size is set because the first GC would otherwise wait for a fraction of the limit. It is small,
 * because each worker thread may keep that much garbage, which the memory budget cannot collect.
 * With 8 MB, Deno 2.7 crashes at its start.
 */
const V8_OLD_SPACE = "--max-old-space-size=4096,--initial-old-space-size=16";

/**
 * The V8 flags for Deno, as an environment variable, because Deno ignores flags that are set after
 * its start. By default its young generation would take 100 MB.
 */
export function denoHeapOptions(isSmall = isSmallMachine()): Readonly<Record<string, string>> {
  const youngSpace = `--max-semi-space-size=${isSmall ? 4 : 8}`;
  return { DENO_V8_FLAGS: `${V8_GROWTH},${youngSpace},${V8_OLD_SPACE},--expose-gc` };
}

/** Keeps a server's garbage in proportion to its live data. Call it after startup. */
export function limitGarbage(): void {
  // Startup needs much code that is not used later.
  unmapCode();
  if (RUNTIME_NAME !== "node") return;
  setFlagsFromString(V8_GROWTH);
  // The young generation would grow to 40 MB or more under load, without making anything faster.
  setFlagsFromString("--semi-space-growth-factor=1");
  // V8 would count the memory budget's forced GCs as ineffective, and abort a process that still
  // has a fifth of its heap free.
  setFlagsFromString("--no-detect-ineffective-gcs-near-heap-limit");
}

let gcCount = 0;
let registry: FinalizationRegistry<undefined> | undefined;

/**
 * The number of garbage collections since the first call. Each is counted shortly after its end. On
 * Deno and Node.js only full GCs count.
 */
export function garbageCollectionCount(): number {
  if (registry === undefined) {
    registry = new FinalizationRegistry(() => {
      gcCount++;
      registry!.register({}, undefined);
    });
    registry.register({}, undefined);
  }
  return gcCount;
}
