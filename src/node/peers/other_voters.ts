import { type Clock, sleep } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { CAUGHT_UP_MS } from "../../base/failure_detectors.ts";
import { PROMPT_CHECK_MS } from "../../constants.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftGroup } from "../../server/group.ts";
import type { PeerMessages } from "../../server/peer_link.ts";

/** The message that asks a voter for its position. */
const POSITION_REQUEST = "position?";
/** The answer: the voter's durable index, and 1 if the voter is receiving a snapshot, else 0. */
const POSITION = "position";
/** A voter without progress for this long is not waited for. */
const STALLED_MS = 5000;

export interface OtherVotersOptions {
  readonly group: Pick<RaftGroup, "raft" | "identity" | "leadership" | "isReceivingSnapshot">;
  readonly peers: Pick<PeerMessages, "on" | "send">;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Delays a planned stop until the other voters can commit without this node, so that the stop does
 * not pause writes.
 */
export class OtherVoters {
  readonly #options: OtherVotersOptions;
  /** Each voter's last reported index, and when the voter last made progress. */
  readonly #positions = new Map<NodeId, { readonly index: number; readonly movedMs: number }>();

  constructor(options: OtherVotersOptions) {
    this.#options = options;
    const { group, peers, clock } = options;
    peers.on(POSITION_REQUEST, (from) => {
      const args = [group.raft.durableIndex, Number(group.isReceivingSnapshot)].map(String);
      peers.send(from, [POSITION].concat(args), "urgent");
    });
    peers.on(POSITION, (from, [, index, isReceiving]) => {
      if (this.#positions.get(from)?.index === Number(index) && isReceiving !== "1") return;
      this.#positions.set(from, { index: Number(index), movedMs: clock.monotonicMs() });
    });
  }

  /**
   * Waits for lagging voters that are needed for a majority without this node. This node keeps
   * serving meanwhile, so the voters catch up in rounds: each round's goal is this node's durable
   * index at the round's start. The wait ends after a round of at most CAUGHT_UP_MS, after
   * `timeoutMs`, or when too few voters make progress.
   */
  async waitUntilCaughtUp(timeoutMs: number): Promise<void> {
    const { group, clock, logger } = this.#options;
    const startMs = clock.monotonicMs();
    let round = { goal: group.raft.durableIndex, beganMs: startMs };
    let hasWarned = false;
    for (;;) {
      const nowMs = clock.monotonicMs();
      const isLongRound = nowMs - round.beganMs > CAUGHT_UP_MS;
      const { lagging, canCatchUp } = this.#poll(round.goal, startMs, nowMs);
      if (lagging.length === 0) {
        if (!isLongRound || nowMs - startMs >= timeoutMs) return;
        round = { goal: group.raft.durableIndex, beganMs: nowMs };
      } else if (!canCatchUp || nowMs - startMs >= timeoutMs) {
        if (!hasWarned) return;
        return logger.warn("stopping: writes pause until a lagging voter has caught up", {
          nodes: lagging.join(),
        });
      } else if (isLongRound && !hasWarned) {
        hasWarned = true;
        logger.warn("the stop waits for a lagging voter to catch up, as writes would pause", {
          nodes: lagging.join(),
          secondsMax: timeoutMs / 1000,
        });
      }
      await sleep(clock, hasWarned ? CAUGHT_UP_MS / 10 : PROMPT_CHECK_MS);
    }
  }

  /**
   * Asks the voters that have not reached `goal` for their position. `lagging` lists them, and is
   * empty if a majority does not need them. `canCatchUp` says whether enough of them make progress.
   */
  #poll(goal: number, startMs: number, nowMs: number): { lagging: NodeId[]; canCatchUp: boolean } {
    const { group: { raft, identity, leadership }, peers } = this.#options;
    const { voters } = raft.configuration;
    const others = voters.filter((id) => id !== identity.nodeId);
    const lagging = others.filter((id) => (this.#positions.get(id)?.index ?? -1) < goal);
    const majority = Math.floor(voters.length / 2) + 1;
    const needed = majority - (others.length - lagging.length);
    const isVoter = others.length < voters.length;
    if (needed <= 0 || !isVoter) return { lagging: [], canCatchUp: true };
    const progressing = lagging.filter((id) => {
      const known = this.#positions.get(id);
      // Wait only briefly for a first answer, because a frozen node sends none.
      const untilMs = known === undefined ? startMs + CAUGHT_UP_MS : known.movedMs + STALLED_MS;
      if (nowMs >= untilMs) return false;
      const isSent = peers.send(id, [POSITION_REQUEST], "urgent");
      return isSent;
    });
    return { lagging, canCatchUp: progressing.length >= needed && leadership.leader !== 0 };
  }
}
