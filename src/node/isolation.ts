import type { RaftStatus } from "../raft/types.ts";
import { ISOLATED_MS, ISOLATED_TIMEOUTS } from "../constants.ts";

/** Checks are at most this far apart, unless the process has not run. */
const CHECK_MS_MAX = 1100;

type Status = Pick<RaftStatus, "role" | "contactMs" | "confirmedMs" | "baseTimeoutMs">;

/**
 * Decides whether a node is isolated: no leader has reached it for longer than an election takes.
 * Open connections prove nothing, as the machine at their other end may be silent.
 */
export class Isolation {
  /** When the node is isolated, unless it hears from a leader before. */
  dueMs = Infinity;
  #silentSinceMs: number | undefined;
  #checkedMs = Infinity;

  /** Returns whether the node is isolated. Call it every second, and when the role changes. */
  check(nowMs: number, { role, contactMs, confirmedMs, baseTimeoutMs }: Status): boolean {
    // While the process did not run, messages may have come that it has not read yet.
    const stallMs = Math.max(0, nowMs - this.#checkedMs - CHECK_MS_MAX);
    this.#checkedMs = nowMs;
    const isLeader = role === "leader";
    this.#silentSinceMs = Math.max(
      (this.#silentSinceMs ?? nowMs) + stallMs,
      isLeader ? confirmedMs : contactMs,
    );
    // A leader without a majority steps down by itself.
    this.dueMs = isLeader
      ? Infinity
      : this.#silentSinceMs + Math.max(ISOLATED_MS, ISOLATED_TIMEOUTS * baseTimeoutMs);
    return nowMs >= this.dueMs;
  }
}
