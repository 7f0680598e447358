import { assert } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Buffer } from "node:buffer";
import {
  FLAG,
  type Hello,
  jsonPayload,
  type Mark,
  type StateChange,
  TO_NODE,
  TO_PROXY,
  WINDOW_BYTES,
} from "./wire.ts";
import { asBuffer, type Bytes, toBuffer } from "../../base/bytes.ts";
import { type FrameInput, pushCursor } from "./frames.ts";
import type { StreamOutput } from "./output.ts";
import type { StreamSocket } from "../../sockets/types.ts";
import { LOG_START, type MessageCursor } from "../../base/log_place.ts";
import type { Server } from "../../server/server.ts";
import type { ProxySessionAttempt } from "../../server/features/proxy_sessions/attempt.ts";

/** How long a proxy has to read the remaining output of a closed stream, and to answer. */
const LEAVE_MS = 60_000;
/**
 * After this much output, ask for a confirmation soon. Otherwise all nodes would keep the replies
 * until the client's next request.
 */
const LONG_OUTPUT_BYTES = 16 * 1024;

/** The part of a mark that the protocol's listener sets. */
export type MarkedProgress = Omit<Mark, "window" | "position">;
/** The flags that do not pass from one attempt to the next. */
const PER_ATTEMPT_FLAGS = FLAG.asks | FLAG.unsettled | FLAG.waits | FLAG.blocked | FLAG.unfenced |
  FLAG.paused | FLAG.needsMajority;

export interface TunnelOptions {
  readonly server: Server;
  readonly clock: Pick<Clock, "after">;
  readonly output: StreamOutput;
  readonly addresses: Pick<
    StreamSocket,
    "remoteAddress" | "remotePort" | "localAddress" | "localPort"
  >;
  /** Ends the stream. Called once. */
  readonly release: () => void;
}

/**
 * One client's stream in a proxy's connection, presented as a socket to the RESP and HTTP
 * listeners. The stream is one "attempt" of the client's proxy session; after a failure, the proxy
 * starts another attempt, usually at another node.
 *
 * All output carries the latest "mark", which says up to which offset the output answers the input.
 * The proxy resumes from the last mark, and "confirms" the replies that it has passed to the
 * client, so that the cluster need not keep them.
 */
export class Tunnel implements StreamSocket {
  readonly hello: Hello;
  readonly attempt: ProxySessionAttempt;
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  readonly localAddress: string | undefined;
  readonly localPort: number | undefined;
  /** The offset of the end of the received input. */
  received: number;
  /** The size of this attempt's output so far. */
  written = 0;
  /** Whether output may reach the client as it is written, and not only at the next mark. */
  isStreaming = false;
  /** Whether the end of this side moves the client to another node, instead of closing it. */
  movesAtEnd = false;
  /** Asks for a call of `flush`. */
  onChange: () => void = () => this.flush();
  /** Called before this side ends, for the last mark. */
  onEnding: () => void = () => {};
  /** Asks to end this side between two commands. `isComplete`: see TO_NODE.finish. */
  onFinish: (isComplete: boolean) => void = () => {};
  /** Called when the former attempt of a subscriber has ended. */
  onTakeOver: (delivered: MessageCursor) => void = () => {};
  /** Asks to end this side after its output, because the client belongs to another shard. */
  onMoved: (shard: string) => void = (shard) => {
    this.destination = { shard };
    this.end();
  };
  /** Where the client continues when this side ends. Only a subscriber needs a cursor. */
  destination: { readonly shard: string; readonly cursor?: MessageCursor } | undefined;
  readonly output: StreamOutput;
  readonly #options: TunnelOptions;
  readonly #listeners: Record<string, ((chunk: Buffer) => void)[] | undefined> = {};
  #progress: MarkedProgress;
  /** The last mark that was sent. Undefined makes `flush` send a mark in any case. */
  #sentMark: Pick<Mark, "flags" | "output" | "answered" | "window" | "delivered"> | undefined;
  /** The ID of the proxy session, as the proxy knows it. */
  #sentId: Bytes;
  /** The input offset up to which the proxy may send. */
  #windowEnd: number;
  #isPaused = false;
  /**
   * - `moving`: the remaining output is being sent.
   * - `closing`: the same, followed by a `close` frame, which the proxy answers.
   * - `leaving`: the client's departure is being recorded in the log.
   */
  #phase: "open" | "moving" | "closing" | "leaving" | "released" = "open";
  #timer: Timer | undefined;

  constructor(hello: Hello, options: TunnelOptions) {
    const { server, output, addresses } = this.#options = options;
    this.hello = hello;
    this.output = output;
    this.remoteAddress = addresses.remoteAddress;
    this.remotePort = addresses.remotePort;
    this.localAddress = addresses.localAddress;
    this.localPort = addresses.localPort;
    const { start, answered, kept, flags, sinceMs, id } = hello;
    this.received = start;
    this.#windowEnd = start + WINDOW_BYTES;
    this.#sentId = id;
    this.#progress = { flags: flags & ~PER_ATTEMPT_FLAGS, output: 0, answered, kept, sinceMs };
    this.attempt = server.beginAttempt(hello, {
      failed: () => this.move(),
      changed: () => this.onChange(),
      moved: (shard) => this.onMoved(shard),
    });
    if (flags & FLAG.unsettled) this.attempt.confirmEarlier(id);
    output.onDrain = () => this.#phase === "moving" ? this.release() : this.#emit("drain");
  }

  get progress(): MarkedProgress {
    return this.#progress;
  }

  get isClosed(): boolean {
    return this.#phase !== "open";
  }

  get writableLength(): number {
    return this.output.queuedBytes;
  }

  get writableNeedDrain(): boolean {
    return this.output.queuedBytes > 0;
  }

  /** Handles a frame of the proxy. */
  receive(frame: FrameInput): void {
    const { type, payload } = frame;
    if (type === TO_NODE.reset) return this.release();
    if (type === TO_NODE.leave) return this.#leave(frame.number(0));
    this.output.onAcknowledged(/* acknowledgedBytes */ frame.number(2));
    if (this.isClosed) return;
    if (type === TO_NODE.end) return this.#emit("end");
    if (type === TO_NODE.finish) return this.onFinish(/* isComplete */ frame.number(3) !== 1);
    if (type === TO_NODE.takeOver) this.onTakeOver(frame.cursor(3) ?? LOG_START);
    const confirmed = frame.number(0);
    const sentMs = frame.number(1);
    const isValid = this.received + payload.length <= this.#windowEnd &&
      confirmed <= this.#progress.answered && Number.isFinite(sentMs);
    if (!isValid) return this.move();
    this.attempt.sentMs = sentMs;
    this.attempt.confirm(confirmed);
    this.received += payload.length;
    if (payload.length > 0 && !this.isClosed) this.#emit("data", payload);
    // A ping asks for a mark. A mark also renews a window that is more than half used.
    if (type === TO_NODE.ping) this.#sentMark = undefined;
    if (type === TO_NODE.ping || this.#windowEnd - this.received < WINDOW_BYTES / 2) {
      this.onChange();
    }
  }

  /**
   * Sets the next mark. It is sent with the next output or by `flush`. With `change`, it is sent
   * immediately.
   */
  mark(progress: MarkedProgress, change?: StateChange): void {
    if (this.isClosed) return;
    assert(progress.output >= this.#progress.output, "a mark never takes output back");
    assert(progress.kept <= progress.answered, "an unanswered request is kept");
    if (progress.output - this.#progress.output > LONG_OUTPUT_BYTES) this.attempt.settleSoon();
    this.#progress = progress;
    if (change !== undefined) this.#send(TO_PROXY.state, jsonPayload(change));
  }

  /** Sends the mark, unless the proxy has it. */
  flush(): void {
    const sent = this.#sentMark;
    const { output, answered, delivered } = this.#progress;
    const proxyHasMark = sent?.output === output && sent.answered === answered &&
      sent.delivered === delivered && sent.flags === this.#flags &&
      (this.#isPaused || sent.window - this.received >= WINDOW_BYTES / 2) && !this.#hasNewId;
    if (!proxyHasMark) this.#send(TO_PROXY.data);
  }

  /** Ends the attempt immediately. The proxy resumes from the last mark that it has received. */
  move(): void {
    if (!this.isClosed) this.release();
  }

  /** Ends the stream in any phase. */
  release(): void {
    if (this.#phase === "released") return;
    this.#enterPhase("released");
    this.#timer?.cancel();
    this.output.clear();
    this.#options.release();
  }

  /** Tells the proxy that every message from now on is delivered. */
  sendSubscribed(): void {
    if (!this.isClosed) this.output.send(TO_PROXY.subscribed);
  }

  write(data: string | Uint8Array): void {
    this.written += data.length;
    if (this.isStreaming) this.#progress = { ...this.#progress, output: this.written };
    this.#send(TO_PROXY.data, typeof data === "string" ? toBuffer(data) : asBuffer(data));
  }

  writeCopy(buffer: Buffer, start: number, end: number): void {
    this.write(buffer.subarray(start, end));
  }

  end(): void {
    if (this.isClosed) return;
    this.onEnding();
    this.flush();
    if (this.isClosed) return;
    if (this.destination !== undefined) {
      const { shard, cursor } = this.destination;
      const numbers: number[] = [];
      if (cursor !== undefined) pushCursor(numbers, cursor);
      this.output.send(TO_PROXY.moved, /* flags */ 0, numbers, toBuffer(shard));
      this.movesAtEnd = true;
    }
    if (!this.movesAtEnd) this.output.send(TO_PROXY.close);
    else if (this.output.queuedBytes === 0) return this.release();
    this.#linger(this.movesAtEnd ? "moving" : "closing");
  }

  /** Closes the client's connection, and drops the output that waits. */
  destroy(): void {
    if (this.isClosed) return;
    this.output.abort(TO_PROXY.close);
    this.#linger("closing");
  }

  /**
   * Only stops renewing the window. The connection is still read, because confirmations must not
   * wait behind the client's bytes.
   */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.onChange();
  }

  setKeepAlive(): void {}

  on(event: string, listener: (value: never) => void): void {
    (this.#listeners[event] ??= []).push(listener as (chunk: Buffer) => void);
  }

  get #flags(): number {
    const { awaitsConfirmation, isUnsettled, isBlocked, isUnfenced } = this.attempt;
    return this.#progress.flags | (awaitsConfirmation ? FLAG.asks : 0) |
      (isUnsettled ? FLAG.unsettled : 0) | (isBlocked ? FLAG.blocked : 0) |
      (isUnfenced ? FLAG.unfenced : 0) | (this.#isPaused ? FLAG.paused : 0);
  }

  get #hasNewId(): boolean {
    return this.attempt.id !== this.#sentId && this.attempt.id !== "";
  }

  #send(type: number, payload?: Buffer): void {
    if (this.isClosed) return;
    if (!this.#isPaused) this.#windowEnd = this.received + WINDOW_BYTES;
    const { output, answered, kept, sinceMs, delivered } = this.#progress;
    const flags = this.#flags;
    const window = this.#windowEnd;
    assert(this.received <= window, "input stays within its window");
    this.#sentMark = { flags, output, answered, window, delivered };
    const mark = [output, answered, kept, window, sinceMs, this.#options.server.seenPosition];
    if (delivered !== undefined) pushCursor(mark, delivered);
    if (type === TO_PROXY.data && this.#hasNewId) {
      const id = this.#sentId = this.attempt.id;
      this.output.send(TO_PROXY.state, flags, mark, jsonPayload({ id }));
    }
    this.output.send(type, flags, mark, payload);
  }

  /** Waits for the proxy to take the remaining output, and releases the stream at a timeout. */
  #linger(phase: "moving" | "closing"): void {
    this.#enterPhase(phase);
    this.#timer = this.#options.clock.after(LEAVE_MS, () => {
      if (this.#phase === "closing") this.output.abort(TO_PROXY.close);
      this.release();
    });
  }

  /** The client has left. Records that in the log, and then tells the proxy. */
  #leave(confirmed: number): void {
    if (this.#phase === "leaving") return;
    this.#enterPhase("leaving");
    this.output.clear();
    this.attempt.confirm(Math.min(confirmed, this.#progress.answered));
    void this.attempt.close(this.hello.id).then((isLogged) => {
      if (isLogged && this.#phase === "leaving") this.output.abort(TO_PROXY.left);
      this.release();
    });
  }

  /**
   * Like a socket, a tunnel emits `close` asynchronously, not during the command that causes it.
   */
  #enterPhase(phase: "moving" | "closing" | "leaving" | "released"): void {
    assert(this.#phase !== "released", "a released stream is not used");
    const wasClosed = this.isClosed;
    this.#phase = phase;
    if (wasClosed) return;
    this.attempt.end();
    queueMicrotask(() => this.#emit("close"));
  }

  #emit(event: string, chunk?: Buffer): void {
    for (const listener of this.#listeners[event] ?? []) listener(chunk!);
  }
}
