import type { Bytes } from "../base/bytes.ts";
import { type DoubleReply, PairsReply, type Reply } from "../resp/reply.ts";

/**
 * Returns the command that restores popped elements, at the same end and in the same order. The
 * first argument of that command is the key. Undefined if the reply has no elements.
 */
export type PutBack = (argv: readonly Bytes[], reply: Reply) => readonly Bytes[] | undefined;

/** Held elements, which are popped but not yet delivered: see server/features/pops. */
export interface HeldView {
  /** Whether any element is held for a key for which `matches` is true. */
  some(matches: (db: number, key: Bytes) => boolean): boolean;
  /** Deletes the elements of the keys for which `matches` is true. */
  flush(matches: (db: number, key: Bytes) => boolean): void;
  /** Exchanges the held elements of two databases, for SWAPDB. */
  swap(first: number, second: number): void;
}

type Push = "LPUSH" | "RPUSH";
type ScoredMember = readonly [member: Bytes, score: DoubleReply];

/** For `LPOP|RPOP key [count]`. */
export function putBackElements(push: Push): PutBack {
  return (argv, reply) => pushOf(push, argv[1], reply);
}

/** For BLPOP and BRPOP, whose reply is `[key, element]`. */
export function putBackKeyed(push: Push): PutBack {
  return (_argv, reply) => Array.isArray(reply) ? pushOf(push, reply[0], reply[1]) : undefined;
}

/** For `… numkeys key … LEFT|RIGHT …`, whose reply is `[key, elements]`. */
export function putBackMultiPop(numkeysAt: number): PutBack {
  return (argv, reply) => {
    if (!Array.isArray(reply)) return undefined;
    const end = argv[numkeysAt + 1 + Number(argv[numkeysAt])];
    return pushOf(end.toLowerCase() === "left" ? "LPUSH" : "RPUSH", reply[0], reply[1]);
  };
}

/** For `ZPOPMIN|ZPOPMAX key [count]`. */
export function putBackMembers(argv: readonly Bytes[], reply: Reply): ReturnType<PutBack> {
  if (reply instanceof PairsReply) return zaddOf(argv[1], reply.pairs as readonly ScoredMember[]);
  const isPopped = Array.isArray(reply) && reply.length > 0;
  return isPopped ? zaddOf(argv[1], [reply as unknown as ScoredMember]) : undefined;
}

/** For the replies `[key, member, score]` and `[key, [[member, score] …]]`. */
export function putBackKeyedMembers(_argv: readonly Bytes[], reply: Reply): ReturnType<PutBack> {
  if (!Array.isArray(reply)) return undefined;
  return zaddOf(reply[0], reply.length === 2 ? reply[1] : [reply.slice(1)]);
}

function pushOf(push: Push, key: Bytes, popped: Reply): ReturnType<PutBack> {
  if (typeof popped === "string") return [push, key, popped];
  if (!Array.isArray(popped) || popped.length === 0) return undefined;
  return [push, key].concat(popped.toReversed());
}

/**
 * Returns a ZADD with NX, so that a member that was added again in the meantime keeps its new
 * score.
 */
function zaddOf(key: Bytes, popped: readonly ScoredMember[]): ReturnType<PutBack> {
  if (popped.length === 0) return undefined;
  return ["ZADD", key, "NX"].concat(popped.flatMap(([member, { text }]) => [text, member]));
}
