// The binary encoding of Raft messages: a type byte, `from`, `to` and `term`, then the fields of
// the type. wire.ts encodes the numbers and byte strings.

import type { ByteWriter } from "../base/byte_writer.ts";
import { decodeConfiguration, encodeConfiguration } from "./membership.ts";
import type {
  AppendRequest,
  Entry,
  EntryKind,
  Message,
  SnapshotMeta,
  VoteResponse,
} from "./types.ts";
import { ByteReader, DecodeError, Encoder, writeBytes } from "./wire.ts";

/** A type's position in this list is its byte on the wire, so add new types only at the end. */
const MESSAGE_TYPES = [
  "append",
  "append_response",
  "vote",
  "vote_response",
  "heartbeat",
  "heartbeat_response",
  "install_snapshot",
  "install_snapshot_response",
  "timeout_now",
  "receipt",
  // An append that has the `memory` field.
  "memory_append",
  "recovery",
  "recovery_response",
  // A vote response with `mayHaveForgotten`.
  "forgetful_vote_response",
] as const;

const ENTRY_KINDS: readonly EntryKind[] = ["normal", "noop", "configuration"];

/** The smallest size of an entry in bytes: kind, term and length. */
const ENTRY_BYTES_MIN = 3;
/** The buffer space to allocate for a message, excluding its entries. */
const HEADER_BYTES = 96;
/** The buffer space to allocate for an entry's kind, term and length. */
const ENTRY_HEADER_BYTES = 16;

interface Header {
  readonly from: number;
  readonly to: number;
  readonly term: number;
}

/** Encodes a message for the peer transport. The `local` of entries is not sent. */
export function encodeMessage(message: Message): Uint8Array {
  return ENCODER.encode(message, expectedBytes(message));
}

const ENCODER = new Encoder(writeMessage);

function writeMessage(writer: ByteWriter, message: Message): void {
  writer.uint8(MESSAGE_TYPES.indexOf(wireType(message)));
  writer.varint(message.from);
  writer.varint(message.to);
  writer.varint(message.term);
  encodeBody(writer, message);
}

function wireType(message: Message): typeof MESSAGE_TYPES[number] {
  if (message.type === "append" && message.memory !== undefined) return "memory_append";
  const isForgetful = message.type === "vote_response" && message.mayHaveForgotten;
  return isForgetful ? "forgetful_vote_response" : message.type;
}

function expectedBytes(message: Message): number {
  if (message.type !== "append") return HEADER_BYTES;
  let bytes = HEADER_BYTES;
  for (const entry of message.entries) bytes += ENTRY_HEADER_BYTES + entry.data.length;
  return bytes;
}

function encodeBody(writer: ByteWriter, message: Message): void {
  switch (message.type) {
    case "append":
      encodeAppend(writer, message);
      return;
    case "append_response":
      writer.uint8(message.success ? 1 : 0);
      writer.varint(message.index);
      writer.varint(message.hintIndex);
      writer.varint(message.hintTerm);
      writer.varint(message.round);
      return;
    case "receipt":
      writer.varint(message.index);
      writer.varint(message.round);
      return;
    case "vote":
      writer.uint8(message.preVote ? 1 : 0);
      writer.varint(message.lastIndex);
      writer.varint(message.lastTerm);
      writer.uint8(message.transfer ? 1 : 0);
      return;
    case "vote_response":
      writer.uint8(message.preVote ? 1 : 0);
      writer.uint8(message.granted ? 1 : 0);
      return;
    case "heartbeat":
      writer.varint(message.commit);
      writer.varint(message.round);
      return;
    case "heartbeat_response":
      writer.varint(message.round);
      return;
    case "install_snapshot":
      writer.varint(message.snapshot.index);
      writer.varint(message.snapshot.term);
      writeBytes(writer, encodeConfiguration(message.snapshot.configuration));
      return;
    case "install_snapshot_response":
      writer.varint(message.index);
      return;
    case "recovery":
      writer.varint(message.nonce);
      return;
    case "recovery_response":
      writer.varint(message.nonce);
      writer.varint(message.lastIndex);
      return;
    case "timeout_now":
  }
}

/** The entries follow prevIndex without a gap, so their indexes are not sent. */
function encodeAppend(writer: ByteWriter, message: AppendRequest): void {
  writer.varint(message.prevIndex);
  writer.varint(message.prevTerm);
  writer.varint(message.commit);
  writer.varint(message.round);
  writer.varint(message.entries.length);
  for (const entry of message.entries) {
    writer.uint8(ENTRY_KINDS.indexOf(entry.kind));
    writer.varint(entry.term);
    writeBytes(writer, entry.data);
  }
  if (message.memory === undefined) return;
  writer.varint(message.memory.commit);
  writer.uint8(message.memory.mayDelay ? 1 : 0);
}

/** Copies an append and adds the `memory` field. Object spread would be several times slower. */
export function withMemory(append: AppendRequest, memory: AppendRequest["memory"]): AppendRequest {
  const { type, from, to, term, prevIndex, prevTerm, entries, commit, round } = append;
  return { type, from, to, term, prevIndex, prevTerm, entries, commit, round, memory };
}

/**
 * Decodes a message. The caller may reuse `bytes` afterwards, unless `isKept`. Throws DecodeError
 * unless `bytes` holds exactly one message. Allocates at most a small multiple of the input length.
 */
export function decodeMessage(bytes: Uint8Array, isKept = false): Message {
  const reader = new ByteReader(bytes, isKept);
  const type = MESSAGE_TYPES[reader.byte()];
  if (type === undefined) throw new DecodeError("Cannot decode a message: unknown type");
  const header: Header = { from: reader.uint(), to: reader.uint(), term: reader.uint() };
  const message = decodeBody(reader, type, header);
  reader.finish();
  return message;
}

function decodeBody(
  reader: ByteReader,
  type: typeof MESSAGE_TYPES[number],
  header: Header,
): Message {
  const { from, to, term } = header;
  switch (type) {
    case "append":
      return decodeAppend(reader, header);
    case "memory_append":
      return withMemory(decodeAppend(reader, header), {
        commit: reader.uint(),
        mayDelay: reader.boolean(),
      });
    case "receipt":
      return { type, from, to, term, index: reader.uint(), round: reader.uint() };
    case "append_response":
      return {
        type,
        from,
        to,
        term,
        success: reader.boolean(),
        index: reader.uint(),
        hintIndex: reader.uint(),
        hintTerm: reader.uint(),
        round: reader.uint(),
      };
    case "vote":
      return {
        type,
        from,
        to,
        term,
        preVote: reader.boolean(),
        lastIndex: reader.uint(),
        lastTerm: reader.uint(),
        transfer: reader.boolean(),
      };
    case "vote_response":
      return { type, from, to, term, preVote: reader.boolean(), granted: reader.boolean() };
    case "forgetful_vote_response":
      return {
        ...decodeBody(reader, "vote_response", header) as VoteResponse,
        mayHaveForgotten: true,
      };
    case "recovery":
      return { type, from, to, term, nonce: reader.uint() };
    case "recovery_response":
      return { type, from, to, term, nonce: reader.uint(), lastIndex: reader.uint() };
    case "heartbeat":
      return { type, from, to, term, commit: reader.uint(), round: reader.uint() };
    case "heartbeat_response":
      return { type, from, to, term, round: reader.uint() };
    case "install_snapshot":
      return { type, from, to, term, snapshot: decodeSnapshotMeta(reader) };
    case "install_snapshot_response":
      return { type, from, to, term, index: reader.uint() };
    case "timeout_now":
      return { type, from, to, term };
  }
}

function decodeSnapshotMeta(reader: ByteReader): SnapshotMeta {
  const index = reader.uint();
  const term = reader.uint();
  return { index, term, configuration: decodeConfiguration(reader.bytes()) };
}

function decodeAppend(reader: ByteReader, header: Header): AppendRequest {
  const prevIndex = reader.uint();
  const prevTerm = reader.uint();
  const commit = reader.uint();
  const round = reader.uint();
  const count = reader.count(ENTRY_BYTES_MIN);
  if (!Number.isSafeInteger(prevIndex + count)) {
    throw new DecodeError("Cannot decode an append: index above 2^53-1");
  }
  const entries: Entry[] = [];
  for (let at = 1; at <= count; at++) {
    const kind = ENTRY_KINDS[reader.byte()];
    if (kind === undefined) throw new DecodeError("Cannot decode an entry: unknown kind");
    entries.push({ index: prevIndex + at, term: reader.uint(), kind, data: reader.bytes() });
  }
  const { from, to, term } = header;
  return { type: "append", from, to, term, prevIndex, prevTerm, entries, commit, round };
}
