import type { Buffer } from "node:buffer";
import type { Deadlines } from "../../base/deadlines.ts";
import type { Logger } from "../../base/log.ts";
import { BACKGROUND_CHECK_MS, PROMPT_CHECK_MS } from "../../constants.ts";
import { isReplica } from "../../raft/membership.ts";
import { decodeMessage, encodeMessage } from "../../raft/message.ts";
import type { AppendRequest, NodeId } from "../../raft/types.ts";
import { DecodeError } from "../../raft/wire.ts";
import { hostPort } from "../../runtime/addresses.ts";
import type { RaftGroup } from "../../server/group.ts";
import type { RaftLog } from "../../storage/log/raft_log.ts";
import { splitAddress } from "../../transport/address.ts";
import { FRAME } from "../../transport/frame.ts";
import type { Peers } from "../../transport/peers.ts";
import type { Snapshots } from "../snapshot_transfer/snapshots.ts";
import type { Forks } from "./forks.ts";
import { encodeNumbers, NUMBER_BYTES } from "./link.ts";
import type { PeerRouter } from "./router.ts";

type Group = Pick<
  RaftGroup,
  "clientPorts" | "durableIndex" | "leadership" | "monotonicMs" | "raft" | "scheduleTurn"
>;

/** The limit on the size of the entries in one answer of a feeder. */
const ANSWER_BYTES_MAX = 1024 * 1024;
/** How long a feeder delays an answer while it has no new entries. */
const ANSWER_DELAY_MS = 500;
/** How often a fed replica reports its progress to the leader. */
const REPORT_MS = 500;
/** How long the leader sends no entries to a replica after such a report. */
const FED_MS = 2000;
/**
 * A replica gives up a feeder that is silent or lags for this long. After its start, a replica also
 * searches for its feeder for this long before it falls back to the leader.
 */
const FEEDER_TIMEOUT_MS = 5000;
/** How long a replica uses the leader after it has given up its feeder. */
const FALLBACK_MS = 10_000;

export interface FeedOptions {
  /** The address of the node that feeds this one; "": the leader does. */
  readonly from: string;
  readonly log: Pick<RaftLog, "term" | "entries" | "snapshot">;
  readonly snapshots: Pick<
    Snapshots,
    "catchUps" | "feed" | "holds" | "isSendingTo" | "isReceiving" | "isInstalling"
  >;
  readonly forks: Pick<Forks, "isDisputed">;
  readonly peers: () => Peers;
  readonly deadlines: Pick<Deadlines, "add" | "noteActivity">;
  readonly logger: Logger;
}

/**
 * Chained replication: a replica gets committed entries from another node, its feeder, so that it
 * costs the leader only heartbeats. The replica asks for the entries after its commit index, and
 * reports its progress to the leader. It gets a snapshot if the feeder has purged those entries. It
 * falls back to the leader when the feeder is unreachable or lags.
 */
export class Feed {
  readonly #options: FeedOptions;
  /** As a feeder: the replicas that wait for the entries after an index, and since when. */
  readonly #waitingReplicas = new Map<NodeId, Readonly<{ after: number; sinceMs: number }>>();
  /** The node that feeds this one now; 0: the leader. */
  #feeder: NodeId = 0;
  /** When the feeder was last heard from. */
  #heardMs = 0;
  /** The feeder is not used before this time. 0 if it was never given up. */
  #fallbackUntilMs = 0;
  /** The leader that received the last progress report, and when. */
  #lastReport: { readonly to: NodeId; readonly atMs: number } = { to: 0, atMs: -Infinity };
  /** An index that the leader has applied, and when the leader reported it. */
  #leaderProgress = { index: 0, atMs: 0 };
  /** The commit index in the feeder's last answer. */
  #feederIndex = 0;
  /** When this node began to look for its feeder. */
  #searchStartMs: number | undefined;
  /** The commit index at the last request. */
  #commitAtLastRequest = 0;
  /** Whether the next request is waiting until this node has written the received entries. */
  #isRequestPending = false;

  constructor(options: FeedOptions) {
    this.#options = options;
  }

  /** Does what is due. Returns the next deadline, on the monotonic clock. */
  #tick(nowMs: number, group: Group): number {
    if (this.#waitingReplicas.size === 0 && this.#options.from === "") return Infinity;
    for (const [id, { after, sinceMs }] of this.#waitingReplicas) {
      // There is nothing to send if no entry is new, or while the replica receives a snapshot.
      const isIdle = group.durableIndex <= after ||
        (this.#hasPurged(after) && this.#options.snapshots.isSendingTo(id));
      if (isIdle && nowMs - sinceMs < ANSWER_DELAY_MS) continue;
      this.#waitingReplicas.delete(id);
      if (!this.#hasPurged(after)) this.#answer(id, after, group);
      else this.#answerPurged(id, after, nowMs, group);
    }
    if (this.#options.from !== "") this.#chooseSource(nowMs, group);
    return nowMs + (this.#isRequestPending ? PROMPT_CHECK_MS : BACKGROUND_CHECK_MS);
  }

  /** Begins to exchange frames, for a group that has started. */
  attach(router: PeerRouter, group: Group): void {
    const { deadlines } = this.#options;
    deadlines.add((nowMs) => this.#tick(nowMs, group), PROMPT_CHECK_MS);
    // A digest begins with the applied index that it belongs to.
    router.onFrame(FRAME.digest, (from, payload) => {
      if (from !== group.leadership.leader) return;
      this.#recordLeaderProgress(payload.readDoubleBE(0), group.monotonicMs(), group);
    });
    router.onFrame(FRAME.fed, (from, payload) => {
      const index = payload.readDoubleBE(0);
      const forMs = payload.readDoubleBE(NUMBER_BYTES);
      group.raft.reportFed(from, index, Math.min(forMs, FED_MS));
    });
    router.onFrame(FRAME.feed, (from, payload) => {
      this.#receive(from, payload, group.monotonicMs(), group);
      deadlines.noteActivity();
      group.scheduleTurn();
    });
    router.watch({
      // Report immediately, so that the leader sends nothing while the feeder is being searched.
      connected: ({ nodeId }) => {
        if (this.#isSearching(group.monotonicMs(), group)) this.#report(nodeId, FED_MS, group);
      },
      disconnected: () => {},
      transferring: (node) => {
        if (node === this.#feeder) this.#heardMs = group.monotonicMs();
      },
    });
  }

  /** Handles a request, or the response to this node's request. */
  #receive(from: NodeId, payload: Buffer, nowMs: number, group: Group): void {
    const { snapshots, forks } = this.#options;
    // A request is a single number: the index after which the replica needs entries.
    if (payload.length === NUMBER_BYTES) {
      const after = payload.readDoubleBE(0);
      this.#waitingReplicas.set(from, { after, sinceMs: nowMs });
      snapshots.catchUps.recordProgress(from, after, nowMs);
      return;
    }
    if (from !== this.#feeder || forks.isDisputed(from)) return;
    try {
      const message = decodeMessage(new Uint8Array(payload));
      this.#heardMs = nowMs;
      if (message.type === "append" && message.commit > 0) {
        this.#feederIndex = message.commit;
        group.raft.learn(message);
      } else if (message.type === "install_snapshot" && snapshots.holds(message.snapshot)) {
        group.raft.learn(message);
      } else return this.#fallBackToLeader(nowMs);
      this.#requestEntries(group);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#fallBackToLeader(nowMs);
    }
  }

  /**
   * Notes an index that the leader has applied. The previous index is kept until this node or its
   * feeder has reached it, so that the age of `#leaderProgress` measures their lag.
   */
  #recordLeaderProgress(index: number, nowMs: number, group: Group): void {
    const { commit } = group.raft.status();
    if (Math.max(commit, this.#feederIndex) < this.#leaderProgress.index) return;
    this.#leaderProgress = { index, atMs: nowMs };
  }

  #hasPurged(after: number): boolean {
    return after < this.#options.log.snapshot.index;
  }

  /** Sends a replica the committed entries that follow the index `after`. */
  #answer(to: NodeId, after: number, { raft, durableIndex: index }: Group): void {
    const { log } = this.#options;
    const prevTerm = log.term(after);
    const entries = after < index ? log.entries(after + 1, index + 1, ANSWER_BYTES_MAX) : [];
    // The replica may be ahead of this node for a moment. That is not a failure.
    const canFeed = after >= index || (prevTerm !== undefined && entries !== undefined);
    const { id: from, term } = raft.status();
    this.#sendEntries(to, canFeed ? index : 0, {
      from,
      term,
      prevIndex: after,
      prevTerm: prevTerm ?? 0,
      entries: canFeed ? entries ?? [] : [],
    });
  }

  /** Answers a node that needs purged entries. */
  #answerPurged(to: NodeId, after: number, nowMs: number, { raft, durableIndex }: Group): void {
    const { peers, snapshots } = this.#options;
    const { id: from, term } = raft.status();
    const snapshot = snapshots.feed(to, after, nowMs);
    if (typeof snapshot === "object") {
      const message = encodeMessage({ type: "install_snapshot", from, to, term, snapshot });
      peers().send(to, FRAME.feed, message);
      return;
    }
    // Without entries, the answer shows that this node is alive, and its commit index.
    const commit = snapshot === "failed" ? 0 : durableIndex;
    this.#sendEntries(to, commit, { from, term, prevIndex: after, prevTerm: 0, entries: [] });
  }

  /** Sends an answer to a replica. A `commit` of 0 means that this node cannot feed the replica. */
  #sendEntries(
    to: NodeId,
    commit: number,
    entries: Omit<AppendRequest, "type" | "to" | "commit" | "round">,
  ): void {
    const message = encodeMessage({ type: "append", to, ...entries, commit, round: 0 });
    this.#options.peers().send(to, FRAME.feed, message);
  }

  /**
   * As a replica: chooses between the feeder and the leader, and reports progress to the leader.
   */
  #chooseSource(nowMs: number, group: Group): void {
    const { logger, snapshots } = this.#options;
    const { configuration, id, commit, leader } = group.raft.status();
    this.#searchStartMs ??= nowMs;
    if (this.#isRequestPending) {
      this.#heardMs = nowMs;
      this.#requestEntries(group);
    }
    const isBehind = Math.max(commit, this.#feederIndex) < this.#leaderProgress.index &&
      nowMs - this.#leaderProgress.atMs > FEEDER_TIMEOUT_MS;
    if (this.#feeder !== 0 && (isBehind || nowMs - this.#heardMs > FEEDER_TIMEOUT_MS)) {
      this.#fallBackToLeader(nowMs);
    }
    // Let the leader finish a snapshot that it has begun to send.
    const isReceivingFromLeader = this.#feeder === 0 && snapshots.isReceiving;
    const wantsFeeder = isReplica(configuration, id) && nowMs >= this.#fallbackUntilMs &&
      !isReceivingFromLeader;
    const feeder = wantsFeeder ? this.#findFeeder(group) : 0;
    if (feeder !== this.#feeder) {
      this.#feeder = feeder;
      this.#feederIndex = 0;
      this.#isRequestPending = feeder !== 0;
      this.#heardMs = nowMs;
      logger.info(feeder === 0 ? "fed by the leader" : "fed by another node", { node: feeder });
      if (feeder === 0) this.#report(leader, /* forMs */ 0, group);
      this.#lastReport = { to: 0, atMs: -Infinity };
    }
    if (feeder === 0 && !this.#isSearching(nowMs, group)) return;
    if (this.#lastReport.to === leader && nowMs - this.#lastReport.atMs < REPORT_MS) return;
    this.#lastReport = { to: leader, atMs: nowMs };
    this.#report(leader, FED_MS, group);
  }

  /** Whether this node has just started, and has not met its feeder yet. */
  #isSearching(nowMs: number, { raft }: Group): boolean {
    const { configuration, id } = raft.status();
    return this.#options.from !== "" && this.#feeder === 0 && this.#fallbackUntilMs === 0 &&
      nowMs - (this.#searchStartMs ?? nowMs) < FEEDER_TIMEOUT_MS && isReplica(configuration, id);
  }

  /** Tells another node, which may be the leader, that this node needs no entries for `forMs`. */
  #report(to: NodeId, forMs: number, { raft }: Group): void {
    const { commit, persistedIndex } = raft.status();
    const args = encodeNumbers(Math.min(commit, persistedIndex), forMs);
    this.#options.peers().send(to, FRAME.fed, args, "urgent");
  }

  /**
   * Returns the connected node at the configured feeder address, which may name its peer port or
   * its client port. Returns 0 if there is none, if that node is the leader, or if it may have
   * entries that the cluster has lost.
   */
  #findFeeder({ clientPorts, leadership }: Group): NodeId {
    const { from: feederAddress, forks, peers } = this.#options;
    const found = peers().connectedPeers().find(({ nodeId, address }) => {
      if (nodeId === leadership.leader || forks.isDisputed(nodeId)) return false;
      const port = clientPorts.get(nodeId)?.port;
      return address === feederAddress ||
        (port !== undefined && hostPort(splitAddress(address).host, port) === feederAddress);
    });
    return found?.nodeId ?? 0;
  }

  /**
   * Asks the feeder for more entries. For backpressure, the request is delayed while a snapshot is
   * installed, and until this node has written all entries except those of the last answer.
   */
  #requestEntries(group: Group): void {
    const { commit, persistedIndex } = group.raft.status();
    this.#isRequestPending = this.#options.snapshots.isInstalling ||
      persistedIndex < this.#commitAtLastRequest;
    if (this.#isRequestPending) return;
    this.#commitAtLastRequest = commit;
    this.#options.peers().send(this.#feeder, FRAME.feed, encodeNumbers(commit));
  }

  /** Makes this replica fall back to the leader for FALLBACK_MS. */
  #fallBackToLeader(nowMs: number): void {
    this.#fallbackUntilMs = nowMs + FALLBACK_MS;
  }
}
