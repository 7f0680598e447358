import type { Clock } from "../../base/clock.ts";
import { RAFT_DEFAULTS } from "../../constants.ts";
import type { RaftCore } from "../../raft/types.ts";
import type { PeerLink } from "./peer_link.ts";

export interface SignsOfLifeOptions {
  readonly raft: RaftCore;
  readonly link: PeerLink;
  readonly clock: Clock;
  /** Called with the monotonic time whenever signs are sent. */
  readonly onSent: (nowMs: number) => void;
}

/**
 * Informs other nodes, during a long command, that this node is alive. Sockets send at once what is
 * written, though nothing is received before the command is done.
 */
export class SignsOfLife {
  readonly #options: SignsOfLifeOptions;
  #givenMs = -Infinity;

  constructor(options: SignsOfLifeOptions) {
    this.#options = options;
  }

  /** Call it again and again during the work. It sends something as often as heartbeats. */
  give(): void {
    const { raft, link, clock, onSent } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#givenMs < RAFT_DEFAULTS.heartbeatMs) return;
    this.#givenMs = nowMs;
    link.send(raft.signsOfLife());
    onSent(nowMs);
  }
}
