import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, NIL_ARRAY, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import type { ListEnd } from "../../storage/collections/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { ifMissing, TWO_KEYS, writeCommand } from "../define.ts";
import { optionName } from "../parse.ts";
import { type MultiPop, multiPopNoop, parseMultiPop } from "../waiting.ts";
import { notifyPop, notifyPush, popMany } from "./elements.ts";
import { rewriteMultiPop, verbatim } from "../rewrite.ts";
import { putBackMultiPop } from "../put_back.ts";

/** Parses LEFT or RIGHT. */
export function parseEnd(text: Bytes): ListEnd | ErrorReply {
  const name = optionName(text);
  if (name === "left") return "head";
  return name === "right" ? "tail" : SYNTAX_ERROR;
}

/**
 * Moves an element from one end of a list to one end of another. Returns the reply of LMOVE: the
 * element, or null when the source does not exist.
 */
export function moveElement(
  context: DataContext,
  source: Bytes,
  target: Bytes,
  from: ListEnd,
  to: ListEnd,
): Reply {
  const list = context.edit(source, "list");
  if (list instanceof ErrorReply) return list;
  if (list.length === 0) return null;
  if (source === target && list.length === 1) {
    // Popping the only element would delete the key and its expiry.
    list.replace(0, list.at(0));
    notifyPush(context, target, to);
    notifyPop(context, source, from, list);
    return list.at(0);
  }
  const targetList = context.edit(target, "list");
  if (targetList instanceof ErrorReply) return targetList;
  const value = list.pop(from);
  targetList.push(to, value);
  notifyPush(context, target, to);
  notifyPop(context, source, from, list);
  return value;
}

/** LMOVE source destination LEFT|RIGHT LEFT|RIGHT */
function lmove(context: DataContext, argv: readonly Bytes[]): Reply {
  const from = parseEnd(argv[3]);
  if (from instanceof ErrorReply) return from;
  const to = parseEnd(argv[4]);
  if (to instanceof ErrorReply) return to;
  return moveElement(context, argv[1], argv[2], from, to);
}

/** The no-op check of LMOVE: the source does not exist. */
function lmoveNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  if (context.find(argv[1]) !== undefined) return undefined;
  const isError = [argv[3], argv[4]].some((end) => parseEnd(end) instanceof ErrorReply);
  return isError ? undefined : null;
}

/** RPOPLPUSH source destination */
function rpoplpush(context: DataContext, argv: readonly Bytes[]): Reply {
  return moveElement(context, argv[1], argv[2], "tail", "head");
}

/** Pops from the first list that exists. Returns the reply of LMPOP. */
export function popFirst(context: DataContext, { keys, end, count }: MultiPop<ListEnd>): Reply {
  for (const key of keys) {
    const list = context.edit(key, "list");
    if (list instanceof ErrorReply) return list;
    if (list.length > 0) return [key, popMany(context, key, list, end, count)];
  }
  return NIL_ARRAY;
}

/** LMPOP numkeys key [key ...] LEFT|RIGHT [COUNT count] */
function lmpop(context: DataContext, argv: readonly Bytes[]): Reply {
  const request = parseMultiPop(argv, 1, parseEnd);
  return request instanceof ErrorReply ? request : popFirst(context, request);
}

/** The commands that move an element between lists, or pop from one of several lists. */
export const listMoveCommands: readonly Command[] = [
  writeCommand("lmove", 5, lmove, {
    keys: TWO_KEYS,
    denyOom: true,
    rewrite: verbatim,
    noopReply: lmoveNoop,
  }),
  writeCommand("rpoplpush", 3, rpoplpush, {
    keys: TWO_KEYS,
    denyOom: true,
    rewrite: verbatim,
    noopReply: ifMissing(null),
  }),
  writeCommand("lmpop", -4, lmpop, {
    changesOnlyKeys: true,
    rewrite: rewriteMultiPop(1),
    noopReply: multiPopNoop(parseEnd),
    putBack: putBackMultiPop(1),
  }),
];
