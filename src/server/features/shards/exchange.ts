import { allSlots } from "../../../base/placement.ts";
import type { Problem } from "../../../commands/server/cluster_view.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import {
  isInRoster,
  type ShardId,
  type ShardNodes,
  slotsOf,
} from "../../../storage/metadata/shard_state.ts";
import { isCurrent, type SlotClaims } from "./claims.ts";
import type { ShardOptions } from "./options.ts";
import { ownershipProblems, shardDown, shardsDiffer, shardUnchecked } from "./problems.ts";
import {
  ANSWER_TIMEOUT_MS,
  GRACE_MS,
  knowsPlacement,
  ownReport,
  REFRESH_MS,
  reportFor,
  RETRY_MS,
  type ShardReport,
} from "./report.ts";
import { hintsFrom, isOlderThan, type RosterCopy, rosterCopyOf } from "./roster_steps.ts";
import { fromJson, step, toJson } from "./shard_command.ts";
import { abandonedMoves } from "./target_steps.ts";

/** The callbacks through which the exchange notifies the other parts. */
export interface ExchangeListener {
  readonly claims: Pick<SlotClaims, "onReport">;
  /** Requests a tick. */
  wake(): void;
  /** Another shard lists this cluster in its roster, but this cluster's state is not sharded. */
  onListed(): void;
  /** The leader of a shard in the roster reports that its state is not sharded. */
  onUnshardedPeer(report: ShardReport): Promise<unknown>;
  /** On the first shard: the roster is still that of 0.9.0, but no shard runs that release. */
  onAllUpgraded(): void;
}

/** This leader's contact with another shard. */
interface Contact {
  report?: ShardReport;
  /** Whether the reports have agreed on the owners of slots since the shard last began to answer. */
  hasAgreed?: boolean;
  /** When the shard's leader last sent a report; at first, when this contact was created. */
  heardAtMs: number;
  /** When the first request since then failed. */
  failedAtMs?: number;
  /** When the shard last sent a report that was at least as recent as the hints. */
  upToDateAtMs: number;
  /**
   * This shard's last report that the other shard has received, as JSON without the fields whose
   * change needs no immediate report.
   */
  deliveredSummary: string;
  /** The earliest time for the next report to the shard; Infinity during a request. */
  askAgainMs: number;
}

/**
 * Exchanges reports (`ShardReport`) between the leaders of all shards. Each leader sends its report
 * to every other shard after a change and every REFRESH_MS, and gets that shard's report in reply.
 *
 * Reports serve two purposes:
 * - They update this shard's _hints_: its replicated, possibly outdated knowledge of the other
 *   shards' nodes and slots, which is used for redirections. The leader proposes a step only if a
 *   report has news.
 * - They are compared, to find health problems such as a slot with two owners (`problems`).
 *
 * Contacts and findings are only in memory, and are discarded in each new term.
 */
export class ReportExchange {
  readonly #options: ShardOptions;
  readonly #listener: ExchangeListener;
  readonly #contacts = new Map<ShardId, Contact>();
  /** The problems that the last tick found in the reports, and since when, by message. */
  #findings = new Map<string, { readonly problem: Problem; readonly sinceMs: number }>();
  #term = 0;

  constructor(options: ShardOptions, listener: ExchangeListener) {
    this.#options = options;
    this.#listener = listener;
    options.calls.on("report", async ([, json]) => {
      if (json === undefined) return toJson(this.report());
      const report = fromJson<ShardReport>(json);
      this.noteCallFromRoster();
      await this.#receive(report);
      return toJson(reportFor(this.report(), report));
    });
    options.calls.on("roster", () => toJson(this.rosterCopy()));
  }

  /** Call it for each request that a shard sends only to the members of its roster. */
  noteCallFromRoster(): void {
    if (this.#options.ops.shards.state.self === "") this.#listener.onListed();
  }

  report(): ShardReport {
    return ownReport(this.#options);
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
    if (leadingTerm() !== this.#term) {
      this.#contacts.clear();
      this.#findings.clear();
    }
    this.#term = leadingTerm();
    if (this.#term === 0) return Infinity;
    const { state } = ops.shards;
    const own = this.report();
    const nodes = { ...own.nodes, applied: 0 };
    const summary = JSON.stringify({ ...own, nodes, runs: [], lastAttempts: {} });
    for (const id of this.#contacts.keys()) if (!isInRoster(state, id)) this.#contacts.delete(id);
    let dueMs = Infinity;
    for (const { id } of state.roster.shards) {
      if (id === state.self) continue;
      const contact = this.#contacts.getOrInsert(id, {
        heardAtMs: nowMs,
        upToDateAtMs: nowMs,
        deliveredSummary: "",
        askAgainMs: 0,
      });
      // Regular reports set no deadline. They go out at the periodic wake-up of all tasks.
      if (contact.deliveredSummary === summary && nowMs - contact.heardAtMs < REFRESH_MS) continue;
      if (nowMs < contact.askAgainMs) dueMs = Math.min(dueMs, contact.askAgainMs);
      else this.#exchangeWith(id, contact, { own, summary }).catch(fatal);
    }
    this.#compare(own, nowMs);
    return dueMs;
  }

  /** Compares the latest reports of all reachable shards, and updates `#findings`. */
  #compare(own: ShardReport, nowMs: number): void {
    const { nodes, roster } = this.#options.ops.shards.state;
    const reports = [...this.#contacts].flatMap(([id, { report }]) =>
      report === undefined || nodes[id]?.isDown ? [] : [report]
    );
    const holders = [own, ...reports].map(({ id, claims, released }) => {
      return { id, slots: slotsOf(claims, id), released };
    });
    const isComplete = reports.length === this.#contacts.size;
    const slotProblems = ownershipProblems(
      holders,
      isComplete ? allSlots(roster.placement) : undefined,
    );
    const isUpgraded = isComplete && [own, ...reports].every(knowsPlacement);
    if (isUpgraded && roster.placement === undefined && roster.shards[0].id === own.id) {
      this.#listener.onAllUpgraded();
    }
    for (const contact of this.#contacts.values()) {
      if (!reports.includes(contact.report!)) contact.hasAgreed = false;
      else if (slotProblems.length === 0) contact.hasAgreed = true;
    }
    const problems = [...slotProblems, ...reports.flatMap((report) => shardsDiffer(own, report))];
    this.#findings = new Map(problems.map((problem) => {
      const { sinceMs = nowMs } = this.#findings.get(problem.message) ?? {};
      return [problem.message, { problem, sinceMs }];
    }));
  }

  /** Sends this shard's report to another shard, and processes the report in the reply. */
  async #exchangeWith(
    id: ShardId,
    contact: Contact,
    { own, summary }: { own: ShardReport; summary: string },
  ): Promise<void> {
    const { calls, clock, ops, run } = this.#options;
    const { state } = ops.shards;
    contact.askAgainMs = Infinity;
    const json = toJson(reportFor(own, contact.report));
    const reply = await calls.call(id, ["report", json], { timeoutMs: ANSWER_TIMEOUT_MS });
    const report = reply instanceof ErrorReply ? undefined : fromJson<ShardReport>(reply);
    const hasLeaderAnswered = report !== undefined && await this.#receive(report);
    const isUnsharded = report?.roster.id === "";
    if (isUnsharded) {
      contact.report = undefined;
      calls.preferLeader(id, report.nodes);
      if (isCurrent(report)) await this.#listener.onUnshardedPeer(report);
    }
    if (!hasLeaderAnswered) await this.#markForeign(id);
    const nowMs = clock.monotonicMs();
    const isDown = !hasLeaderAnswered && recordFailure(contact, nowMs);
    if (isDown && state.nodes[id]?.isDown !== true && this.#options.leadingTerm() !== 0) {
      await run(step("down", id));
    }
    if (hasLeaderAnswered) contact.deliveredSummary = summary;
    contact.askAgainMs = hasLeaderAnswered ? 0 : nowMs + (isDown ? REFRESH_MS : RETRY_MS);
    if (!hasLeaderAnswered || ops.shards.state !== state) this.#listener.wake();
  }

  /** Marks the addresses at which another cluster listens, so that clients are not sent there. */
  async #markForeign(id: ShardId): Promise<void> {
    const { calls, ops, run, leadingTerm } = this.#options;
    const known = ops.shards.state.nodes[id];
    const isNewlyForeign = ({ address, isForeign }: ShardNodes["members"][number]) =>
      !isForeign && calls.isForeign(id, address);
    if (!known?.members.some(isNewlyForeign) || leadingTerm() === 0) return;
    const members = known.members.map((it) => isNewlyForeign(it) ? { ...it, isForeign: true } : it);
    const attempts = { last: 0, open: [] };
    await run(step("learn", { id, nodes: { ...known, members }, claims: [], attempts }));
  }

  /** Processes a report. Returns whether it came from a shard's leader. */
  async #receive(report: ShardReport): Promise<boolean> {
    const { ops: { shards }, calls, clock, run } = this.#options;
    const { id, claims, attempts, roster } = report;
    if (roster.id !== shards.state.roster.id || calls.isDetached) return false;
    this.#listener.claims.onReport(report);
    calls.preferLeader(id, report.nodes);
    if (roster.version > shards.state.roster.version) await this.fetchRoster(id);
    const { state } = shards;
    if (!report.isLeader || !isInRoster(state, id)) return false;
    const contact = this.#contacts.get(id);
    const hasNewClaims = `${contact?.report?.claims}` !== `${claims}` || !contact?.report;
    if (contact !== undefined) {
      const heardAtMs = clock.monotonicMs();
      if (isSilent(contact, heardAtMs)) contact.hasAgreed = false;
      Object.assign(contact, { report, heardAtMs, failedAtMs: undefined });
    }
    if (contact !== undefined && hasNewClaims) this.#listener.wake();
    const nodes = this.#nodesOf(report, contact);
    const newsCount = Object.keys(hintsFrom(state, { id, nodes, claims })).length +
      abandonedMoves(state, id, attempts).length;
    if (newsCount > 0) await run(step("learn", { id, nodes, claims, attempts }));
    return true;
  }

  /**
   * Returns the node list of a report, for the step `learn`. That step ignores a list with an
   * earlier term or applied index than the stored hint. But if such lists keep coming, or the shard
   * was down or had a foreign address, the shard has restarted from older data. The list then gets
   * the hint's term and index, so that the step accepts it.
   */
  #nodesOf(report: ShardReport, contact: Contact | undefined): ShardNodes {
    const known = this.#options.ops.shards.state.nodes[report.id];
    if (known === undefined) return report.nodes;
    const nodes = withKnownPorts(report.nodes, known);
    if (contact === undefined) return nodes;
    const isOld = isOlderThan(nodes, known);
    if (!isOld) contact.upToDateAtMs = contact.heardAtMs;
    const wasLost = known.isDown || known.members.some(({ isForeign }) => isForeign);
    const hasOlderData = isOld && (wasLost || contact.heardAtMs - contact.upToDateAtMs > GRACE_MS);
    return hasOlderData ? { ...nodes, term: known.term, applied: known.applied } : nodes;
  }

  /**
   * The problems between this shard and the others. Only a leader compares shards. Reports are
   * taken at different times, so a difference counts only if it persists. Until then, a shard that
   * has just answered counts as unchecked. So does a silent shard that is not marked as down yet.
   */
  problems(tenantsOn: (id: ShardId) => readonly string[]): Problem[] {
    const { ops: { shards: { state } }, clock, leadingTerm } = this.#options;
    const nowMs = clock.monotonicMs();
    const lastingProblems = [...this.#findings.values()].filter(({ problem, sinceMs }) =>
      problem.code === "shard_backup_missing" || nowMs - sinceMs >= GRACE_MS
    ).map(({ problem }) => problem);
    const isDisputed = lastingProblems.some(({ code }) => code.startsWith("slots_"));
    const contactProblems = state.roster.shards.flatMap(({ id }) => {
      if (state.nodes[id]?.isDown) return [shardDown(state, id, tenantsOn(id))];
      if (id === state.self || leadingTerm() === 0) return [];
      const contact = leadingTerm() === this.#term ? this.#contacts.get(id) : undefined;
      const isChecked = contact?.report !== undefined && (contact.hasAgreed || isDisputed) &&
        !isSilent(contact, nowMs);
      return isChecked ? [] : [shardUnchecked(id)];
    });
    return [...contactProblems, ...lastingProblems];
  }
}

/** Whether a shard's next report is long overdue. A request for it may not have failed yet. */
function isSilent({ heardAtMs }: Contact, nowMs: number): boolean {
  return nowMs - heardAtMs >= REFRESH_MS + GRACE_MS;
}

/**
 * Notes a request that the shard's leader has not answered. Returns whether the shard is down. The
 * age of its last report is not enough, as it includes the time until it was asked again.
 */
function recordFailure(contact: Contact, nowMs: number): boolean {
  contact.failedAtMs ??= nowMs;
  return nowMs - contact.heardAtMs > GRACE_MS &&
    nowMs - contact.failedAtMs > GRACE_MS - ANSWER_TIMEOUT_MS;
}

/** A starting node may lead before it listens for clients. Use its last known ports until then. */
function withKnownPorts(nodes: ShardNodes, known: ShardNodes): ShardNodes {
  const members = nodes.members.map((member) => {
    if (!member.isLeader || member.clientPort !== undefined) return member;
    const knownMember = known.members.find(({ id }) => id === member.id);
    const { clientPort, clientTlsPort, announcement } = knownMember ?? {};
    return { ...member, clientPort, clientTlsPort, announcement };
  });
  return { ...nodes, members };
}
