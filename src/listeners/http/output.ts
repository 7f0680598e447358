import type { Bytes } from "../../base/bytes.ts";
import { OUTPUT_CHUNK_BYTES, OUTPUT_HIGH_WATER_BYTES } from "../../constants.ts";
import { type BodyStream, encodeHead, type HttpResponse } from "./protocol/response.ts";
import type { OutputScheduler } from "../output_scheduler.ts";
import { LONG_OUTPUT_BYTES, writeShort } from "../socket_writes.ts";
import { OutputQueue } from "../output_queue.ts";
import type { StreamSocket } from "../../sockets/types.ts";

/** How a response is written. */
export interface ResponseForm {
  /** Whether to leave out the body, for a HEAD request. */
  readonly isHead: boolean;
  /** Whether the client uses HTTP/1.0, which has no chunked encoding. */
  readonly isHttp10: boolean;
  /** Whether the connection stays open for another request. */
  readonly staysOpen: boolean;
  /** Whether to leave out the head, because the response continues that of another node. */
  readonly isContinued?: boolean;
  /** Called after each chunk of a stream, with the size of the output that the socket has yet to get. */
  readonly onChunk?: (queuedBytes: number, isLast: boolean) => void;
  /** Called when the socket has all chunks of a stream, before the end of the body is written. */
  readonly onStreamEnd?: () => void;
}

/** Encodes a chunk, followed by the end of a chunked body. */
export function lastChunks(chunk: Bytes): Bytes {
  return `${chunk.length.toString(16)}\r\n${chunk}\r\n0\r\n\r\n`;
}

/** Writes the responses of a connection, as fast as the client reads. */
export class HttpOutput {
  readonly #socket: StreamSocket;
  readonly #queue: OutputQueue;
  #stream: BodyStream | undefined;
  #isChunked = false;
  /** The output of an event stream since it last waited for the scheduler. */
  #burstBytes = 0;
  /** Whether a call of the stream's `next` is pending. */
  #isAwaitingChunk = false;
  /** Called when the current response has been sent. */
  #onSent: (() => void) | undefined;
  #onChunkWritten: ResponseForm["onChunk"];
  #onStreamEnd: ResponseForm["onStreamEnd"];

  constructor(socket: StreamSocket, scheduler: OutputScheduler) {
    this.#socket = socket;
    this.#queue = new OutputQueue(socket, scheduler, () => {
      this.#burstBytes = 0;
      this.#writeMore();
    });
  }

  /** Whether there is output that the client has not received. */
  get isBehind(): boolean {
    return this.#queue.bytes > 0 || this.#socket.writableLength > 0;
  }

  /** Whether the socket has all of the current response, and has not drained yet. */
  get awaitsOnlySocket(): boolean {
    return this.#onSent !== undefined && this.#stream === undefined && this.#queue.bytes === 0;
  }

  /** Whether the current response only ends when the client disconnects. */
  get isEndless(): boolean {
    return this.#stream?.isEndless === true;
  }

  /** Sends a response. `onSent` is called when all but a small remainder has been sent. */
  send(response: HttpResponse, date: string, form: ResponseForm, onSent: () => void): void {
    const { body } = response;
    this.#onSent = onSent;
    this.#onChunkWritten = form.onChunk;
    this.#onStreamEnd = form.onStreamEnd;
    let framing = `Date: ${date}\r\n`;
    if (typeof body === "string") framing += `Content-Length: ${body.length}\r\n`;
    else if (body?.bytes !== undefined) framing += `Content-Length: ${body.bytes}\r\n`;
    else if (body !== undefined && !form.isHttp10) framing += "Transfer-Encoding: chunked\r\n";
    if (!form.staysOpen) framing += "Connection: close\r\n";
    else if (form.isHttp10) framing += "Connection: keep-alive\r\n";
    const head = form.isContinued ? "" : encodeHead(response, framing);
    if (typeof body !== "string" || form.isHead) writeShort(this.#socket, head);
    else if (head.length + body.length < LONG_OUTPUT_BYTES) writeShort(this.#socket, head + body);
    else this.#write([head, body]);
    if (typeof body === "object" && form.isHead) {
      body.cancel();
    } else if (typeof body === "object") {
      this.#stream = body;
      this.#isChunked = !form.isHttp10 && body.bytes === undefined;
    }
    this.#writeMore();
  }

  /** The socket has sent the written data. */
  onDrain(): void {
    this.#queue.pump();
    this.#writeMore();
  }

  /** Writes more if the socket has space, or ends the response. */
  #writeMore(): void {
    while (this.#onSent !== undefined && !this.#isAwaitingChunk && !this.#isFull()) {
      if (this.#stream === undefined) return this.#finishResponse();
      const chunk = this.#stream.next();
      if (chunk instanceof Promise) {
        this.#isAwaitingChunk = true;
        chunk.then((settled) => this.#onChunk(settled), () => this.#socket.destroy());
      } else {
        this.#writeChunk(chunk);
      }
    }
  }

  #onChunk(chunk: Bytes | undefined): void {
    this.#isAwaitingChunk = false;
    if (this.#stream === undefined) return;
    this.#writeChunk(chunk);
    this.#writeMore();
  }

  /** The client has disconnected. */
  cancel(): void {
    this.#queue.clear();
    this.#onSent = undefined;
    const stream = this.#stream;
    this.#stream = undefined;
    stream?.cancel();
  }

  #isFull(): boolean {
    return this.#queue.bytes > 0 || this.#socket.writableNeedDrain;
  }

  #finishResponse(): void {
    const onSent = this.#onSent;
    this.#onSent = undefined;
    onSent?.();
  }

  /** Writes a chunk of a stream; undefined: the end of the stream. */
  #writeChunk(chunk: Bytes | undefined): void {
    if (chunk === undefined) {
      this.#stream = undefined;
      this.#onStreamEnd?.();
    }
    if (!this.#isChunked) this.#write([chunk ?? ""]);
    else if (chunk === undefined) this.#write(["0\r\n\r\n"]);
    else if (chunk !== "") this.#write([`${chunk.length.toString(16)}\r\n`, chunk, "\r\n"]);
    this.#onChunkWritten?.(this.#queue.bytes, /* isLast */ chunk === undefined);
  }

  /** Writes short output immediately, and long output through the scheduler. */
  #write(parts: readonly Bytes[]): void {
    const bytes = parts.reduce((sum, part) => sum + part.length, 0);
    // A busy event stream goes through the scheduler too, so that it cannot block other clients.
    if (this.isEndless) this.#burstBytes += bytes;
    const isBusy = this.isEndless && this.#burstBytes > OUTPUT_HIGH_WATER_BYTES;
    if (bytes > 2 * OUTPUT_CHUNK_BYTES || isBusy) this.#queue.pushAll(parts);
    else this.#queue.writeNow(parts, bytes);
  }
}
