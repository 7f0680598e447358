import type { Clock } from "../../base/clock.ts";
import { listChains } from "./layout.ts";
import { type Finding, LocationCheck } from "./location_check.ts";
import type { BackupSource } from "./source.ts";
import type { BackupStore } from "./store.ts";

/**
 * Proves that all voters and shards use one backup location: see README.md. The leader names an
 * object that it has written, its "sample", and each follower looks for it in its own location.
 */
export class SameLocation {
  readonly #store: BackupStore;
  readonly #source: BackupSource;
  readonly #leaderCheck: LocationCheck;
  readonly #shardsCheck: LocationCheck;
  /** The latest sample of any leader, including this node. */
  #sample: string | undefined;
  /** The sample that this node has found last, and the term of its leader. */
  #lastFound: { readonly term: number; readonly sample: string } | undefined;
  #missingShards: readonly string[] = [];

  constructor(store: BackupStore, source: BackupSource, clock: Clock) {
    this.#store = store;
    this.#source = source;
    this.#leaderCheck = new LocationCheck(store, clock);
    this.#shardsCheck = new LocationCheck(store, clock);
  }

  /** Whether this node has found the latest sample. */
  get finding(): Finding {
    return this.#leaderCheck.finding;
  }

  /** The other shards whose backups this leader does not find. */
  get missingShards(): readonly string[] {
    return this.#shardsCheck.finding === "missing" ? this.#missingShards : [];
  }

  /** Call it with each report of the leader of `term`. A leader without a backup has no sample. */
  follow(term: number, reportedSample: string | undefined): void {
    if (reportedSample !== undefined) this.#sample = reportedSample;
    const sample = this.#sample;
    if (sample === undefined) return;
    this.#leaderCheck.runIfDue(`${term} ${reportedSample}`, async () => {
      // Prefer the sample that was found before, because some shares show new files late.
      const preferredSample = this.#lastFound?.term === term ? this.#lastFound.sample : sample;
      for (const name of new Set([preferredSample, sample])) {
        if (await this.#store.get(name) === undefined) continue;
        if (reportedSample !== undefined) this.#lastFound = { term, sample: name };
        return true;
      }
      return false;
    });
  }

  /** Call it regularly while this node leads. */
  lead(term: number, sample: string | undefined): void {
    if (sample === undefined) return;
    this.#sample = sample;
    this.#leaderCheck.assumeFound();
    const others = this.#source.roster?.()?.shards.filter((id) => id !== this.#source.cluster());
    if (!others?.length) {
      this.#missingShards = [];
      return;
    }
    this.#shardsCheck.runIfDue(`${term} ${others}`, async () => {
      const stored = new Set((await listChains(this.#store)).map(({ cluster }) => cluster));
      this.#missingShards = others.filter((id) => !stored.has(id));
      return this.#missingShards.length === 0;
    });
  }

  /** How many of the other voters have recently reported this finding. */
  countVotersWith(finding: Finding): number {
    return this.#source.findings?.().filter((each) => each === finding).length ?? 0;
  }
}
