import type { Bytes } from "../base/bytes.ts";
import {
  AnnouncedReply,
  ByProtocolReply,
  KeyedReply,
  MapReply,
  PairsReply,
  PushReply,
  type Reply,
  SequenceReply,
  SetReply,
  TransactionReply,
} from "./reply.ts";

/** The RESP version, as set by HELLO. */
export type Protocol = 2 | 3;

/** The encoding of a reply that contains others: `items`, or `pairs` of them. */
export interface Contents {
  /** The type byte, as "*". "": the items follow each other without a header. */
  readonly sigil: Bytes;
  readonly items?: readonly Reply[];
  readonly pairs?: readonly (readonly Reply[])[];
  /** The RESP version of each item, if they differ. */
  readonly protocols?: readonly Protocol[];
  /** The attributes or the push message that precede the reply. */
  readonly before?: MapReply | PushReply;
}

/** Returns the contents of a reply that contains others; undefined for other replies. */
export function contentsOf(reply: Reply, protocol: Protocol): Contents | undefined {
  if (typeof reply !== "object" || reply === null) return undefined;
  if (Array.isArray(reply)) return { sigil: "*", items: reply as readonly Reply[] };
  const isResp2 = protocol === 2;
  if (reply instanceof MapReply) return { sigil: isResp2 ? "*" : "%", pairs: reply.entries };
  if (reply instanceof SetReply) return { sigil: isResp2 ? "*" : "~", items: reply.items };
  if (reply instanceof PairsReply) {
    return isResp2 ? { sigil: "*", pairs: reply.pairs } : { sigil: "*", items: reply.pairs };
  }
  if (reply instanceof KeyedReply) {
    return isResp2 ? { sigil: "*", items: reply.entries } : { sigil: "%", pairs: reply.entries };
  }
  if (reply instanceof SequenceReply) return { sigil: "", items: reply.replies };
  if (reply instanceof TransactionReply) {
    return { sigil: "*", items: reply.replies, protocols: reply.protocols };
  }
  if (reply instanceof PushReply) return { sigil: isResp2 ? "*" : ">", items: reply.items };
  if (reply instanceof ByProtocolReply) {
    return { sigil: "", items: [isResp2 ? reply.resp2 : reply.resp3] };
  }
  if (!(reply instanceof AnnouncedReply)) return undefined;
  return { sigil: "", items: [reply.reply], before: isResp2 ? undefined : reply.before };
}

/** Returns the header: the type and the number of items. */
export function headOf(contents: Contents): Bytes {
  return contents.sigil === "" ? "" : contents.sigil + countOf(contents) + "\r\n";
}

/** The number in the header. */
export function countOf({ sigil, items, pairs = [] }: Contents): number {
  return items !== undefined ? items.length : pairs.length * (sigil === "*" ? 2 : 1);
}

/** Like `flat`, which takes ten times as long. */
export function flattened(pairs: readonly (readonly Reply[])[]): Reply[] {
  const items: Reply[] = [];
  for (let at = 0; at < pairs.length; at++) items.push(pairs[at][0], pairs[at][1]);
  return items;
}
