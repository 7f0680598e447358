import type { Bytes } from "../../base/bytes.ts";
import type { Reply } from "../../resp/reply.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";

/**
 * Work that runs in slices. After a `yield`, other commands run, and any data may have changed.
 * It yields "idle" if it waits for background work.
 */
export type Task<T> = Generator<"idle" | undefined, T>;

/** What a long read runs with. */
export interface TaskContext {
  readonly ops: RedisOperations;
  readonly db: number;
  /** The most results of a search that are sorted at a time. */
  readonly resultsMax: number;
  /** Whether the slice has ended, so that the task must yield. `steps` take about 1 µs each. */
  isOver(steps?: number): boolean;
  /**
   * Whether the client may read all keys and none has expired, so that `isVisible` is not needed.
   */
  readonly seesAll: boolean;
  /** Whether the client may read an existing key, and it has not expired. */
  isVisible(key: Bytes): boolean;
  /**
   * Counts memory for the reply or for intermediate results. Throws SearchError above the limit.
   */
  hold(bytes: number): void;
}

/** A read that may take long. */
export interface LongRead {
  /** The one key that it reads, if any. It is redirected when the key's slot has moved. */
  readonly key?: Bytes;
  /** Whether it depends on a key. If such a key is due, the log deletes it first. */
  covers(key: Bytes): boolean;
  /** The limit for its duration; by default the request timeout. */
  readonly timeoutMs?: number;
  /** What to do about a timeout, if it is not a search. */
  readonly remedy?: string;
  /** May throw SearchError. It is called again if it throws `Outdated`. */
  run(context: TaskContext): Task<Reply>;
}

/** Thrown by a task that must start over, as what it was reading has been replaced. */
export class Outdated extends Error {}

/** Checks that memory fits which is needed only for the moment. Throws SearchError. */
export function need(context: Pick<TaskContext, "hold">, bytes: number): void {
  context.hold(bytes);
  context.hold(-bytes);
}
