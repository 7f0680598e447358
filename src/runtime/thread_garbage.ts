import process from "node:process";
import { collectAll } from "./give_back.ts";
import { memoryBytes } from "./memory.ts";

/** The process is measured after this much was read. */
const STEP_BYTES = 2 * 1024 * 1024;
/** The garbage that a runtime lets a thread gather, and the budget's margin on a small machine. */
const FREE_BYTES_MIN = 96 * 1024 * 1024;

/**
 * For a thread that reads all data. Returns a function that takes the size of each read, and
 * collects this thread's garbage near the memory limit: a collection of the loop does not reach it.
 */
export function threadCollector(): (bytes: number) => void {
  const bytesMax = memoryBytes() - FREE_BYTES_MIN;
  let readBytes = 0;
  return (bytes) => {
    if ((readBytes += bytes) < STEP_BYTES) return;
    readBytes = 0;
    if (process.memoryUsage.rss() > bytesMax) collectAll(Infinity);
  };
}
