import type { Logger } from "../../base/log.ts";
import type { ClusterView } from "../../commands/server/cluster_view.ts";
import type { RaftGroup } from "../../server/group.ts";

type Group = Pick<
  RaftGroup,
  "disk" | "diskStall" | "isDraining" | "identity" | "leadership" | "raft"
>;

/** A node asks to lead when it has been healthy for this long. */
const WAIT_MS = 3000;
/** The upper limit of the wait, which doubles after each early loss of leadership. */
const WAIT_MS_MAX = 600_000;
/** A term as leader that is shorter than this counts as an early loss. */
const STABLE_TERM_MS = 60_000;
/** How many committed entries a healthy node may have yet to apply. */
const LAG_MAX = 64;

/**
 * Makes this node the leader whenever possible: `--prefer-leader`. It asks the leader, which hands
 * over unless it is preferred too. A node that cannot stay leader asks less and less often.
 */
export class PreferredLeader {
  readonly #logger: Logger;
  #waitMs = WAIT_MS;
  /** Since when this node has been healthy and not the leader; Infinity: it is not. */
  #healthySinceMs = Infinity;
  /** When this node last became the leader. */
  #becameLeaderMs = -Infinity;
  #isLeader = false;
  #isAsking = false;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Does what is due. Returns the next deadline, on the monotonic clock. */
  tick(nowMs: number, group: Group, cluster: ClusterView): number {
    const { isLeader } = group.leadership;
    if (isLeader !== this.#isLeader) {
      this.#isLeader = isLeader;
      if (isLeader) this.#becameLeaderMs = nowMs;
      else if (nowMs - this.#becameLeaderMs >= STABLE_TERM_MS) this.#waitMs = WAIT_MS;
      else this.#waitMs = Math.min(this.#waitMs * 2, WAIT_MS_MAX);
    }
    if (isLeader || this.#isAsking || !isHealthy(group)) {
      this.#healthySinceMs = Infinity;
      return Infinity;
    }
    this.#healthySinceMs = Math.min(this.#healthySinceMs, nowMs);
    if (nowMs - this.#healthySinceMs < this.#waitMs) return this.#healthySinceMs + this.#waitMs;
    this.#isAsking = true;
    const id = group.identity.nodeId;
    cluster.request({ kind: "prefer", id }).then((answer) => {
      this.#isAsking = false;
      const outcome = answer.ok ? "it leads" : answer.error;
      this.#logger.debug("this node asked to lead", { outcome });
    });
    return Infinity;
  }
}

function isHealthy({ raft, disk, diskStall, isDraining }: Group): boolean {
  if (isDraining || diskStall.isStalled) return false;
  const { configuration: { voters }, id, leader, commit, applied } = raft.status();
  return leader !== 0 && voters.includes(id) && commit - applied <= LAG_MAX && !disk.isFull;
}
