import type { Clock, Timer } from "../base/clock.ts";
import type { PeerIdentity } from "./handshake.ts";

/** The time that a refused dialer has to prove another of its secrets. */
const NEXT_SECRET_MS = 2000;
/** The refusals of further dialers are reported immediately, which bounds the memory. */
const DIALERS_MAX = 64;

/** Delays the report of a wrong secret, because a dialer tries its secrets in turn. */
export class WrongSecrets {
  readonly #clock: Clock;
  readonly #timers = new Map<string, Timer>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `report`, unless the dialer proves a secret soon. */
  refused(dialer: PeerIdentity, report: () => void): void {
    const key = keyOf(dialer);
    if (this.#timers.has(key)) return;
    if (this.#timers.size >= DIALERS_MAX) return report();
    const timer = this.#clock.after(NEXT_SECRET_MS, () => {
      this.#timers.delete(key);
      report();
    });
    this.#timers.set(key, timer);
  }

  /** Cancels the report for a peer that has proven a secret. */
  proven(peer: PeerIdentity): void {
    const key = keyOf(peer);
    this.#timers.get(key)?.cancel();
    this.#timers.delete(key);
  }

  stop(): void {
    for (const timer of this.#timers.values()) timer.cancel();
    this.#timers.clear();
  }
}

/** Identifies one start of a node. */
function keyOf({ address, runs }: PeerIdentity): string {
  return `${address} ${runs[0]}`;
}
