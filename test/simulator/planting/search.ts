import { type Run, simulatorVerdict, type Verdict } from "./verdicts.ts";

/** Runs the seeds in order, until one fails. */
export type Simulate = (seeds: readonly number[]) => Promise<Run>;

/** A verdict, and the seed that failed, if one did. */
export type Finding = Verdict & { readonly seed?: number };

/**
 * Returns the seeds to try for a bug: its stored seed, then the seeds 1 to `lastSeed`. Of these, the
 * ones that occur most often in `finders` come first, because a seed that finds many bugs has many
 * kinds of faults.
 */
export function seedsToTry(
  stored: number | undefined,
  finders: readonly number[],
  lastSeed: number,
): number[] {
  const bySeed = Map.groupBy(finders, (seed) => seed);
  const count = (seed: number) => bySeed.get(seed)?.length ?? 0;
  const others = Array.from({ length: lastSeed }, (_, at) => at + 1)
    .filter((seed) => seed !== stored).sort((a, b) => count(b) - count(a));
  return stored === undefined ? others : [stored, ...others];
}

/**
 * Tries the seeds until a named invariant fails. The search continues after a seed that only
 * crashes a node; without a later finding it is inconclusive.
 */
export async function search(simulate: Simulate, seeds: readonly number[]): Promise<Finding> {
  let best: Finding = { kind: "survived", detail: "no stored seed" };
  while (seeds.length > 0 && best.kind !== "found") {
    const finding = findingOf(await simulate(seeds));
    if (finding.kind === "found" || best.kind === "survived") best = finding;
    seeds = finding.seed === undefined ? [] : seeds.slice(seeds.indexOf(finding.seed) + 1);
  }
  return best;
}

function findingOf(run: Run): Finding {
  const seed = /^seed (\d+): /m.exec(run.stdout)?.[1];
  return { ...simulatorVerdict(run), seed: seed === undefined ? undefined : Number(seed) };
}
