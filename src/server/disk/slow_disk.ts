import type { Logger } from "../../base/log.ts";
import { BACKGROUND_CHECK_MS } from "../../constants.ts";
import { isVoter } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftGroup } from "../group.ts";

/** A leader is slow only if it is at least this long behind a voter. */
const BEHIND_MS = 2000;
/** The leader must also be behind by this multiple of that voter's own reported lag. */
const LAG_FACTOR = 3;
/** The limit for the length of `#unreached`. */
const POSITIONS_MAX = 64;

type Group = Pick<
  RaftGroup,
  "coldEntries" | "driver" | "durableIndex" | "loopTime" | "raft" | "role" | "transferLeader"
>;

/**
 * Transfers leadership when the leader's disk makes progress, but seconds behind a voter's disk.
 * The followers cannot detect this as a stall, because the leader's event loop is idle meanwhile.
 */
export class SlowDisk {
  /** Set from the transfer until this node keeps up again. */
  isSlow = false;
  /** The lag that each peer has reported. */
  readonly peerLagsMs: Map<NodeId, number> = new Map();
  readonly #group: Group;
  readonly #logger: Logger;
  /** The positions that voters have reported and this node has not reached, oldest first. */
  readonly #unreached: Readonly<{ node: NodeId; index: number; atMs: number }>[] = [];

  constructor(group: Group, logger: Logger) {
    this.#group = group;
    this.#logger = logger;
  }

  /** Another node has stored and applied the entries up to `index`. */
  recordPeerIndex(node: NodeId, index: number, atMs: number): void {
    const { raft, role, durableIndex } = this.#group;
    if (index <= Math.max(durableIndex, this.#unreached.at(-1)?.index ?? 0)) return;
    if ((role !== "leader" && !this.isSlow) || this.#unreached.length === POSITIONS_MAX) return;
    if (isVoter(raft.configuration, node)) this.#unreached.push({ node, index, atMs });
  }

  /** Returns when to check again. */
  check(nowMs: number): number {
    const { role, driver, coldEntries, durableIndex, loopTime } = this.#group;
    while (this.#unreached[0]?.index <= durableIndex) this.#unreached.shift();
    const [oldest] = this.#unreached;
    if (oldest === undefined) {
      this.isSlow = false;
      return Infinity;
    }
    const limitMs = Math.max(BEHIND_MS, LAG_FACTOR * (this.peerLagsMs.get(oldest.node) ?? 0));
    const isBehind = (coldEntries.isPaused || driver.isWriting) &&
      loopTime.listenedMs(oldest.atMs, nowMs) >= limitMs;
    if (!isBehind || role !== "leader") return nowMs + BACKGROUND_CHECK_MS;
    const refusal = this.#group.transferLeader(oldest.node);
    if (refusal === undefined) {
      if (!this.isSlow) this.#logger.warn("the disk is slow: transferring leadership");
      this.isSlow = true;
    }
    return nowMs + BACKGROUND_CHECK_MS;
  }
}
