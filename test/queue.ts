// Decides when the jobs of test/all.ts start.

/**
 * How a job uses the processors. One job that only `computes` and one that mostly `waits` run beside
 * the `mixed` ones without taking a place.
 */
export type Load = "mixed" | "computes" | "waits";

export interface Queued {
  readonly load: Load;
  /** The number of places that it takes. A test file takes one. */
  readonly places: number;
}

/** Runs each job once, those of a load in their order. Places go to the mixed jobs first. */
export async function runQueue<Job extends Queued>(
  jobs: readonly Job[],
  places: number,
  run: (job: Job) => Promise<void>,
): Promise<void> {
  const left = [...jobs];
  const take = (matches: (job: Job) => boolean): Job | undefined => {
    const at = left.findIndex(matches);
    return at < 0 ? undefined : left.splice(at, 1)[0];
  };
  const runBeside = async (load: Load): Promise<void> => {
    for (let job; (job = take((each) => each.load === load)) !== undefined;) await run(job);
  };
  let free = places;
  const fits = (job: Job): boolean => job.places <= free;
  const fill = async (): Promise<void> => {
    const job = take((each) => each.load === "mixed" && fits(each)) ?? take(fits);
    if (job === undefined) return;
    free -= job.places;
    const ended = run(job).then(() => {
      free += job.places;
      return fill();
    });
    await Promise.all([ended, fill()]);
  };
  await Promise.all([runBeside("computes"), runBeside("waits"), fill()]);
  if (left.length > 0) throw new Error(`Cannot run a job that needs more than ${places} places`);
}
