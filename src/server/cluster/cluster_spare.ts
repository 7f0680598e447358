import type { NodeId, RaftStatus } from "../../raft/types.ts";
import type { DiskRoom } from "../writes/disk_guard.ts";

const UNIT_BYTES = 64 * 1024;
/** With more room than this, nobody needs to know how much. */
const UNITS_MAX = 16 * 1024;
/** The room is reported again when it has changed by this share. */
const CHANGE_SHARE = 1 / 16;

/** The room for commands that a node had when the log of this node ended at `loggedBytes`. */
interface Spare {
  readonly bytes: number;
  readonly loggedBytes: number;
}

export interface ClusterSpareOptions {
  readonly diskRoom: Pick<DiskRoom, "spareBytes" | "loggedBytes">;
}

/**
 * How large the commands may be that the cluster still has room for. All nodes need to know, since
 * the clients of all fill the same disks. Followers report their own room, and the leader that of a
 * majority, which is enough to commit.
 */
export class ClusterSpare {
  readonly #options: ClusterSpareOptions;
  readonly #reported = new Map<NodeId, Spare>();
  #leader: Spare | undefined;
  #isOwnNeeded = true;
  #toldUnits = 0;

  constructor(options: ClusterSpareOptions) {
    this.#options = options;
  }

  /** Whether there is room for commands of this size that are not in the log yet. */
  hasRoomFor(bytes: number): boolean {
    if (this.#isOwnNeeded && bytes >= this.#options.diskRoom.spareBytes) return false;
    return this.#leader === undefined || bytes < this.#left(this.#leader);
  }

  /** A node has reported its room. 0: it is of a release that does not tell. */
  received(from: NodeId, units: number): void {
    if (units === 0) return;
    const bytes = units > UNITS_MAX ? Infinity : (units - 1) * UNIT_BYTES;
    this.#reported.set(from, { bytes, loggedBytes: this.#options.diskRoom.loggedBytes });
  }

  disconnected(node: NodeId): void {
    this.#reported.delete(node);
  }

  /** Looks at the cluster again. `isConnected`: whether this node can reach another. */
  tick({ id, leader, configuration }: RaftStatus, isConnected: (node: NodeId) => boolean): void {
    this.#isOwnNeeded = leader === id || leader === 0;
    if (leader !== id) {
      this.#leader = this.#reported.get(leader);
      return;
    }
    const { voters } = configuration;
    const all = voters.filter((voter) => voter === id || isConnected(voter)).map((voter) => {
      if (voter === id) return this.#options.diskRoom.spareBytes;
      const spare = this.#reported.get(voter);
      return spare === undefined ? Infinity : this.#left(spare);
    });
    // Without a connected majority, commands fail for that reason, and not for lack of space.
    const bytes = all.sort((a, b) => b - a)[Math.floor(voters.length / 2)] ?? Infinity;
    this.#leader = { bytes, loggedBytes: this.#options.diskRoom.loggedBytes };
  }

  /** What this node reports. */
  get units(): number {
    const ofMajority = this.#isOwnNeeded ? this.#leader?.bytes : undefined;
    const bytes = ofMajority ?? this.#options.diskRoom.spareBytes;
    return 1 + Math.max(0, Math.min(Math.floor(bytes / UNIT_BYTES), UNITS_MAX));
  }

  /** Whether that has changed much since the last report. */
  get isNews(): boolean {
    return Math.abs(this.units - this.#toldUnits) > this.#toldUnits * CHANGE_SHARE;
  }

  reported(): void {
    this.#toldUnits = this.units;
  }

  /** What is left of it: each node has written the same log since. */
  #left({ bytes, loggedBytes }: Spare): number {
    return bytes - (this.#options.diskRoom.loggedBytes - loggedBytes);
  }
}
