// Kept messages as nodes send them. A batch is two strings, because a string for each field would
// cost several times as much to encode and to decode.

import { Buffer } from "node:buffer";
import { type Bytes, fromUint8Array, toBuffer, viewOf } from "../../../base/bytes.ts";
import type { KeptMessage } from "./message_history.ts";

const KINDS: readonly KeptMessage["kind"][] = ["channel", "shard", "start", "skip"];

/** The offsets of a message's numbers. The first three are doubles, and the others have 32 bits. */
const AT = {
  source: 0,
  ordinal: 8,
  request: 16,
  incarnation: 24,
  tenant: 28,
  receivers: 32,
  kind: 36,
  publisherBytes: 40,
  channelBytes: 44,
  payloadBytes: 48,
} as const;
const NUMBERS_BYTES = 52;

/** Returns the numbers of all messages, and their concatenated publishers, channels and payloads. */
export function encodeMessages(messages: readonly KeptMessage[]): [numbers: Bytes, texts: Bytes] {
  const numbers = Buffer.allocUnsafe(NUMBERS_BYTES * messages.length);
  const view = viewOf(numbers);
  let texts = "";
  let at = 0;
  for (const message of messages) {
    const { place, publisher, channel, payload } = message;
    view.setFloat64(at + AT.source, message.source);
    view.setFloat64(at + AT.ordinal, place.ordinal);
    view.setFloat64(at + AT.request, message.request);
    view.setUint32(at + AT.incarnation, place.position);
    view.setUint32(at + AT.tenant, message.tenant);
    view.setUint32(at + AT.receivers, message.receivers);
    view.setUint32(at + AT.kind, KINDS.indexOf(message.kind));
    view.setUint32(at + AT.publisherBytes, publisher.length);
    view.setUint32(at + AT.channelBytes, channel.length);
    view.setUint32(at + AT.payloadBytes, payload.length);
    texts += publisher + channel + payload;
    at += NUMBERS_BYTES;
  }
  return [fromUint8Array(numbers), texts];
}

/** The inverse of `encodeMessages`. The strings of the messages share the memory of `texts`. */
export function decodeMessages(numbers: Bytes, texts: Bytes): KeptMessage[] {
  const view = viewOf(toBuffer(numbers));
  const messages: KeptMessage[] = [];
  let textAt = 0;
  const nextText = (at: number) => texts.slice(textAt, textAt += view.getUint32(at));
  for (let at = 0; at < numbers.length; at += NUMBERS_BYTES) {
    const publisher = nextText(at + AT.publisherBytes);
    messages.push({
      source: view.getFloat64(at + AT.source),
      place: {
        position: view.getUint32(at + AT.incarnation),
        ordinal: view.getFloat64(at + AT.ordinal),
      },
      kind: KINDS[view.getUint32(at + AT.kind)],
      tenant: view.getUint32(at + AT.tenant),
      channel: nextText(at + AT.channelBytes),
      payload: nextText(at + AT.payloadBytes),
      publisher,
      request: view.getFloat64(at + AT.request),
      receivers: view.getUint32(at + AT.receivers),
      isDuplicate: false,
      arrival: 0,
    });
  }
  return messages;
}

/** Copies a string, because a slice would keep the whole of its origin in memory. */
export function copyOf(bytes: Bytes): Bytes {
  return fromUint8Array(toBuffer(bytes));
}
