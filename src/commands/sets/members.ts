import type { Bytes } from "../../base/bytes.ts";
import { type Int64, parseInt64 } from "../../base/int64.ts";
import { bulkStrings } from "../../resp/bulk_array.ts";
import { BulkWriter } from "../../resp/bulk_writer.ts";
import {
  type BulkArray,
  ErrorReply,
  NOT_INTEGER,
  type Reply,
  SetReply,
  SYNTAX_ERROR,
} from "../../resp/reply.ts";
import type { SetOperations } from "../../storage/collections/types.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import type { Run } from "../../storage/pages/run.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import {
  ADDS_TO_KEY,
  CHANGES_KEY,
  FIRST_KEY,
  ifMissing,
  ifNothingToPop,
  readCommand,
  TWO_KEYS,
  writeCommand,
} from "../define.ts";
import { globMatches } from "../glob.ts";
import { elementsAt, parseCursor, parseScanOptions } from "../keys/scan.ts";
import { elementsReply } from "../keys/scan_elements.ts";
import { NOT_NEGATABLE, parseOffset, parsePositive } from "../parse.ts";
import { textsOf, verbatim } from "../rewrite.ts";
import { TOO_MANY } from "../sample.ts";

const EMPTY_SET = new SetReply([]);
/** The most members that SRANDMEMBER returns for a negative count. More would not fit in memory. */
const REPETITIONS_MAX = 2 ** 22;
/** The largest set of integers that Redis stores in ascending order (an intset), by default. */
const ORDERED_SIZE_MAX = 512;

/**
 * Returns the members in ascending order if they are few and all integers, because Redis stores
 * such sets in that order. Undefined for other sets. This does not depend on the set's encoding,
 * which each node configures itself: all nodes must give the same reply to a write.
 */
function orderedIntegers(members: Iterable<Bytes>): readonly Bytes[] | undefined {
  const numbers = new Map<Bytes, Int64>();
  for (const member of members) {
    const number = parseInt64(member);
    if (number === undefined) return undefined;
    numbers.set(member, number);
  }
  return [...numbers.keys()].sort((a, b) => numbers.get(a)! < numbers.get(b)! ? -1 : 1);
}

/** Returns the members in Redis's order, as far as it is defined. */
function inReplyOrder(members: readonly Bytes[]): readonly Bytes[] {
  if (members.length < 2 || members.length > ORDERED_SIZE_MAX) return members;
  return orderedIntegers(members) ?? members;
}

/** `inReplyOrder` for a reply with the shape of a set. */
export function setInReplyOrder(members: BulkArray): Reply {
  if (members.length < 2 || members.length > ORDERED_SIZE_MAX) return members;
  const integers = orderedIntegers(bulkStrings(members));
  return integers === undefined ? members : new SetReply(integers);
}

/** Returns all members of a set in Redis's order, as far as it is defined. */
export function membersOf(set: SetOperations): readonly Bytes[] {
  return inReplyOrder([...set.members()]);
}

/** SADD key member [member ...] */
function sadd(context: DataContext, argv: readonly Bytes[]): Reply {
  const set = context.edit(argv[1], "set");
  if (set instanceof ErrorReply) return set;
  let added = 0;
  for (let i = 2; i < argv.length; i++) if (set.add(argv[i])) added += 1;
  if (added > 0) context.notify("set", "sadd", argv[1]);
  return added;
}

/** The no-op check of SADD: the set already has all the members. */
function saddNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const set = context.read(argv[1], "set");
  if (set instanceof ErrorReply) return set;
  for (let i = 2; i < argv.length; i++) if (set?.has(argv[i]) !== true) return undefined;
  return 0;
}

/** SREM key member [member ...] */
function srem(context: DataContext, argv: readonly Bytes[]): Reply {
  const set = context.edit(argv[1], "set");
  if (set instanceof ErrorReply) return set;
  let removed = 0;
  for (let i = 2; i < argv.length; i++) if (set.remove(argv[i])) removed += 1;
  if (removed > 0) notifyRemoval(context, "srem", argv[1], set);
  return removed;
}

/** The no-op check of SREM: the set has none of the members. */
function sremNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  const set = context.read(argv[1], "set");
  if (set instanceof ErrorReply) return set;
  for (let i = 2; i < argv.length; i++) if (set?.has(argv[i]) === true) return undefined;
  return 0;
}

/** Sends the keyspace events for members removed from the set at `key`. */
function notifyRemoval(context: DataContext, event: Bytes, key: Bytes, set: SetOperations): void {
  context.notify("set", event, key);
  if (set.size === 0) context.notify("generic", "del", key);
}

/** SMOVE source destination member */
function smove(context: DataContext, argv: readonly Bytes[]): Reply {
  const [, source, target, member] = argv;
  const set = context.edit(source, "set");
  if (set instanceof ErrorReply) return set;
  if (set.size === 0) return 0;
  const targetSet = context.edit(target, "set");
  if (targetSet instanceof ErrorReply) return targetSet;
  if (source === target) return set.has(member) ? 1 : 0;
  if (!set.remove(member)) return 0;
  notifyRemoval(context, "srem", source, set);
  if (targetSet.add(member)) context.notify("set", "sadd", target);
  return 1;
}

/** SISMEMBER key member */
function sismember(context: DataContext, argv: readonly Bytes[]): Reply {
  const set = context.read(argv[1], "set");
  if (set instanceof ErrorReply) return set;
  return set !== undefined && set.has(argv[2]) ? 1 : 0;
}

/** SMISMEMBER key member [member ...] */
function smismember(context: DataContext, argv: readonly Bytes[]): Reply {
  const set = context.read(argv[1], "set");
  if (set instanceof ErrorReply) return set;
  return argv.slice(2).map((member) => set !== undefined && set.has(member) ? 1 : 0);
}

/** SCARD key */
function scard(context: DataContext, argv: readonly Bytes[]): Reply {
  return context.count(argv[1], "set");
}

/** SMEMBERS key */
function smembers(context: DataContext, argv: readonly Bytes[]): Reply {
  const set = context.read(argv[1], "set");
  if (set === undefined) return EMPTY_SET;
  if (set instanceof ErrorReply) return set;
  const writer = new BulkWriter();
  for (const run of set.runs(/* units */ 1)) {
    context.chargeRun(run, "names");
    writer.addAll(run.bytes, run.nameStarts, run.nameEnds, run.count);
  }
  return setInReplyOrder(writer.finish("set", set.size));
}

/** SPOP key [count] */
function spop(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 3) return SYNTAX_ERROR;
  const count = argv.length === 3 ? parsePositive(argv[2]) : undefined;
  if (count instanceof ErrorReply) return count;
  const set = context.edit(argv[1], "set");
  if (set instanceof ErrorReply) return set;
  const { size } = set;
  if (size === 0) return count === undefined ? null : EMPTY_SET;
  if (count === 0) return EMPTY_SET;
  const popped = popRandomMembers(context, argv[1], set, count ?? 1);
  context.notify("set", "spop", argv[1]);
  if (popped.length === size) context.notify("generic", "del", argv[1]);
  return count === undefined ? popped[0] : new SetReply(popped);
}

/** Removes and returns `count` random members. Deletes the key when no member is left. */
function popRandomMembers(
  context: DataContext,
  key: Bytes,
  set: SetOperations,
  count: number,
): readonly Bytes[] {
  if (count >= set.size) {
    const members = inReplyOrder(context.collectReply(set.members()));
    context.ops.del(context.db, key);
    return members;
  }
  // Each member counts as a change and as a part of the reply.
  context.checkMemoryFor(2 * count * ITEM_BYTES);
  const random = () => context.prng.next();
  const popped: Bytes[] = [];
  while (popped.length < count) {
    const member = set.random(random);
    set.remove(member);
    context.chargeReply(member.length);
    popped.push(member);
  }
  return popped;
}

/** SRANDMEMBER key [count] */
function srandmember(context: DataContext, argv: readonly Bytes[]): Reply {
  if (argv.length > 3) return SYNTAX_ERROR;
  const count = argv.length === 3 ? parseSampleSize(argv[2]) : undefined;
  if (count instanceof ErrorReply) return count;
  const set = context.read(argv[1], "set");
  if (set instanceof ErrorReply) return set;
  if (set === undefined) return count === undefined ? null : [];
  const random = () => context.prng.next();
  if (count === undefined) return set.random(random);
  if (-count > REPETITIONS_MAX) return TOO_MANY;
  context.chargeSample(count, set.size);
  return count >= 0 ? sampleDistinct(context, set, count) : drawMembers(context, set, -count);
}

function drawMembers(context: DataContext, set: SetOperations, length: number): Bytes[] {
  const random = () => context.prng.next();
  return Array.from({ length }, () => context.chargeLongText(set.random(random)));
}

function parseSampleSize(text: Bytes): number | ErrorReply {
  const count = parseOffset(text);
  if (count === undefined) return NOT_INTEGER;
  // -2^63 is out of range. It is checked as text because `count` is rounded.
  return text === "-9223372036854775808" ? NOT_NEGATABLE : count;
}

/** Returns up to `count` distinct members. All choices are equally likely. */
function sampleDistinct(context: DataContext, set: SetOperations, count: number): readonly Bytes[] {
  // For more than a third of the set, a partial shuffle is cheaper than repeated draws.
  if (count * 3 > set.size) {
    const members = Array.from(set.members(), (member) => context.chargeLongText(member));
    if (count >= set.size) return inReplyOrder(members);
    for (let i = 0; i < count; i++) {
      const other = i + Math.floor(context.prng.next() * (members.length - i));
      [members[i], members[other]] = [members[other], members[i]];
    }
    return members.slice(0, count);
  }
  const chosen = new Set<Bytes>();
  while (chosen.size < count) {
    for (const member of drawMembers(context, set, count - chosen.size)) chosen.add(member);
  }
  return [...chosen];
}

/** SSCAN key cursor [MATCH pattern] [COUNT count] */
function sscan(context: DataContext, argv: readonly Bytes[]): Reply {
  const cursor = parseCursor(argv[2]);
  if (cursor instanceof ErrorReply) return cursor;
  const set = context.read(argv[1], "set");
  if (set === undefined) return ["0", []];
  if (set instanceof ErrorReply) return set;
  const options = parseScanOptions(argv, 3, "set");
  if (options instanceof ErrorReply) return options;
  // Small sets of integers are returned whole, as in Redis.
  const integers = set.size <= ORDERED_SIZE_MAX ? orderedIntegers(namesIn(set.runs(1))) : undefined;
  const { pattern, count } = options;
  if (integers === undefined) {
    const page = elementsAt(context, cursor, count, set);
    return elementsReply(context, page.runs, { cursor: page.cursor, pattern });
  }
  const { work } = context.ops;
  return [
    "0",
    pattern === undefined ? integers : integers.filter((each) => globMatches(pattern, each, work)),
  ];
}

function* namesIn(runs: Iterable<Run>): Iterable<Bytes> {
  for (const run of runs) for (let at = 0; at < run.count; at++) yield run.name(at);
}

/** The commands on a single set. */
export const setCommands: readonly Command[] = [
  writeCommand("sadd", -3, sadd, { ...ADDS_TO_KEY, noopReply: saddNoop }),
  writeCommand("srem", -3, srem, { ...CHANGES_KEY, noopReply: sremNoop }),
  writeCommand("smove", 4, smove, { keys: TWO_KEYS, rewrite: verbatim, noopReply: ifMissing(0) }),
  readCommand("sismember", 3, sismember, { keys: FIRST_KEY }),
  readCommand("smismember", -3, smismember, { keys: FIRST_KEY }),
  readCommand("scard", 2, scard, { keys: FIRST_KEY }),
  readCommand("smembers", 2, smembers, { keys: FIRST_KEY }),
  writeCommand("spop", -2, spop, {
    keys: FIRST_KEY,
    rewrite: ([, key], reply) => [["SREM", key, ...textsOf(reply)]],
    noopReply: ifNothingToPop(null, EMPTY_SET),
  }),
  readCommand("srandmember", -2, srandmember, { keys: FIRST_KEY }),
  readCommand("sscan", -3, sscan, { keys: FIRST_KEY }),
];
