import { assert } from "../base/assert.ts";
import type { Leadership } from "./leadership.ts";
import { RaftLog } from "./log.ts";
import { decodeConfiguration } from "./membership.ts";
import { newRecovery, type Recovery } from "./recovery.ts";
import type {
  Configuration,
  Entry,
  Forgotten,
  Message,
  NodeId,
  RaftOptions,
  ReadState,
  Role,
  ShortLease,
  SnapshotMeta,
} from "./types.ts";

/** The minimum election timeout in round trips, so that one lost packet causes no election. */
const ROUND_TRIPS_PER_TIMEOUT = 3;
/**
 * After the connection to the leader closes, the voters campaign one after another. This is the gap
 * between two voters, as a fraction of the heartbeat interval.
 */
const STAGGER_HEARTBEATS = 0.25;
/** The size of each read when the log is scanned for configuration entries at startup. */
const SCAN_BYTES = 1024 * 1024;
/** The length limit of each outgoing message queue while a snapshot is being installed. */
const WAITING_ANSWERS_MAX = 1024;

interface ConfigurationAt {
  readonly index: number;
  readonly configuration: Configuration;
}

/** A received snapshot that the caller has not installed yet. */
export interface Install {
  readonly meta: SnapshotMeta;
  readonly from: NodeId;
  /** Whether a Ready has already passed the snapshot to the caller. */
  isHandedOut: boolean;
}

/** The whole state of one node, shared by the functions of all roles. Private to this folder. */
export class RaftState {
  readonly id: NodeId;
  readonly options: RaftOptions;
  readonly log: RaftLog;

  term: number;
  votedFor: NodeId;
  role: Role = "follower";
  /** The leader's id, 0 when unknown. */
  leader: NodeId = 0;

  /** The clock at the last tick. */
  nowMs = 0;
  /** Whether `tick` has been called, so that `nowMs` is valid. */
  hasTicked = false;
  /** When the election timer started. */
  timerStartMs = 0;
  /** The random part of the election timeout, in [0, 1); see `timeoutMs`. */
  #jitter = 0;
  /** The election timeout after the connection to the leader has closed; otherwise Infinity. */
  #lostTimeoutMs = Infinity;
  /** Whether the connection to the leader has closed since the timer was started. */
  #isLeaderLost = false;
  /** For how long after `contactMs` the leader's lease may last, and votes are refused. */
  #voteRefusalMs: number;
  /** The latest promise of a leader to keep its lease short, which allows an earlier election. */
  shortLease: ShortLease = { term: 0, timeoutMs: 0 };
  /** When a leader was last heard from. */
  contactMs = -Infinity;
  /** Whether a leader was heard from since the last tick. The next tick sets `contactMs`. */
  heardSinceTick = false;
  /** Set during the first election timeout after a restart, in which vote requests are ignored. */
  isJustRestarted: boolean;
  firstTickMs = 0;

  /** How long the other voters take to answer: the round trip, their fsync and scheduling delay. */
  delayMs = 0;
  /** The round trip to the farthest voter. */
  farthestMs = 0;

  /** The votes or pre-votes of the current election. */
  readonly votes = new Map<NodeId, boolean>();
  /** The voters in `votes` that may have lost unsynced entries. */
  readonly forgetfulVoters = new Set<NodeId>();
  /**
   * When this candidate began to wait for the remaining voters, because all voters of its majority
   * were `forgetfulVoters` (recovery.ts). Undefined while it does not wait.
   */
  waitingSinceMs: number | undefined;
  /** For each voter, when its refusal of a pre-vote first reset `waitingSinceMs`. */
  readonly refusedSinceMs = new Map<NodeId, number>();
  /** When this candidate last had a majority that consisted only of `forgetfulVoters`. */
  majorityMs = -Infinity;
  /** Set while this node may have lost unsynced entries. */
  recovery: Recovery | undefined;
  /** When this candidate last sent its vote requests. */
  votesAskedMs = 0;
  /** Whether the old leader asked this node to start the election (leadership transfer). */
  isTransfer = false;
  /** The last configuration at or below the commit index, and all later ones. */
  configurations: ConfigurationAt[];
  /** Set only on the leader. */
  leading: Leadership | undefined;

  /** Messages to send immediately. */
  messages: Message[] = [];
  /** Messages to send once the pending term, vote and entries are durable. */
  messagesAfterPersist: Message[] = [];
  /** On the leader: whether a new commit index waits for the next append or heartbeat. */
  holdsCommitNotice = false;
  /** Whether entries that this node has not synced may count towards a commit. */
  countsUnsynced = false;
  /** Whether the entries appended since the last Ready must be written without delay. */
  mustSync = false;
  /** On a follower: whether the last append that asked for a receipt allowed a delayed fsync. */
  leaderAllowsDelay = true;
  /**
   * On a follower: the term and index of its last successful append response, and the last
   * ReadIndex round that it has answered.
   */
  lastResponse: { readonly term: number; readonly index: number; round: number } = {
    term: 0,
    index: 0,
    round: 0,
  };
  /** Entries that were committed in memory and may be lost. The next Ready reports them. */
  forgotten: Forgotten | undefined;
  readStates: ReadState[] = [];
  readsFailed: number[] = [];
  snapshotsNeeded: NodeId[] = [];
  install: Install | undefined;

  constructor(options: RaftOptions) {
    assert(Number.isSafeInteger(options.id) && options.id > 0, "a node's id is positive");
    assert(options.electionTimeoutMs > options.heartbeatMs, "heartbeats must keep the leader");
    assert(
      (options.shortLeaseTimeoutMs ?? 0) <= options.electionTimeoutMs,
      "a short lease is short",
    );
    assert(options.inflightMax >= 1 && options.appendBytesMax >= 1, "the window is not empty");
    this.id = options.id;
    this.options = options;
    this.#voteRefusalMs = options.electionTimeoutMs;
    this.log = new RaftLog(options);
    this.term = Math.max(options.hardState.term, this.log.lastTerm);
    this.votedFor = this.term === options.hardState.term ? options.hardState.votedFor : 0;
    if (options.mayHaveForgotten) this.recovery = newRecovery(options.random);
    this.isJustRestarted = options.checkQuorum && this.term > 0;
    this.configurations = [{
      index: options.log.firstIndex - 1,
      configuration: options.configuration,
    }];
    this.#scanConfigurations();
  }

  #scanConfigurations(): void {
    const { lastIndex, firstIndex } = this.log;
    let next = firstIndex;
    while (next <= lastIndex) {
      const entries = this.log.slice(next, lastIndex + 1, SCAN_BYTES);
      assert(entries !== undefined && entries.length > 0, `entry ${next} is not stored`);
      for (const entry of entries) {
        if (entry.kind === "configuration") {
          this.addConfiguration(entry.index, decodeConfiguration(entry.data));
        }
      }
      next += entries.length;
    }
    this.dropOldConfigurations();
  }

  /** The latest configuration in the log, in effect even before it commits (thesis, 4.1). */
  get configuration(): Configuration {
    return this.configurations[this.configurations.length - 1].configuration;
  }

  get configurationIndex(): number {
    return this.configurations[this.configurations.length - 1].index;
  }

  addConfiguration(index: number, configuration: Configuration): void {
    this.configurations.push({ index, configuration });
  }

  /** Drops the configurations that a truncation removed from the log. */
  truncateConfigurations(index: number): void {
    while (this.configurations.length > 1 && this.configurationIndex >= index) {
      this.configurations.pop();
    }
  }

  /** Drops configurations before the last committed one, as no truncation can restore them. */
  dropOldConfigurations(): void {
    while (this.configurations.length > 1 && this.configurations[1].index <= this.log.commit) {
      this.configurations.shift();
    }
  }

  /** Whether this node's unsynced entries are too old or too large to count towards a commit. */
  get isDiskBehind(): boolean {
    const { unsyncedMsMax = Infinity, unsyncedBytesMax = Infinity } = this.options;
    return this.log.isBehind(this.nowMs - unsyncedMsMax, unsyncedBytesMax);
  }

  /** Appends a new entry of this node's term. Only for the leader. */
  appendOwn(kind: Entry["kind"], data: Uint8Array, local: unknown, inMemory = false): Entry {
    const entry: Entry = { index: this.log.lastIndex + 1, term: this.term, kind, data, local };
    this.log.append(entry);
    const leading = this.leading as Leadership;
    if (inMemory) {
      leading.lastMemoryIndex = entry.index;
      leading.memoryIndexes.push(entry.index);
    } else leading.lastDiskIndex = entry.index;
    this.mustSync ||= !inMemory;
    return entry;
  }

  /** Sends a message that reveals no state that a crash could lose. */
  sendNow(message: Message): void {
    this.#queue(this.messages, message);
  }

  /** Sends a message that reveals this node's term, vote or log, once that is durable. */
  sendAfterPersist(message: Message): void {
    this.#queue(this.messagesAfterPersist, message);
  }

  /**
   * Queues a message. Nothing is sent while a snapshot is being installed, which can take long on a
   * full disk. Only the latest messages are kept meanwhile, because older ones are out of date.
   */
  #queue(messages: Message[], message: Message): void {
    if (this.install !== undefined && messages.length >= WAITING_ANSWERS_MAX) messages.shift();
    messages.push(message);
  }

  /** Removes acknowledgements of entries from `index` on, which were truncated before a write. */
  takeBackAcknowledgements(index: number): void {
    this.messagesAfterPersist = this.messagesAfterPersist.filter((message) =>
      !(message.type === "append_response" && message.success && message.index >= index)
    );
  }

  /**
   * The minimum election timeout, extended for slow peers. Leases and the refusal of votes use
   * `options.electionTimeoutMs` instead, because they need the same duration on all nodes.
   */
  get baseTimeoutMs(): number {
    const { electionTimeoutMs, silenceScale = 1 } = this.options;
    const scale = this.leader === 0 || this.#isLeaderLost ? 1 : silenceScale;
    return Math.max(scale * electionTimeoutMs, ROUND_TRIPS_PER_TIMEOUT * this.delayMs);
  }

  /** The current randomized election timeout. A change of `delayMs` affects a running timer. */
  get timeoutMs(): number {
    const { baseTimeoutMs } = this;
    return Math.min(baseTimeoutMs + this.#jitter * baseTimeoutMs, this.#lostTimeoutMs);
  }

  resetTimer(): void {
    this.timerStartMs = this.nowMs;
    this.#jitter = this.options.random();
    this.#lostTimeoutMs = Infinity;
    this.#isLeaderLost = false;
  }

  /** Notes a message from the current leader. */
  onLeaderHeard(from: NodeId): void {
    this.leader = from;
    this.heardSinceTick = true;
    this.waitingSinceMs = undefined;
    if (this.refusedSinceMs.size > 0) this.refusedSinceMs.clear();
    this.timerStartMs = this.nowMs;
    this.#voteRefusalMs = this.options.electionTimeoutMs;
    this.#lostTimeoutMs = Infinity;
    this.#isLeaderLost = false;
  }

  /**
   * Handles the close of the connection to the leader. The leader may still be alive and serve
   * reads, so this node waits until the leader's lease has ended. All voters notice the close at
   * the same time, or within `spreadMs`, so they campaign in the order of their ids to avoid a
   * split vote. Without a promise of a short lease in this term, the usual timeout stays in effect.
   */
  onLeaderLost(spreadMs: number): void {
    this.#isLeaderLost = true;
    const { term, timeoutMs } = this.shortLease;
    if (term !== this.term) return;
    const before = this.configuration.voters.filter((id) => id < this.id && id !== this.leader);
    const staggerMs = STAGGER_HEARTBEATS * this.options.heartbeatMs + this.delayMs + spreadMs;
    this.#voteRefusalMs = timeoutMs;
    this.#lostTimeoutMs = timeoutMs + before.length * staggerMs;
  }

  /**
   * Whether to ignore vote requests because a leader was heard from within the shortest election
   * timeout (section 4.2.3 of the thesis). A leader's lease relies on this too. A restarted node
   * cannot know which leader it answered, so it ignores vote requests for one election timeout.
   */
  isSticky(): boolean {
    if (!this.options.checkQuorum) return false;
    if (this.role === "leader") return true;
    const isRecent = this.heardSinceTick || this.nowMs - this.contactMs < this.#voteRefusalMs;
    return this.isJustRestarted || isRecent;
  }
}
