import type { Bytes } from "../base/bytes.ts";
import { REPLY_STRING_BYTES } from "../constants.ts";
import { bulkBytes, bulkHead, bulkParts } from "./bulk_array.ts";
import { type Contents, contentsOf, flattened, headOf, type Protocol } from "./contents.ts";
import { encodeAnnouncement, encodeFitting, encodeReply } from "./encoder.ts";
import { BulkArray, DoubleReply, MeasuredReply, type Reply, Status } from "./reply.ts";

/** Shorter nested replies are encoded in one step. */
const WHOLE_BYTES_MAX = 16 * 1024;

/** A slice ends after this many bytes of short items, as encoding them takes milliseconds. */
const ITEM_BYTES_MAX = 48 * 1024;

/** A sequence of replies that is being written. */
interface ItemCursor {
  readonly items: readonly Reply[];
  readonly protocol: Protocol;
  readonly protocols: readonly Protocol[] | undefined;
  /** The index of the next item. */
  at: number;
}

/**
 * Encodes a long reply in slices. The strings of the reply are shared with the data and never
 * copied as a whole, so only one slice needs additional memory.
 */
export class ReplySlices {
  readonly #cursors: ItemCursor[] = [];
  /** A long text, and the number of bytes written from it. */
  #text: Bytes = "";
  #textAt = 0;
  /** The texts that follow it, which need no encoding. */
  #followingTexts: Iterator<Bytes> | undefined;

  constructor(reply: Reply, protocol: Protocol) {
    this.#cursors.push({ items: [reply], protocol, protocols: undefined, at: 0 });
  }

  /** Returns the next bytes, up to about `bytes` of them; "" at the end. */
  next(bytes: number): Bytes {
    return this.nextParts(bytes).join("");
  }

  /**
   * Like `next`, as a list of parts that is empty at the end. Joining the parts takes longer than
   * copying each to a buffer.
   */
  nextParts(bytes: number): Bytes[] {
    const parts: Bytes[] = [];
    let left = bytes;
    const add = (part: Bytes) => {
      if (part !== "") parts.push(part);
      left -= part.length;
    };
    for (let itemBytes = 0; left > 0 && itemBytes < ITEM_BYTES_MAX;) {
      if (this.#text !== "") {
        add(this.#nextOfText(left));
        continue;
      }
      if (this.#followingTexts !== undefined) {
        const { done, value } = this.#followingTexts.next();
        if (done) this.#followingTexts = undefined;
        else {
          this.#text = value;
          this.#textAt = 0;
        }
        continue;
      }
      const cursor = this.#cursors[this.#cursors.length - 1];
      if (cursor === undefined) break;
      if (cursor.at === cursor.items.length) {
        this.#cursors.pop();
        continue;
      }
      if (cursor.protocols === undefined) {
        // Keep this limit small. The work on an item that does not fit is wasted, once for each
        // level of nesting above it.
        const bytesMax = Math.min(left, 2 * WHOLE_BYTES_MAX);
        const { text, next } = encodeFitting(cursor.items, cursor.at, cursor.protocol, bytesMax);
        add(text);
        itemBytes += text.length;
        if (next > cursor.at) {
          cursor.at = next;
          continue;
        }
      }
      const at = cursor.at++;
      add(this.#begin(cursor.items[at], cursor.protocols?.[at] ?? cursor.protocol));
    }
    return parts;
  }

  #nextOfText(bytes: number): Bytes {
    const slice = this.#text.slice(this.#textAt, this.#textAt + bytes);
    this.#textAt += slice.length;
    if (this.#textAt === this.#text.length) this.#text = "";
    return slice;
  }

  /**
   * Encodes a short reply completely. For a long reply, returns the header and queues the contents.
   */
  #begin(reply: Reply, protocol: Protocol): Bytes {
    const whole = encodeReply(reply, protocol, WHOLE_BYTES_MAX);
    // The empty string means that the reply is longer.
    if (whole !== "") return whole;
    if (typeof reply === "string") {
      this.#followingTexts = [reply, "\r\n"].values();
      return `$${reply.length}\r\n`;
    }
    if (reply instanceof BulkArray) {
      this.#followingTexts = bulkParts(reply, protocol);
      const { sigil, count } = bulkHead(reply, protocol);
      return `${sigil}${count}\r\n`;
    }
    const contents = contentsOf(reply, protocol) as Contents;
    this.#cursors.push(cursorOf(contents, protocol));
    return startOf(contents);
  }
}

function cursorOf({ items, pairs = [], protocols }: Contents, protocol: Protocol): ItemCursor {
  return { items: items ?? flattened(pairs), protocol, protocols, at: 0 };
}

/** The bytes before the first item. */
function startOf(contents: Contents): Bytes {
  return contents.before === undefined ? headOf(contents) : encodeAnnouncement(contents.before);
}

/** The number of digits of a length. */
export function digitsOf(length: number): number {
  return length < 10 ? 1 : length < 100 ? 2 : String(length).length;
}

/** Whether the reply is of a common kind that contains no other replies. */
function isScalar(reply: Reply): boolean {
  return typeof reply !== "object" || reply === null || reply instanceof Status ||
    reply instanceof DoubleReply;
}

/** Returns the size of the encoded reply in bytes. It may stop counting beyond `bytesMax`. */
export function encodedBytes(reply: Reply, protocol: Protocol, bytesMax = Infinity): number {
  // A header adds a type byte and CR LF to its digits, and a string ends with another CR LF.
  if (typeof reply === "string") return reply.length + digitsOf(reply.length) + 5;
  if (Array.isArray(reply)) {
    let bytes = digitsOf(reply.length) + 3;
    for (let i = 0; i < reply.length && bytes <= bytesMax; i++) {
      bytes += encodedBytes(reply[i], protocol, bytesMax - bytes);
    }
    return bytes;
  }
  if (reply instanceof BulkArray) {
    return digitsOf(bulkHead(reply, protocol).count) + 3 + bulkBytes(reply, protocol);
  }
  if (reply instanceof MeasuredReply && reply.sizes.protocol === protocol) {
    return reply.sizes.encodedBytes;
  }
  const contents = isScalar(reply) ? undefined : contentsOf(reply, protocol);
  if (contents === undefined) return encodeReply(reply, protocol).length;
  const { items = [], pairs = [], protocols } = contents;
  let bytes = startOf(contents).length;
  for (let i = 0; i < items.length && bytes <= bytesMax; i++) {
    bytes += encodedBytes(items[i], protocols?.[i] ?? protocol, bytesMax - bytes);
  }
  for (let i = 0; i < pairs.length && bytes <= bytesMax; i++) {
    bytes += encodedBytes(pairs[i][0], protocol) +
      encodedBytes(pairs[i][1], protocol, bytesMax - bytes);
  }
  return bytes;
}

/** Measures a reply, and yields whenever `shouldYield` returns true. */
export function* measureInSlices(
  reply: Reply,
  protocol: Protocol,
  shouldYield: () => boolean,
): Generator<undefined, MeasuredReply> {
  const sizes = { protocol, encodedBytes: 0, memoryBytes: 0 };
  const cursors: ItemCursor[] = [{ items: [reply], protocol, protocols: undefined, at: 0 }];
  for (let cursor = cursors.pop(); cursor !== undefined; cursor = cursors.pop()) {
    while (cursor.at < cursor.items.length) {
      const itemProtocol: Protocol = cursor.protocols?.[cursor.at] ?? cursor.protocol;
      const item: Reply = cursor.items[cursor.at++];
      const contents = contentsOf(item, itemProtocol);
      sizes.encodedBytes += contents ? startOf(contents).length : encodedBytes(item, itemProtocol);
      sizes.memoryBytes += contents ? REFERENCE_BYTES : memoryBytes(item);
      if (contents !== undefined) {
        cursors.push(cursor);
        cursor = cursorOf(contents, itemProtocol);
      }
      if (shouldYield()) yield;
    }
  }
  return new MeasuredReply(reply, sizes);
}

/**
 * Returns the approximate memory of a reply. A string that occurs several times counts each time.
 */
export function memoryBytes(reply: Reply): number {
  if (typeof reply === "string") return reply.length + REPLY_STRING_BYTES;
  if (Array.isArray(reply)) return REFERENCE_BYTES + memoryOfAll(reply);
  if (isScalar(reply)) return REFERENCE_BYTES;
  if (reply instanceof MeasuredReply || reply instanceof BulkArray) return reply.sizes.memoryBytes;
  const { items = [], pairs = [] } = contentsOf(reply, 2) ?? {};
  let bytes = REFERENCE_BYTES + memoryOfAll(items);
  for (let i = 0; i < pairs.length; i++) bytes += memoryOfAll(pairs[i]);
  return bytes;
}

/** The memory counted for the reference to a reply, or for its header. */
export const REFERENCE_BYTES = 8;

function memoryOfAll(items: readonly Reply[]): number {
  let bytes = 0;
  for (let i = 0; i < items.length; i++) bytes += memoryBytes(items[i]);
  return bytes;
}
