import { type Bytes, fromUint8Array, toBuffer } from "../../base/bytes.ts";
import { INT64_MAX, parseInt64 } from "../../base/int64.ts";
import {
  err,
  ErrorReply,
  NOT_INTEGER,
  type Reply,
  SYNTAX_ERROR,
  WRONG_TYPE,
} from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import {
  LONG_STRING_BYTES_MIN,
  PATCHED_STRING_BYTES_MIN,
} from "../../storage/collections/long_string.ts";
import { type KeyRecord, NO_EXPIRY } from "../../storage/redis_operations.ts";
import { parseBitOffset } from "./bitmap.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { ADDS_TO_KEY, FIRST_KEY, readCommand, writeCommand } from "../define.ts";
import { type FoundKey, READS, READS_AND_WRITES } from "../found_key.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";
import { readPart, writePart } from "../strings/parts.ts";
import { STRING_BYTES_MAX, TOO_LONG } from "../strings/ranges.ts";

const INVALID_TYPE = err(
  "Invalid bitfield type. Use something like i16 u8. " +
    "Note that u64 is not supported but i64 is.",
);
const INVALID_OVERFLOW = err("Invalid OVERFLOW type specified");
const GET_ONLY = err("BITFIELD_RO only supports the GET subcommand");

type Overflow = "wrap" | "sat" | "fail";

interface Operation {
  readonly name: "get" | "set" | "incrby";
  readonly signed: boolean;
  readonly bits: number;
  readonly offset: number;
  /** The value for SET, or the increment for INCRBY. */
  readonly operand: bigint;
  readonly overflow: Overflow;
}

/** BITFIELD key [GET type offset | [OVERFLOW w] SET type offset value | INCRBY …] … */
function bitfield(context: DataContext, argv: readonly Bytes[]): Reply {
  const operations = parseOperations(argv);
  if (operations instanceof ErrorReply) return operations;
  const record = context.find(argv[1]);
  if (record !== undefined && record.type !== "string") return WRONG_TYPE;
  let writtenEndBytes = 0;
  for (const { name, offset, bits } of operations) {
    if (name !== "get") writtenEndBytes = Math.max(writtenEndBytes, Math.ceil((offset + bits) / 8));
  }
  if (writtenEndBytes > STRING_BYTES_MAX) return TOO_LONG;
  if (isInParts(context, record, writtenEndBytes)) {
    return runOnParts(context, argv[1], record, operations);
  }
  const value = record?.value ?? "";
  const becomesLong = writtenEndBytes >= LONG_STRING_BYTES_MIN && writtenEndBytes > value.length;
  // Write the last byte and start again, so that `runOnParts` runs and no zeros are built. Before
  // version 6, the whole string is built.
  if (becomesLong && context.version >= SINCE.sparseBitfield) {
    writePart(context, argv[1], record, writtenEndBytes - 1, "\0");
    return bitfield(context, argv);
  }
  context.ops.work.copyBytes(Math.max(value.length, writtenEndBytes));
  context.ops.work.memory.need(writtenEndBytes);
  const bytes = toBuffer(value.padEnd(writtenEndBytes, "\0"));
  const replies = operations.map((operation) => runOperation(bytes, operation));
  const after = fromUint8Array(bytes);
  // State machine version 1 writes the value even if it is unchanged.
  if (writtenEndBytes > 0 && (after !== value || context.version < SINCE.noopWrites)) {
    context.ops.set(context.db, argv[1], after, record?.expireAtMs ?? NO_EXPIRY, "raw");
    context.notify("string", "setbit", argv[1]);
  }
  return replies;
}

/** Whether a string is too long to be copied for each command, or is about to become so. */
function isInParts({ version }: DataContext, record: KeyRecord | undefined, endBytes = 0): boolean {
  if (record?.long !== undefined) return true;
  return version >= SINCE.patchedStrings &&
    Math.max(record?.value.length ?? 0, endBytes) >= PATCHED_STRING_BYTES_MIN;
}

/** Runs the operations on a long string, and touches only the bytes of their fields. */
function runOnParts(
  context: DataContext,
  key: Bytes,
  record: KeyRecord | undefined,
  operations: readonly Operation[],
): Reply {
  let hasWritten = false;
  const replies = operations.map((operation) => {
    const { name, offset, bits } = operation;
    const start = Math.floor(offset / 8);
    const end = Math.ceil((offset + bits) / 8);
    const before = record === undefined ? "" : readPart(record, start, end);
    const bytes = toBuffer(before.padEnd(end - start, "\0"));
    const reply = runOperation(bytes, operation, offset - start * 8);
    if (name === "get") return reply;
    const after = fromUint8Array(bytes);
    if (after === before && context.version >= SINCE.patchedStrings) return reply;
    writePart(context, key, record, start, after);
    // The record of a string that is not in parts still has the former value.
    if (record?.long === undefined) record = context.ops.findWithoutUse(context.db, key);
    hasWritten = true;
    return reply;
  });
  if (hasWritten) context.notify("string", "setbit", key);
  return replies;
}

/** BITFIELD_RO key [GET type offset [GET type offset ...]] */
function bitfieldRo(context: DataContext, argv: readonly Bytes[]): Reply {
  const operations = parseOperations(argv);
  if (operations instanceof ErrorReply) return operations;
  if (operations.some((operation) => operation.name !== "get")) return GET_ONLY;
  const record = context.find(argv[1]);
  if (record !== undefined && record.type !== "string") return WRONG_TYPE;
  if (isInParts(context, record)) return runOnParts(context, argv[1], record, operations);
  const value = record?.value ?? "";
  context.ops.work.copyBytes(value.length);
  const bytes = toBuffer(value);
  return operations.map((operation) => runOperation(bytes, operation));
}

function parseOperations(argv: readonly Bytes[]): Operation[] | ErrorReply {
  const operations: Operation[] = [];
  let overflow: Overflow = "wrap";
  for (const parser = new OptionParser(argv, 2); !parser.isDone;) {
    if (parser.accept("overflow", 1)) {
      const arg = parser.takeName();
      if (arg !== "wrap" && arg !== "sat" && arg !== "fail") return INVALID_OVERFLOW;
      overflow = arg;
      continue;
    }
    const { name } = parser;
    if (name !== "get" && name !== "set" && name !== "incrby") return SYNTAX_ERROR;
    if (!parser.accept(name, name === "get" ? 2 : 3)) return SYNTAX_ERROR;
    const type = parseType(parser.take());
    if (type instanceof ErrorReply) return type;
    const offset = parseBitOffset(parser.take(), type.bits);
    if (offset instanceof ErrorReply) return offset;
    const operand = name === "get" ? 0 : parseInt64(parser.take());
    if (operand === undefined) return NOT_INTEGER;
    operations.push({ name, ...type, offset, operand: BigInt(operand), overflow });
  }
  return operations;
}

function parseType(text: Bytes): { signed: boolean; bits: number } | ErrorReply {
  const signed = text.startsWith("i");
  if (!signed && !text.startsWith("u")) return INVALID_TYPE;
  const bits = parseOffset(text.slice(1));
  if (bits === undefined || bits < 1 || bits > (signed ? 64 : 63)) return INVALID_TYPE;
  return { signed, bits };
}

/** `offset`: the field's first bit in `bytes`. */
function runOperation(bytes: Uint8Array, operation: Operation, offset = operation.offset): Reply {
  const { name, signed, bits, operand } = operation;
  const before = readField(bytes, offset, bits, signed);
  if (name === "get") return toReply(before);
  const wanted = name === "set" ? asField(operand, signed) : before + operand;
  const after = fit(wanted, operation);
  if (after === undefined) return null;
  writeField(bytes, offset, bits, after);
  return toReply(name === "set" ? before : after);
}

/** Redis reads the value of SET for an unsigned field as an unsigned 64-bit integer. */
function asField(operand: bigint, signed: boolean): bigint {
  return signed ? operand : BigInt.asUintN(64, operand);
}

/** Fits a value into the field; undefined when it does not fit and the overflow mode is FAIL. */
function fit(value: bigint, { name, signed, bits, overflow }: Operation): bigint | undefined {
  const max = (1n << BigInt(signed ? bits - 1 : bits)) - 1n;
  const min = signed ? -max - 1n : 0n;
  if (value >= min && value <= max) return value;
  if (overflow === "fail") return undefined;
  // For SET, Redis's comparison itself overflows for very low values, and treats them as too high.
  const isTooHigh = value > max || (name === "set" && bits < 64 && max - value > INT64_MAX);
  if (overflow === "sat") return isTooHigh ? max : min;
  return signed ? BigInt.asIntN(bits, value) : BigInt.asUintN(bits, value);
}

function readField(bytes: Uint8Array, offset: number, bits: number, signed: boolean): bigint {
  let value = 0n;
  const last = Math.floor((offset + bits - 1) / 8);
  for (let index = Math.floor(offset / 8); index <= last; index++) {
    value = (value << 8n) | BigInt(index < bytes.length ? bytes[index] : 0);
  }
  value >>= BigInt(last * 8 + 8 - offset - bits);
  return signed ? BigInt.asIntN(bits, value) : BigInt.asUintN(bits, value);
}

function writeField(bytes: Uint8Array, offset: number, bits: number, value: bigint): void {
  const first = Math.floor(offset / 8);
  const last = Math.floor((offset + bits - 1) / 8);
  const shift = BigInt(last * 8 + 8 - offset - bits);
  const mask = ((1n << BigInt(bits)) - 1n) << shift;
  let patch = BigInt.asUintN(bits, value) << shift;
  let keepMask = ~mask;
  for (let index = last; index >= first; index--) {
    bytes[index] = (bytes[index] & Number(keepMask & 0xffn)) | Number(patch & 0xffn);
    patch >>= 8n;
    keepMask >>= 8n;
  }
}

function toReply(value: bigint): Reply {
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}

/** The key of the request. BITFIELD writes the key unless all operations are GET. */
function bitfieldKeys(argv: readonly Bytes[]): readonly FoundKey[] {
  const key = argv[1];
  for (const parser = new OptionParser(argv, 2); !parser.isDone;) {
    if (parser.accept("get", 2)) parser.skip(2);
    else if (parser.accept("overflow", 1)) parser.skip();
    else return [{ key, flags: READS_AND_WRITES }];
  }
  return [{ key, flags: READS }];
}

/** The commands on integers of any width inside a string. */
export const bitfieldCommands: readonly Command[] = [
  writeCommand("bitfield", -2, bitfield, { ...ADDS_TO_KEY, keysAndFlags: bitfieldKeys }),
  readCommand("bitfield_ro", -2, bitfieldRo, { keys: FIRST_KEY }),
];
