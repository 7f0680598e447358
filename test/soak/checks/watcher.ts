// Asks each node of a shard for its term and health, and reports the elections and alarms that have no cause.
import { statusOf } from "../../../cli/admin/cluster_client.ts";
import { callWithin, Connections, Endpoint } from "../../../cli/check/endpoint.ts";
import type { Problem } from "../../../src/commands/server/cluster_view.ts";
import type { SoakCluster } from "../cluster.ts";
import { inSeconds, type Journal } from "../journal.ts";
import type { Machine } from "../machine.ts";

/** What a node said. */
export interface View {
  readonly askedMs: number;
  readonly info: Readonly<Record<string, string>>;
  readonly problems: readonly Problem[];
}

const POLL_MS = 500;
const REPLY_MS = 5000;
/** A stall of the host can cause an election or an alarm that is seen so much later. */
const CAUSE_MS = 4000;
/** A burst makes these true for a while. They must end, like all problems. */
const UNDER_LOAD = ["member_lagging", "backup_slow"];
/** A node may not know the health of a member for this long, until it can name the problem. */
const UNKNOWN_MS_MAX = 8000;

/** Returns the fields of a reply to INFO; none for any other reply. */
export function fieldsOf(reply: unknown): Record<string, string> {
  const lines = typeof reply === "string" ? [...reply.matchAll(/^(\w+):(.*)/gm)] : [];
  return Object.fromEntries(lines.map(([, name, value]) => [name, value]));
}

export class Watcher {
  readonly views = new Map<Machine, View>();
  /** The leader of the highest term that had one. */
  leader: Machine | undefined;
  /** While set, it asks nothing. It sees the elections of that time afterwards. */
  isPaused = false;
  /** The machine that the present event has struck. It may be unable to judge the others. */
  victim: Machine | undefined;
  readonly #cluster: SoakCluster;
  readonly #journal: Journal;
  readonly #shard: number;
  readonly #connections = new Connections();
  readonly #endpoints = new Map<Machine, Endpoint>();
  readonly #asked = new Set<Machine>();
  readonly #timer = setInterval(() => this.#poll(), POLL_MS);
  /** Since when each node reports `health_unknown`. */
  readonly #unknownSinceMs = new Map<Machine, number>();
  #term = 0;
  /** When the latest view was asked for. */
  #askedMs = 0;

  constructor(cluster: SoakCluster, journal: Journal, shard: number) {
    this.#cluster = cluster;
    this.#shard = shard;
    this.#journal = journal;
  }

  /** Undefined if each node has reported since `sinceMs` that all is well. */
  problemSince(sinceMs: number): string | undefined {
    for (const node of this.#cluster.nodesOf(this.#shard)) {
      const view = this.views.get(node);
      if (view === undefined || view.askedMs < sinceMs) return `${node.name} does not answer`;
      if (view.problems.length > 0) return `${node.name} reports ${codesOf(view).join(", ")}`;
      if (Number(view.info.raft_term) < this.#term) return `${node.name} has an old term`;
    }
    return this.leader === undefined ? "no node leads" : undefined;
  }

  close(): void {
    clearInterval(this.#timer);
    this.#connections.close();
  }

  #poll(): void {
    if (this.isPaused) return;
    for (const node of this.#cluster.nodesOf(this.#shard)) {
      if (node.state !== "running" || this.#asked.has(node)) continue;
      this.#asked.add(node);
      void this.#ask(node).then(() => this.#asked.delete(node));
    }
  }

  async #ask(node: Machine): Promise<void> {
    const endpoint = this.#endpoints.get(node) ?? new Endpoint(this.#cluster.endpointOf(node));
    this.#endpoints.set(node, endpoint);
    const askedMs = performance.now();
    // `problemSince` reports a node that does not answer.
    const client = await this.#connections.to(endpoint).catch(() => undefined);
    if (client === undefined) return;
    const [info, status] = await Promise.all([
      callWithin(client, ["INFO", "raft", "persistence"], REPLY_MS),
      callWithin(client, ["RAFT.CLUSTER", "STATUS"], REPLY_MS),
    ]);
    if (typeof info !== "string" || !Array.isArray(status)) return;
    const view = { askedMs, info: fieldsOf(info), problems: statusOf(status).problems! };
    this.#check(node, view);
    this.#checkUnknown(node, view);
  }

  #check(node: Machine, view: View): void {
    const journal = this.#journal;
    const { askedMs, info } = view;
    const causeMs = Math.min(this.#askedMs, askedMs) - CAUSE_MS;
    this.#askedMs = askedMs;
    const term = Number(info.raft_term);
    if (term > this.#term) {
      this.#term = term;
      if (!journal.permits("election", askedMs)) {
        const text = `term ${term} began, though ${this.leader?.name} had not failed`;
        journal.failUnlessStalled("elections", text, causeMs);
      }
    }
    if (term === this.#term && info.raft_role === "leader" && node !== this.leader) {
      this.leader = node;
      journal.note(`  ${node.name} leads in term ${term}`);
    }
    const known = UNDER_LOAD.concat(codesOf(this.views.get(node)));
    this.views.set(node, view);
    if (journal.permits("alarm", askedMs)) return;
    for (const { code, message } of view.problems.filter(({ code }) => !known.includes(code))) {
      journal.failUnlessStalled("alarms", `${node.name} reports ${code}: ${message}`, causeMs);
    }
  }

  /** No event excuses a lasting `health_unknown`, because it tells the operator nothing. */
  #checkUnknown(node: Machine, view: View): void {
    const codes = codesOf(view);
    // Without a leader, no node has the others' reports, and `no_leader` is the right alarm.
    const isExcused = node === this.victim || codes.includes("no_leader");
    if (isExcused || !codes.includes("health_unknown")) {
      return void this.#unknownSinceMs.delete(node);
    }
    const sinceMs = this.#unknownSinceMs.get(node) ?? view.askedMs;
    this.#unknownSinceMs.set(node, sinceMs);
    if (view.askedMs - sinceMs < UNKNOWN_MS_MAX) return;
    this.#unknownSinceMs.delete(node);
    const text = `${node.name} reports health_unknown for ${inSeconds(view.askedMs - sinceMs)}`;
    this.#journal.failLasting("alarms", text, sinceMs);
  }
}

function codesOf(view: View | undefined): string[] {
  return view?.problems.map(({ code }) => code) ?? [];
}
