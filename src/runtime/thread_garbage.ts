import process from "node:process";
import { collectAll } from "./give_back.ts";
import { availableBytes, memoryBytes, privateBytesOnce } from "./memory.ts";

/** The process is measured after this much was read. */
const STEP_BYTES = 2 * 1024 * 1024;
/** The garbage that a runtime lets a thread gather, and the budget's margin on a small machine. */
const FREE_BYTES_MIN = 96 * 1024 * 1024;

/** What a thread leaves for the loop, as a share of the memory. */
const LOOP_SHARE = 1 / 8;

/**
 * For a thread that reads all data. Returns a function that takes the size of each read, and
 * collects this thread's garbage near the memory limit: a collection of the loop does not reach it.
 * It returns false if the process has no space for a large read.
 */
export function threadCollector(): (bytes: number) => boolean {
  const totalBytes = Math.min(memoryBytes(), privateBytesOnce() + availableBytes());
  let readBytes = 0;
  return (bytes) => {
    if ((readBytes += bytes) < STEP_BYTES) return true;
    readBytes = 0;
    if (process.memoryUsage.rss() + bytes <= totalBytes - FREE_BYTES_MIN) return true;
    collectAll(Infinity);
    const fits = privateBytesOnce() + bytes <= totalBytes * (1 - LOOP_SHARE);
    return fits || bytes < STEP_BYTES;
  };
}
