// Decides when the jobs of a test run start.

/**
 * How a job uses the processors. One job that only `computes` and one that mostly `waits` run beside
 * the `mixed` ones without taking a place.
 */
export type Load = "mixed" | "computes" | "waits";

export interface Queued {
  readonly load: Load;
}

/** Runs each job once, those of a load in their order. Places go to the mixed jobs first. */
export async function runQueue<Job extends Queued>(
  jobs: readonly Job[],
  places: number,
  run: (job: Job) => Promise<void>,
): Promise<void> {
  const left = [...jobs];
  const take = (load: Load): Job | undefined => {
    const at = left.findIndex((each) => each.load === load);
    return at < 0 ? undefined : left.splice(at, 1)[0];
  };
  const work = async (next: () => Job | undefined): Promise<void> => {
    for (let job; (job = next()) !== undefined;) await run(job);
  };
  await Promise.all([
    work(() => take("computes")),
    work(() => take("waits")),
    ...Array.from({ length: places }, () => work(() => take("mixed") ?? left.shift())),
  ]);
}
