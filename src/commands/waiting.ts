import { parseInt64 } from "../base/int64.ts";
import { err, ErrorReply, NIL_ARRAY, type Reply, SYNTAX_ERROR, WRONG_TYPE } from "../resp/reply.ts";
import { OptionParser } from "./option_parser.ts";
import { COUNT_NOT_POSITIVE, NUMKEYS_NOT_POSITIVE, parseAtLeast, parseOffset } from "./parse.ts";
import { type TryServe, Waiting, type WaitingPart } from "./waiting_part.ts";
import type { Bytes } from "../base/bytes.ts";
import { SINCE } from "../state_versions.ts";
import type { KeyType } from "../storage/types.ts";
import type { DataCommand } from "./command.ts";
import type { DataContext } from "./data_context.ts";
import { type DataTraits, type NoopReply } from "./define.ts";
import { withEffects } from "./effects_view.ts";
import { parseLongDouble } from "./numbers/long_double.ts";

export interface BlockingOptions extends DataTraits {
  /**
   * A `read` blocks on its own node only. A `write` blocks through the log, so all nodes have the
   * same order of blocked clients.
   */
  readonly path?: "read" | "write";
  readonly type: KeyType;
  /** The reply where the command may not block: within EXEC, and over HTTP. */
  readonly nil: Reply;
  /** Whether a request may block. Default: always. */
  readonly mayWait?: (argv: readonly Bytes[]) => boolean;
  /** The request's timeout. Default: the last argument, in seconds. */
  readonly timeoutMs?: (argv: readonly Bytes[]) => number;
  readonly retryMs?: WaitingPart["retryMs"];
  readonly condition?: WaitingPart["condition"];
  readonly idleWait?: WaitingPart["idleWait"];
  readonly destination?: WaitingPart["destination"];
}

/** Defines a command that blocks until it can be served. See README.md. */
export function blockingCommand(
  name: string,
  arity: number,
  tryServe: TryServe,
  options: BlockingOptions,
): DataCommand {
  const {
    path = "write",
    type,
    nil,
    mayWait = () => true,
    timeoutMs = (argv) => timeoutAt(argv, argv.length - 1),
    retryMs,
    condition,
    idleWait,
    destination,
    ...traits
  } = options;
  const replicated = { name, ...traits };
  const run = (context: DataContext, argv: readonly Bytes[]) => {
    const served = tryServe(context, argv);
    return served instanceof Waiting ? nil : served;
  };
  return {
    name,
    arity,
    path,
    run,
    ...traits,
    waiting: {
      tryServe: (context, argv) =>
        withEffects(context, replicated, argv, () => tryServe(context, argv)),
      type,
      mayWait,
      timeoutMs,
      retryMs,
      condition,
      idleWait,
      destination,
    },
  };
}

/** For `idleWait`: the wait for keys that are all missing, if the timeout is valid. */
export function waitIfMissing(
  context: DataContext,
  keys: readonly Bytes[],
  timeout: Bytes,
): Waiting | undefined {
  const timeoutMs = parseTimeout(timeout);
  if (timeoutMs instanceof ErrorReply) return undefined;
  const areAllMissing = keys.every((key) => context.find(key) === undefined);
  return areAllMissing ? new Waiting(keys, timeoutMs) : undefined;
}

/** The `idleWait` of `NAME key [key ...] timeout`. */
export function idlePop(context: DataContext, argv: readonly Bytes[]): Waiting | undefined {
  return waitIfMissing(context, argv.slice(1, -1), argv[argv.length - 1]);
}

/** The `idleWait` of BLMPOP and BZMPOP. */
export function idleMultiPop<End>(
  parseEnd: (text: Bytes) => End | ErrorReply,
): WaitingPart["idleWait"] {
  return (context, argv) => {
    const request = parseMultiPop(argv, 2, parseEnd);
    if (request instanceof ErrorReply) return undefined;
    return waitIfMissing(context, request.keys, argv[1]);
  };
}

/** The timeout in `argv[at]`, or 0 if it is invalid, in which case `tryServe` returns an error. */
export function timeoutAt(argv: readonly Bytes[], at: number): number {
  const timeoutMs = parseTimeout(argv[at]);
  return timeoutMs instanceof ErrorReply ? 0 : timeoutMs;
}

/** Pops from the first key that holds a value of this type; undefined when no key does. */
export function popFromFirst(
  context: DataContext,
  keys: readonly Bytes[],
  type: KeyType,
  pop: (key: Bytes) => Reply | undefined,
): Reply | undefined {
  const { wokenBy } = context;
  if (wokenBy !== undefined) {
    // Serve this client only if the key that woke it has an element. Otherwise it would overtake
    // the clients that are blocked on its other keys.
    if (context.find(wokenBy)?.type !== type) return undefined;
    if (context.version < SINCE.wakeOnAllKeys) return pop(wokenBy);
  }
  for (const key of keys) {
    const record = context.find(key);
    if (record === undefined) continue;
    if (record.type !== type) return WRONG_TYPE;
    const reply = pop(key);
    if (reply !== undefined) return reply;
  }
  return undefined;
}

const TIMEOUT_NOT_A_FLOAT = err("timeout is not a float or out of range");
const TIMEOUT_NEGATIVE = err("timeout is negative");
const TIMEOUT_OUT_OF_RANGE = err("timeout is out of range");

/**
 * Converts a timeout from seconds to milliseconds, rounded up; Redis's error for an invalid one.
 */
export function parseTimeout(text: Bytes): number | ErrorReply {
  if ((parseInt64(text) ?? parseLongDouble(text)) === undefined) return TIMEOUT_NOT_A_FLOAT;
  const timeoutMs = Math.ceil(Number(text) * 1000);
  if (Number.isNaN(timeoutMs)) return TIMEOUT_NOT_A_FLOAT;
  if (timeoutMs >= 2 ** 63) return TIMEOUT_OUT_OF_RANGE;
  return timeoutMs < 0 ? TIMEOUT_NEGATIVE : timeoutMs;
}

/** The arguments of LMPOP, ZMPOP and their blocking forms. */
export interface MultiPop<End> {
  readonly keys: readonly Bytes[];
  readonly end: End;
  readonly count: number;
}

/** Parses a timeout in whole milliseconds, as WAIT and XREAD take it. */
export function parseTimeoutMs(text: Bytes): number | ErrorReply {
  const timeoutMs = parseOffset(text);
  if (timeoutMs === undefined) return err("timeout is not an integer or out of range");
  return timeoutMs < 0 ? TIMEOUT_NEGATIVE : timeoutMs;
}

/** The no-op check of LMPOP and ZMPOP: none of the keys exists. */
export function multiPopNoop<End>(parseEnd: (text: Bytes) => End | ErrorReply): NoopReply {
  return (context, argv) => {
    const request = parseMultiPop(argv, 1, parseEnd);
    if (request instanceof ErrorReply) return request;
    const areAllMissing = request.keys.every((key) => context.find(key) === undefined);
    return areAllMissing ? NIL_ARRAY : undefined;
  };
}

/** Parses `numkeys key [key ...] end [COUNT count]` from argv[at] on. */
export function parseMultiPop<End>(
  argv: readonly Bytes[],
  at: number,
  parseEnd: (text: Bytes) => End | ErrorReply,
): MultiPop<End> | ErrorReply {
  const keyCount = parseAtLeast(1, argv[at], NUMKEYS_NOT_POSITIVE);
  if (keyCount instanceof ErrorReply) return keyCount;
  const endAt = at + keyCount + 1;
  if (endAt >= argv.length) return SYNTAX_ERROR;
  const end = parseEnd(argv[endAt]);
  if (end instanceof ErrorReply) return end;
  const parser = new OptionParser(argv, endAt + 1);
  const count = parser.accept("count", 1) ? parseAtLeast(1, parser.take(), COUNT_NOT_POSITIVE) : 1;
  if (count instanceof ErrorReply) return count;
  if (!parser.isDone) return SYNTAX_ERROR;
  return { keys: argv.slice(at + 1, endAt), end, count };
}
