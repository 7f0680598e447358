import type { Buffer } from "node:buffer";
import { assert } from "../base/assert.ts";
import { EMPTY_BUFFER, type FrameInput, pushCursor } from "../listeners/proxied/frames.ts";
import type { StreamOutput } from "../listeners/proxied/output.ts";
import {
  FLAG,
  FRAME_BYTES,
  type Hello,
  type Mark,
  type StateChange,
  TO_NODE,
  TO_PROXY,
  WINDOW_BYTES,
} from "../listeners/proxied/wire.ts";
import type { MessageCursor } from "../base/log_place.ts";
import { detached, StreamBuffer } from "./stream_buffer.ts";
import type { NodeConnection, StreamReader } from "./connection.ts";
import type { Node } from "./node.ts";

/**
 * Above this much unanswered input on a connection, a stream sends only `HEAD_BYTES` of its next
 * requests, and waits until the node has renewed its window. A node cannot stop reading a shared
 * connection, and the windows of all streams together may exceed its memory.
 */
const UNANSWERED_BYTES_MAX = 4 * 1024 * 1024;
/** The unanswered input that a stream may always have, regardless of the other streams. */
const HEAD_BYTES = 8 * 1024;

/**
 * How an attempt has ended:
 *
 * - `reset`: the node ended it.
 * - `refused`, `full`: the node rejected it before running anything.
 * - `failed`: the connection failed, or the proxy gave up on it.
 */
export type Ending = "reset" | "refused" | "full" | "failed";

export interface LinkEvents {
  /** The output is complete up to a mark. Its buffers may share memory with other clients' data. */
  onMark(mark: Mark, output: readonly Buffer[], change: StateChange | undefined): void;
  /** Called after each frame, to do the work that has become possible. */
  proceed(): void;
  /** The node closes the client's connection. */
  closeClient(): void;
  /** The log has recorded that the client has left. */
  onLeaveRecorded(): void;
  onAttemptEnded(ending: Ending): void;
  /** The attempt has ended, and the client belongs to another shard: see TO_PROXY.moved. */
  onMoved(shard: string, cursor: MessageCursor | undefined): void;
}

interface AwaitedMark {
  readonly mark: Mark;
  readonly change: StateChange | undefined;
}

/**
 * One attempt: a client's stream in the connection to a node. The link sends the client's input
 * within the node's flow control window, and buffers the node's output until a mark covers it. A
 * "mark" is the node's statement that its output up to one offset answers the input up to another.
 */
export class Link implements StreamReader {
  readonly node: Node;
  readonly connection: NodeConnection;
  /** The input offset up to which earlier attempts had sent. */
  readonly sentBefore: number;
  /** Undefined once the link is closed. */
  events: LinkEvents | undefined;
  /** The input offset up to which this attempt has sent data. */
  sent: number;
  /**
   * The input offset up to which the node allows data to be sent. So `window - WINDOW_BYTES` is the
   * input that the node had received when it last renewed the window.
   */
  window: number;
  /**
   * The input offset last confirmed to the node: the client has been given the replies up to it.
   */
  confirmed: number;
  /** The log time that the last frame to the node carried. */
  logTimeMs = 0;
  /** For how long the client has needed to leave this node. The relay increments it. */
  failingMs = 0;
  hasSentEnd = false;
  /** Whether the node has paused the input. */
  isPaused = false;
  /** Whether the node delivers every message of the client's subscriptions. */
  isSubscribed = false;
  /**
   * Whether the client is a subscriber whose node announced a planned stop while another node
   * served. The move must then lose no messages.
   */
  owesHandover = false;
  /** Whether further input waits for a move to a better node. */
  holdsInput = false;
  /** The unsent part of the requests that restore the connection's state. */
  #unsentState: Buffer;
  readonly #stream: StreamOutput;
  /** The output after the last complete mark. */
  readonly #output = new StreamBuffer();
  /** The marks whose output has not fully arrived, oldest first. */
  #marks: AwaitedMark[] | undefined;
  /** The output offset of the last complete mark. */
  #markedOutput = 0;
  /** The bytes received on this stream, counted for flow control. */
  #receivedBytes = 0;
  /** The bytes that the relay has credited to the node for flow control. */
  #creditedBytes = 0;
  /** The value of `#creditedBytes` that the node was last told. */
  #reportedCreditBytes = 0;
  /** The input offset up to which the latest mark answers the requests. */
  #answered: number;
  /** The value of `sent` when a mark was last requested. */
  #markRequestedAt: number | undefined;
  /** This link's part of the connection's `unansweredBytes`. */
  #countedBytes = 0;

  /** `payload`: the encoded `hello`. */
  constructor(node: Node, hello: Hello, payload: Buffer, state: Buffer) {
    this.node = node;
    this.connection = node.connection!;
    this.sentBefore = hello.sent;
    this.sent = this.#answered = hello.start;
    this.window = hello.start + WINDOW_BYTES;
    this.confirmed = hello.confirmed;
    this.#unsentState = state.length > 0 ? state : EMPTY_BUFFER;
    this.#stream = this.connection.open(this);
    this.#stream.send(TO_NODE.hello, /* flags */ 0, [], payload);
    if (hello.attempt > 0) node.countMove();
  }

  /** Whether the node is busy with a read from this client. */
  get stallsNode(): boolean {
    return this.connection.blockingStream === this.#stream.stream;
  }

  /** The size of the output that waits for its mark. */
  get heldBytes(): number {
    return this.#output.length;
  }

  /** Whether the client has a part of a reply, which no other node can complete. */
  get hasPartialReply(): boolean {
    return this.#output.start > this.#markedOutput;
  }

  /** Whether the node made the last mark after it had received all sent input. */
  get isMarkCurrent(): boolean {
    return this.window - WINDOW_BYTES === this.sent && this.#marks === undefined &&
      this.#output.end === this.#markedOutput;
  }

  /** Sends the state, and then the input up to an offset, as far as the window allows. */
  sendInput(input: StreamBuffer, end: number, confirmed: number): void {
    if (this.#unsentState.length > 0 && this.window > this.sent) {
      const part = this.#unsentState.subarray(0, this.window - this.sent);
      this.#unsentState = part.length < this.#unsentState.length
        ? this.#unsentState.subarray(part.length)
        : EMPTY_BUFFER;
      this.send(TO_NODE.data, confirmed, part);
    }
    end = Math.min(end, this.window);
    const isLimitedToHead = this.connection.unansweredBytes > UNANSWERED_BYTES_MAX &&
      this.window - WINDOW_BYTES <= this.#answered;
    const to = isLimitedToHead ? Math.min(end, this.#answered + HEAD_BYTES) : end;
    if (to > this.sent) this.send(TO_NODE.data, confirmed, input.slice(this.sent, to));
    if (this.sent < end) this.askForMark(confirmed);
  }

  /** Asks the node for a mark, at most once per value of `sent`. */
  askForMark(confirmed: number): void {
    if (this.#markRequestedAt === this.sent) return;
    this.#markRequestedAt = this.sent;
    this.send(TO_NODE.ping, confirmed);
  }

  /** Sends a frame. `more`: the numbers that this frame type has in addition to those of `data`. */
  send(
    type: number,
    confirmed: number,
    input: Buffer = EMPTY_BUFFER,
    more?: readonly number[],
  ): void {
    assert(confirmed >= this.confirmed, "a confirmation is not taken back");
    if (this.events === undefined) return;
    this.confirmed = confirmed;
    this.sent += input.length;
    this.#updateUnansweredBytes();
    this.logTimeMs = this.connection.logTimeMs;
    this.#reportedCreditBytes = this.#creditedBytes;
    const numbers = [confirmed, this.logTimeMs, this.#creditedBytes];
    this.#stream.send(type, 0, more === undefined ? numbers : numbers.concat(more), input);
  }

  /**
   * Asks the node to end a subscriber's attempt after the messages so far. Unless `isComplete`, the
   * node need not wait for messages that are still in the log or at silent nodes.
   */
  finish(isComplete: boolean): void {
    this.hasSentEnd = true;
    this.send(TO_NODE.finish, this.confirmed, EMPTY_BUFFER, [isComplete ? 0 : 1]);
  }

  /** Tells the node up to where the former attempt has delivered messages. */
  takeOver(delivered: MessageCursor): void {
    const numbers: number[] = [];
    pushCursor(numbers, delivered);
    this.send(TO_NODE.takeOver, this.confirmed, EMPTY_BUFFER, numbers);
  }

  /** Acknowledges the received output, and lets the node send `moreBytes` beyond its window. */
  grantCredit(windowBytes: number, moreBytes: number): void {
    this.#creditedBytes = Math.max(this.#creditedBytes, this.#receivedBytes + moreBytes);
    const unreportedBytes = this.#creditedBytes - this.#reportedCreditBytes;
    if (unreportedBytes >= windowBytes / 4) this.send(TO_NODE.data, this.confirmed);
  }

  /** Removes the output that waits for its mark. */
  takeUnmarked(): Buffer[] {
    return this.#output.take(this.#output.end);
  }

  close(): void {
    this.events = undefined;
    this.#updateUnansweredBytes();
    this.connection.reset(this.#stream);
  }

  onConnectionLost(): void {
    this.events?.onAttemptEnded("failed");
  }

  receive(frame: FrameInput): void {
    const { type, payload } = frame;
    this.#receivedBytes += FRAME_BYTES + payload.length;
    if (type === TO_PROXY.data) this.#addOutput(frame.mark, payload, undefined);
    else if (type === TO_PROXY.state) {
      this.#addOutput(frame.mark, EMPTY_BUFFER, JSON.parse(payload.toString()));
    } else if (type === TO_PROXY.close) this.events?.closeClient();
    else if (type === TO_PROXY.left) this.events?.onLeaveRecorded();
    else if (type === TO_PROXY.reset) this.events?.onAttemptEnded("reset");
    else if (type === TO_PROXY.moved) this.events?.onMoved(payload.toString(), frame.cursor(0));
    else if (type === TO_PROXY.refused) {
      this.events?.onAttemptEnded(frame.flags === 1 ? "full" : "refused");
    } else if (type === TO_PROXY.subscribed) this.isSubscribed = true;
    this.events?.proceed();
  }

  /** Updates this link's part of the connection's `unansweredBytes`. */
  #updateUnansweredBytes(): void {
    const unansweredBytes = this.events === undefined ? 0 : this.sent - this.#answered;
    const bytes = Math.max(0, Math.min(WINDOW_BYTES, unansweredBytes - HEAD_BYTES));
    this.connection.unansweredBytes += bytes - this.#countedBytes;
    this.#countedBytes = bytes;
  }

  /** Buffers output and its mark, and reports each mark whose output is now complete. */
  #addOutput(mark: Mark, bytes: Buffer, change: StateChange | undefined): void {
    const output = this.#output;
    const isWhole = mark.output === output.end + bytes.length;
    this.window = mark.window;
    this.isPaused = (mark.flags & FLAG.paused) !== 0;
    this.#answered = mark.answered;
    this.#updateUnansweredBytes();
    output.push(isWhole ? bytes : detached(bytes));
    if (isWhole && this.#marks === undefined) return this.#completeMark(mark, change);
    const marks = this.#marks ??= [];
    marks.push({ mark, change });
    while (marks.length > 0 && marks[0].mark.output <= output.end) {
      const { mark, change } = marks.shift()!;
      this.#completeMark(mark, change);
    }
    if (marks.length === 0) this.#marks = undefined;
  }

  #completeMark(mark: Mark, change: StateChange | undefined): void {
    assert(mark.output >= this.#markedOutput, "marks come in the order of the output");
    this.#markedOutput = mark.output;
    this.events?.onMark(mark, this.#output.take(mark.output), change);
  }
}
