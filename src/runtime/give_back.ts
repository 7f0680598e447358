// Returns unused memory to the operating system, when a node is idle or near its memory limit.
// README.md lists what each runtime supports.

import { readFileSync } from "node:fs";
import process from "node:process";
import { setTimeout } from "node:timers";
import { setFlagsFromString } from "node:v8";
import { callC } from "./c_library.ts";
import { collectGarbage, privateBytes, runtimeBytes } from "./memory.ts";
import { RUNTIME_NAME } from "./runtime.ts";

/**
 * The largest heap on which an idle process forces a garbage collection (GC). A GC of a larger heap
 * would block clients for too long.
 */
const COLLECTED_BYTES_MAX = (RUNTIME_NAME === "bun" ? 64 : 128) * 1024 * 1024;
/**
 * The delay before code is unmapped. The GC finishes after the current event loop iteration, and
 * itself uses code that is not needed later.
 */
const COLLECTION_MS = 200;
/**
 * The delays at which the C heap is trimmed, which takes some milliseconds each. There are several
 * because V8 runs its GCs at unpredictable times.
 */
const TRIMS_MS = [0, 15_000, 30_000, 60_000];

/**
 * Returns memory to the system when the process is idle: garbage, JIT-compiled code, free memory of
 * the C library, and the runtime's own code. The event loop stops for about 50 ms. Afterwards, work
 * takes up to twice as long until its code is compiled again.
 */
export function giveBackMemory(): void {
  if (runtimeBytes() <= COLLECTED_BYTES_MAX) shrinkHeap();
  setTimeout(unmapCode, COLLECTION_MS).unref();
  if (RUNTIME_NAME !== "deno") return;
  for (const ms of TRIMS_MS) setTimeout(trimCHeap, ms).unref();
}

/**
 * Runs a GC in a process that stays idle. Closed sockets, such as those from dialing a member that
 * is down, hold native memory until a full GC. V8 starts one only when its own heap grows.
 */
export function collectIdleGarbage(): void {
  if (RUNTIME_NAME !== "bun" && runtimeBytes() <= COLLECTED_BYTES_MAX) collectAll(Infinity);
}

/**
 * How long to sleep after a GC on Bun, whose allocator returns the free blocks of partly used pages
 * only while their thread sleeps.
 */
const PURGE_MS = 10;

/**
 * The minimum interval of `shrinkHeap`. Bun's compiled code needs minutes to grow back to 30 MB.
 * V8's heap can fragment by as much within a second, and a normal GC does not return that memory.
 */
const SHRINK_PAUSE_MS = RUNTIME_NAME === "bun" ? 15_000 : 0;

type Collector = (options: Record<string, string>) => void;

let lastShrinkMs = -Infinity;
let collector: Collector | undefined;

/**
 * Collects all garbage and returns its memory to the system. The loop stops for 30 ms or more. A
 * process that still exceeds `bytesMax` also compacts its heap and drops its compiled code.
 */
export function collectAll(bytesMax: number): void {
  const { Bun } = globalThis as { Bun?: { sleepSync(ms: number): void } };
  if (Bun !== undefined) {
    collectGarbage();
    Bun.sleepSync(PURGE_MS);
  } else {
    // V8 needs free memory for the objects that it moves.
    trimCHeap();
    v8Collector()?.({ type: "major", execution: "sync", flavor: "regular" });
    trimCHeap();
  }
  if (privateBytes() <= bytesMax || performance.now() - lastShrinkMs < SHRINK_PAUSE_MS) return;
  lastShrinkMs = performance.now();
  shrinkHeap();
  trimCHeap();
}

/** Returns the C heap's free memory, on Deno. Bun has its own allocator; Node.js cannot call C. */
function trimCHeap(): void {
  if (RUNTIME_NAME === "deno") callC("malloc_trim", ["u64"], [[0]]);
}

/** Runs a GC that also compacts the heap and drops compiled code. Far slower than a normal GC. */
function shrinkHeap(): void {
  const { Bun } = globalThis as { Bun?: { shrink(): void } };
  if (Bun !== undefined) Bun.shrink();
  else v8Collector()?.({ type: "major", execution: "sync", flavor: "last-resort" });
}

/**
 * V8's `gc` function. Deno has it only with `denoHeapOptions`, and otherwise at best a substitute
 * that always compacts the heap.
 */
function v8Collector(): Collector | undefined {
  return collector ??= (globalThis as { gc?: Collector }).gc ?? exposeCollector();
}

function exposeCollector(): Collector | undefined {
  setFlagsFromString("--expose-gc");
  const gc = process.getBuiltinModule("node:vm").runInNewContext("globalThis.gc");
  setFlagsFromString("--no-expose-gc");
  return gc;
}

/** Linux's MADV_DONTNEED: a page of a file is read from the file again when it is next used. */
const DONT_NEED = 4;
/** A mapping with less resident memory than this is not worth a system call to unmap. */
const MAPPED_KB_MIN = 512;

/**
 * Unmaps the runtime's code pages, on Bun and Deno for Linux. This lowers the resident memory by 20
 * MB, because startup touches much code that is not used later. A page that is still needed is
 * mapped again at its next use, without a read from the disk. Takes some milliseconds, and returns
 * the bytes that were unmapped.
 */
export function unmapCode(): number {
  if (RUNTIME_NAME === "node" || process.platform !== "linux") return 0;
  try {
    const parts = mappedCode();
    const calls = parts.map(({ start, length }) => [start, length, DONT_NEED]);
    const results = callC("madvise", ["u64", "u64", "i32"], calls);
    const unmapped = parts.filter((_, at) => results[at] === 0);
    return unmapped.reduce((sum, { residentKb }) => sum + residentKb * 1024, 0);
  } catch {
    // The system hides the mappings of a process.
    return 0;
  }
}

/** Mapped parts of files that this process can only read, and has never changed. */
function mappedCode(): { start: number; length: number; residentKb: number }[] {
  const fileMapping = /^([0-9a-f]+)-([0-9a-f]+) r-[-x]p .* \/.*\n((?:[A-Z]\w+: .*\n)*)/gm;
  return [...readFileSync("/proc/self/smaps", "latin1").matchAll(fileMapping)].flatMap(
    ([, from, to, fields]) => {
      const kbOf = (name: string) =>
        Number(new RegExp(`^${name}: +(\\d+) kB`, "m").exec(fields)?.[1]);
      const start = parseInt(from, 16);
      const residentKb = kbOf("Rss");
      const isUnchanged = kbOf("Anonymous") === 0 && kbOf("Private_Dirty") === 0;
      if (!isUnchanged || !(residentKb >= MAPPED_KB_MIN)) return [];
      return [{ start, length: parseInt(to, 16) - start, residentKb }];
    },
  );
}
