import { ErrorReply } from "../../resp/reply.ts";

/**
 * An upper bound for the staleness of this node's data. Once the node has applied a read index, it
 * has every write that was acknowledged before it requested that index. The bound is the time since
 * that request, so it depends only on this node's own clock.
 */
export class DataAge {
  /** The data include all writes acknowledged before this time, on the monotonic clock. */
  #currentAtMs = -Infinity;
  /** Whether to request a new read index, even if no read waits for one. */
  needsRenewal = false;

  /** Call when the node has applied the read index that it requested at `askedMs`. */
  onReadIndexApplied(askedMs: number): void {
    this.#currentAtMs = Math.max(this.#currentAtMs, askedMs);
  }

  /** Whether the data are at most `maxMs` old. Requests a renewal at half of that age. */
  isWithin(maxMs: number, nowMs: number): boolean {
    const ageMs = nowMs - this.#currentAtMs;
    if (ageMs > maxMs / 2) this.needsRenewal = true;
    return ageMs <= maxMs;
  }

  /**
   * The error for a read if the leader does not confirm in time that the data are recent enough.
   */
  refusal(maxMs: number, nowMs: number): ErrorReply {
    const ageMs = Math.round(nowMs - this.#currentAtMs);
    const age = Number.isFinite(ageMs) ? `may be ${ageMs} ms old` : "are of unknown age";
    return new ErrorReply(
      `STALE The data of this node ${age} and the read allows ${maxMs} ms: no leader was reached`,
    );
  }
}
