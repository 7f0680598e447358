import type { Bytes } from "../base/bytes.ts";
import { PairsReply, type Reply, SetReply } from "../resp/reply.ts";
import type { StreamId } from "../storage/streams/id.ts";
import type { DataContext } from "./data_context.ts";

/** Requests in Redis's protocol, in order. */
export type Commands = readonly (readonly Bytes[])[];

/**
 * Returns commands that have the same effect on a Redis replica as a write that has just run.
 * Undefined: the replica receives the new content of the changed keys instead.
 *
 * The replication stream is part of the state, so a rewrite may change only with the version of the
 * state machine: see server/features/replication/legacy.ts.
 */
export type Rewrite = (
  argv: readonly Bytes[],
  reply: Reply,
  context: DataContext,
  changes: Changes,
) => Commands | undefined;

/** The effects of a command that neither its reply nor the data show. */
export interface Changes {
  /** Whether only metadata has changed, such as the consumer groups of a stream. */
  readonly isOfGroups: boolean;
  /** The stream entries that the command has trimmed by DELREF or ACKED. */
  readonly trimmed: readonly StreamId[];
}

/**
 * For a command that depends only on its arguments and the keys: no time, no randomness, and no
 * option that Redis 7.0 lacks.
 */
export function verbatim(argv: readonly Bytes[]): Commands {
  return [argv];
}

/** For a command whose effect Redis 7.0 cannot represent. */
export function notReplicated(): Commands {
  return [];
}

/** The pop command for each end of a list or a sorted set. */
export const POPS: Readonly<Record<string, Bytes>> = {
  left: "LPOP",
  right: "RPOP",
  min: "ZPOPMIN",
  max: "ZPOPMAX",
};

/** For `… numkeys key … LEFT|RIGHT|MIN|MAX …`, whose reply is `[key, elements]`. */
export function rewriteMultiPop(numkeysAt: number): Rewrite {
  return (argv, reply) => {
    const [key, elements] = reply as readonly [Bytes, PairsReply | readonly Reply[]];
    const count = elements instanceof PairsReply ? elements.pairs.length : elements.length;
    const end = argv[numkeysAt + 1 + Number(argv[numkeysAt])];
    return [[POPS[end.toLowerCase()], key, String(count)]];
  };
}

/** Whether an argument at index `from` or later matches. */
export function hasArgument(argv: readonly Bytes[], from: number, pattern: RegExp): boolean {
  return argv.some((arg, at) => at >= from && pattern.test(arg));
}

/** Returns the bulk strings of a reply. */
export function textsOf(reply: Reply): readonly Bytes[] {
  if (reply instanceof SetReply) return textsOf(reply.items);
  const items = Array.isArray(reply) ? reply : [reply];
  return items.filter((item) => typeof item === "string");
}
