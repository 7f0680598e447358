import { decodeBulkArray } from "../../resp/bulk_array.ts";
import {
  BigNumberReply,
  BooleanReply,
  BulkArray,
  ByProtocolReply,
  DoubleReply,
  ErrorReply,
  KeyedReply,
  MapReply,
  PairsReply,
  type Reply,
  SetReply,
  Status,
  TransactionReply,
  VerbatimReply,
} from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";

/** Of a longer string, only this many bytes are hashed: half from the start, half from the end. */
const LONG_TEXT = 64;
/** "nil" and "obj" in ASCII. They stand for a null reply, and for the remaining RESP3 types. */
const NIL_TAG = 0x6e696c;
const OBJECT_TAG = 0x6f626a;

/**
 * Mixes the reply to a write into a digest (unsigned 32 bits). Two nodes whose data differ soon
 * give different replies, and so get different digests. A long string contributes only its length,
 * start and end.
 */
export function digestReply(digest: number, reply: Reply, version: number): number {
  if (typeof reply === "number") {
    const isWide = (reply | 0) !== reply && version >= SINCE.wholeDigests;
    return isWide ? digestText(digest, String(reply)) : mix(digest, reply | 0);
  }
  if (reply === null) return mix(digest, NIL_TAG);
  if (typeof reply === "string") return digestText(digest, reply);
  if (Array.isArray(reply)) {
    let mixed = mix(digest, reply.length);
    for (let at = 0; at < reply.length; at++) mixed = digestReply(mixed, reply[at], version);
    return mixed;
  }
  if (reply instanceof Status || reply instanceof ErrorReply) {
    const { text } = reply;
    return version >= SINCE.wholeDigests ? digestText(digest, text) : mix(digest, text.length);
  }
  if (reply instanceof TransactionReply) return digestReply(digest, reply.dataReplies, version);
  if (reply instanceof BulkArray) return digestReply(digest, decodeBulkArray(reply), version);
  if (reply instanceof KeyedReply) return digestReply(digest, reply.entries, version);
  if (reply instanceof ByProtocolReply) return digestReply(digest, reply.resp2, version);
  if (typeof reply === "bigint") return digestText(digest, String(reply));
  const mixed = mix(digest, OBJECT_TAG);
  return version >= SINCE.wholeDigests ? digestReply(mixed, contentOf(reply), version) : mixed;
}

/** The contents of the remaining RESP3 types. */
function contentOf(reply: Reply): Reply {
  if (reply instanceof DoubleReply || reply instanceof VerbatimReply) return reply.text;
  if (reply instanceof MapReply) return reply.entries;
  if (reply instanceof SetReply) return reply.items;
  if (reply instanceof PairsReply) return reply.pairs;
  if (reply instanceof BooleanReply) return Number(reply.value);
  return reply instanceof BigNumberReply ? reply.digits : null;
}

function digestText(digest: number, text: string): number {
  let mixed = mixSigned(digest, text.length);
  const isLong = text.length > LONG_TEXT;
  const end = isLong ? LONG_TEXT / 2 : text.length;
  for (let i = 0; i < end; i++) mixed = mixSigned(mixed, text.charCodeAt(i));
  if (!isLong) return mixed >>> 0;
  for (let i = text.length - LONG_TEXT / 2; i < text.length; i++) {
    mixed = mixSigned(mixed, text.charCodeAt(i));
  }
  return mixed >>> 0;
}

function mix(digest: number, value: number): number {
  return mixSigned(digest, value) >>> 0;
}

/** Like `mix`, but returns a signed number, which stays in an integer register during a loop. */
function mixSigned(digest: number, value: number): number {
  return Math.imul(digest ^ value, 0x01000193) ^ (digest >>> 15);
}
