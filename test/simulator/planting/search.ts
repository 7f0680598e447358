import { type Run, simulatorVerdict, type Verdict } from "./verdicts.ts";

/** Runs consecutive seeds until one fails, as `balsa sim` does. */
export type Simulate = (firstSeed: number, seeds: number) => Promise<Run>;

/** A verdict, and the seed that failed, if one did. */
export type Finding = Verdict & { readonly seed?: number };

/**
 * Tries the stored seed, then the seeds 1 to `lastSeed`, until a named invariant fails. The search
 * continues after a seed that only crashes a node; without a later finding it is inconclusive.
 */
export async function search(
  simulate: Simulate,
  stored: number | undefined,
  lastSeed: number,
): Promise<Finding> {
  let best: Finding = stored === undefined
    ? { kind: "survived", detail: "no stored seed" }
    : findingOf(await simulate(stored, 1));
  for (let next = 1; next <= lastSeed && best.kind !== "found";) {
    const finding = findingOf(await simulate(next, lastSeed - next + 1));
    if (finding.kind === "found" || best.kind === "survived") best = finding;
    next = (finding.seed ?? lastSeed) + 1;
  }
  return best;
}

function findingOf(run: Run): Finding {
  const seed = /^seed (\d+): /m.exec(run.stdout)?.[1];
  return { ...simulatorVerdict(run), seed: seed === undefined ? undefined : Number(seed) };
}
