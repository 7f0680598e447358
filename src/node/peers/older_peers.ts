import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";

/** A refused peer dials again within a second, so one that stays away this long has stopped. */
const RECENT_MS = 5000;
/** Bounds the memory, because the peers have proven nothing. */
const PEERS_MAX = 16;

/** The nodes and proxies that this node has recently refused, because their release is too old. */
export class OlderPeers {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #refusals = new Map<string, { atMs: number; isMember: boolean }>();

  constructor(clock: Clock, logger: Logger) {
    this.#logger = logger;
    this.#clock = clock;
  }

  /** Records a refusal. Returns true if it is the first recent one of that peer. */
  recordRefusal(name: string, isMember = false): boolean {
    const isNew = !this.#recentRefusals.has(name);
    if (isNew && !isMember && this.#refusals.size >= PEERS_MAX) return false;
    this.#refusals.set(name, { atMs: this.#clock.monotonicMs(), isMember });
    return isNew;
  }

  recordProxyRefusal(host: string): void {
    if (!this.recordRefusal(`a proxy at ${host}`)) return;
    this.#logger.warn("proxy refused", { host, reason: "its release is too old: upgrade it" });
  }

  /** Call when a peer connects with a release that is new enough. */
  recordUpgrade(name: string): void {
    this.#refusals.delete(name);
  }

  get names(): string[] {
    return [...this.#recentRefusals.keys()];
  }

  /** Whether a member of this node's cluster is among them. */
  get hasMember(): boolean {
    return [...this.#recentRefusals.values()].some(({ isMember }) => isMember);
  }

  get #recentRefusals(): ReadonlyMap<string, { isMember: boolean }> {
    for (const [name, { atMs }] of this.#refusals) {
      if (this.#clock.monotonicMs() - atMs > RECENT_MS) this.#refusals.delete(name);
    }
    return this.#refusals;
  }
}
