import type { Bytes } from "../base/bytes.ts";
import { type Reply } from "../resp/reply.ts";
import type { KeyType } from "../storage/types.ts";
import type { DataContext } from "./data_context.ts";

/** The result of a command that found nothing and must block. */
export class Waiting {
  /** The keys whose change wakes the command. */
  readonly keys: readonly Bytes[];
  /** 0: no timeout. */
  readonly timeoutMs: number;
  /** The request to try again, if not the original: XREAD replaces `$` by an ID. */
  readonly argv: readonly Bytes[] | undefined;
  /**
   * The delay after which the request may succeed without any change of a key; undefined: never.
   */
  readonly retryMs: number | undefined;

  constructor(
    keys: readonly Bytes[],
    timeoutMs: number,
    argv?: readonly Bytes[],
    retryMs?: number,
  ) {
    this.keys = keys;
    this.timeoutMs = timeoutMs;
    this.argv = argv;
    this.retryMs = retryMs;
  }
}

/**
 * Serves a request, or returns Waiting if the request must block. Called again, with
 * `context.wokenBy`, whenever one of the keys has changed. The request stays blocked if that key
 * has another type.
 */
export type TryServe = (context: DataContext, argv: readonly Bytes[]) => Reply | Waiting;

/** How a command blocks. */
export interface WaitingPart {
  readonly tryServe: TryServe;
  /**
   * Only keys of this type wake the command. For "stream", a deleted or replaced key wakes it too.
   */
  readonly type: KeyType;
  /** Whether this request may block: XREAD without BLOCK does not. */
  mayWait(argv: readonly Bytes[]): boolean;
  /** The timeout of a request that may block; 0: none. */
  timeoutMs(argv: readonly Bytes[]): number;
  /**
   * Identifies what a blocked request waits for, including its keys. If one request stays blocked,
   * so do all requests with the same condition.
   */
  condition?(argv: readonly Bytes[]): readonly Bytes[];
  /**
   * For a write: returns how the request would block, if it is valid, and would block without any
   * effect until one of its keys changes. Otherwise undefined. This method must only read.
   */
  idleWait?(context: DataContext, argv: readonly Bytes[]): Waiting | undefined;
  /** The key to which the request moves what it takes. */
  destination?(argv: readonly Bytes[]): Bytes;
  /** The delay until the passing of time can serve the request; undefined: never. */
  retryMs?(context: DataContext, argv: readonly Bytes[]): number | undefined;
}
