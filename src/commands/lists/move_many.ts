import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, NIL_ARRAY, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import type { ListEnd } from "../../storage/collections/types.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { TWO_KEYS, writeCommand } from "../define.ts";
import { COUNT_NOT_POSITIVE, optionName, parseAtLeast } from "../parse.ts";
import { blockingCommand, parseTimeout, timeoutAt, waitIfMissing } from "../waiting.ts";
import { Waiting } from "../waiting_part.ts";
import { notifyPop, notifyPush } from "./elements.ts";
import { parseEnd } from "./move.ts";
import { type Commands, POPS, textsOf } from "../rewrite.ts";

/** How many elements to move, and in which order. */
interface HowMany {
  readonly count: number;
  /** Whether nothing is moved if the source has fewer than `count` elements. */
  readonly isExact: boolean;
  /** Whether the elements keep their order, instead of being pushed as they were popped. */
  readonly isBulk: boolean;
}

/** Parses `[COUNT count|EXACTLY count OBO|BULK]`. */
function parseHowMany(args: readonly Bytes[]): HowMany | ErrorReply {
  if (args.length === 0) return { count: 1, isExact: false, isBulk: false };
  if (args.length !== 3) return SYNTAX_ERROR;
  const selector = optionName(args[0]);
  const order = optionName(args[2]);
  if (selector !== "count" && selector !== "exactly") return SYNTAX_ERROR;
  if (order !== "obo" && order !== "bulk") return SYNTAX_ERROR;
  const count = parseAtLeast(1, args[1], COUNT_NOT_POSITIVE);
  if (count instanceof ErrorReply) return count;
  return { count, isExact: selector === "exactly", isBulk: order === "bulk" };
}

/**
 * LMOVEM source destination LEFT|RIGHT LEFT|RIGHT [COUNT count|EXACTLY count OBO|BULK]: the moved
 * elements in their new order.
 */
function lmovem(context: DataContext, argv: readonly Bytes[]): Reply {
  const ends = parseEnds(argv);
  if (ends instanceof ErrorReply) return ends;
  const howMany = parseHowMany(argv.slice(5));
  if (howMany instanceof ErrorReply) return howMany;
  return tryMove(context, ends, howMany) ?? (howMany.isExact ? null : []);
}

/** The no-op check of LMOVEM: the source has too few elements. */
function lmovemNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const howMany = parseHowMany(argv.slice(5));
  const length = context.count(argv[1], "list");
  if (howMany instanceof ErrorReply || length instanceof ErrorReply) return undefined;
  return length < (howMany.isExact ? howMany.count : 1) ? lmovem(context, argv) : undefined;
}

/**
 * BLMOVEM source destination LEFT|RIGHT LEFT|RIGHT timeout [COUNT count|EXACTLY count OBO|BULK]:
 * with EXACTLY it waits until the source has this many elements.
 */
function blmovem(context: DataContext, argv: readonly Bytes[]): Reply | Waiting {
  const ends = parseEnds(argv);
  if (ends instanceof ErrorReply) return ends;
  const timeoutMs = parseTimeout(argv[5]);
  if (timeoutMs instanceof ErrorReply) return timeoutMs;
  const howMany = parseHowMany(argv.slice(6));
  if (howMany instanceof ErrorReply) return howMany;
  return tryMove(context, ends, howMany) ?? new Waiting([ends.source], timeoutMs);
}

function idleBlmovem(context: DataContext, argv: readonly Bytes[]): Waiting | undefined {
  const parsed = [parseEnds(argv), parseHowMany(argv.slice(6))];
  if (parsed.some((each) => each instanceof ErrorReply)) return undefined;
  return waitIfMissing(context, [argv[1]], argv[5]);
}

function parseEnds([, source, target, first, second]: readonly Bytes[]): Ends | ErrorReply {
  const from = parseEnd(first);
  if (from instanceof ErrorReply) return from;
  const to = parseEnd(second);
  return to instanceof ErrorReply ? to : { source, target, from, to };
}

/** Undefined if the source has too few elements. */
function tryMove(
  context: DataContext,
  ends: Ends,
  { count, isExact, isBulk }: HowMany,
): Reply | undefined {
  const list = context.read(ends.source, "list");
  if (list instanceof ErrorReply) return list;
  const length = list?.length ?? 0;
  if (length === 0 || (isExact && length < count)) return undefined;
  return move(context, ends, Math.min(length, count), isBulk);
}

interface Ends {
  readonly source: Bytes;
  readonly target: Bytes;
  readonly from: ListEnd;
  readonly to: ListEnd;
}

/** Pops `count` elements, which exist, and then pushes them. */
function move(
  context: DataContext,
  { source, target, from, to }: Ends,
  count: number,
  isBulk: boolean,
): Reply {
  const list = context.edit(source, "list");
  if (list instanceof ErrorReply) return list;
  const targetList = source === target ? list : context.edit(target, "list");
  if (targetList instanceof ErrorReply) return targetList;
  const first = from === "head" ? 0 : list.length - count;
  const block = list.range(first, first + count - 1);
  // Moving elements one by one between the same ends of two lists reverses their order.
  const moved = isBulk || from !== to ? block : block.toReversed();
  if (targetList === list && count === list.length) {
    // Popping all elements would delete the key and its expiry.
    for (const [at, value] of moved.entries()) list.replace(at, value);
  } else {
    for (let i = 0; i < count; i++) list.pop(from);
    for (const value of to === "head" ? moved.toReversed() : moved) targetList.push(to, value);
  }
  notifyPush(context, target, to);
  notifyPop(context, source, from, list);
  return moved;
}

/**
 * Replicates LMOVEM and BLMOVEM as a pop and a push. Their reply has the moved elements in their
 * new order.
 */
function rewriteMoveMany(
  [, source, target, from, to]: readonly Bytes[],
  reply: Reply,
  { ops, db }: DataContext,
): Commands | undefined {
  const moved = textsOf(reply);
  // Popping all elements would delete the key and its expiry.
  if (source === target && ops.findWithoutUse(db, source)?.size === moved.length) return undefined;
  return [
    [POPS[from.toLowerCase()], source, String(moved.length)],
    to.toLowerCase() === "left"
      ? ["LPUSH", target, ...moved.toReversed()]
      : ["RPUSH", target, ...moved],
  ];
}

/** The commands LMOVEM and BLMOVEM. */
export const listMoveManyCommands: readonly Command[] = [
  writeCommand("lmovem", -5, lmovem, {
    keys: TWO_KEYS,
    noopReply: lmovemNoop,
    denyOom: true,
    rewrite: rewriteMoveMany,
  }),
  blockingCommand("blmovem", -6, blmovem, {
    keys: TWO_KEYS,
    type: "list",
    nil: NIL_ARRAY,
    timeoutMs: (argv) => timeoutAt(argv, 5),
    idleWait: idleBlmovem,
    destination: (argv) => argv[2],
    noHttp: true,
    denyOom: true,
    rewrite: rewriteMoveMany,
  }),
];
