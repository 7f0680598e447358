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
  readonly #ofLeader: LocationCheck;
  readonly #ofShards: LocationCheck;
  /** The latest sample of any leader, including this node. */
  #sample: string | undefined;
  /** The sample that this node has found last, and the term of its leader. */
  #found: { readonly term: number; readonly sample: string } | undefined;
  #missingShards: readonly string[] = [];

  constructor(store: BackupStore, source: BackupSource, clock: Clock) {
    this.#store = store;
    this.#source = source;
    this.#ofLeader = new LocationCheck(store, clock);
    this.#ofShards = new LocationCheck(store, clock);
  }

  /** Whether this node has found the latest sample. */
  get finding(): Finding {
    return this.#ofLeader.finding;
  }

  /** The other shards whose backups this leader does not find. */
  get missingShards(): readonly string[] {
    return this.#ofShards.finding === "missing" ? this.#missingShards : [];
  }

  /** Call it with each report of the leader of `term`. A leader without a backup has no sample. */
  follow(term: number, reported: string | undefined): void {
    const sample = this.#sample = reported ?? this.#sample;
    if (sample === undefined) return;
    this.#ofLeader.run(`${term} ${reported}`, async () => {
      // Prefer the sample that was found before, because some shares show new files late.
      const known = this.#found?.term === term ? this.#found.sample : sample;
      for (const name of new Set([known, sample])) {
        if (await this.#store.get(name) === undefined) continue;
        if (reported !== undefined) this.#found = { term, sample: name };
        return true;
      }
      return false;
    });
  }

  /** Call it regularly while this node leads. */
  lead(term: number, sample: string | undefined): void {
    if (sample === undefined) return;
    this.#sample = sample;
    this.#ofLeader.assumeFound();
    const others = this.#source.roster?.()?.shards.filter((id) => id !== this.#source.cluster());
    if (!others?.length) {
      this.#missingShards = [];
      return;
    }
    this.#ofShards.run(`${term} ${others}`, async () => {
      const stored = new Set((await listChains(this.#store)).map(({ cluster }) => cluster));
      this.#missingShards = others.filter((id) => !stored.has(id));
      return this.#missingShards.length === 0;
    });
  }

  /** How many of the other voters have recently reported this finding. */
  count(finding: Finding): number {
    return this.#source.findings?.().filter((each) => each === finding).length ?? 0;
  }
}
