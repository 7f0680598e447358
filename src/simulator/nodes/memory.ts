import type { Clock } from "../../base/clock.ts";
import { Prng } from "../../base/prng.ts";
import type { ProcessMemory } from "../../server/memory/gauge.ts";
import { type MemoryPlan, planMemory } from "../../server/memory/plan.ts";

/** Simulated values are tiny, so scarce memory is measured in steps of this size. */
export const SCARCE_STEP_BYTES = 16;
/** The free memory of a process in each period: either plenty, or too little even for a read. */
const FREE_BYTES = [128 * 2 ** 20, 30 * 2 ** 20];
const PERIOD_MS = 40;

/** True for seeds 64 to 127, 320 to 383 and so on. */
export function hasScarceMemory(seed: number): boolean {
  return Math.floor(seed / 64) % 4 === 1;
}

/** The plan of the machine with this number. Machines differ. */
export function simPlan(number: number, isScarce: boolean): MemoryPlan {
  const scale = 1 + number % 3;
  const plan = planMemory((3 + scale) * 2 ** 26);
  if (!isScarce) return plan;
  return { ...plan, stepBytes: SCARCE_STEP_BYTES, limits: { ...plan.limits, writes: scale * 64 } };
}

/** The simulated counterpart of runtime/memory.ts: a process that is near its limit now and then. */
export function scarceProcess(
  { totalBytes }: MemoryPlan,
  clock: Clock,
  { seed, isScarce }: { seed: number; isScarce(): boolean },
): ProcessMemory {
  const privateBytes = () => {
    const random = new Prng(seed ^ Math.floor(clock.monotonicMs() / PERIOD_MS));
    return totalBytes - FREE_BYTES[isScarce() ? random.below(2) : 0];
  };
  return { privateBytes, collect() {} };
}
