import { DETECTOR_SCALE } from "../../base/test_switch.ts";
import type { GroupOptions } from "../options.ts";
import { isVoter } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftGroup } from "../group.ts";

/** A disk stalls after this long without progress, or an election timeout if that is longer. */
const DISK_STALL_MS = 3000 * DETECTOR_SCALE;
const CHECK_MS = 250;

type Group = Pick<
  RaftGroup,
  "raft" | "driver" | "coldEntries" | "durableIndex" | "transferLeader" | "loopTime"
>;

/**
 * Detects that this node is waiting for its disk while other voters make progress, and then gives
 * up leadership. Election timeouts adapt to the delays of the other nodes, so equally slow disks do
 * not count as stalled.
 */
export class DiskStall {
  isStalled = false;
  readonly #group: Group;
  readonly #options: Pick<GroupOptions, "logger" | "deadlines">;
  /** The last entry that another voter is known to have stored and applied. */
  #othersIndex = 0;
  /** Changes whenever the awaited write or read ends. */
  #progress = 0;
  /** When the current wait for the disk began; Infinity if the node is not waiting. */
  #sinceMs = Infinity;

  constructor(group: Group, options: Pick<GroupOptions, "logger" | "deadlines">) {
    this.#group = group;
    this.#options = options;
  }

  /** Another node has stored and applied the entries up to this one. */
  recordPeerIndex(node: NodeId, index: number): void {
    if (!isVoter(this.#group.raft.configuration, node)) return;
    this.#othersIndex = Math.max(this.#othersIndex, index);
  }

  /** Returns when to check again. */
  check(nowMs: number): number {
    const { raft, driver, coldEntries, durableIndex, loopTime } = this.#group;
    const { persistedIndex, durableCommit, baseTimeoutMs, role } = raft.status();
    const awaitsRead = coldEntries.isPaused && this.#othersIndex > durableIndex;
    const awaitsWrite = driver.isWriting &&
      Math.max(durableCommit, this.#othersIndex) > persistedIndex;
    const progress = awaitsRead ? durableIndex + coldEntries.finishedLoads : persistedIndex;
    if (!awaitsRead && !awaitsWrite) this.#sinceMs = Infinity;
    else if (progress !== this.#progress || this.#sinceMs === Infinity) this.#sinceMs = nowMs;
    this.#progress = progress;
    const waitedMs = loopTime.listenedMs(this.#sinceMs, nowMs);
    const isStalled = waitedMs > Math.max(DISK_STALL_MS, baseTimeoutMs);
    if (isStalled !== this.isStalled) {
      const { logger, deadlines } = this.#options;
      this.isStalled = isStalled;
      if (isStalled) logger.error("the disk does not respond: clients are sent to other nodes");
      else logger.info("the disk responds again");
      deadlines.runAllSoon();
    }
    if (this.isStalled && role === "leader") this.#group.transferLeader(/* any voter */ 0);
    return this.#sinceMs === Infinity ? Infinity : nowMs + CHECK_MS;
  }
}
