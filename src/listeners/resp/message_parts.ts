import type { Bytes } from "../../base/bytes.ts";
import { PushReply } from "../../resp/reply.ts";
import { encodeReply } from "../../resp/encoder.ts";
import type { Protocol } from "../../resp/contents.ts";
import { APART_BYTES_MIN } from "../../server/memory/shared_messages.ts";

const EMPTY_BULK = "$0\r\n\r\n";
const ENCODED = { 2: new WeakMap<PushReply, Bytes[]>(), 3: new WeakMap<PushReply, Bytes[]>() };

/** Encodes a message once for all subscribers. A long payload, its last item, is not copied. */
export function messageParts(push: PushReply, protocol: Protocol): readonly Bytes[] {
  let parts = ENCODED[protocol].get(push);
  if (parts === undefined) ENCODED[protocol].set(push, parts = encode(push, protocol));
  return parts;
}

function encode(push: PushReply, protocol: Protocol): Bytes[] {
  const payload = push.items.at(-1) as Bytes;
  if (payload.length < APART_BYTES_MIN) return [encodeReply(push, protocol)];
  const empty = encodeReply(new PushReply(push.items.with(-1, "")), protocol);
  return [`${empty.slice(0, -EMPTY_BULK.length)}$${payload.length}\r\n`, payload, "\r\n"];
}
