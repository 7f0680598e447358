import { countSlots } from "../../base/slots.ts";
import type { Problem } from "../../commands/server/cluster_view.ts";
import { shortShardId } from "../../commands/shards_view.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import {
  isInRoster,
  type Roster,
  type ShardId,
  type ShardState,
  slotsOf,
} from "../../storage/metadata/shard_state.ts";
import { type DefinitionDigests, definitionDigests } from "./definitions.ts";
import type { ShardOptions } from "./options.ts";
import { hintsFrom, type RosterCopy, rosterCopyOf, type ShardFacts } from "./roster_steps.ts";
import { fromJson, step, toJson } from "./shard_command.ts";
import { openAttempts } from "./source_steps.ts";
import { abandonedMoves } from "./target_steps.ts";

/** Two leaders exchange reports this often, and at once after a change. */
const REFRESH_MS = 900;
const RETRY_MS = 200;
const ANSWER_MS = 1000;
/** A shard counts as down, or its definitions as different, after this time. */
const PATIENCE_MS = 3000;

/** What a node says about its shard. */
export interface ShardReport extends ShardFacts {
  readonly isLeader: boolean;
  readonly roster: Pick<Roster, "id" | "version">;
  readonly digests: DefinitionDigests;
}

/** This leader's contact with another shard. */
interface Contact {
  report?: ShardReport;
  heardMs: number;
  /** When the definitions of both were last the same. */
  agreedMs: number;
  /** The summary of the last report that the shard has received. */
  delivered: string;
  /** Infinity while a request is in progress. */
  askAgainMs: number;
}

/** The exchange of reports between the leaders of all shards. Changes of hints go into the log. */
export class ReportExchange {
  readonly #options: ShardOptions;
  readonly #wake: () => void;
  readonly #contacts = new Map<ShardId, Contact>();
  #term = 0;

  /** `wake` requests a tick. */
  constructor(options: ShardOptions, wake: () => void) {
    this.#options = options;
    this.#wake = wake;
    options.calls.on("report", async ([, json]) => {
      if (json !== undefined) await this.#receive(fromJson(json));
      return toJson(this.report());
    });
    options.calls.on("roster", () => toJson(this.rosterCopy()));
  }

  report(): ShardReport {
    const { clusterId, term, applied, members, role } = this.#options.status();
    const { state } = this.#options.ops.shards;
    return {
      id: clusterId,
      isLeader: role === "leader",
      nodes: {
        term,
        applied,
        members: members.map(
          (
            { id, address, role, isLeader, isConnected, clientPort, clientTlsPort, announcement },
          ) => {
            return {
              id,
              address,
              role,
              isLeader,
              isConnected,
              clientPort,
              clientTlsPort,
              announcement,
            };
          },
        ),
      },
      claims: state.runs.filter(([, , owner]) => owner === state.self),
      attempts: openAttempts(state),
      roster: { id: state.roster.id, version: state.roster.version },
      digests: definitionDigests(this.#options),
    };
  }

  rosterCopy(): RosterCopy {
    const { metadata, ops: { shards: { state: { self, nodes } } } } = this.#options;
    return { ...rosterCopyOf(metadata), nodes: { ...nodes, [self]: this.report().nodes } };
  }

  /** Copies the roster of another shard, if that is newer. */
  async fetchRoster(from: ShardId): Promise<Reply> {
    const copy = await this.#options.calls.call(from, ["roster"]);
    return copy instanceof ErrorReply ? copy : this.#options.run(step("adopt", fromJson(copy)));
  }

  /** Sends the reports that are due. Returns the next deadline. */
  tick(nowMs: number): number {
    const { ops, leadingTerm, fatal } = this.#options;
    if (leadingTerm() !== this.#term) this.#contacts.clear();
    if ((this.#term = leadingTerm()) === 0) return Infinity;
    const { state } = ops.shards;
    const own = this.report();
    const summary = JSON.stringify({ ...own, nodes: { ...own.nodes, applied: 0 } });
    for (const id of this.#contacts.keys()) if (!isInRoster(state, id)) this.#contacts.delete(id);
    let dueMs = Infinity;
    for (const { id } of state.roster.shards) {
      if (id === state.self) continue;
      const contact = this.#contacts.get(id) ??
        { heardMs: nowMs, agreedMs: nowMs, delivered: "", askAgainMs: 0 };
      this.#contacts.set(id, contact);
      if (!contact.report || differences(own, contact.report).length === 0) {
        contact.agreedMs = nowMs;
      }
      // Regular reports share the wake-up at which all tasks run.
      if (contact.delivered === summary && nowMs - contact.heardMs < REFRESH_MS) continue;
      if (nowMs < contact.askAgainMs) dueMs = Math.min(dueMs, contact.askAgainMs);
      else this.#ask(id, contact, { own, summary }).catch(fatal);
    }
    return dueMs;
  }

  async #ask(
    id: ShardId,
    contact: Contact,
    { own, summary }: { own: ShardReport; summary: string },
  ): Promise<void> {
    const { calls, clock, ops, run } = this.#options;
    const { state } = ops.shards;
    contact.askAgainMs = Infinity;
    const reply = await calls.call(id, ["report", toJson(own)], { timeoutMs: ANSWER_MS });
    const isHeard = !(reply instanceof ErrorReply) && await this.#receive(fromJson(reply));
    const nowMs = clock.monotonicMs();
    const isDown = nowMs - contact.heardMs > PATIENCE_MS;
    if (isDown && state.nodes[id]?.isDown !== true && this.#options.leadingTerm() !== 0) {
      await run(step("down", id));
    }
    if (isHeard) contact.delivered = summary;
    contact.askAgainMs = isHeard ? 0 : nowMs + (isDown ? REFRESH_MS : RETRY_MS);
    if (!isHeard || ops.shards.state !== state) this.#wake();
  }

  /** Returns whether it is the report of a shard's leader. */
  async #receive(report: ShardReport): Promise<boolean> {
    const { ops: { shards }, calls, clock, run } = this.#options;
    const { id, nodes, claims, attempts, roster } = report;
    if (roster.id !== shards.state.roster.id || calls.isDetached) return false;
    const leader = nodes.members.find(({ isLeader }) => isLeader)?.address;
    // A node without a leader may be cut off from its shard.
    const next = leader ?? calls.addressesOf(id)[1];
    if (next !== undefined) calls.prefer(id, next);
    if (roster.version > shards.state.roster.version) await this.fetchRoster(id);
    const { state } = shards;
    if (!report.isLeader || !isInRoster(state, id)) return false;
    const contact = this.#contacts.get(id);
    if (contact !== undefined) Object.assign(contact, { report, heardMs: clock.monotonicMs() });
    const news = Object.keys(hintsFrom(state, report)).length +
      abandonedMoves(state, id, attempts).length;
    if (news > 0) await run(step("learn", { id, nodes, claims, attempts }));
    return true;
  }

  /** The lasting problems between this shard and the others. Only a leader compares definitions. */
  problems(): Problem[] {
    const { ops: { shards: { state } }, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    return state.roster.shards.flatMap(({ id }) => {
      if (state.nodes[id]?.isDown) return [shardDown(state, id)];
      const { report, agreedMs = nowMs } = this.#contacts.get(id) ?? {};
      if (report === undefined || nowMs - agreedMs < PATIENCE_MS) return [];
      const own = {
        id: state.self,
        roster: state.roster,
        digests: definitionDigests(this.#options),
      };
      return shardsDiffer(own, report);
    });
  }
}

type Compared = Pick<ShardReport, "id" | "roster" | "digests">;

function differences(a: Compared, b: Compared): string[] {
  const hasSameUsers = a.digests.users === b.digests.users &&
    a.digests.password === b.digests.password;
  return [
    ...hasSameUsers ? [] : ["users"],
    ...a.digests.functions === b.digests.functions ? [] : ["functions"],
    ...a.roster.version === b.roster.version ? [] : ["tenants or shards"],
  ];
}

export function shardsDiffer(a: Compared, b: Compared): Problem[] {
  const what = differences(a, b).join(" and ");
  return what === "" ? [] : [{
    code: "shards_differ",
    severity: "warning",
    message: `shards ${shortShardId(a.id)} and ${shortShardId(b.id)} have different ${what}`,
    remedy: "run balsa shard sync with the address of a shard that has the right ones",
  }];
}

export function shardDown({ runs, nodes }: ShardState, id: ShardId): Problem {
  return {
    code: "shard_down",
    severity: "critical",
    message: `shard ${shortShardId(id)} with ${
      countSlots(slotsOf(runs, id))
    } slots has no reachable leader`,
    remedy: nodes[id]?.members.length === 0
      ? "start it, and connect it with balsa shard add HOST:PEERPORT"
      : "start its nodes, and check that all shards reach each other's peer ports",
  };
}
