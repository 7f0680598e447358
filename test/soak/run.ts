import { messageOf } from "../../src/base/errors.ts";
import { sleep } from "../system/harness.ts";
import { Watcher } from "./checks/watcher.ts";
import type { SoakCluster, Tenant } from "./cluster.ts";
import type { Journal } from "./journal.ts";
import type { Machine } from "./machine.ts";
import type { Setup } from "./setup.ts";

/** The limit for what must happen even on a slow host. */
export const PATIENCE_MS = 120_000;

/** What the loads, events and checks of a run share. */
export class Run {
  readonly setup: Setup;
  readonly cluster: SoakCluster;
  readonly journal: Journal;
  /** Watches the first shard. */
  readonly watcher: Watcher;
  /** One for each shard. */
  readonly watchers: Watcher[];
  /** The tenant of the clients that get this object; undefined: the default one. */
  readonly tenant: Tenant | undefined;
  /** The open connections of the loads. */
  readonly connections = new Set<{ close(): void }>();
  /** Each says which clients of a load have not been served since a time. */
  readonly unserved: ((sinceMs: number) => string | undefined)[] = [];
  /** The nodes whose direct clients must not notice the current event, although it is a failover. */
  survivors: readonly Machine[] = [];
  /** While set, clients stay connected and send nothing. */
  isIdle = false;
  readonly #loops: Promise<void>[] = [];
  #isStopping = false;

  constructor(setup: Setup, cluster: SoakCluster, journal: Journal) {
    this.setup = setup;
    this.cluster = cluster;
    this.journal = journal;
    this.watcher = new Watcher(cluster, journal, /* shard */ 0);
    this.watchers = [this.watcher];
  }

  /** The same run, for the clients of a tenant. */
  forTenant(tenant: Tenant): Run {
    return Object.create(this, { tenant: { value: tenant } });
  }

  get password(): string {
    return (this.tenant ?? this.cluster).password;
  }

  /** The longest round trip between two machines. */
  get roundTripMs(): number {
    return Math.max(...this.setup.regions?.roundTripsMs ?? [0]);
  }

  /** Repeats some work, with a pause after each time, until `stop`. */
  readonly repeat = (pauseMs: number, work: () => void | Promise<void>): void => {
    const loop = async (): Promise<void> => {
      for (; !this.#isStopping; await sleep(pauseMs)) if (!this.isIdle) await work();
    };
    this.#loops.push(loop().catch((error) => this.journal.fail("errors", messageOf(error))));
  };

  /** Lets all repeated work end. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#loops);
  }
}

/** Waits until `problem` returns undefined. After `limitMs`, returns its last result. */
export async function lastingProblem(
  limitMs: number,
  problem: () => string | undefined | Promise<string | undefined>,
): Promise<string | undefined> {
  for (const endMs = performance.now() + limitMs;; await sleep(100)) {
    const text = await problem();
    if (text === undefined || performance.now() > endMs) return text;
  }
}
