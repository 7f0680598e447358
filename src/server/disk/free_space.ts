import type { NodeId, RaftStatus } from "../../raft/types.ts";
import type { LocalDisk } from "./disk_guard.ts";

/** The unit in which free space is reported. */
const UNIT_BYTES = 64 * 1024;
/** Free space of more than this many units is reported as unlimited. */
const UNITS_MAX = 16 * 1024;
/** Free space is reported again when it has changed by this share. */
const CHANGE_SHARE = 1 / 16;

/** A node's reported free space, and this node's `loggedBytes` when the report arrived. */
interface Report {
  readonly bytes: number;
  readonly loggedBytes: number;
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
  /** Whether commands must also fit on this node's disk: it is the leader, or knows no leader. */
  #mustFitLocally = true;
  #reportedUnits = 0;

  constructor(localDisk: Pick<LocalDisk, "spareBytes" | "loggedBytes">) {
    this.#localDisk = localDisk;
  }

  /** Whether there is space for commands of this size that are not in the log yet. */
  hasSpaceFor(bytes: number): boolean {
    if (this.#mustFitLocally && bytes >= this.#localDisk.spareBytes) return false;
    return this.#majorityReport === undefined || bytes < this.#bytesLeft(this.#majorityReport);
  }

  /** A node has reported its free space. */
  receiveReport(from: NodeId, units: number): void {
    const bytes = units > UNITS_MAX ? Infinity : (units - 1) * UNIT_BYTES;
    this.#reports.set(from, { bytes, loggedBytes: this.#localDisk.loggedBytes });
  }

  disconnected(node: NodeId): void {
    this.#reports.delete(node);
  }

  /** Updates the estimate. `isConnected`: whether this node can reach another. */
  tick({ id, leader, configuration }: RaftStatus, isConnected: (node: NodeId) => boolean): void {
    this.#mustFitLocally = leader === id || leader === 0;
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
    const bytes = bytesOfVoters.sort((a, b) => b - a)[Math.floor(voters.length / 2)] ?? Infinity;
    this.#majorityReport = { bytes, loggedBytes: this.#localDisk.loggedBytes };
  }

  /** The space to report, in `UNIT_BYTES`, plus one: the majority's on a leader, else its own. */
  get units(): number {
    const majorityBytes = this.#mustFitLocally ? this.#majorityReport?.bytes : undefined;
    const bytes = majorityBytes ?? this.#localDisk.spareBytes;
    return 1 + Math.max(0, Math.min(Math.floor(bytes / UNIT_BYTES), UNITS_MAX));
  }

  /** Whether `units` has changed by more than `CHANGE_SHARE` since the last report. */
  get hasChanged(): boolean {
    return Math.abs(this.units - this.#reportedUnits) > this.#reportedUnits * CHANGE_SHARE;
  }

  markReported(): void {
    this.#reportedUnits = this.units;
  }

  /** The reported space minus the log growth since the report, which is the same on each node. */
  #bytesLeft({ bytes, loggedBytes }: Report): number {
    return bytes - (this.#localDisk.loggedBytes - loggedBytes);
  }
}
