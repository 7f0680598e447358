import type { Deadlines } from "../../base/deadlines.ts";
import type { Logger } from "../../base/log.ts";
import { BACKGROUND_CHECK_MS, PROMPT_CHECK_MS } from "../../constants.ts";
import type { NodeId, PeerStatus, RaftCore, RaftStatus } from "../../raft/types.ts";
import { type DiskState, isShort, type LocalDisk } from "./disk_guard.ts";
import { ClusterFreeSpace } from "./free_space.ts";
import type { PeerLink } from "../peer_link.ts";

/** The bit of a node's report that says that its disk is nearly full. */
const IS_SHORT = 1;
/** The bit of a leader's report that says that the cluster accepts no more data. */
const REFUSES_DATA = 2;
/** A report is the sum of these two bits and the free space (free_space.ts) times this factor. */
const FREE_SPACE_FACTOR = 4;

/**
 * An unchanged report is repeated after this time if the log has grown, because peers subtract the
 * log's growth from the last report.
 */
const REPEAT_MS = 1000;
/** A disk stays marked full for this long after space returns. */
const SHORT_MS_MIN = 1000;
/** A leader whose disk stays full for this long transfers leadership to a voter with space. */
const HANDOVER_MS = 500;
/** The time between two attempts at that transfer. */
const HANDOVER_RETRY_MS = 2000;

export interface DiskSpaceOptions {
  readonly raft: RaftCore;
  readonly link: PeerLink;
  readonly deadlines: Pick<Deadlines, "runAllSoon">;
  readonly logger: Logger;
  readonly localDisk: LocalDisk;
  /** Whether the last append to the log failed for lack of space. */
  readonly isLogFull: () => boolean;
  readonly transferLeader: (to: NodeId) => void;
}

/**
 * Answers all questions about disk space, of this node and of the cluster.
 *
 * Tracks which nodes have free disk space, from their reports. A leader with a full disk transfers
 * leadership to a voter with free space, and keeps leading if there is none. The cluster accepts
 * data while a majority of voters can write it.
 */
export class DiskSpace {
  readonly #options: DiskSpaceOptions;
  readonly #freeSpace: ClusterFreeSpace;
  /** The number of voters at the last tick. */
  votersCount = 1;
  /** The connected nodes, with the two flag bits of their last report; undefined: none yet. */
  readonly #flagsByNode = new Map<NodeId, number | undefined>();
  /** The flag bits of this node's report. */
  #ownFlags = 0;
  #leader: NodeId = 0;
  /** When this node's disk was last seen nearly full. */
  #lastShortMs = -Infinity;
  #reportedMs = -Infinity;
  #reportedAtBytes = -1;
  /** When to ask another voter to lead, on the monotonic clock; Infinity while there is space. */
  #handOverAtMs = Infinity;
  #wasLogFull = false;
  #tickedMs = Infinity;

  constructor(options: DiskSpaceOptions) {
    this.#options = options;
    this.#freeSpace = new ClusterFreeSpace(options.localDisk);
  }

  /** The state of this node's disk. */
  get state(): DiskState {
    return this.#options.localDisk.state;
  }

  /** Whether this node cannot write its log, and so can apply nothing new. */
  get isLogFull(): boolean {
    return this.#options.isLogFull();
  }

  /** Whether this node's disk has no space for more data. */
  get isFull(): boolean {
    return this.isLogFull || isShort(this.state);
  }

  /** Whether the cluster has space for commands of this size that are not in the log yet. */
  hasSpaceFor(bytes: number): boolean {
    return this.#freeSpace.hasSpaceFor(bytes);
  }

  /** Asks this node to shrink its files soon, because a command waits for space. */
  requestShrink(): void {
    this.#options.localDisk.requestShrink();
  }

  /** Whether the cluster has free space for more data, as far as this node knows. */
  get acceptsData(): boolean {
    return ((this.#flagsByNode.get(this.#leader) ?? this.#ownFlags) & REFUSES_DATA) === 0;
  }

  /** Whether another node has reported that its disk is nearly full. */
  isShort(node: NodeId): boolean {
    return ((this.#flagsByNode.get(node) ?? 0) & IS_SHORT) !== 0;
  }

  connected(node: NodeId): void {
    this.#flagsByNode.set(node, undefined);
    this.#options.link.reportSpace(node, this.#report);
  }

  disconnected(node: NodeId): void {
    this.#flagsByNode.delete(node);
    this.#freeSpace.disconnected(node);
  }

  receiveReport(from: NodeId, report: number): void {
    if (!this.#flagsByNode.has(from)) return;
    // Health reports and the leader's decision depend on these flags.
    const flags = report % FREE_SPACE_FACTOR;
    if (this.#flagsByNode.get(from) !== flags) this.#options.deadlines.runAllSoon();
    this.#flagsByNode.set(from, flags);
    this.#freeSpace.receiveReport(from, Math.floor(report / FREE_SPACE_FACTOR));
  }

  /** Call before admitting a request, because an idle node checks its disk only once a second. */
  refresh(nowMs: number): void {
    if (nowMs - this.#tickedMs > BACKGROUND_CHECK_MS) this.tick(nowMs);
  }

  /** Checks the disks, and acts on what it finds. Returns when to check again. */
  tick(nowMs: number): number {
    const { raft, localDisk } = this.#options;
    this.#tickedMs = nowMs;
    localDisk.tick(nowMs);
    const status = raft.status();
    this.#exchangeReports(status, nowMs);
    this.#handOverWhenFull(status.role === "leader", nowMs);
    if (this.isLogFull !== this.#wasLogFull) this.#logFullnessChange();
    if (this.state === "ample" && this.#ownFlags === 0 && !this.isLogFull) return Infinity;
    return nowMs + (this.state === "crowded" ? PROMPT_CHECK_MS : BACKGROUND_CHECK_MS);
  }

  #logFullnessChange(): void {
    const { logger } = this.#options;
    this.#wasLogFull = this.isLogFull;
    if (this.isLogFull) logger.error("disk full: log.db cannot be written");
    else logger.info("log.db can be written again");
  }

  #handOverWhenFull(isLeader: boolean, nowMs: number): void {
    if (!isLeader || !this.isFull) {
      this.#handOverAtMs = Infinity;
    } else if (this.#handOverAtMs === Infinity) {
      this.#handOverAtMs = nowMs + HANDOVER_MS;
    } else if (nowMs >= this.#handOverAtMs) {
      this.#handOverAtMs = nowMs + HANDOVER_RETRY_MS;
      const target = this.transferTarget();
      if (target === undefined) return;
      this.#options.logger.warn("disk full: another node is asked to lead", { node: target });
      this.#options.transferLeader(target);
    }
  }

  /**
   * Recomputes this node's report, and sends it if it has changed or is old. A leader refuses data
   * if no majority of the voters has space, or if it is full itself and no voter can take over.
   */
  #exchangeReports(status: RaftStatus, nowMs: number): void {
    const { link } = this.#options;
    const { id, leader, configuration, peers } = status;
    this.#leader = leader;
    this.votersCount = configuration.voters.length;
    this.#freeSpace.tick(status, (node) => this.#flagsByNode.has(node));
    if (isShort(this.state)) this.#lastShortMs = nowMs;
    const previousFlags = this.#ownFlags;
    this.#ownFlags = nowMs - this.#lastShortMs < SHORT_MS_MIN ? IS_SHORT : 0;
    if (leader === id) {
      const { voters } = configuration;
      const isFull = this.#ownFlags !== 0;
      const fullVoters = voters.filter((voter) => voter === id ? isFull : this.isShort(voter));
      const hasMajorityWithSpace = (voters.length - fullVoters.length) * 2 > voters.length;
      const mustLeadWhileFull = isFull && this.#bestWithFreeSpace(peers, voters) === undefined;
      if (!hasMajorityWithSpace || mustLeadWhileFull) this.#ownFlags |= REFUSES_DATA;
    }
    if (this.#ownFlags !== previousFlags) this.#options.deadlines.runAllSoon();
    const hasChanged = this.#ownFlags !== previousFlags || this.#freeSpace.hasChanged;
    const { loggedBytes } = this.#options.localDisk;
    const isOld = nowMs - this.#reportedMs >= REPEAT_MS && loggedBytes !== this.#reportedAtBytes;
    if (!hasChanged && !isOld) return;
    this.#reportedAtBytes = loggedBytes;
    this.#reportedMs = nowMs;
    this.#freeSpace.markReported();
    for (const node of this.#flagsByNode.keys()) link.reportSpace(node, this.#report);
  }

  get #report(): number {
    return this.#ownFlags + this.#freeSpace.units * FREE_SPACE_FACTOR;
  }

  /** The voter that should lead in place of this node, whose disk is full; undefined: none. */
  transferTarget(): NodeId | undefined {
    const { configuration: { voters }, peers } = this.#options.raft.status();
    return this.#bestWithFreeSpace(peers, voters);
  }

  /** The voter with the longest log among those that have reported free space. */
  #bestWithFreeSpace(peers: readonly PeerStatus[], voters: readonly NodeId[]): NodeId | undefined {
    let best: PeerStatus | undefined;
    for (const peer of peers) {
      const report = this.#flagsByNode.get(peer.id);
      if (report === undefined || (report & IS_SHORT) !== 0) continue;
      if (!peer.active || !voters.includes(peer.id)) continue;
      if (best === undefined || peer.match > best.match) best = peer;
    }
    return best?.id;
  }
}
