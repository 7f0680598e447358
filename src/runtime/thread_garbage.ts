import process from "node:process";
import { collectAll } from "./give_back.ts";
import { availableBytes, memoryBytes, privateBytesOnce } from "./memory.ts";

/** Memory usage is measured after each this many bytes read. */
const STEP_BYTES = 2 * 1024 * 1024;
/**
 * A thread collects its garbage when less memory than this is free. The value covers the garbage
 * that a runtime lets a thread accumulate, plus the memory budget's margin on a small machine.
 */
const FREE_BYTES_MIN = 96 * 1024 * 1024;

/** The fraction of the memory that a thread leaves for the main thread. */
const LOOP_SHARE = 1 / 8;

/**
 * For a worker thread that reads all data. Returns a function to call with the size of each read.
 * Near the memory limit, the function collects this thread's garbage, which the main thread's
 * garbage collection does not reach. It returns false if the process has no memory for a large
 * read.
 */
export function threadCollector(): (bytes: number) => boolean {
  const totalBytes = Math.min(memoryBytes(), privateBytesOnce() + availableBytes());
  let readBytes = 0;
  return (bytes) => {
    readBytes += bytes;
    if (readBytes < STEP_BYTES) return true;
    readBytes = 0;
    if (process.memoryUsage.rss() + bytes <= totalBytes - FREE_BYTES_MIN) return true;
    collectAll(/* bytesMax */ Infinity);
    const fits = privateBytesOnce() + bytes <= totalBytes * (1 - LOOP_SHARE);
    return fits || bytes < STEP_BYTES;
  };
}
