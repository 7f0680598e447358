import { Buffer } from "node:buffer";
import { ByteWriter } from "../../base/byte_writer.ts";
import { asBuffer, type Bytes, sliceBytes, toBuffer } from "../../base/bytes.ts";
import { readWord, word } from "../../base/fixed_integers.ts";
import { joinedIn, partsOf, pushJoined } from "../../base/joined_bytes.ts";
import { sliceWord } from "../../base/recent_words.ts";
import { isInternal, WIDE_DATABASE } from "../../storage/databases.ts";
import { NO_ARGUMENTS, PROXY_SESSION_ID_BYTES, type Ticket } from "./ticket.ts";

/** One command of a log entry. */
export interface BatchCommand {
  /** The database that the connection had selected. */
  readonly db: number;
  /** Empty for a withdrawn or abandoned command, which keeps its number and does nothing. */
  readonly argv: readonly Bytes[];
  /** Its `commandBytes`, if it was measured as a request. */
  readonly bytes?: number;
  /** Only for a command that came through a proxy. */
  readonly ticket?: Ticket;
}

/** One run of a node's process, from a start to the next stop or crash. */
export interface Run {
  readonly node: number;
  readonly incarnation: number;
}

/** A run as the key of a map. */
export function runId({ node, incarnation }: Run): string {
  return `${node}:${incarnation}`;
}

/** Identifies a command in the log. */
export interface Origin extends Run {
  readonly sequence: number;
}

/**
 * Consecutive commands that came through one node. (node, incarnation, sequence) identifies a
 * command permanently, so a command that is sent twice, even to two leaders, is applied once.
 */
export interface Segment {
  readonly node: number;
  /** Counts the starts of that node's process. */
  readonly incarnation: number;
  /** Number of the first command; the others follow without a gap. */
  readonly firstSequence: number;
  readonly commands: readonly BatchCommand[];
}

/** The content of a `normal` log entry: commands, and what they depend on besides the data. */
export interface Batch {
  /** Log time in fractional milliseconds. In format 1, the leader's wall clock in whole ones. */
  readonly timeMs: number;
  /** How far the wall clock is ahead of log time; undefined in format 1. */
  readonly wallAheadMs?: number;
  /** Seeds all random numbers in the entry; unsigned 32 bits. */
  readonly seed: number;
  /** Defers expiry, because the leader is still loading the due keys. Only in format 3. */
  readonly defersExpiry?: boolean;
  readonly segments: readonly Segment[];
}

/** The bytes are not a valid batch: they are corrupt, or written by a newer version. */
export class BatchFormatError extends Error {
  override name = "BatchFormatError";
}

/** A release stops at an entry of a later format, so a new format needs a state machine version. */
const FORMAT_NEWEST = 3;
const BATCH_HEADER_BYTES = 14;
/** The size of `wallAhead`, which follows the header from format 2 on. */
const WALL_BYTES = 8;
const SEGMENT_HEADER_BYTES = 24;
/** The header stores the number of segments in one byte. */
const SEGMENTS_MAX = 255;
/** Added to the `argc` of a command that is followed by a ticket. */
const HAS_TICKET = 2 ** 31;
/** Added to the number of a ticket's `others` if its `notes` follow as another argument list. */
const HAS_NOTES = 2 ** 31;
/** The fixed part of a ticket: its id, one u32 and four f64. */
const TICKET_BYTES = PROXY_SESSION_ID_BYTES + 36;
/** Short arguments of a large command are encoded together, in parts of about this size. */
const PART_BYTES = 32 * 1024;
/** The chunks of longer arguments are not concatenated, because that would block the event loop. */
const JOINED_BYTES_MIN = 1024 * 1024;

/** A segment for an entry: its commands, or the bytes that encode them. */
export type EntrySegment = Segment | Bytes | Uint8Array;

/**
 * Encodes a segment: `node f64, incarnation u32, firstSequence f64, count u32`, then for each
 * command `db u8, argc u32`, and for each argument `length u32, bytes`; all big-endian. For
 * larger ids of databases, see WIDE_DATABASE. A ticket follows its command: `id, attempt u32,
 * number f64, previous f64, confirmed f64, sentMs f64`, then `others` and any `notes` as argument
 * lists (see ticket.ts).
 */
export function encodeSegment(segment: Segment): Bytes {
  const out = new ByteWriter(segmentBytes(segment));
  writeSegment(out, segment);
  return out.text;
}

function writeSegment(out: ByteWriter, segment: Segment): void {
  const { commands } = segment;
  out.double(segment.node);
  out.uint32(segment.incarnation);
  out.double(segment.firstSequence);
  out.uint32(commands.length);
  for (let at = 0; at < commands.length; at++) {
    const { db, argv, ticket } = commands[at];
    out.uint8(Math.min(db, WIDE_DATABASE));
    if (db >= WIDE_DATABASE) out.uint32(db);
    out.uint32(ticket === undefined ? argv.length : argv.length + HAS_TICKET);
    for (let i = 0; i < argv.length; i++) out.lengthPrefixed(argv[i]);
    if (ticket !== undefined) writeTicket(out, ticket);
  }
}

function writeTicket(out: ByteWriter, ticket: Ticket): void {
  out.bytes(ticket.id);
  out.uint32(ticket.attempt);
  out.double(ticket.number);
  out.double(ticket.previous);
  out.double(ticket.confirmed);
  out.double(ticket.sentMs);
  const { others, notes } = ticket;
  out.uint32(others.length + (notes.length > 0 ? HAS_NOTES : 0));
  for (const each of others) out.lengthPrefixed(each);
  if (notes.length > 0) out.uint32(notes.length);
  for (const each of notes) out.lengthPrefixed(each);
}

/** The encoded size of a ticket. */
export function ticketBytes({ others, notes }: Ticket): number {
  return TICKET_BYTES + argumentsBytes(others) + (notes.length > 0 ? argumentsBytes(notes) : 0);
}

function readTicket(reader: Reader): Ticket {
  const id = reader.bytes(PROXY_SESSION_ID_BYTES);
  const attempt = reader.uint32();
  const number = reader.double();
  const previous = reader.double();
  const confirmed = reader.double();
  const sentMs = reader.double();
  const count = reader.uint32();
  const others = readArguments(reader, count % HAS_NOTES);
  const notes = count < HAS_NOTES ? NO_ARGUMENTS : readArguments(reader, reader.uint32());
  return { id, attempt, number, previous, confirmed, sentMs, others, notes };
}

/** Size of a segment in an entry. */
export function segmentBytes(segment: EntrySegment): number {
  if (typeof segment === "string" || segment instanceof Uint8Array) return segment.length;
  const { commands } = segment;
  let bytes = SEGMENT_HEADER_BYTES;
  for (let at = 0; at < commands.length; at++) {
    const command = commands[at];
    bytes += (command.bytes ?? commandBytes(command.argv)) + (command.db < WIDE_DATABASE ? 0 : 4);
    if (command.ticket !== undefined) bytes += ticketBytes(command.ticket);
  }
  return bytes;
}

/**
 * Encodes a batch: `format u8, time f64, seed u32, segments u8`, from format 2 on `wallAhead f64`,
 * then the segments. Format 3 is format 2 with `defersExpiry`.
 */
export function encodeBatch(
  timeMs: number,
  seed: number,
  segments: readonly EntrySegment[],
  { wallAheadMs, defersExpiry }: Pick<Batch, "wallAheadMs" | "defersExpiry"> = {},
): Uint8Array {
  if (segments.length > SEGMENTS_MAX) {
    throw new BatchFormatError(`Cannot put ${segments.length} segments into one entry`);
  }
  const isFormat1 = wallAheadMs === undefined;
  let bytes = BATCH_HEADER_BYTES + (isFormat1 ? 0 : WALL_BYTES);
  for (const segment of segments) bytes += segmentBytes(segment);
  const out = new ByteWriter(bytes);
  if (isFormat1) out.uint8(1);
  else out.uint8(defersExpiry ? 3 : 2);
  out.double(timeMs);
  out.uint32(seed);
  out.uint8(segments.length);
  if (!isFormat1) out.double(wallAheadMs);
  for (const segment of segments) {
    if (typeof segment === "string") out.bytes(segment);
    else if (segment instanceof Uint8Array) out.array(segment);
    else writeSegment(out, segment);
  }
  return out.written;
}

/** Size of a command in a segment, with one byte for its database. */
export function commandBytes(argv: readonly Bytes[]): number {
  return 1 + argumentsBytes(argv);
}

/** Size of an argument list that `encodeArguments` has encoded. */
export function argumentsBytes(argv: readonly Bytes[]): number {
  let bytes = 4;
  for (let i = 0; i < argv.length; i++) bytes += 4 + argv[i].length;
  return bytes;
}

/** The timestamp of a batch. */
export type BatchTime = Pick<Batch, "timeMs" | "wallAheadMs">;

/** Decodes only the time of a batch; throws BatchFormatError. */
export function batchTime(data: Uint8Array): BatchTime {
  return readHeader(new Reader(data));
}

/** Decodes the batch in an entry's data; throws BatchFormatError. */
export function decodeBatch(data: Uint8Array): Batch {
  const reader = new Reader(data);
  const { timeMs, wallAheadMs, seed, defersExpiry, segmentCount } = readHeader(reader);
  const segments: Segment[] = [];
  for (let left = segmentCount; left > 0; left--) segments.push(readSegment(reader));
  reader.end();
  return { timeMs, wallAheadMs, seed, defersExpiry, segments };
}

function readHeader(reader: Reader): Omit<Batch, "segments"> & { readonly segmentCount: number } {
  const format = reader.uint8();
  if (format < 1 || format > FORMAT_NEWEST) {
    throw new BatchFormatError(
      `Cannot read a log entry of format ${format}, only up to ${FORMAT_NEWEST}`,
    );
  }
  const timeMs = reader.double();
  const seed = reader.uint32();
  const segmentCount = reader.uint8();
  const wallAheadMs = format === 1 ? undefined : reader.double();
  return { timeMs, wallAheadMs, seed, defersExpiry: format === 3 || undefined, segmentCount };
}

/** Decodes a single segment, as a peer sends it; throws BatchFormatError. */
export function decodeSegment(data: Uint8Array): Segment {
  const reader = new Reader(data);
  const segment = readSegment(reader);
  reader.end();
  if (segment.commands.some(({ db }) => isInternal(db))) {
    throw new BatchFormatError("Cannot take a segment: it names a database that does not exist");
  }
  return segment;
}

/** Encodes one argument list as in a segment: `argc u32`, then for each `length u32, bytes`. */
export function encodeArguments(argv: readonly Bytes[]): Bytes {
  let out = word(argv.length);
  for (let i = 0; i < argv.length; i++) out += word(argv[i].length) + argv[i];
  return out;
}

/** The result of `encodeArguments` in parts, none of which is empty. */
export function* encodeInParts(argv: readonly Bytes[]): Generator<Bytes, undefined> {
  const joined = joinedIn(argv);
  const shortArguments = new ByteWriter(Math.min(argumentsBytes(argv), 2 * PART_BYTES));
  shortArguments.uint32(argv.length);
  for (const argument of argv) {
    const isShort = argument.length < PART_BYTES / 2;
    shortArguments.uint32(argument.length);
    if (isShort) shortArguments.bytes(argument);
    if (isShort && shortArguments.length < PART_BYTES) continue;
    yield shortArguments.text;
    shortArguments.clear();
    if (!isShort) yield* partsOf(argument, joined) ?? [argument];
  }
  if (shortArguments.length > 0) yield shortArguments.text;
}

/** Decodes the argument list that `encodeArguments` wrote; throws BatchFormatError. */
export function decodeArguments(data: Uint8Array): Bytes[] {
  const reader = new Reader(data);
  const argv = readArguments(reader);
  reader.end();
  return argv;
}

/** Decodes the output of `encodeInParts`, split at any points; throws BatchFormatError. */
export function decodeParts(parts: readonly Bytes[]): Bytes[] {
  const reader = new PartsReader(parts);
  const argv: Bytes[] = [];
  for (let left = reader.uint32(); left > 0; left--) {
    reader.pushTo(argv, reader.uint32());
  }
  reader.end();
  return argv;
}

function readSegment(reader: Reader): Segment {
  const node = reader.double();
  const incarnation = reader.uint32();
  const firstSequence = reader.double();
  const commands: BatchCommand[] = [];
  for (let left = reader.uint32(); left > 0; left--) {
    const dbByte = reader.uint8();
    const db = dbByte === WIDE_DATABASE ? reader.uint32() : dbByte;
    const count = reader.uint32();
    const argv = readArguments(reader, count < HAS_TICKET ? count : count - HAS_TICKET);
    commands.push(count < HAS_TICKET ? { db, argv } : { db, argv, ticket: readTicket(reader) });
  }
  return { node, incarnation, firstSequence, commands };
}

function readArguments(reader: Reader, count = reader.uint32()): Bytes[] {
  const argv: Bytes[] = [];
  for (let at = 0; at < count; at++) argv.push(reader.bytes(reader.uint32()));
  return argv;
}

/** Reads strings from parts, and refuses to read past the last one. */
class PartsReader {
  readonly #parts: readonly Bytes[];
  #partIndex = 0;
  #at = 0;
  /**
   * A copy of the current part, from which short strings are read. Slices of the part itself would
   * keep all of it in memory.
   */
  #buffer: Buffer | undefined;

  constructor(parts: readonly Bytes[]) {
    this.#parts = parts;
  }

  uint32(): number {
    const part = this.#parts[this.#partIndex];
    if (part === undefined || this.#at + 4 >= part.length) return readWord(this.bytes(4), 0);
    this.#at += 4;
    return readWord(part, this.#at - 4);
  }

  /** Adds the next `length` bytes to a list of arguments. */
  pushTo(argv: Bytes[], length: number): void {
    if (length < JOINED_BYTES_MIN) argv.push(this.bytes(length));
    else pushJoined(argv, this.#takeSlices(length));
  }

  bytes(length: number): Bytes {
    const size = this.#parts[this.#partIndex]?.length ?? 0;
    // Copy a string that is less than half of its part: see `#buffer`.
    if (length * 2 < size && this.#at + length <= size) {
      const buffer = this.#buffer ??= toBuffer(this.#parts[this.#partIndex]);
      const start = this.#at;
      if (start + length === size) this.#nextPart();
      else this.#at += length;
      return sliceBytes(buffer, start, start + length);
    }
    return this.#takeSlices(length).join("");
  }

  #takeSlices(length: number): Bytes[] {
    const slices: Bytes[] = [];
    for (let left = length; left > 0; left -= slices[slices.length - 1].length) {
      const part = this.#parts[this.#partIndex];
      if (part === undefined) throw new BatchFormatError("Cannot read a command: it ends early");
      slices.push(part.slice(this.#at, this.#at + left));
      this.#at += left;
      if (this.#at < part.length) break;
      this.#nextPart();
    }
    return slices;
  }

  #nextPart(): void {
    this.#partIndex++;
    this.#at = 0;
    this.#buffer = undefined;
  }

  end(): void {
    if (this.#partIndex < this.#parts.length) {
      throw new BatchFormatError("Cannot read a command: too long");
    }
  }
}

/** Reads forward and refuses to read past the end. */
class Reader {
  readonly #buffer: Buffer;
  #at = 0;

  constructor(data: Uint8Array) {
    this.#buffer = asBuffer(data);
  }

  uint8(): number {
    return this.#buffer[this.#advance(1)];
  }

  uint32(): number {
    const at = this.#advance(4);
    const buffer = this.#buffer;
    return (buffer[at] << 24 | buffer[at + 1] << 16 | buffer[at + 2] << 8 | buffer[at + 3]) >>> 0;
  }

  double(): number {
    return this.#buffer.readDoubleBE(this.#advance(8));
  }

  bytes(length: number): Bytes {
    const start = this.#advance(length);
    return sliceWord(this.#buffer, start, start + length);
  }

  end(): void {
    if (this.#at !== this.#buffer.length) {
      throw new BatchFormatError(`Cannot read a log entry: ${this.#bytesLeft()} bytes too many`);
    }
  }

  #advance(length: number): number {
    const start = this.#at;
    if (length > this.#bytesLeft()) {
      throw new BatchFormatError(`Cannot read a log entry: it ends at byte ${this.#buffer.length}`);
    }
    this.#at += length;
    return start;
  }

  #bytesLeft(): number {
    return this.#buffer.length - this.#at;
  }
}
