import type { NodeId, RaftStatus } from "../../raft/types.ts";
import type { LocalDisk } from "./disk_guard.ts";

/** The unit in which free space is reported. */
const UNIT_BYTES = 64 * 1024;
/** Free space of at least this many units (1 GiB) is reported as unlimited. */
const UNLIMITED_UNITS = 16 * 1024;
/** Free space is reported again when it has changed by this share. */
const CHANGE_SHARE = 1 / 16;

interface Report {
  readonly freeBytes: number;
  /** This node's `loggedBytes` when the report arrived. */
  readonly loggedBytes: number;
}

/** Encodes free space for a report. On the wire, units count from 1, which means a full disk. */
function encodeUnits(freeBytes: number): number {
  return 1 + Math.max(0, Math.min(Math.floor(freeBytes / UNIT_BYTES), UNLIMITED_UNITS));
}

/** The inverse of `encodeUnits`. Returns bytes. */
function decodeUnits(encoded: number): number {
  const units = encoded - 1;
  return units >= UNLIMITED_UNITS ? Infinity : units * UNIT_BYTES;
}

/**
 * Estimates the disk space that the cluster has left for commands. Every node tracks it, because
 * the clients of all nodes fill the same disks. Followers report their own free space. The leader
 * reports the space that a majority has, which is enough to commit.
 */
export class ClusterFreeSpace {
  readonly #localDisk: Pick<LocalDisk, "spareBytes" | "loggedBytes">;
  readonly #reports = new Map<NodeId, Report>();
  /** The space that a majority has, as the leader has reported or computed it. */
  #majorityReport: Report | undefined;
  /** Whether another node leads. If not, commands must also fit on this node's own disk. */
  #followsLeader = false;
  #reportedUnits = 0;

  constructor(localDisk: Pick<LocalDisk, "spareBytes" | "loggedBytes">) {
    this.#localDisk = localDisk;
  }

  /** Whether there is space for commands of this size that are not in the log yet. */
  hasSpaceFor(bytes: number): boolean {
    if (!this.#followsLeader && bytes >= this.#localDisk.spareBytes) return false;
    return this.#majorityReport === undefined || bytes < this.#bytesLeft(this.#majorityReport);
  }

  /** A node has reported its free space. */
  receiveReport(from: NodeId, units: number): void {
    this.#reports.set(from, this.#reportOf(decodeUnits(units)));
  }

  disconnected(node: NodeId): void {
    this.#reports.delete(node);
  }

  /** Updates the estimate. `isConnected`: whether this node can reach another. */
  tick({ id, leader, configuration }: RaftStatus, isConnected: (node: NodeId) => boolean): void {
    this.#followsLeader = leader !== id && leader !== 0;
    if (leader !== id) {
      this.#majorityReport = this.#reports.get(leader);
      return;
    }
    const { voters } = configuration;
    const reachable = voters.filter((voter) => voter === id || isConnected(voter));
    const bytesOfVoters = reachable.map((voter) => {
      if (voter === id) return this.#localDisk.spareBytes;
      const report = this.#reports.get(voter);
      return report === undefined ? Infinity : this.#bytesLeft(report);
    });
    // Take the least space among the majority with the most space. Without a connected majority,
    // commands fail for that reason, and not for lack of space.
    const majoritySize = Math.floor(voters.length / 2) + 1;
    const largestFirst = bytesOfVoters.sort((a, b) => b - a);
    this.#majorityReport = this.#reportOf(largestFirst[majoritySize - 1] ?? Infinity);
  }

  /** The encoded space to report: the majority's on a leader, and otherwise this node's own. */
  get units(): number {
    const majorityBytes = this.#followsLeader ? undefined : this.#majorityReport?.freeBytes;
    return encodeUnits(majorityBytes ?? this.#localDisk.spareBytes);
  }

  /** Whether `units` has changed by more than `CHANGE_SHARE` since the last report. */
  get hasChanged(): boolean {
    return Math.abs(this.units - this.#reportedUnits) > this.#reportedUnits * CHANGE_SHARE;
  }

  markReported(): void {
    this.#reportedUnits = this.units;
  }

  #reportOf(freeBytes: number): Report {
    return { freeBytes, loggedBytes: this.#localDisk.loggedBytes };
  }

  /** The reported space minus the log growth since the report, which is the same on each node. */
  #bytesLeft({ freeBytes, loggedBytes }: Report): number {
    return freeBytes - (this.#localDisk.loggedBytes - loggedBytes);
  }
}
