import type { Clock } from "../../base/clock.ts";
import { RAFT_DEFAULTS } from "../../constants.ts";
import type { RaftCore } from "../../raft/types.ts";
import type { PeerLink } from "../peer_link.ts";

export interface SignsOfLifeOptions {
  readonly raft: RaftCore;
  readonly link: PeerLink;
  readonly clock: Clock;
  /** Called with the monotonic time whenever heartbeats are sent. */
  readonly onSent: (nowMs: number) => void;
}

/**
 * Sends heartbeats during a long command, so that other nodes know that this one is alive. Sockets
 * send written data immediately, although nothing is received until the command ends.
 */
export class SignsOfLife {
  readonly #options: SignsOfLifeOptions;
  #sentMs = -Infinity;

  constructor(options: SignsOfLifeOptions) {
    this.#options = options;
  }

  /** Call it repeatedly during the work. It sends at the usual heartbeat interval. */
  give(): void {
    const { raft, link, clock, onSent } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#sentMs < RAFT_DEFAULTS.heartbeatMs) return;
    this.#sentMs = nowMs;
    link.send(raft.signsOfLife());
    onSent(nowMs);
  }
}
