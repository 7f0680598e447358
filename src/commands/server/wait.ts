import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, NOT_INTEGER, type Reply } from "../../resp/reply.ts";
import type { LocalContext, WaitAofArguments } from "../local_context.ts";
import { parseOffset } from "../parse.ts";
import { parseTimeoutMs } from "../waiting.ts";

interface WaitArguments {
  readonly wanted: number;
  readonly timeoutMs: number;
}

/** Parses the arguments of WAIT. */
export function parseWait(argv: readonly Bytes[]): WaitArguments | ErrorReply {
  const wanted = parseOffset(argv[1]);
  if (wanted === undefined) return NOT_INTEGER;
  const timeoutMs = parseTimeoutMs(argv[2]);
  return timeoutMs instanceof ErrorReply ? timeoutMs : { wanted, timeoutMs };
}

/** Parses the arguments of WAITAOF. */
export function parseWaitAof(argv: readonly Bytes[]): WaitAofArguments | ErrorReply {
  const local = parseOffset(argv[1]);
  if (local === undefined) return NOT_INTEGER;
  if (local < 0 || local > 1) return err("value is out of range, value must between 0 and 1");
  const wanted = parseOffset(argv[2]);
  if (wanted === undefined) return NOT_INTEGER;
  if (wanted < 0) return err("value is out of range, must be positive");
  const timeoutMs = parseTimeoutMs(argv[3]);
  return timeoutMs instanceof ErrorReply ? timeoutMs : { local, wanted, timeoutMs };
}

/**
 * WAIT numreplicas timeout: as in Redis, although a write is only acknowledged once a majority has
 * it.
 */
export function wait(
  { node, client }: LocalContext,
  argv: readonly Bytes[],
): Reply | Promise<Reply> {
  const parsed = parseWait(argv);
  if (parsed instanceof ErrorReply) return parsed;
  return node.waitForReplicas(client, parsed.wanted, parsed.timeoutMs);
}

/**
 * WAITAOF numlocal numreplicas timeout (Redis 7.2): like WAIT, but a node counts only once the
 * writes are on its disk. This node counts once they are on its own disk and on a majority's disks.
 */
export function waitAof(
  { node, client }: LocalContext,
  argv: readonly Bytes[],
): Reply | Promise<Reply> {
  const parsed = parseWaitAof(argv);
  if (parsed instanceof ErrorReply) return parsed;
  return node.waitForDisks(client, parsed);
}
