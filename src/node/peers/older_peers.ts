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
  readonly #refused = new Map<string, { atMs: number; isMember: boolean }>();

  constructor(clock: Clock, logger: Logger) {
    this.#logger = logger;
    this.#clock = clock;
  }

  /** Records a refusal. Returns true if it is the first recent one of that peer. */
  refused(name: string, isMember = false): boolean {
    const isNew = !this.#recent.has(name);
    if (isNew && !isMember && this.#refused.size >= PEERS_MAX) return false;
    this.#refused.set(name, { atMs: this.#clock.monotonicMs(), isMember });
    return isNew;
  }

  refusedProxy(host: string): void {
    if (!this.refused(`a proxy at ${host}`)) return;
    this.#logger.warn("proxy refused", { host, reason: "its release is too old: upgrade it" });
  }

  /** Call when a peer connects with a release that is new enough. */
  upgraded(name: string): void {
    this.#refused.delete(name);
  }

  get names(): string[] {
    return [...this.#recent.keys()];
  }

  /** Whether a member of this node's cluster is among them. */
  get hasMember(): boolean {
    return [...this.#recent.values()].some(({ isMember }) => isMember);
  }

  get #recent(): ReadonlyMap<string, { isMember: boolean }> {
    for (const [name, { atMs }] of this.#refused) {
      if (this.#clock.monotonicMs() - atMs > RECENT_MS) this.#refused.delete(name);
    }
    return this.#refused;
  }
}
