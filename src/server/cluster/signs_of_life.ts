import type { Clock } from "../../base/clock.ts";
import type { RaftCore } from "../../raft/types.ts";
import type { PeerLink } from "../peer_link.ts";

export interface SignsOfLifeOptions {
  readonly raft: RaftCore;
  readonly link: PeerLink;
  readonly clock: Clock;
  readonly heartbeatMs: number;
  /** When the loop last sent the heartbeats that were due, on the monotonic clock. */
  readonly tickedMs: () => number;
  /** Called with the monotonic time whenever heartbeats are sent, to inform proxies too. */
  readonly onSent: (nowMs: number) => void;
}

/**
 * Shows other nodes and proxies that a long turn of the loop makes progress. The storage calls it
 * as it visits keys, elements and rows, so a frozen process or a hung disk falls silent at once.
 */
export class SignsOfLife {
  readonly #options: SignsOfLifeOptions;
  #sentMs = -Infinity;

  constructor(options: SignsOfLifeOptions) {
    this.#options = options;
  }

  /** Call it repeatedly during the work. It sends nothing in short turns. */
  give(): void {
    const { raft, link, clock, heartbeatMs, tickedMs, onSent } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - Math.max(this.#sentMs, tickedMs()) < heartbeatMs / 2) return;
    this.#sentMs = nowMs;
    link.send(raft.signsOfLife(), true);
    onSent(nowMs);
  }
}
