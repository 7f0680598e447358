import type {
  ClusterAnswer,
  ClusterRequest,
  ClusterStatus,
  ClusterView,
  MemberView,
} from "../../commands/server/cluster_view.ts";
import { type Clock, sleep } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { isReplica } from "../../raft/membership.ts";
import type {
  Configuration,
  MembershipChange,
  NodeId,
  PeerStatus,
  RaftStatus,
  Refusal,
} from "../../raft/types.ts";
import type { Identity } from "../../storage/log/types.ts";
import type { RaftGroup } from "../group.ts";
import { Admissions } from "./admissions.ts";
import { missingVoters, noMajorityText } from "./reachable_majority.ts";
import { countKnownHolders } from "./log_holders.ts";
import type { Reply } from "../../resp/reply.ts";
import { writeAuditLine } from "../../base/audit_line.ts";

export interface ClusterOptions {
  /** Begins a verification on this leader, and returns its index. */
  readonly verify: () => number;
  readonly group: RaftGroup;
  readonly identity: Identity;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly isConnected: (id: NodeId) => boolean;
  /** Whether the connection to a member speaks TLS. */
  readonly isSecure: (id: NodeId) => boolean;
  /** The address that a connected member advertises. */
  readonly addressOf: (id: NodeId) => string | undefined;
  /** Whether a connected member has answered at its advertised address. */
  readonly isReached: (id: NodeId) => boolean;
  readonly ownAddress: () => string;
  /** Sends a request to the leader; rejects if that cannot be reached. */
  readonly ask: (
    leader: NodeId,
    address: string,
    request: ClusterRequest,
  ) => Promise<ClusterAnswer>;
  readonly snapshot: ClusterView["snapshot"];
  readonly copies: ClusterView["copies"];
  /** Adds the backup and the problems to a status. */
  readonly withHealth: (status: ClusterStatus) => ClusterStatus;
  /** Whether this node is a cluster of one without data. */
  readonly isUnused: () => boolean;
  /** Whether this node is a preferred leader. */
  readonly isPreferred?: boolean;
  /** Restarts this node, to join another cluster. */
  readonly join: ClusterView["join"];
  readonly resume?: ClusterView["resume"];
}

/** How long a request waits for a leader, and then for its commit. */
const REQUEST_TIMEOUT_MS = 10_000;
const RETRY_MS = 50;
/** How often a request on the leader checks whether it has taken effect. */
const POLL_MS = 5;
/** How long a request for the leader's address waits. Many clients time out after a second. */
const LEADER_WAIT_MS = 900;
/** How often the leader checks whether a learner can be promoted. */
const PROMOTE_CHECK_MS = 100;
/** A learner is promoted once it is at most this many entries behind. */
const PROMOTE_LAG_MAX = 64;
/** After this time, all messages that a machine sent before it failed have arrived. */
const IN_FLIGHT_MS_MAX = 2000;
/** How long the voters have to answer before a change of voters is refused. */
const ANSWER_WAIT_MS = 2000;
/** The initial members of a cluster have ids below this. Later ids are this plus a log index. */
export const JOINED_ID_BASE = 1000;

/**
 * Whether a member that has reached `index` is still before its own admission, and so has no data
 * yet.
 */
export function isLoading(id: NodeId, index: number): boolean {
  return index < id - JOINED_ID_BASE;
}

/**
 * Reports the cluster's membership as this node knows it, and carries out membership changes.
 *
 * Any node accepts a request (`request`), and forwards it to the leader. The leader also makes two
 * changes on its own (`tick`): it promotes a learner that has caught up, and it removes a member
 * that a new node at the same address has replaced. Unless it is forced, a requested removal or
 * promotion is refused if it would leave no reachable majority.
 */
export class Cluster implements ClusterView {
  readonly #options: ClusterOptions;
  /** Since when each member that is not connected has been missing. */
  readonly #absentSinceMs = new Map<NodeId, number>();
  /** The round of heartbeats at which a learner was found to have caught up. */
  #caughtUpLearner: Readonly<{ id: NodeId; term: number; round: number }> | undefined;
  readonly #admissions = new Admissions();

  constructor(options: ClusterOptions) {
    this.#options = options;
  }

  status(): ClusterStatus {
    const { group, identity } = this.#options;
    const status = group.raft.status();
    const { configuration } = status;
    const { voters, votersOutgoing, learners, addresses } = configuration;
    const roleOf = (id: NodeId) =>
      isReplica(configuration, id) ? "replica" : learners.includes(id) ? "learner" : "voter";
    const ids = [...new Set([...voters, ...votersOutgoing, ...learners])].sort((a, b) => a - b);
    const members = ids.map((id): MemberView => {
      const peer = status.peers.find((each) => each.id === id);
      return {
        id,
        address: addresses[id] ?? "",
        role: roleOf(id),
        isLeader: id === status.leader,
        isConnected: this.#isSelfOrConnected(id),
        isSecure: this.#options.isSecure(id),
        ...(peer === undefined ? {} : {
          match: peer.match,
          lag: status.lastIndex - peer.match,
          state: peer.isFed ? "fed" : peer.state,
        }),
        clientPort: group.clientPorts.get(id)?.port,
        clientTlsPort: group.clientPorts.get(id)?.tlsPort,
        announcement: group.clientPorts.get(id)?.announcement,
        knows: group.versions.newestVersionOf(id),
        ...group.versions.isHeldBy(id) && { holdsUpgrade: true },
        isDiskFull: id === identity.nodeId ? group.disk.isFull : group.disk.isShort(id),
      };
    });
    return this.#options.withHealth({
      clusterId: identity.clusterId,
      nodeId: identity.nodeId,
      role: learners.includes(identity.nodeId) ? roleOf(identity.nodeId) : status.role,
      term: status.term,
      leader: status.leader,
      commit: status.commit,
      applied: status.applied,
      lastIndex: status.lastIndex,
      snapshotIndex: group.snapshotIndex,
      digest: group.ops.applied.digest.toString(16).padStart(8, "0"),
      version: group.versions.applied,
      durability: group.durability,
      members,
    });
  }

  get isIsolated(): boolean {
    return this.#options.group.isIsolated;
  }

  waitForLeader(): Promise<void> | undefined {
    return this.#reachesLeader || this.isIsolated ? undefined : this.#waitForLeader();
  }

  get #reachesLeader(): boolean {
    const { leader } = this.#options.group.leadership;
    return leader !== 0 && this.#isSelfOrConnected(leader);
  }

  async #waitForLeader(): Promise<void> {
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + LEADER_WAIT_MS;
    while (!this.#reachesLeader && clock.monotonicMs() < deadlineMs) await sleep(clock, RETRY_MS);
  }

  snapshot(): ReturnType<ClusterView["snapshot"]> {
    return this.#options.snapshot();
  }

  get copies(): ClusterView["copies"] {
    return this.#options.copies;
  }

  async join(addresses: readonly string[]): ReturnType<ClusterView["join"]> {
    const { identity, isUnused, join } = this.#options;
    if (isUnused()) return await join(addresses);
    const error = `Already cluster member of ${identity.clusterId}: to join another cluster, ` +
      "start a node with an empty data directory and --join HOST:PEERPORT";
    return { ok: false, error };
  }

  resume(): string | undefined {
    return this.#options.resume?.();
  }

  async clearLostWrites(): Promise<Reply> {
    const { lostWrites } = this.#options.group;
    const count = lostWrites.all.length;
    return await lostWrites.clear() ?? count;
  }

  /** The number of other nodes that have synced the log up to `index`. May ask the leader. */
  async countHolders(index: number): Promise<number> {
    const { group } = this.#options;
    const { isLeader, leader } = group.leadership;
    const knownCount = countKnownHolders(group, index);
    const { configuration, durableCommit } = group.raft.status();
    const address = configuration.addresses[leader];
    // Ask only about entries that are committed on disks. A later leader may have replaced an entry
    // that is committed only in memory.
    if (isLeader || address === undefined || index > durableCommit) return knownCount;
    try {
      const answer = await this.#options.ask(leader, address, { kind: "holders", id: index });
      return answer.ok ? Math.max(knownCount, answer.id) : knownCount;
    } catch {
      return knownCount;
    }
  }

  /**
   * Runs a request on the leader, which may be this node. Retries for up to REQUEST_TIMEOUT_MS
   * while no leader is reachable, or while this node leads and refuses for a transient reason. A
   * failure has `isUnknown` set if the request may have taken effect.
   */
  async request(request: ClusterRequest): Promise<ClusterAnswer> {
    const { group, logger } = this.#options;
    const deadlineMs = group.monotonicMs() + REQUEST_TIMEOUT_MS;
    let answer: ClusterAnswer = { ok: false, error: "no leader" };
    let mayHaveRun = false;
    let askedCount = 0;
    const finalAnswer = (given: ClusterAnswer): ClusterAnswer => {
      if (given.ok) return given;
      // If the answer to a removal was lost and the node is not a member, the removal took effect.
      if (mayHaveRun && request.kind === "remove" && given.error === noMemberText(request.id)) {
        return { ok: true, id: request.id };
      }
      // Another node signals an unknown outcome by this text.
      return mayHaveRun || given.error === UNCONFIRMED ? { ...given, isUnknown: true } : given;
    };
    while (group.monotonicMs() < deadlineMs) {
      const { isLeader, leader } = group.leadership;
      if (isLeader) {
        answer = await this.#runAsLeader(request, deadlineMs);
        if (answer.ok) return answer;
        // Retry an unconfirmed removal, such as the leader's own: its successor knows the outcome.
        if (request.kind === "remove" && answer.error === UNCONFIRMED) mayHaveRun = true;
        else if (!TRANSIENT_REFUSALS.has(answer.error)) return finalAnswer(answer);
      } else if (leader !== 0 || this.#isRemoved) {
        const { addresses } = group.raft.status().configuration;
        // A removed node is not informed of the leader, so it asks any member.
        const members = Object.keys(addresses).map(Number);
        const to = leader === 0 ? members[askedCount++ % members.length] : leader;
        try {
          return finalAnswer(await this.#options.ask(to, addresses[to] ?? "", request));
        } catch (error) {
          logger.debug("leader not reached", { leader, reason: String(error) });
          mayHaveRun = true;
          answer = { ok: false, error: "the leader could not be reached" };
        }
      }
      await sleep(this.#options.clock, RETRY_MS);
    }
    return finalAnswer(answer);
  }

  get #isRemoved(): boolean {
    const { group, identity } = this.#options;
    const { addresses } = group.raft.status().configuration;
    return addresses[identity.nodeId] === undefined && Object.keys(addresses).length > 0;
  }

  /** Promotes learners, and removes replaced nodes. Returns the next deadline. */
  tick(nowMs: number): number {
    const { leadership, raft } = this.#options.group;
    if (!leadership.isLeader) return Infinity;
    this.#changeMembers(nowMs);
    const { configuration } = raft.status();
    const isJoining = configuration.learners.some((id) => !isReplica(configuration, id));
    return isJoining ? nowMs + PROMOTE_CHECK_MS : Infinity;
  }

  /** Starts at most one change: the removal of a replaced member, or a learner's promotion. */
  #changeMembers(nowMs: number): void {
    const { group, logger } = this.#options;
    const { configuration, peers, lastIndex } = group.raft.status();
    if (configuration.votersOutgoing.length > 0) return;
    if (this.#removeReplaced(configuration, peers, nowMs)) return;
    for (const id of configuration.learners) {
      if (isReplica(configuration, id)) continue;
      const peer = peers.find((each) => each.id === id);
      if (peer === undefined || !peer.active || peer.state !== "replicate") continue;
      if (lastIndex - peer.match > PROMOTE_LAG_MAX) continue;
      // First remove a lost voter that this learner replaces. With both as voters, the quorum could
      // grow without the cluster tolerating more failures.
      const promoted = { ...configuration, voters: [...configuration.voters, id] };
      if (this.#removeReplaced(promoted, peers, nowMs) || !this.#isSafeToPromote(id)) return;
      const { ok } = group.changeMembership({ kind: "promote", id });
      if (ok) logger.info("learner has caught up and becomes a voter", { node: id });
      break;
    }
    this.#caughtUpLearner = undefined;
  }

  /** Whether a majority of the future voters has answered since this learner caught up. */
  #isSafeToPromote(id: NodeId): boolean {
    const status = this.#options.group.raft.status();
    const { term, round } = status;
    if (this.#caughtUpLearner?.id !== id || this.#caughtUpLearner.term !== term) {
      this.#caughtUpLearner = { id, term, round };
    }
    return missingVoters(status, { kind: "promote", id }, this.#caughtUpLearner.round).length === 0;
  }

  /** Waits until the voters that a change needs answer a heartbeat. Returns an error on timeout. */
  async #checkMajority(change: MembershipChange): Promise<string | undefined> {
    const { group, clock } = this.#options;
    const { term, round, baseTimeoutMs } = group.raft.status();
    const deadlineMs = group.monotonicMs() + Math.max(ANSWER_WAIT_MS, 2 * baseTimeoutMs);
    for (;;) {
      const status = group.raft.status();
      if (!group.leadership.isLeader || status.term !== term) return REFUSAL_TEXTS.not_leader;
      const missing = missingVoters(status, change, round);
      if (missing.length === 0) return undefined;
      if (group.monotonicMs() >= deadlineMs) return noMajorityText(change, missing, status);
      await sleep(clock, POLL_MS);
    }
  }

  /**
   * Removes a member whose address now belongs to another member. Either a machine lost its data
   * and rejoined with a new ID, or a node repeated its join request and was given a second ID. In
   * both cases no node will ever answer for the unused ID. Returns true if a removal was started.
   */
  #removeReplaced(
    { voters, learners, addresses }: Configuration,
    peers: readonly PeerStatus[],
    nowMs: number,
  ): boolean {
    const { group, logger } = this.#options;
    const members = [...voters, ...learners];
    for (const id of members) {
      // Skip members that are connected, or whose address is unknown ("").
      if (this.#isSelfOrConnected(id) || addresses[id] === "") {
        this.#absentSinceMs.delete(id);
        continue;
      }
      const sinceMs = this.#absentSinceMs.get(id) ?? nowMs;
      this.#absentSinceMs.set(id, sinceMs);
      const isLearner = learners.includes(id);
      // A member with an older ID needs more proof, because it may be the lost node, seen over a
      // connection that is not closed yet.
      const isSuccessor = (other: NodeId) =>
        other > id
          ? this.#mayReplace(other)
          : isLearner && this.#isHeardAfter(sinceMs, other, peers);
      const successor = (isLearner ? members : voters).find((other) =>
        other !== id && addresses[other] === addresses[id] && isSuccessor(other)
      );
      if (successor === undefined || !group.changeMembership({ kind: "remove", id }).ok) continue;
      logger.info("replaced by a new node at its address", { node: id, successor });
      this.#audit("remove", id, addresses[id]);
      return true;
    }
    return false;
  }

  /**
   * Whether a member joined after the founding, and is reachable at its address. An address that is
   * unverified may only have been copied from another node's configuration.
   */
  #mayReplace(id: NodeId): boolean {
    const { identity, isConnected, isReached } = this.#options;
    return id > JOINED_ID_BASE && (id === identity.nodeId || (isConnected(id) && isReached(id)));
  }

  /** Whether another running member advertises this address. */
  #isAddressTaken(id: NodeId, address: string, { addresses }: Configuration): boolean {
    const { identity, addressOf, ownAddress } = this.#options;
    return Object.keys(addresses).map(Number).some((other) =>
      other !== id && (other === identity.nodeId ? ownAddress() : addressOf(other)) === address
    );
  }

  /** Writes an audit line for a membership change that a node at this address has caused. */
  #audit(change: string, target: NodeId, address: string): void {
    const fields = { user: "(node)", address, change, target };
    writeAuditLine(this.#options.logger, "info", "members changed", fields);
  }

  /** Whether this leader has heard from a member well after `sinceMs`. */
  #isHeardAfter(sinceMs: number, id: NodeId, peers: readonly PeerStatus[]): boolean {
    if (id === this.#options.identity.nodeId) return true;
    const peer = peers.find((each) => each.id === id);
    const hasLog = peer?.state === "replicate" || peer?.isFed === true;
    return hasLog && peer.heardMs > sinceMs + IN_FLIGHT_MS_MAX;
  }

  #isSelfOrConnected(id: NodeId): boolean {
    const { identity, isConnected } = this.#options;
    return id === identity.nodeId || isConnected(id);
  }

  /**
   * Runs a request on this leader. For a membership change: checks that the change is safe,
   * proposes it, and waits until it is applied and joint consensus has ended. Answers UNCONFIRMED
   * if the deadline passes or leadership is lost first.
   */
  async #runAsLeader(request: ClusterRequest, deadlineMs: number): Promise<ClusterAnswer> {
    const { group } = this.#options;
    if (request.kind === "verify") return { ok: true, id: this.#options.verify() };
    if ((request.kind === "remove" || request.kind === "promote") && !request.force) {
      const error = await this.#checkMajority(request);
      if (error !== undefined) return { ok: false, error };
    }
    const status = group.raft.status();
    if (request.kind === "holders") {
      // Here the request's `id` is a log index, and the answer's is a count of nodes. The count
      // excludes the asking node, which has applied the entry, and includes this leader, but only
      // if the leader has synced the entry.
      const unsyncedLeader = status.persistedIndex < request.id ? 1 : 0;
      return { ok: true, id: Math.max(0, countKnownHolders(group, request.id) - unsyncedLeader) };
    }
    if (request.kind === "prefer") {
      const error = this.#transferRefusal(request.id, status);
      if (error !== undefined) return { ok: false, error };
    }
    if (request.kind === "transfer" || request.kind === "prefer") {
      return await this.#transfer(request.id, deadlineMs);
    }
    if (request.kind === "set_address") {
      const { id, address } = request;
      if (this.#isAddressTaken(id, address, status.configuration)) {
        return { ok: false, error: ADDRESS_TAKEN };
      }
      if (!this.#isAtAddress(id, address)) return { ok: false, error: NOT_CONNECTED };
    }
    const earlierJoin = this.#admissions.find(request, status);
    // Derive the ID from the index of the entry that admits the node, so that IDs are unique.
    const id = request.kind === "join"
      ? earlierJoin?.id ?? JOINED_ID_BASE + status.lastIndex + 1
      : request.id;
    const isForReplica = request.kind === "join" && request.replica === true;
    const change: MembershipChange = request.kind === "join" || request.kind === "add"
      ? { kind: isForReplica ? "add_replica" : "add_learner", id, address: request.address }
      : request;
    const proposed = earlierJoin ?? group.changeMembership(change);
    if (!proposed.ok) {
      return { ok: false, error: refusalText(proposed.reason, request, status.configuration) };
    }
    if (earlierJoin === undefined) this.#admissions.record(request, { ...proposed, id }, status);
    if (earlierJoin === undefined && (request.kind === "join" || request.kind === "set_address")) {
      this.#audit(change.kind, id, request.address);
    }
    while (group.monotonicMs() < deadlineMs) {
      const { applied, configuration, configurationIndex } = group.raft.status();
      // Check the configuration itself, because a new leader may have replaced the proposed entry.
      // The end of joint consensus must be committed too, because the old voters are needed until
      // then.
      const isOver = applied >= Math.max(proposed.index, configurationIndex) &&
        configuration.votersOutgoing.length === 0;
      if (isOver && isInEffect(change, configuration)) return { ok: true, id };
      if (!group.leadership.isLeader) break;
      await sleep(this.#options.clock, POLL_MS);
    }
    return { ok: false, error: UNCONFIRMED };
  }

  /**
   * Whether a node is still at this address. A delayed request may come from a node that has since
   * lost its data, and rejoined with another ID.
   */
  #isAtAddress(id: NodeId, address: string): boolean {
    const { identity, addressOf } = this.#options;
    return id === identity.nodeId || addressOf(id) === address;
  }

  /** Why this leader refuses to transfer leadership to a preferred node. */
  #transferRefusal(id: NodeId, { peers, lastIndex }: RaftStatus): string | undefined {
    if (this.#options.isPreferred) return "the leader is preferred too";
    const peer = peers.find((each) => each.id === id);
    const isCaughtUp = peer?.active && peer.state === "replicate" &&
      lastIndex - peer.match <= PROMOTE_LAG_MAX;
    if (!isCaughtUp) return "it has not caught up";
    return this.#options.group.disk.isShort(id) ? "its disk is full" : undefined;
  }

  /**
   * Transfers leadership, and waits until another node leads. If `to` is 0, Raft picks the node.
   */
  async #transfer(to: NodeId, deadlineMs: number): Promise<ClusterAnswer> {
    const { group, identity } = this.#options;
    if (to === identity.nodeId) return { ok: true, id: to };
    const refusal = group.transferLeader(to);
    if (refusal !== undefined) {
      const { configuration } = group.raft.status();
      const error = refusalText(refusal, { kind: "transfer", id: to }, configuration);
      return { ok: false, error };
    }
    let target = to;
    let endIndex = Infinity;
    while (group.monotonicMs() < deadlineMs) {
      const { role, leader, transferTarget, peers, lastIndex, baseTimeoutMs } = group.raft.status();
      if (leader !== 0 && leader !== identity.nodeId) return { ok: true, id: leader };
      // A target with the whole log is told to campaign, and may win after the leader has given up.
      target ||= transferTarget;
      if (transferTarget !== 0) endIndex = lastIndex;
      const isToldToCampaign = peers.some(({ id, match }) => id === target && match >= endIndex);
      const isGivenUp = role === "leader" && transferTarget === 0;
      if (isGivenUp && isToldToCampaign) {
        const waitMs = Math.max(ANSWER_WAIT_MS, 2 * baseTimeoutMs);
        deadlineMs = Math.min(deadlineMs, group.monotonicMs() + waitMs);
      } else if (isGivenUp) {
        return {
          ok: false,
          error: "the transfer was aborted: the target did not catch up in time",
        };
      }
      await sleep(this.#options.clock, POLL_MS);
    }
    return { ok: false, error: UNCONFIRMED };
  }
}

function isInEffect(change: MembershipChange, configuration: Configuration): boolean {
  const { voters, addresses } = configuration;
  if (change.kind === "remove") return addresses[change.id] === undefined;
  if (change.kind === "promote") return voters.includes(change.id);
  return addresses[change.id] === change.address;
}

const ADDRESS_TAKEN = "another member has that address: give each node its own in --advertise";
const NOT_CONNECTED = "the leader has not reached it at that address yet";
/** Nodes compare this text with the answers of other releases, so it must not change. */
export const UNCONFIRMED = "not confirmed in time: it may still take effect";
const REFUSAL_TEXTS: Record<Refusal, string> = {
  not_leader: "not the leader",
  transferring: "leadership is being transferred",
  window_full: "too many writes are waiting",
  change_pending: "another membership change is in progress",
  no_own_term_commit: "the leader was just elected",
  invalid: "the members do not allow this change",
};
/** The transient refusals, after which `request` tries again. */
const TRANSIENT_REFUSALS = new Set([
  REFUSAL_TEXTS.not_leader,
  REFUSAL_TEXTS.transferring,
  REFUSAL_TEXTS.change_pending,
  REFUSAL_TEXTS.no_own_term_commit,
  NOT_CONNECTED,
  ADDRESS_TAKEN,
]);

/** Nodes compare this text with the answers of other releases, so it must not change. */
function noMemberText(id: NodeId): string {
  return `node ${id} is no member`;
}

function refusalText(
  reason: Refusal,
  request: ClusterRequest,
  configuration: Configuration,
): string {
  const { voters, addresses } = configuration;
  if (reason !== "invalid" || !("id" in request)) return REFUSAL_TEXTS[reason];
  const { kind, id } = request;
  const isMember = addresses[id] !== undefined;
  if (kind === "add") return isMember ? `node ${id} is a member already` : REFUSAL_TEXTS.invalid;
  if (kind === "transfer" && id === 0) return "there is no other voter to lead";
  if (!isMember) return noMemberText(id);
  if (kind === "transfer") return `node ${id} is not a voter`;
  if (isReplica(configuration, id)) return `node ${id} is a replica: it never votes`;
  if (kind === "promote") return `node ${id} is a voter already`;
  return voters.length === 1 ? "the last voter cannot be removed" : REFUSAL_TEXTS.invalid;
}
