// Long sweeps run a fixed sample of their cases, and all of them before a release.
import process from "node:process";

/** Whether each sweep runs all its cases, on each of its runtimes. */
export const IS_EXHAUSTIVE: boolean = process.env.BALSA_TEST_EXHAUSTIVE === "1";

/** Returns every `step`th case from the index `first % step` on, or all in an exhaustive run. */
export function sample<T>(cases: readonly T[], step: number, first: number = 0): T[] {
  if (cases.length < step) throw new Error(`Cannot take one in ${step} of ${cases.length} cases`);
  return cases.filter((_, at) => IS_EXHAUSTIVE || at % step === first % step);
}

/** Returns the one choice that the checksum of `name` selects, or all in an exhaustive run. */
export function oneOf<T>(choices: readonly T[], name: string): T[] {
  return sample(choices, choices.length, Bun.hash.crc32(name));
}
