/**
 * Environment variables with which Bun needs about a quarter less processor time for a few seeds.
 * Bun reads them only at its start. They change no trace.
 */
export const SIMULATOR_TUNING: Readonly<Record<string, string>> = {
  // A seed runs much code for a short time, so the last compiler tier rarely pays off.
  BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "1000000",
  // runtime/garbage.ts explains these three.
  BUN_JSC_thresholdForValueProfilePredictions: "0",
  BUN_JSC_gcMaxHeapSize: "32000000",
  BUN_GC_TIMER_DISABLE: "1",
  // Huge pages save page faults.
  MIMALLOC_ALLOW_THP: "1",
};
