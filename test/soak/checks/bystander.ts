import { Client } from "../client.ts";
import { inSeconds } from "../journal.ts";
import type { Machine } from "../machine.ts";
import type { Run } from "../run.ts";
import { fieldsOf } from "./watcher.ts";

const INTERVAL_MS = 50;
/** The longest wait for one read, and the same where a pause is permitted. */
const WAIT_MS_MAX = 4000;
const PAUSE_MS_MAX = 10_000;

/** Sends small reads through a proxy at a fixed rate, on one connection as ioredis and Lettuce do. */
export class Bystander {
  readonly proxy: Machine;
  readonly #run: Run;
  readonly #reads: { readonly sentMs: number; doneMs?: number }[] = [];
  readonly #client: Client;

  constructor(run: Run, proxy: Machine) {
    this.proxy = proxy;
    this.#run = run;
    const greeting = run.setup.route === "nearest" ? [["CLIENT", "CONSISTENCY", "stale"]] : [];
    this.#client = new Client(run, proxy, { greeting });
    run.repeat(INTERVAL_MS, () => void this.#read());
  }

  /** The median time of the reads since `fromMs`, including those that still wait. */
  medianMs(fromMs: number): number {
    const nowMs = performance.now();
    const first = Math.max(0, this.#reads.findLastIndex(({ sentMs }) => sentMs < fromMs));
    const times = this.#reads.slice(first).map(({ sentMs, doneMs = nowMs }) => doneMs - sentMs);
    return times.sort((a, b) => a - b)[times.length >> 1];
  }

  /** Undefined if it uses the node that the proxy's route promises. */
  async routeProblem(): Promise<string | undefined> {
    const { setup, cluster, watcher } = this.#run;
    if (setup.route === "nearest" && setup.regions === undefined) return undefined;
    const id = fieldsOf(await this.#client.call("INFO", "raft")).raft_node_id;
    const used = cluster.nodes.find((node) => watcher.views.get(node)?.info.raft_node_id === id);
    const nearest = cluster.voters[cluster.proxies.indexOf(this.proxy)];
    const wanted = setup.route === "leader" ? watcher.leader : nearest;
    if (used === wanted) return undefined;
    return `a client of ${this.proxy.name} uses ${used?.name}, but the ${setup.route} is ${wanted?.name}`;
  }

  /** Continues on a new connection. */
  reconnect(): void {
    this.#client.close();
  }

  async #read(): Promise<void> {
    const { journal } = this.#run;
    const sentMs = performance.now();
    const index = this.#reads.push({ sentMs }) - 1;
    await this.#client.call("GET", "bystander");
    const waitedMs = (this.#reads[index].doneMs = performance.now()) - sentMs;
    if (waitedMs < WAIT_MS_MAX || journal.permits(`errors at ${this.proxy.name}`, sentMs)) return;
    if (waitedMs < PAUSE_MS_MAX && journal.permits("pause", sentMs)) return;
    const text = `a small read at ${this.proxy.name} waited ${inSeconds(waitedMs)}`;
    journal.failUnlessStalled("bystanders", text, sentMs);
  }
}
