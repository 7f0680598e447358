// Preloaded into each server of the soak test. At SIGWINCH, it collects all garbage and prints the
// bytes that are still in use.
import process from "node:process";
import { setTimeout } from "node:timers/promises";
import v8 from "node:v8";
import { isMainThread } from "node:worker_threads";

/** Finalizers run between the collections, and release further objects. */
const COLLECTIONS = 3;

/** V8 keeps machine code, bytecode and their metadata in these spaces. */
function codeBytes() {
  return v8.getHeapSpaceStatistics().filter(({ space_name }) => /code|trusted/.test(space_name))
    .reduce((sum, { space_used_size }) => sum + space_used_size, 0);
}

async function printLiveHeap() {
  const { Bun, gc } = globalThis;
  let bytes = Infinity;
  // Compiled code grows for many periods, so it must not count. Bun drops it once it is idle.
  Bun?.shrink();
  for (let i = 0; i < COLLECTIONS; i++) {
    if (Bun === undefined) gc();
    else Bun.gc(true);
    const { heapUsed, external } = process.memoryUsage();
    // Bun's `heapUsed` includes the memory of buffers.
    bytes = Math.min(bytes, heapUsed + (Bun === undefined ? external - codeBytes() : 0));
    await setTimeout(300);
  }
  process.stderr.write(`live heap: ${bytes}\n`);
}

if (process.env.HEAP_PROBE_GREETS) process.stderr.write("heap probe loaded\n");
if (isMainThread) process.on("SIGWINCH", printLiveHeap);
