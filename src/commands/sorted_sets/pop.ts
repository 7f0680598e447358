import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, NIL_ARRAY, PairsReply, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import {
  CHANGES_KEY,
  type DataRun,
  ifNothingToPop,
  KEYS_BEFORE_TIMEOUT,
  writeCommand,
} from "../define.ts";
import { doubleReply } from "../numbers/double.ts";
import { optionName, parsePositive } from "../parse.ts";
import { putBackKeyedMembers, putBackMembers } from "../put_back.ts";
import { rewriteMultiPop, textsOf } from "../rewrite.ts";
import {
  blockingCommand,
  idleMultiPop,
  idlePop,
  type MultiPop,
  multiPopNoop,
  parseMultiPop,
  parseTimeout,
  popFromFirst,
  timeoutAt,
} from "../waiting.ts";
import { type TryServe, Waiting } from "../waiting_part.ts";
import { notifyRemoved } from "./store.ts";

type ZsetEnd = "min" | "max";

/** ZPOPMIN|ZPOPMAX key [count] */
function zpop(end: ZsetEnd): DataRun {
  return (context, argv) => {
    if (argv.length > 3) return SYNTAX_ERROR;
    const count = argv.length === 3 ? parsePositive(argv[2]) : undefined;
    if (count instanceof ErrorReply) return count;
    const popped = popMembers(context, argv[1], end, count ?? 1);
    if (popped instanceof ErrorReply) return popped;
    return count === undefined ? popped[0] ?? [] : new PairsReply(popped);
  };
}

/** Pops up to `count` members with their scores from one end. Empty when the key does not exist. */
function popMembers(
  context: DataContext,
  key: Bytes,
  end: ZsetEnd,
  count: number,
): (readonly [Bytes, Reply])[] | ErrorReply {
  const zset = context.edit(key, "zset");
  if (zset instanceof ErrorReply) return zset;
  const members = [
    ...end === "min"
      ? zset.range(0, count - 1)
      : zset.range(Math.max(0, zset.size - count), zset.size - 1, /* reverse */ true),
  ];
  const popped = members.map(({ name, score }) =>
    [name, doubleReply(score, context.version)] as const
  );
  const remove = () => members.forEach(({ name }) => zset.remove(name));
  if (context.version < SINCE.chargedForWhatItHolds) remove();
  else context.ops.work.memory.withoutLimit(remove);
  if (popped.length > 0) notifyRemoved(context, key, `zpop${end}`, zset);
  return popped;
}

/** Parses MIN or MAX. */
function parseEnd(text: Bytes): ZsetEnd | ErrorReply {
  const name = optionName(text);
  return name === "min" || name === "max" ? name : SYNTAX_ERROR;
}

/** ZMPOP numkeys key [key ...] MIN|MAX [COUNT count] */
function zmpop(context: DataContext, argv: readonly Bytes[]): Reply {
  const request = parseMultiPop(argv, 1, parseEnd);
  return request instanceof ErrorReply ? request : popFirst(context, request) ?? NIL_ARRAY;
}

/**
 * Pops from the first existing key. Returns the key and the members; undefined when no key exists.
 */
export function popFirst(context: DataContext, request: MultiPop<ZsetEnd>): Reply | undefined {
  for (const key of request.keys) {
    if (context.find(key) === undefined) continue;
    const popped = popMembers(context, key, request.end, request.count);
    return popped instanceof ErrorReply ? popped : [key, popped];
  }
  return undefined;
}

const nothingToPop = ifNothingToPop([], new PairsReply([]));

/** BZPOPMIN|BZPOPMAX key [key ...] timeout */
function bzpop(end: ZsetEnd): TryServe {
  return (context, argv) => {
    const timeoutMs = parseTimeout(argv[argv.length - 1]);
    if (timeoutMs instanceof ErrorReply) return timeoutMs;
    const keys = argv.slice(1, -1);
    return popFromFirst(context, keys, "zset", (key) => {
      const popped = popMembers(context, key, end, 1);
      return popped instanceof ErrorReply ? popped : [key, ...popped.flat()];
    }) ?? new Waiting(keys, timeoutMs);
  };
}

/** BZMPOP timeout numkeys key [key ...] MIN|MAX [COUNT count] */
function bzmpop(context: DataContext, argv: readonly Bytes[]): Reply | Waiting {
  const request = parseMultiPop(argv, 2, parseEnd);
  if (request instanceof ErrorReply) return request;
  const timeoutMs = parseTimeout(argv[1]);
  if (timeoutMs instanceof ErrorReply) return timeoutMs;
  const { keys, end, count } = request;
  return popFromFirst(context, keys, "zset", (key) => {
    const popped = popMembers(context, key, end, count);
    return popped instanceof ErrorReply ? popped : [key, popped];
  }) ?? new Waiting(keys, timeoutMs);
}

/** Defines BZPOPMIN or BZPOPMAX. */
function bzpopCommand(end: ZsetEnd): Command {
  return blockingCommand(`bzpop${end}`, -3, bzpop(end), {
    keys: KEYS_BEFORE_TIMEOUT,
    type: "zset",
    nil: NIL_ARRAY,
    idleWait: idlePop,
    rewrite: (_, reply) => [["ZREM", ...textsOf(reply).slice(0, 2)]],
    putBack: putBackKeyedMembers,
    noHttp: true,
  });
}

const POP_TRAITS = { ...CHANGES_KEY, putBack: putBackMembers, noopReply: nothingToPop };

/** The commands that pop members from one end of a sorted set, or block until they can. */
export const zsetPopCommands: readonly Command[] = [
  writeCommand("zpopmin", -2, zpop("min"), POP_TRAITS),
  writeCommand("zpopmax", -2, zpop("max"), POP_TRAITS),
  writeCommand("zmpop", -4, zmpop, {
    changesOnlyKeys: true,
    rewrite: rewriteMultiPop(1),
    noopReply: multiPopNoop(parseEnd),
    putBack: putBackKeyedMembers,
  }),
  bzpopCommand("min"),
  bzpopCommand("max"),
  blockingCommand("bzmpop", -5, bzmpop, {
    changesOnlyKeys: true,
    type: "zset",
    nil: NIL_ARRAY,
    timeoutMs: (argv) => timeoutAt(argv, 1),
    idleWait: idleMultiPop(parseEnd),
    rewrite: rewriteMultiPop(2),
    putBack: putBackKeyedMembers,
    noHttp: true,
  }),
];
