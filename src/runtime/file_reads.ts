import { RUNTIME_NAME } from "./runtime.ts";

/** The asynchronous reads that may be in progress. Each takes a thread of the runtime's pool. */
export const FILE_READS_MAX = 16;

/** Whether reads of one descriptor run in parallel. Deno runs them in turn. */
export const SHARES_DESCRIPTORS: boolean = RUNTIME_NAME !== "deno";
