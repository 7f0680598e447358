import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, type Reply, WRONG_TYPE, wrongArity } from "../../resp/reply.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { FIRST_KEY, ifMissing, readCommand, writeCommand } from "../define.ts";
import type { FoundKey } from "../found_key.ts";
import { optionName } from "../parse.ts";
import { xxh3 } from "../../base/xxh3.ts";

const DIGEST_DIGITS = 16;
const NOT_A_DIGEST = err(`must be exactly ${DIGEST_DIGITS} hexadecimal characters`);
const NOT_A_CONDITION = err("Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
const NEEDS_STRING = err("Key should be of string type if conditions are specified");

const COMPARISONS = ["ifeq", "ifne", "ifdeq", "ifdne"] as const;

/** An option that compares the value at a key, or its digest, with an operand. */
export type Comparison = (typeof COMPARISONS)[number];

/** Returns the comparison with this name in lower case; undefined when there is none. */
export function comparisonOf(name: string): Comparison | undefined {
  return COMPARISONS.find((comparison) => comparison === name);
}

/**
 * Whether the comparison is true. Returns Redis's error when the comparison needs a digest and the
 * operand is not one. A missing value differs from every operand.
 */
export function compareValue(
  value: Bytes | undefined,
  comparison: Comparison,
  operand: Bytes,
): boolean | ErrorReply {
  const wantsSame = comparison === "ifeq" || comparison === "ifdeq";
  if (value === undefined) return !wantsSame;
  if (comparison === "ifeq" || comparison === "ifne") return (value === operand) === wantsSame;
  if (operand.length !== DIGEST_DIGITS) return NOT_A_DIGEST;
  return (digestOf(value) === operand.toLowerCase()) === wantsSame;
}

function digestOf(value: Bytes): Bytes {
  return xxh3(value).toString(16).padStart(DIGEST_DIGITS, "0");
}

/** DIGEST key */
function digest(context: DataContext, argv: readonly Bytes[]): Reply {
  const record = context.find(argv[1]);
  if (record === undefined) return null;
  if (record.type !== "string") return WRONG_TYPE;
  context.ops.work.visitBytes(record.value.length);
  return digestOf(record.value);
}

/** DELEX key [IFEQ value|IFNE value|IFDEQ digest|IFDNE digest] */
function delex(context: DataContext, argv: readonly Bytes[]): Reply {
  const [, key, option, operand] = argv;
  if (argv.length !== 2 && argv.length !== 4) return wrongArity("delex");
  const record = context.find(key);
  if (record === undefined) return 0;
  if (option !== undefined) {
    if (record.type !== "string") return NEEDS_STRING;
    const comparison = comparisonOf(optionName(option));
    if (comparison === undefined) return NOT_A_CONDITION;
    const isMet = compareValue(record.value, comparison, operand);
    if (isMet instanceof ErrorReply) return isMet;
    if (!isMet) return 0;
  }
  context.ops.del(context.db, key);
  context.notify("generic", "del", key);
  return 1;
}

/** The no-op check of DELEX: the key does not exist. */
function delexNoop(context: DataContext, argv: readonly Bytes[]): Reply | undefined {
  return context.find(argv[1]) === undefined ? delex(context, argv) : undefined;
}

/** DELIFEQ key value, of Valkey */
function delifeq(context: DataContext, [, key, value]: readonly Bytes[]): Reply {
  const reply = delex(context, ["delex", key, "ifeq", value]);
  return reply === NEEDS_STRING ? WRONG_TYPE : reply;
}

/** The key of the request. DELEX reads its value only for a comparison. */
function delexKeys(argv: readonly Bytes[]): readonly FoundKey[] {
  return [{ key: argv[1], flags: [argv.length === 2 ? "RM" : "RW", "delete"] }];
}

/** The commands that compare values by their digests. */
export const stringCompareCommands: readonly Command[] = [
  readCommand("digest", 2, digest, { keys: FIRST_KEY }),
  writeCommand("delex", -2, delex, {
    keys: FIRST_KEY,
    keysAndFlags: delexKeys,
    noopReply: delexNoop,
  }),
  writeCommand("delifeq", 3, delifeq, { keys: FIRST_KEY, noopReply: ifMissing(0) }),
];
