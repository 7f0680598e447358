import type { Bytes } from "../../base/bytes.ts";
import { damageOf } from "../../storage/errors.ts";
import type { Attempt } from "../../storage/misses/cache_misses.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";

/** A shorter list of reads starts again in each round, which keeps its data in the cache. */
const RESUMED_READS_MIN = 128;

/** One pass over the reads of a command or entry. It skips those that earlier rounds have ended. */
export class Round {
  readonly ops: RedisOperations;
  readonly #attempt: Attempt;
  readonly #list: object;
  /** The leading keys whose reads have all ended, and the ended element reads of the next one. */
  readonly #ended: { keys: number; elements: number };
  #keys = 0;

  /** `list` stands for the same reads in each round of the attempt. */
  constructor(attempt: Attempt, ops: RedisOperations, list: object) {
    this.ops = ops;
    this.#attempt = attempt;
    this.#list = list;
    this.#ended = attempt.endedReads?.get(list) ?? { keys: 0, elements: 0 };
  }

  /** Whether it starts no more loads. */
  get isFull(): boolean {
    return this.#attempt.isFull;
  }

  /** Loads the next key. If that has pages, `elements` passes the reads of some to its argument. */
  loadKey(db: number, key: Bytes, elements?: (run: (read: () => void) => void) => void): void {
    const ended = this.#ended;
    const at = this.#keys++;
    let hasPages = false;
    if (at < ended.keys || !this.#run(() => hasPages = this.ops.load(db, key))) return;
    const isNext = at === ended.keys;
    let count = 0;
    if (hasPages) {
      elements?.((read) => {
        const element = count++;
        if (isNext && element < ended.elements) return;
        if (this.#run(read) && isNext && element === ended.elements) ended.elements++;
      });
    }
    if (!isNext || ended.elements < count) return;
    ended.keys++;
    ended.elements = 0;
  }

  /** Records where the next round begins. */
  end(): void {
    if (this.#ended.keys + this.#ended.elements < RESUMED_READS_MIN) return;
    (this.#attempt.endedReads ??= new WeakMap()).set(this.#list, this.#ended);
  }

  /** Returns false if the read needs another round. */
  #run(read: () => void): boolean {
    try {
      return !this.isFull && this.#attempt.run(read);
    } catch (error) {
      rethrowDamage(error);
      return true;
    }
  }
}

/** The command will meet any other error itself, and answer or undo it. */
export function rethrowDamage(error: unknown): void {
  if (damageOf(error) !== undefined) throw error;
}
