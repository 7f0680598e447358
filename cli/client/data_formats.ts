import type { Bytes } from "../../src/base/bytes.ts";
import {
  AnnouncedReply,
  BigNumberReply,
  BooleanReply,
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
} from "../../src/resp/reply.ts";
import { quoteBytes } from "./format_reply.ts";

/** Formats a reply as redis-cli --csv does: in one line, with nested items in sequence. */
export function csvReply(reply: Reply): Bytes {
  if (reply instanceof ErrorReply) return `ERROR,${quoteBytes(reply.text)}`;
  const text = textOf(reply);
  if (text !== undefined) return quoteBytes(text);
  const items = itemsOf(reply) ?? entriesOf(reply)?.flat();
  return items === undefined ? formatScalar(reply, "NULL") : items.map(csvReply).join(",");
}

/** Formats a reply as redis-cli --json does. The bytes of strings are not changed. */
export function jsonReply(reply: Reply): Bytes {
  // Each byte is one Latin-1 character here, which JSON.stringify keeps.
  if (reply instanceof ErrorReply) return `error:${JSON.stringify(reply.text)}`;
  const text = textOf(reply);
  if (text !== undefined) return JSON.stringify(text);
  const items = itemsOf(reply);
  if (items !== undefined) return `[${items.map(jsonReply).join(",")}]`;
  const entries = entriesOf(reply);
  if (entries === undefined) return formatScalar(reply, "null");
  const members = entries.map(([key, value]) => {
    const name = textOf(key) ?? jsonReply(key);
    return `${JSON.stringify(name)}:${jsonReply(value)}`;
  });
  return `{${members.join(",")}}`;
}

function textOf(reply: Reply): Bytes | undefined {
  if (typeof reply === "string") return reply;
  if (reply instanceof Status || reply instanceof VerbatimReply) return reply.text;
  return undefined;
}

function formatScalar(reply: Reply, nilText: string): string {
  if (reply instanceof DoubleReply) return reply.text;
  if (reply instanceof BigNumberReply) return reply.digits;
  if (reply instanceof BooleanReply) return String(reply.value);
  return reply === null || reply instanceof NilArray ? nilText : String(reply);
}

function itemsOf(reply: Reply): readonly Reply[] | undefined {
  if (reply instanceof AnnouncedReply) return itemsOf(reply.reply);
  if (Array.isArray(reply)) return reply;
  if (reply instanceof SetReply || reply instanceof PushReply) return reply.items;
  if (reply instanceof PairsReply) return reply.pairs;
  if (reply instanceof SequenceReply || reply instanceof TransactionReply) return reply.replies;
  return undefined;
}

function entriesOf(reply: Reply): readonly (readonly [Reply, Reply])[] | undefined {
  return reply instanceof MapReply || reply instanceof KeyedReply ? reply.entries : undefined;
}
