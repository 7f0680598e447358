// Environment variables that save processor time in the servers of tests. Benchmarks get none.
import { fileURLToPath } from "node:url";
import { denoHeapOptions } from "../../src/runtime/garbage.ts";
import { bunServerVariables, DENO_SERVER } from "../../src/runtime/start_settings.ts";

const IS_TEST = process.env.NODE_ENV === "test";

/**
 * Bun's last compiler tier gets only code that is 16 times as hot as usual. That saves a seventh of
 * the processor time of a process that is busy for some seconds.
 */
export const LATE_OPTIMIZATION: Readonly<Record<string, string>> = {
  BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "1000000",
};

/**
 * Most processes of a test end before compiled code pays off. Bun uses a fifth less processor time
 * if it compiles later, and Node.js starts twice as fast with a cache.
 */
export const PROCESS_TUNING: Readonly<Record<string, string>> = !IS_TEST ? {} : {
  BUN_JSC_startupJITDeferralScale: "30",
  ...LATE_OPTIMIZATION,
  // With these set, a server on Deno need not start twice.
  ...denoHeapOptions(true),
  ...DENO_SERVER,
  NODE_COMPILE_CACHE: fileURLToPath(import.meta.resolve("../../node_modules/.cache/node")),
};

/** With its own variables set, a server on Bun need not replace its process at the start. */
export const SERVER_TUNING: Readonly<Record<string, string>> = !IS_TEST ? {} : bunServerVariables();

/** For the nodes of clusters, whose memory no test measures: huge pages save processor time. */
export const CLUSTER_TUNING: Readonly<Record<string, string>> = !IS_TEST ? {} : {
  MIMALLOC_ALLOW_THP: "1",
  ...SERVER_TUNING,
};
