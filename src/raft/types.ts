/**
 * The inputs and outputs of the Raft core. All are plain values: the core does no I/O, reads no
 * clock and draws no random numbers of its own.
 */

/** The id of a node. A cluster never reuses an id. 0 means no node. */
export type NodeId = number;

/**
 * - `normal`: an opaque batch of commands.
 * - `noop`: the entry that a new leader appends first. It may have the loss mark (recovery.ts).
 * - `configuration`: an encoded Configuration, in effect as soon as it is in the log.
 */
export type EntryKind = "normal" | "noop" | "configuration";

export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly kind: EntryKind;
  /** Encoded once: the log, the peers and the state machine get the same bytes. */
  readonly data: Uint8Array;
  /** The proposer's own data for the entry. It stays in memory and is never stored or sent. */
  readonly local?: unknown;
}

/** Voters and learners. `votersOutgoing` (C_old) is empty except during joint consensus. */
export interface Configuration {
  readonly voters: readonly NodeId[];
  readonly votersOutgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** Outgoing voters that become learners when the joint configuration ends. */
  readonly learnersNext: readonly NodeId[];
  /** The learners that never become voters. Absent if there are none. */
  readonly replicas?: readonly NodeId[];
  /** The peer address of each node id, "" when unknown. */
  readonly addresses: Readonly<Record<number, string>>;
}

/** The state that must be durable before a message that reveals it is sent. */
export interface HardState {
  readonly term: number;
  readonly votedFor: NodeId;
  /** Only a hint: later entries may be committed too. */
  readonly commit: number;
}

/** The log position of a snapshot, and the configuration there. */
export interface SnapshotMeta {
  readonly index: number;
  readonly term: number;
  readonly configuration: Configuration;
}

/**
 * The durable log, which the core reads synchronously. It covers (snapshot.index, lastIndex]. The
 * entries of a Ready become part of this log when the store accepts them or `persisted` is called
 * for them, whichever comes first. The core never requests entries that may still be missing.
 */
export interface LogReader {
  /** The first stored index, or lastIndex + 1 when the log is empty. */
  readonly firstIndex: number;
  /** The last stored index, or the snapshot's index when the log is empty. */
  readonly lastIndex: number;
  /** The term of an entry, also of firstIndex - 1. Undefined when compacted or beyond the end. */
  term(index: number): number | undefined;
  /**
   * The entries [from, to), or as many of them as fit in `bytesMax`, but at least one if there is
   * any. With a finite `bytesMax`, a slow read may end sooner. Undefined when `from` has been
   * compacted.
   */
  entries(from: number, to: number, bytesMax: number): readonly Entry[] | undefined;
}

export type Role = "follower" | "pre_candidate" | "candidate" | "leader";

/** One round of work for the caller. Each field states what to do with it. */
export interface Ready {
  /** The term and vote to make durable before `persisted(persistToken)`; undefined if unchanged. */
  readonly hardState: HardState | undefined;
  /**
   * The durable commit index, at most the last entry handed out so far. It is a hint to store along
   * with other writes. 0 together with a snapshot, which replaces the log.
   */
  readonly commit: number;
  /**
   * The entries to append to the durable log before `persisted(persistToken)`. If the first index
   * is at or below the log's last, the same transaction first truncates the log from there on.
   */
  readonly entries: readonly Entry[];
  /**
   * Set when hardState or entries must be made durable. Call `persisted` with it afterwards, in the
   * order of the tokens. Completions may be late: the core recognises tokens of an older term. If
   * there is neither hardState nor entries, there is nothing to write, but messagesAfterPersist
   * still wait for the writes of earlier tokens.
   */
  readonly persistToken: PersistToken | undefined;
  /** Whether this write may wait some milliseconds, to share an fsync with later ones. */
  readonly mayDelay: boolean;
  /**
   * Messages to send immediately. They include a leader's appends, which need not wait for the
   * leader's own fsync.
   */
  readonly messages: readonly Message[];
  /** Messages to send only after the persist of this Ready has completed. */
  readonly messagesAfterPersist: readonly Message[];
  /**
   * The committed entries to apply in order. Then call `applied`. No persistent state may depend on
   * entries after `durableIndex`.
   */
  readonly committed: readonly Entry[];
  /** Reads that may be served once the state machine has applied `index`. */
  readonly readStates: readonly ReadState[];
  /** Reads that this node can no longer confirm because it lost leadership. Ask again. */
  readonly readsFailed: readonly number[];
  /** Peers that need a snapshot. Send each of them one, then call `reportSnapshot`. */
  readonly snapshotsNeeded: readonly NodeId[];
  /**
   * A received snapshot that replaces the log and the state. Install it after the writes of this
   * and earlier Readies, then call `snapshotInstalled`. There is no further Ready until then.
   */
  readonly installSnapshot: SnapshotMeta | undefined;
  /**
   * Truncated entries with `local` that will never take effect, because other entries are committed
   * at their indexes. Before that point, another leader may replicate a truncated entry again, and
   * the entry then gets its `local` back. With `installSnapshot` the outcome of the dropped entries
   * is unknown, because the snapshot may include their effect.
   */
  readonly dropped: readonly Entry[];
  /** The role, term and leader, if any of them changed since the last Ready. */
  readonly roleChange: RoleChange | undefined;
  /**
   * Set if entries that were committed in memory are lost, or may be, and this node may have
   * applied them. The node cannot follow the leader in that state: restart it from its durable
   * state.
   */
  readonly forgotten: Forgotten | undefined;
}

/** An inclusive range of entries that were committed in memory and are, or may be, lost. */
export interface Forgotten {
  readonly from: number;
  readonly to: number;
  /** False if a snapshot would replace the entries, because the snapshot may include them. */
  readonly isCertain: boolean;
}

/** Identifies one write to the durable log, from its Ready until the call of `persisted`. */
export interface PersistToken {
  readonly term: number;
  readonly sequence: number;
}

/** The answer to `readIndex(id)`: the read may be served once `index` is applied. */
export interface ReadState {
  readonly id: number;
  readonly index: number;
}

export interface RoleChange {
  readonly role: Role;
  readonly term: number;
  /** The leader's id, 0 when unknown. */
  readonly leader: NodeId;
}

export type Message =
  | AppendRequest
  | AppendResponse
  | Receipt
  | VoteRequest
  | VoteResponse
  | HeartbeatRequest
  | HeartbeatResponse
  | InstallSnapshot
  | InstallSnapshotResponse
  | TimeoutNow
  | RecoveryRequest
  | RecoveryResponse;

interface MessageBase {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: number;
}

export interface AppendRequest extends MessageBase {
  readonly type: "append";
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly entries: readonly Entry[];
  /** The last entry that is committed on the disks of a majority. */
  readonly commit: number;
  /** The leader's read-index round of this message (0: none). The answer returns it. */
  readonly round: number;
  /** Only for voters, while entries of `memory` durability are not synced. It asks for a receipt. */
  readonly memory?: {
    /** The last entry that is committed in the memory of all voters. */
    readonly commit: number;
    /** Whether the fsync may wait some milliseconds. */
    readonly mayDelay: boolean;
  };
}

/**
 * Reports that the sender has the leader's entries up to `index`, at least in memory. Unlike an
 * acknowledgement, a receipt does not promise that the entries survive a crash.
 */
export interface Receipt extends MessageBase {
  readonly type: "receipt";
  readonly index: number;
  readonly round: number;
}

export interface AppendResponse extends MessageBase {
  readonly type: "append_response";
  readonly success: boolean;
  /** On success: the last index known to match. On failure: the refused prevIndex. */
  readonly index: number;
  /** On failure: the last index at which the logs may match (fast backtracking, section 5.3). */
  readonly hintIndex: number;
  /** On failure: the term of the sender's entry at `hintIndex`. */
  readonly hintTerm: number;
  readonly round: number;
}

export interface VoteRequest extends MessageBase {
  readonly type: "vote";
  readonly preVote: boolean;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Set for a leadership transfer: voters then answer even if they just heard from a leader. */
  readonly transfer: boolean;
}

export interface VoteResponse extends MessageBase {
  readonly type: "vote_response";
  readonly preVote: boolean;
  readonly granted: boolean;
  /** Set if a crash may have lost entries that the voter had received. */
  readonly mayHaveForgotten?: true;
}

/** A node that may have lost unsynced entries asks its leader for the last index. */
export interface RecoveryRequest extends MessageBase {
  readonly type: "recovery";
  /**
   * A random number drawn after the crash. The response echoes it, which proves that the response
   * is not from before the crash.
   */
  readonly nonce: number;
}

export interface RecoveryResponse extends MessageBase {
  readonly type: "recovery_response";
  readonly nonce: number;
  /** The leader's last entry, which is of its own term. */
  readonly lastIndex: number;
}

export interface HeartbeatRequest extends MessageBase {
  readonly type: "heartbeat";
  /** The smaller of the leader's commit index and the receiver's match index. */
  readonly commit: number;
  readonly round: number;
}

export interface HeartbeatResponse extends MessageBase {
  readonly type: "heartbeat_response";
  readonly round: number;
}

/** Sent after the snapshot's data, when all of it has arrived and was verified. */
export interface InstallSnapshot extends MessageBase {
  readonly type: "install_snapshot";
  readonly snapshot: SnapshotMeta;
}

export interface InstallSnapshotResponse extends MessageBase {
  readonly type: "install_snapshot_response";
  /** The follower's match index after the installation; its commit index for a stale snapshot. */
  readonly index: number;
}

/** Tells the target of a leadership transfer to start an election immediately. */
export interface TimeoutNow extends MessageBase {
  readonly type: "timeout_now";
}

/** A change of the members. Changes go through joint consensus, one at a time. */
export type MembershipChange =
  | { readonly kind: "add_learner"; readonly id: NodeId; readonly address: string }
  | { readonly kind: "add_replica"; readonly id: NodeId; readonly address: string }
  | { readonly kind: "promote"; readonly id: NodeId }
  | { readonly kind: "remove"; readonly id: NodeId }
  | { readonly kind: "set_address"; readonly id: NodeId; readonly address: string };

/** Why the core refused a request. It appended nothing. */
export type Refusal =
  | "not_leader"
  | "transferring"
  | "window_full"
  | "change_pending"
  | "no_own_term_commit"
  | "invalid";

export type Proposed =
  | { readonly ok: true; readonly index: number; readonly term: number }
  | { readonly ok: false; readonly reason: Refusal };

/** A leader's promise: in this term, its lease is shorter than `timeoutMs`. */
export interface ShortLease {
  readonly term: number;
  readonly timeoutMs: number;
}

export interface RaftOptions {
  readonly id: NodeId;
  /** The configuration at the log's snapshot position. The log itself holds later ones. */
  readonly configuration: Configuration;
  readonly hardState: HardState;
  readonly log: LogReader;
  /** The last index that the state machine applied durably. Only later entries are handed out. */
  readonly applied: number;
  /** A follower starts an election after [min, 2 * min) milliseconds without a leader. */
  readonly electionTimeoutMs: number;
  /**
   * Multiplies `electionTimeoutMs` while a leader is known; absent: 1. Silence is then tolerated for
   * longer, but elections, leases and the reaction to a closed connection keep their times.
   */
  readonly silenceScale?: number;
  /** Replaces `electionTimeoutMs` in a short lease; absent: no lease is shortened. */
  readonly shortLeaseTimeoutMs?: number;
  readonly heartbeatMs: number;
  /**
   * The number of in-flight appends to one peer. The window of a distant peer may grow beyond it.
   */
  readonly inflightMax: number;
  /** The size limit for the entries of one append. A larger entry is sent alone. */
  readonly appendBytesMax: number;
  /** The most proposed but uncommitted bytes. Further proposals are refused ("window_full"). */
  readonly uncommittedBytesMax: number;
  /**
   * The age limit for unsynced entries. Beyond it, only this node's synced entries count towards a
   * commit. Unlimited by default.
   */
  readonly unsyncedMsMax?: number;
  /** The size limit for unsynced entries, with the same effect as `unsyncedMsMax`. */
  readonly unsyncedBytesMax?: number;
  /**
   * The memory limit for committed entries that wait to be applied. Older entries are freed, and
   * later read from the store without their `local`. Unlimited by default.
   */
  readonly unappliedBytesMax?: number;
  /** Whether the last run may have crashed while unsynced entries counted towards commits. */
  readonly mayHaveForgotten?: boolean;
  /**
   * How long a candidate waits for the remaining voters if every voter of its majority may have
   * lost unsynced entries (protocol.md, V5). The default is 0.
   */
  readonly recoveryWaitMs?: number;
  readonly preVote: boolean;
  /**
   * Whether a leader without a quorum steps down, and followers ignore vote requests while their
   * leader is alive. Leases require this.
   */
  readonly checkQuorum: boolean;
  /** After how many election timeouts without a quorum a leader steps down; 1 unless given. */
  readonly quorumTimeouts?: number;
  /** The data of this node's no-ops, which identify the run of its process; none unless given. */
  readonly noopData?: Uint8Array;
  /** Random numbers in [0, 1) for the election timeout. The same seed gives the same numbers. */
  random(): number;
}

export interface PeerStatus {
  readonly id: NodeId;
  readonly state: "probe" | "replicate" | "snapshot";
  readonly match: number;
  readonly next: number;
  readonly inflight: number;
  /** Whether the peer was heard from within the last election timeout. */
  readonly active: boolean;
  /** When the peer was last heard from, or became a peer; in milliseconds of `tick`. */
  readonly heardMs: number;
  /** The latest round of heartbeats that the peer has answered. */
  readonly roundAcked: number;
  /** Whether the peer replicates from another node instead of the leader. */
  readonly isFed: boolean;
}

export interface RaftStatus {
  readonly id: NodeId;
  readonly role: Role;
  readonly term: number;
  readonly votedFor: NodeId;
  readonly leader: NodeId;
  /** The last entry that is committed, either on disk or in memory. */
  readonly commit: number;
  /** The last entry that is committed on the disks of a majority. */
  readonly durableCommit: number;
  /**
   * Whether all voters keep up with commits in memory. On a follower: as of the last entry with
   * `memory` durability.
   */
  readonly isMemoryPath: boolean;
  readonly applied: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The last index that is durable on this node. */
  readonly persistedIndex: number;
  /** The configuration in effect, committed or not. */
  readonly configuration: Configuration;
  readonly configurationIndex: number;
  /** Empty except on the leader. */
  readonly peers: readonly PeerStatus[];
  /** The latest round of heartbeats in this term; 0 except on the leader. */
  readonly round: number;
  /** When the latest round that a majority answered was sent; -Infinity except on the leader. */
  readonly confirmedMs: number;
  /** When a majority last sent any message, even a keepalive; -Infinity except on the leader. */
  readonly quorumHeardMs: number;
  /** Whether the leader held its lease at the last tick, so that no other leader could exist. */
  readonly leaseValid: boolean;
  /** The shortest election timeout of this node: that of its options, or longer for long delays. */
  readonly baseTimeoutMs: number;
  /** Whether the node ignored vote requests at the last tick. Leases rely on that. */
  readonly isSticky: boolean;
  /** When the leader was last heard from, on the clock of `tick`; -Infinity: never. */
  readonly contactMs: number;
  readonly transferTarget: NodeId;
  /** Whether this node has a majority of votes, but waits for a voter with an intact log. */
  readonly awaitsVoters: boolean;
}

/** The interface of the Raft core. `Raft` in raft.ts implements it. */
export interface RaftCore {
  /** Advances the time: elections, heartbeats, check-quorum. `nowMs` is from a monotonic clock. */
  tick(nowMs: number): void;
  /** When the next tick is due at the latest; Infinity: none is. Any other call may change it. */
  nextTickMs(): number;
  /** The latest configuration in the log. */
  readonly configuration: Configuration;
  /** Handles a message from a peer. It never throws, whatever the peer sends. */
  step(message: Message): void;
  /**
   * Appends an entry on the leader. With `inMemory`, the entry is also committed once all voters
   * have received it. Pass `inMemory` only if all voters support commits in memory.
   */
  propose(data: Uint8Array, local?: unknown, inMemory?: boolean): Proposed;
  /** Whether entries that this node has not synced may count towards a commit; false by default. */
  countsUnsynced: boolean;
  /**
   * Whether this node may be missing entries that were committed in memory. While this is true, the
   * next run must start with `RaftOptions.mayHaveForgotten`.
   */
  readonly mayHaveForgotten: boolean;
  /** The last entry that is committed on the disks of a majority, and durable on this node. */
  readonly durableIndex: number;
  /** As `LogReader.entries`, with the entries that are not durable yet. */
  entries(from: number, to: number, bytesMax: number): readonly Entry[] | undefined;
  /**
   * Whether this node holds the lease at `nowMs`, and has applied all committed entries. Unlike
   * `tick` this runs no timers. During a long event loop iteration, a timer could expire only
   * because the peers' responses have not been read yet.
   */
  mayReadLocally(nowMs: number): boolean;
  /** Appends a configuration entry on the leader. Only one change may be in progress. */
  changeMembership(change: MembershipChange): Proposed;
  /** Asks for a linearizable read index. The answer arrives in readStates or readsFailed. */
  readIndex(id: number): Refusal | undefined;
  /**
   * Transfers leadership (0: to the most advanced voter). Gives up after an election timeout, or
   * after some round trips to the farthest voter. After a failure, new transfers are refused for
   * the same length of time, so that repeated calls cannot block all proposals.
   */
  transferLeader(to: NodeId): Refusal | undefined;
  /** Reports that the write of `token`, and all earlier writes, are durable. */
  persisted(token: PersistToken): void;
  /** Informs the core that the state machine has applied all entries up to `index`. */
  applied(index: number): void;
  /** Takes back the entries that are not applied, and hands out none until `resumeApplying`. */
  pauseApplying(): void;
  resumeApplying(): void;
  /** Reports that the caller has installed the snapshot of `Ready.installSnapshot`. */
  snapshotInstalled(index: number): void;
  /** Reports the end of a snapshot transfer that `Ready.snapshotsNeeded` requested. */
  reportSnapshot(to: NodeId, ok: boolean): void;
  /**
   * Reports that the connection to a peer has closed. If the peer is the leader and its lease is
   * short, an election starts as soon as the lease has ended, unless the leader is heard from
   * first. `spreadMs` is how much earlier or later the other voters may report the same loss.
   */
  reportUnreachable(id: NodeId, spreadMs?: number): void;
  /**
   * Reports that part of a message from a peer has arrived. If the peer is the leader, this delays
   * an election by up to a few timeouts. The bytes may be old, so no vote, lease or read depends on
   * them.
   */
  reportTransfer(id: NodeId): void;
  /**
   * Shortens a leader's lease for the rest of its term, if the round trip to a majority is small
   * compared with the short lease. Once the lease is short, returns the promise to pass to the
   * voters.
   */
  shortenLease(roundTripMs: number): ShortLease | undefined;
  /** Records a leader's promise of a short lease. Promises may be lost, late or repeated. */
  learnShortLease(lease: ShortLease): void;
  /**
   * Accepts committed entries, or a snapshot that the caller holds, from a node that need not be
   * the leader. No response to the sender counts towards a commit.
   */
  learn(message: AppendRequest | InstallSnapshot): void;
  /**
   * Informs the leader that a learner gets its entries from another node, and is at `index`. The
   * leader sends the learner no entries for `forMs`. With 0, the leader resumes sending.
   */
  reportFed(id: NodeId, index: number, forMs: number): void;
  /**
   * Set on the leader while an append is to follow soon. The next append or heartbeat then carries
   * a new commit index, and no append without entries is sent for it.
   */
  holdsCommitNotice: boolean;
  /**
   * Keepalive messages for the other nodes, which may be sent at any time. Send them at the
   * heartbeat interval while the work of a Ready takes long.
   */
  signsOfLife(): readonly Message[];
  /**
   * How long the other voters take to answer, in milliseconds: the round trip, their fsync and
   * their scheduling delay, as the caller measures them; 0 by default. Election timeouts are never
   * shorter than a few of these delays.
   */
  delayMs: number;
  /** The round trip to the farthest voter. A transfer of leadership gets the time for several. */
  farthestMs: number;
  /** The work to do next. Undefined when there is none. */
  ready(): Ready | undefined;
  /** The number of appended entries that are not committed yet. */
  readonly uncommitted: number;
  /** Whether the configuration has voters besides this node. */
  readonly hasOtherVoters: boolean;
  status(): RaftStatus;
}

/** The configuration of a node that has not joined a cluster. Such a node waits for a leader. */
export const EMPTY_CONFIGURATION: Configuration = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  addresses: {},
};
