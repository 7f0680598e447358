import type { Bytes } from "../../base/bytes.ts";

const CONSUMERS_MAX = 4096;
const NAME_BYTES_MAX = 1024;
/** A consumer that has not polled for this long may be replaced by another one. */
const KEPT_MS = 3_600_000;

/** A consumer, by its database, stream, group and name. */
export type ConsumerPath = readonly [db: number, key: Bytes, group: Bytes, consumer: Bytes];

/**
 * When consumers last polled the leader without finding anything. These times are not in the log,
 * as Redis does not replicate them either.
 */
export class ConsumerPolls {
  readonly #isLeader: () => boolean;
  /** Log times, the least recent first. */
  readonly #polledAtMs = new Map<string, number>();

  constructor(isLeader: () => boolean) {
    this.#isLeader = isLeader;
  }

  /** Records a poll. Returns false if this node cannot keep it, so that it must be logged. */
  record(path: ConsumerPath, nowMs: number): boolean {
    const name = nameOf(path);
    if (!this.#isLeader() || name.length > NAME_BYTES_MAX) return false;
    const lastMs = this.#polledAtMs.get(name);
    if (lastMs === undefined && this.#polledAtMs.size === CONSUMERS_MAX) {
      const [[oldest, oldestMs]] = this.#polledAtMs;
      if (nowMs - oldestMs < KEPT_MS) return false;
      this.#polledAtMs.delete(oldest);
    }
    this.#polledAtMs.delete(name);
    this.#polledAtMs.set(name, Math.max(nowMs, lastMs ?? 0));
    return true;
  }

  /** The log time of a consumer's last recorded poll; 0 if there is none. */
  lastMs(path: ConsumerPath): number {
    return this.#polledAtMs.size === 0 ? 0 : this.#polledAtMs.get(nameOf(path)) ?? 0;
  }
}

function nameOf(path: ConsumerPath): string {
  return JSON.stringify(path);
}
