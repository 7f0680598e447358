import type { Bytes } from "../../base/bytes.ts";
import type { Reply } from "../../resp/reply.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";

/**
 * Work that runs in time slices. At a `yield`, other commands run, and any data may change. A task
 * yields "idle" while it waits for background work.
 */
export type Task<T> = Generator<"idle" | undefined, T>;

/** Rough costs of handling one item, in the steps that `TaskContext.shouldYield` counts. */
export const COST = { tiny: 2, small: 4, medium: 8, large: 16 } as const;

/** The context of a long read. */
export interface TaskContext {
  readonly ops: RedisOperations;
  readonly db: number;
  /** The maximum number of search results that are sorted at a time. */
  readonly resultsMax: number;
  /**
   * Counts the work since the last call, by default one step. A step takes about 1 µs. Returns
   * whether the time slice has ended, so that the task must yield.
   */
  shouldYield(steps?: number): boolean;
  /**
   * Whether the client may read all keys and none has expired, so that `isVisible` is not needed.
   */
  readonly seesAllKeys: boolean;
  /** Whether the client may read an existing key, and it has not expired. */
  isVisible(key: Bytes): boolean;
  /**
   * Counts memory for the reply or for intermediate results. Throws CommandError above the limit.
   */
  hold(bytes: number): void;
}

/** A read that may take long. */
export interface LongRead {
  /** The only key that it reads, if any. The read is redirected when the key's slot has moved. */
  readonly key?: Bytes;
  /**
   * Whether the read depends on a key. If such a key has expired, it is deleted through the log
   * before the read runs.
   */
  covers(key: Bytes): boolean;
  /** The limit for its duration; by default the request timeout. */
  readonly timeoutMs?: number;
  /** The advice in the timeout error, for reads other than searches. */
  readonly remedy?: string;
  /** May throw CommandError. If it throws `Outdated`, it is called again. */
  run(context: TaskContext): Task<Reply>;
}

/** Thrown by a task that must start over, because the index or value it reads has been replaced. */
export class Outdated extends Error {}

/** Checks that a temporary allocation of `bytes` fits the limit. Throws CommandError. */
export function checkMemoryFits(context: Pick<TaskContext, "hold">, bytes: number): void {
  context.hold(bytes);
  context.hold(-bytes);
}
