import { CAUGHT_UP_MS } from "../../../base/failure_detectors.ts";
import type { NodeStanding } from "./standing.ts";

/** A node that has caught up keeps its clients during a lag or an election of up to this length. */
const GRACE_MS = 3 * CAUGHT_UP_MS;
/** The interval of the checks while entries are applied. */
const CHECK_MS = 2000;

export interface CatchUpCheckOptions {
  monotonicMs(): number;
  appliedIndex(): number;
  /** Runs a linearizable read. Resolves to whether it has succeeded. */
  read(): Promise<boolean>;
}

/**
 * Keeps proxies away from a follower that has not caught up. A follower counts as caught up if a
 * linearizable read, the same as for `GET /ready`, succeeds within CAUGHT_UP_MS.
 */
export class CatchUpCheck {
  readonly #options: CatchUpCheckOptions;
  /**
   * Since when a check has been due without a read succeeding in time. Infinity: none is due.
   * -Infinity: one is due, and the node gets no grace period.
   */
  #dueSinceMs = -Infinity;
  #checkedMs = -Infinity;
  #reviewedMs = -Infinity;
  #checkedIndex = 0;
  #isReading = false;

  constructor(options: CatchUpCheckOptions) {
    this.#options = options;
  }

  /**
   * Returns the readiness to report. Only this method starts checks, so none run without a proxy.
   */
  review(current: NodeStanding): NodeStanding {
    const nowMs = this.#options.monotonicMs();
    // After a long gap, the process was paused or had no proxy, so it must pass a new check.
    if (nowMs - this.#reviewedMs >= GRACE_MS) this.#dueSinceMs = -Infinity;
    this.#reviewedMs = nowMs;
    if (current.standing !== "serves") {
      this.#dueSinceMs = Math.min(this.#dueSinceMs, nowMs);
      return current;
    }
    // A leader needs no check. A follower needs a new one only if it has applied more entries.
    if (current.isLeader) this.#dueSinceMs = Infinity;
    else if (
      nowMs - this.#checkedMs >= CHECK_MS && this.#options.appliedIndex() !== this.#checkedIndex
    ) {
      this.#dueSinceMs = Math.min(this.#dueSinceMs, nowMs);
    }
    if (this.#dueSinceMs <= nowMs && !this.#isReading) void this.#check(nowMs);
    return nowMs - this.#dueSinceMs < GRACE_MS
      ? current
      : { ...current, standing: "waits", reason: "it is catching up", lags: true };
  }

  async #check(startMs: number): Promise<void> {
    const { read, monotonicMs, appliedIndex } = this.#options;
    this.#isReading = true;
    this.#checkedMs = startMs;
    if (await read() && monotonicMs() - startMs <= CAUGHT_UP_MS) this.#dueSinceMs = Infinity;
    this.#checkedIndex = appliedIndex();
    this.#isReading = false;
  }
}
