import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import { err, type ErrorReply, type Reply, unknownOutcome } from "../../resp/reply.ts";
import { oneLine } from "../help.ts";
import type { RdbTarget, WrittenCounts } from "../rdb/value.ts";
import type { Verification } from "./verification.ts";

/** How a node presents itself to clients. "" and 0 stand for settings that are not set. */
export interface Announcement {
  /** The address that its RESP listeners bind to. */
  readonly listenHost?: string;
  /** --always-master */
  readonly isAlwaysMaster?: boolean;
  /** Where clients reach its --sentinel-port. */
  readonly sentinelPort?: number;
  /** The parameters `replica-announce-*` and `cluster-announce-*`. */
  readonly replicaIp?: Bytes;
  readonly replicaPort?: number;
  readonly clusterIp?: Bytes;
  readonly clusterHostname?: Bytes;
  readonly clusterPort?: number;
  readonly clusterTlsPort?: number;
  readonly clusterBusPort?: number;
}

/** A member of the cluster, as this node knows it. */
export interface MemberView {
  readonly id: number;
  /** The "host:port" of its peer listener. */
  readonly address: string;
  /** A learner becomes a voter once it has caught up; a replica never does. */
  readonly role: "voter" | "learner" | "replica";
  readonly isLeader: boolean;
  /** Whether this node is connected to the member; true for the node itself. */
  readonly isConnected: boolean;
  /** Present while a member that has joined is connected, and has no data yet. */
  readonly isLoading?: true;
  /** Whether that connection speaks TLS. */
  readonly isSecure?: boolean;
  /** The last log index that the member is known to have; only on the leader. */
  readonly match?: number;
  /** The number of log entries that the member is missing; only on the leader. */
  readonly lag?: number;
  /**
   * How the member gets the log: "probe", "replicate" or "snapshot", or "fed" by another node. Only
   * on the leader, for the other members.
   */
  readonly state?: string;
  /**
   * The newest version of the state machine that the member knows; absent while it is disconnected.
   */
  readonly knows?: number;
  /** Whether the member runs with --hold-upgrade. */
  readonly holdsUpgrade?: boolean;
  /** The member's port for RESP clients; absent until the member has reported it. */
  readonly clientPort?: number;
  /** The same for TLS clients; 0 if the member accepts none. */
  readonly clientTlsPort?: number;
  /** Absent until the member has reported it. */
  readonly announcement?: Announcement;
  /** Whether the member has reported that its disk is nearly full. */
  readonly isDiskFull?: boolean;
  /** The member's version of Balsa; absent unless it is connected and has reported it. */
  readonly release?: string;
  /** Where the member serves the console; absent unless it has reported that. */
  readonly consolePorts?: { readonly httpPort?: number; readonly httpsPort?: number };
}

/** The continuous backup of a cluster. Without a report from the leader, only `place` is known. */
export interface BackupStatus {
  readonly place: string;
  /** The last log index in the backup. */
  readonly index?: number;
  /** The age of the oldest write that is not yet in the backup, in milliseconds; 0 if none. */
  readonly ageMs?: number;
  /** The configured time between two uploads of the log. */
  readonly intervalMs?: number;
  /** The newest snapshot; 0 before the first. */
  readonly snapshotIndex?: number;
  readonly snapshotTimeMs?: number;
  /** The number of recent failed attempts, and the error; 0 and "" if there were none. */
  readonly failures?: number;
  readonly error?: string;
  /** Whether `error` only reports that an operation in progress is slow. */
  readonly isSlow?: boolean;
  /** Absent unless the location is nearly full. */
  readonly lowSpace?: {
    readonly unit: "bytes" | "files";
    readonly free: number;
    readonly needed: number;
  };
}

/** Something that an operator should act on. */
export interface Problem {
  /** Stable, in snake_case. */
  readonly code: string;
  /** Critical: requests are refused, or data are at risk now. */
  readonly severity: "warning" | "critical";
  /** The node that has the problem; absent if it concerns the whole cluster. */
  readonly node?: number;
  readonly message: string;
  readonly remedy: string;
}

/** How the writes of a cluster become durable, as one node knows it. */
export interface DurabilityStatus {
  /** The default level for clients and tenants. */
  readonly level: string;
  /** What writes of `memory` durability currently wait for: "memory" or "disk". */
  readonly path: string;
  /** The age of the oldest write that this node has not synced, in milliseconds; 0 without one. */
  readonly unsyncedMs: number;
}

/** The state of the cluster, as this node knows it. */
export interface ClusterStatus {
  readonly clusterId: string;
  readonly nodeId: number;
  readonly role: string;
  readonly term: number;
  /** The leader's ID; 0 when unknown. */
  readonly leader: number;
  readonly commit: number;
  readonly applied: number;
  readonly lastIndex: number;
  readonly snapshotIndex: number;
  /** Digest of the data in hex. It is equal on all nodes with the same `applied`. */
  readonly digest: string;
  /** The version of the state machine. It rises when all members know the next version. */
  readonly version: number;
  readonly members: readonly MemberView[];
  readonly durability?: DurabilityStatus;
  /** Absent without --backup-to. */
  readonly backup?: BackupStatus;
  /** The last verification that has ended, and the one in progress. */
  readonly verification?: Verification;
  readonly verifying?: Verification;
  /** Empty if the cluster is healthy. */
  readonly problems?: readonly Problem[];
}

/** A request to the leader: a change of the members, or another task. */
export type ClusterRequest =
  /** Starts a verification. The `id` of the answer is its index. */
  | { readonly kind: "verify" }
  /** A repeated request with the same nonce to the same leader gets the same ID. */
  | {
    readonly kind: "join";
    readonly address: string;
    readonly nonce?: string;
    /** The node is to be a replica, which never votes. */
    readonly replica?: boolean;
  }
  | { readonly kind: "add"; readonly id: number; readonly address: string }
  /** Refused if no reachable majority would be left, unless `force` is set. */
  | { readonly kind: "promote" | "remove"; readonly id: number; readonly force?: boolean }
  | { readonly kind: "set_address"; readonly id: number; readonly address: string }
  /** Transfers the leadership to this voter, or to the most up-to-date voter for `id` 0. */
  | { readonly kind: "transfer"; readonly id: number }
  /** The same, for a preferred leader. The current leader refuses if it is preferred too. */
  | { readonly kind: "prefer"; readonly id: number }
  /**
   * Asks how many nodes besides the asking one have the log up to the index `id`. The answer's `id`
   * is that number.
   */
  | { readonly kind: "holders"; readonly id: number };

export type ClusterAnswer =
  | { readonly ok: true; readonly id: number }
  | ClusterFailure;

interface ClusterFailure {
  readonly ok: false;
  readonly error: string;
  /** The outcome is unknown: the change may have been made, or may still be made. */
  readonly isUnknown?: boolean;
}

/** The format of a copy of the data: "backup" for a node of Balsa, or "rdb" for Redis. */
export type CopyFormat = "backup" | "rdb";

/** A completed copy of the data. */
export interface CopyView {
  readonly id: string;
  /** The total size of the file. */
  readonly bytes: number;
  readonly index: number;
  /** What an RDB file holds. */
  readonly counts?: Readonly<WrittenCounts>;
}

/** Copies of this node's data, which clients read in chunks. */
export interface CopiesView {
  /** Makes a copy of everything that this node has applied, and opens it. Never rejects. */
  open(format?: CopyFormat, target?: RdbTarget, tenant?: Bytes): Promise<
    | ({ readonly ok: true } & CopyView)
    | { readonly ok: false; readonly error: string }
  >;
  /**
   * The next bytes from `offset` on; "" at the end. Undefined if the copy is closed, or if reading
   * its last chunk reveals that it is damaged.
   */
  read(id: string, offset: number): Bytes | undefined;
  close(id: string): void;
}

/** The cluster, as seen by one of its nodes. */
export interface ClusterView {
  status(): ClusterStatus;
  /** Whether no leader has reached this node for some seconds. Its status may then be outdated. */
  readonly isIsolated: boolean;
  /**
   * Undefined if this node is connected to a leader, or isolated. Otherwise a promise that resolves
   * when the node is connected to a leader, or after a short timeout.
   */
  waitForLeader(): Promise<void> | undefined;
  /**
   * Sends the request to the current leader. Answers when the change is committed, or with the
   * reason for a refusal. Never rejects. The answer's `id` is the affected node.
   */
  request(request: ClusterRequest): Promise<ClusterAnswer>;
  /**
   * Restarts this node as a new member of the cluster at these addresses. The node must be alone
   * and must never have been written to. Never rejects.
   */
  join(addresses: readonly string[]): Promise<{ ok: true } | { ok: false; error: string }>;
  /**
   * Asks the leader how many other nodes have the log up to an index that this node has applied.
   */
  countHolders(index: number): Promise<number>;
  /**
   * Lets a cluster that has stopped as a second cluster serve again. Returns the ID of the cluster
   * that it had stopped for; undefined if it has not stopped.
   */
  resume(): string | undefined;
  /** Clears the reports of lost writes. Resolves to their number, or to an error. */
  clearLostWrites(): Promise<Reply>;
  /** Takes a snapshot on this node and returns its log index. */
  snapshot(): Promise<{ readonly ok: true; readonly index: number } | { ok: false; error: string }>;
  readonly copies: CopiesView;
}

/** The reply to a request to the cluster that has failed. */
export function failureReply({ error, isUnknown }: ClusterFailure): ErrorReply {
  const text = oneLine(utf8Encode(error));
  return isUnknown ? unknownOutcome(text) : err(text);
}
