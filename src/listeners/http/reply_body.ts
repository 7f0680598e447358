import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import type { CopiesView, CopyView } from "../../commands/server/cluster_view.ts";
import { bulkItems } from "../../resp/bulk_array.ts";
import { contentsOf, flattened } from "../../resp/contents.ts";
import {
  AnnouncedReply,
  BulkArray,
  ByProtocolReply,
  ErrorReply,
  type Reply,
} from "../../resp/reply.ts";
import { encodedBytes, memoryBytes, ReplySlices } from "../../resp/reply_slices.ts";
import { HeldReplies, type UnreadReplies } from "../../server/clients/unread_replies.ts";
import type { OutputScheduler } from "../output_scheduler.ts";
import type { BodyStream } from "./protocol/response.ts";
import { replyJson, textIn, textJson, valueJson } from "./reply.ts";
import type { ReplyFormat } from "./request_options.ts";

/** Replies with more bytes in total are streamed. */
const STREAMED_BYTES_MIN = 256 * 1024;
/** The approximate number of characters that are written at a time. */
const SLICE_BYTES = 64 * 1024;

/** Whether a reply is so long that it should be streamed. */
export function isLong(reply: Reply): boolean {
  return approximateBytes(reply) > STREAMED_BYTES_MIN;
}

/** Whether all replies of a pipeline together are so long that they should be streamed. */
export function areLong(replies: readonly Reply[]): boolean {
  let bytes = 0;
  for (const reply of replies) {
    bytes += approximateBytes(reply);
    if (bytes > STREAMED_BYTES_MIN) return true;
  }
  return false;
}

function approximateBytes(reply: Reply): number {
  return typeof reply === "string" ? reply.length : encodedBytes(reply, 2, STREAMED_BYTES_MIN);
}

export interface ReplyBodyOptions {
  readonly format: ReplyFormat;
  /** Whether the replies belong to a pipeline, and so form an array. */
  readonly isBatch: boolean;
  readonly scheduler: OutputScheduler;
  /** Counts the memory of the replies until they are sent or dropped. */
  readonly unread: UnreadReplies | undefined;
  /** Called with the size of each slice. */
  readonly sent: (bytes: number) => void;
}

/**
 * Returns a body for long replies, which is encoded while the client reads it. If it is not sent,
 * it must be cancelled.
 */
export function replyBody(
  replies: readonly Reply[],
  { format, isBatch, scheduler, unread, sent }: ReplyBodyOptions,
): BodyStream {
  const held = unread && new HeldReplies(unread);
  const heldReplies = replies.map((reply) => held?.add(reply, memoryBytes(reply)) ?? reply);
  const parts = format === "resp2"
    ? resp2Parts(heldReplies)
    : jsonParts(heldReplies, isBatch, format === "base64");
  const end = () => {
    held?.release();
    parts.return();
  };
  const nextSlice = () => {
    const text = joinSlice(parts);
    if (text === "") {
      end();
      return undefined;
    }
    const slice = format === "resp2" ? text : utf8Encode(text);
    sent(slice.length);
    scheduler.countDeferred(slice.length);
    return slice;
  };
  return {
    next: () =>
      new Promise((resolve, reject) => {
        scheduler.add({
          writeSlice: () => {
            try {
              resolve(nextSlice());
            } catch (error) {
              reject(error);
            }
            return false;
          },
        });
      }),
    cancel: end,
  };
}

type Parts = Generator<string, void, undefined>;

/** Joins parts to a slice; "" at the end. */
function joinSlice(parts: Parts): string {
  let slice = "";
  while (slice.length < SLICE_BYTES) {
    const { done, value } = parts.next();
    if (done === true) break;
    slice += value;
  }
  return slice;
}

function* resp2Parts(replies: readonly Reply[]): Parts {
  for (const reply of replies) yield* partsOf(new ReplySlices(reply, 2));
}

function* jsonParts(replies: readonly Reply[], isBatch: boolean, isBase64: boolean): Parts {
  if (isBatch) yield "[";
  for (const [at, reply] of replies.entries()) {
    if (at > 0) yield ",";
    if (!isLong(reply)) {
      yield replyJson(reply, isBase64);
    } else {
      const isError = reply instanceof ErrorReply;
      yield isError ? '{"error":' : '{"result":';
      yield* partsOf(new JsonSlices(reply, isBase64 && !isError));
      yield "}";
    }
  }
  if (isBatch) yield "]";
}

function* partsOf(slices: { next(bytes: number): string }): Parts {
  for (let part = slices.next(SLICE_BYTES); part !== ""; part = slices.next(SLICE_BYTES)) {
    yield part;
  }
}

/**
 * The body of GET /backup: the whole copy. If the copy turns out to be damaged, the connection is
 * aborted, so that no client mistakes the copy for a complete one.
 */
export function backupBody(
  copies: CopiesView,
  { id, bytes }: CopyView,
  onSent: (bytes: number) => void,
  isAllowed: () => boolean,
): BodyStream {
  let offset = 0;
  return {
    bytes,
    next() {
      if (!isAllowed()) return Promise.reject(new Error("the permission was revoked"));
      const chunk = copies.read(id, offset);
      if (chunk === undefined) return Promise.reject(new Error("the backup is damaged"));
      offset += chunk.length;
      onSent(chunk.length);
      if (chunk !== "") return chunk;
      copies.close(id);
      return undefined;
    },
    cancel: () => copies.close(id),
  };
}

/** Replies up to this size are encoded in one step. */
const WHOLE_BYTES_MAX = 16 * 1024;

/** An array that is being written, with the index of its next item. */
interface OpenArray {
  readonly items: readonly Reply[];
  at: number;
}

/** Writes a long value as JSON in slices. All slices joined equal the result of `valueJson`. */
export class JsonSlices {
  readonly #isBase64: boolean;
  readonly #openArrays: OpenArray[] = [];
  /** The long string that is being written. */
  #longText: Bytes | undefined;
  /** The number of bytes of `#longText` that are written. */
  #longTextAt = 0;
  #unstartedReply: Reply | undefined;

  constructor(reply: Reply, isBase64: boolean) {
    this.#unstartedReply = reply;
    this.#isBase64 = isBase64;
  }

  /** Returns the next characters, for about this many bytes of the reply; "" at the end. */
  next(bytes: number): string {
    let out = "";
    if (this.#unstartedReply !== undefined) {
      out = this.#begin(this.#unstartedReply);
      this.#unstartedReply = undefined;
    }
    while (out.length < bytes) {
      if (this.#longText !== undefined) {
        out += this.#nextOfText(this.#longText, bytes - out.length);
        continue;
      }
      const array = this.#openArrays[this.#openArrays.length - 1];
      if (array === undefined) break;
      if (array.at === array.items.length) {
        this.#openArrays.pop();
        out += "]";
        continue;
      }
      if (array.at > 0) out += ",";
      out += this.#begin(array.items[array.at++]);
    }
    return out;
  }

  #nextOfText(text: Bytes, bytes: number): string {
    const from = this.#longTextAt;
    const to = cutAt(text, from + Math.max(bytes, TEXT_SLICE_BYTES_MIN), this.#isBase64, from);
    const json = textJson(text.slice(from, to), this.#isBase64).slice(1, -1);
    this.#longTextAt = to;
    if (to < text.length) return json;
    this.#longText = undefined;
    return json + '"';
  }

  #begin(reply: Reply): string {
    if (reply instanceof AnnouncedReply) return this.#begin(reply.reply);
    if (reply instanceof ByProtocolReply) return this.#begin(reply.resp2);
    if (reply instanceof BulkArray) return this.#begin(bulkItems(reply));
    const text = textIn(reply);
    if (text !== undefined && text.length > WHOLE_BYTES_MAX) {
      this.#longText = text;
      this.#longTextAt = 0;
      return '"';
    }
    const isLong = encodedBytes(reply, 2, WHOLE_BYTES_MAX) > WHOLE_BYTES_MAX;
    const contents = isLong ? contentsOf(reply, 2) : undefined;
    if (contents === undefined) return valueJson(reply, this.#isBase64);
    this.#openArrays.push({ items: contents.items ?? flattened(contents.pairs ?? []), at: 0 });
    return "[";
  }
}

/** The shortest slice of a string, so that it contains a valid place to cut. */
const TEXT_SLICE_BYTES_MIN = 1024;

/**
 * Returns a position near `at` where a text can be cut without changing the result: between two
 * UTF-8 characters, or after complete base64 groups.
 */
function cutAt(text: Bytes, at: number, isBase64: boolean, from: number): number {
  if (at >= text.length) return text.length;
  if (isBase64) return at - (at - from) % 3;
  let cut = at;
  while (cut > at - 3 && isContinuation(text, cut)) cut--;
  // Four continuation bytes in a row are not valid UTF-8. Each is decoded alone, wherever the cut
  // is.
  return isContinuation(text, cut) ? at : cut;
}

function isContinuation(text: Bytes, at: number): boolean {
  return (text.charCodeAt(at) & 0xc0) === 0x80;
}
