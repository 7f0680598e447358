import { type Bytes, utf8Decode, utf8Encode } from "../../base/bytes.ts";
import { flattened } from "../../resp/contents.ts";
import { bulkItems } from "../../resp/bulk_array.ts";
import {
  AnnouncedReply,
  BigNumberReply,
  BooleanReply,
  BulkArray,
  ByProtocolReply,
  DoubleReply,
  ErrorReply,
  KeyedReply,
  MapReply,
  NilArray,
  PairsReply,
  PushReply,
  type Reply,
  SequenceReply,
  SetReply,
  Status,
  TransactionReply,
  VerbatimReply,
} from "../../resp/reply.ts";

/**
 * Formats a reply as JSON: `{"result":…}` or `{"error":"…"}`. The types are those of RESP2: a map
 * is a flat array, a double a string, and a boolean 1 or 0. Strings are decoded as UTF-8, or with
 * `base64` encoded as padded base64, except errors and the status OK at the top level.
 */
export function replyJson(reply: Reply, base64: boolean): string {
  if (reply instanceof ErrorReply) return errorJson(utf8Decode(reply.text));
  if (reply instanceof Status && reply.text === "OK") return '{"result":"OK"}';
  return `{"result":${valueJson(reply, base64)}}`;
}

/** Returns the UTF-8 bytes of `replyJson`. */
export function replyBytes(reply: Reply, base64: boolean): Bytes {
  return utf8Encode(replyJson(reply, base64));
}

/** Returns the body of an error response. `members`: additional members for programs. */
export function errorJson(text: string, members: Readonly<Record<string, number>> = {}): string {
  return JSON.stringify({ error: text, ...members });
}

/** Formats the value of a reply, without `result` around it. */
export function valueJson(reply: Reply, base64: boolean): string {
  if (typeof reply === "string") return textJson(reply, base64);
  if (reply === null) return "null";
  if (typeof reply === "number" || typeof reply === "bigint") return integerJson(reply, base64);
  if (Array.isArray(reply)) return arrayJson(reply, base64);
  return objectJson(reply as Exclude<Reply, readonly Reply[]>, base64);
}

/** The text of a reply that is written as a JSON string. */
export function textIn(reply: Reply): Bytes | undefined {
  if (typeof reply === "string") return reply;
  if (reply instanceof Status || reply instanceof ErrorReply) return reply.text;
  if (reply instanceof DoubleReply || reply instanceof VerbatimReply) return reply.text;
  return reply instanceof BigNumberReply ? reply.digits : undefined;
}

function objectJson(reply: Reply, base64: boolean): string {
  const text = textIn(reply);
  if (text !== undefined) return textJson(text, base64);
  if (reply instanceof BulkArray) return bulkJson(reply, base64);
  if (reply instanceof NilArray) return "null";
  if (reply instanceof BooleanReply) return reply.value ? "1" : "0";
  if (reply instanceof SetReply || reply instanceof PushReply) {
    return arrayJson(reply.items, base64);
  }
  if (reply instanceof MapReply) return arrayJson(flattened(reply.entries), base64);
  if (reply instanceof AnnouncedReply) return valueJson(reply.reply, base64);
  if (reply instanceof ByProtocolReply) return valueJson(reply.resp2, base64);
  if (reply instanceof SequenceReply || reply instanceof TransactionReply) {
    return arrayJson(reply.replies, base64);
  }
  if (reply instanceof PairsReply) return arrayJson(flattened(reply.pairs), base64);
  if (reply instanceof KeyedReply) return arrayJson(reply.entries, base64);
  throw new TypeError("Cannot write as JSON: an unknown kind of reply");
}

function bulkJson(reply: BulkArray, base64: boolean): string {
  const items = bulkItems(reply);
  // Quotes and escapes are ASCII, so decoding the whole text equals decoding each string.
  return base64 ? arrayJson(items, /* base64 */ true) : utf8Decode(JSON.stringify(items));
}

function arrayJson(items: readonly Reply[], base64: boolean): string {
  let text = "[";
  for (let index = 0; index < items.length; index++) {
    if (index > 0) text += ",";
    text += valueJson(items[index], base64);
  }
  return text + "]";
}

/** Returns an integer. Integers that JavaScript clients would round are strings. */
function integerJson(value: number | bigint, base64: boolean): string {
  return -MAX_SAFE <= value && value <= MAX_SAFE ? String(value) : textJson(String(value), base64);
}

/** Returns a string in quotes. */
export function textJson(bytes: Bytes, base64: boolean): string {
  if (base64) return `"${btoa(bytes)}"`;
  return JSON.stringify(utf8Decode(bytes));
}

const MAX_SAFE = Number.MAX_SAFE_INTEGER;
