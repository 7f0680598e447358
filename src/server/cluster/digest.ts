import {
  ByProtocolReply,
  ErrorReply,
  KeyedReply,
  type Reply,
  Status,
  TransactionReply,
} from "../../resp/reply.ts";

const LONG_TEXT = 64;

/**
 * Mixes the reply to a write into a digest (unsigned 32 bits). Two nodes whose data differ soon
 * give different replies, and so get different digests. Of a long text, only length, start and end
 * count.
 */
export function digestReply(digest: number, reply: Reply): number {
  if (typeof reply === "number") return mix(digest, reply | 0);
  if (reply === null) return mix(digest, 0x6e696c);
  if (typeof reply === "string") return digestText(digest, reply);
  if (Array.isArray(reply)) {
    let mixed = mix(digest, reply.length);
    for (let at = 0; at < reply.length; at++) mixed = digestReply(mixed, reply[at]);
    return mixed;
  }
  if (reply instanceof Status || reply instanceof ErrorReply) {
    return mix(digest, reply.text.length);
  }
  if (reply instanceof TransactionReply) return digestReply(digest, reply.dataReplies);
  if (reply instanceof KeyedReply) return digestReply(digest, reply.entries);
  if (reply instanceof ByProtocolReply) return digestReply(digest, reply.resp2);
  if (typeof reply === "bigint") return digestText(digest, String(reply));
  return mix(digest, 0x6f626a);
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

/** The same bits as a signed number, which stays in an integer register throughout a loop. */
function mixSigned(digest: number, value: number): number {
  return Math.imul(digest ^ value, 0x01000193) ^ (digest >>> 15);
}
