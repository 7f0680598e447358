import type { Clock, Timer } from "../../base/clock.ts";
import type { Buffer } from "node:buffer";
import {
  FLAG,
  type FrameInput,
  type Hello,
  jsonPayload,
  type Mark,
  type StateChange,
  TO_NODE,
  TO_PROXY,
  WINDOW_BYTES,
  writeFrame,
  writeMark,
} from "./wire.ts";
import { asBuffer, type Bytes, toBuffer } from "../../base/bytes.ts";
import { isLoopback } from "../../runtime/addresses.ts";
import type { StreamSocket } from "../../sockets/types.ts";
import type { Server } from "../../server/server.ts";
import type { SessionAttempt } from "../../server/sessions/attempt.ts";

/** How long a proxy has to read the rest of a closed connection, and to answer. */
const LEAVE_MS = 60_000;
/** The same if the client was cut off, as its unread output takes memory. */
const ABORT_MS = 2000;
/** After this much output, the nodes should not keep replies until the client's next request. */
const LONG_OUTPUT_BYTES = 16 * 1024;

/** How far a connection has come. */
export type Progress = Omit<Mark, "window">;

export interface TunnelOptions {
  readonly server: Server;
  readonly clock: Pick<Clock, "after">;
}

/** A client's connection inside a proxy's, as a socket for the RESP and HTTP listeners. */
export class Tunnel implements StreamSocket {
  readonly hello: Hello;
  readonly attempt: SessionAttempt;
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  readonly localAddress: string | undefined;
  readonly localPort: number | undefined;
  /** The offset of the input's end, and the size of this attempt's output. */
  received: number;
  written = 0;
  /** Whether output may reach the client as it is written, and not only at the next mark. */
  isStreaming = false;
  /** Whether the end of this side moves the client to another node, instead of closing it. */
  movesAtEnd = false;
  /** Asks for a call of `flush`. */
  onChange: () => void = () => this.flush();
  /** Called before this side ends, for the last mark. */
  onEnding: () => void = () => {};
  /** Asks for the end of this side between two commands. */
  onFinish: () => void = () => {};
  readonly #socket: StreamSocket;
  readonly #clock: TunnelOptions["clock"];
  readonly #listeners: Record<string, ((chunk: Buffer) => void)[] | undefined> = {};
  #progress: Progress;
  #sent: Mark | undefined;
  #sentId: Bytes;
  #window: number;
  #isPaused = false;
  #isClosed = false;
  #hasLeft = false;
  #timer: Timer | undefined;

  constructor(socket: StreamSocket, hello: Hello, { server, clock }: TunnelOptions) {
    this.#socket = socket;
    this.#clock = clock;
    this.hello = hello;
    // Only a proxy on this machine may name its client, which can only lose trust by that.
    const client = isLoopback(socket.remoteAddress ?? "::1") ? hello.client : undefined;
    this.remoteAddress = client?.host ?? socket.remoteAddress;
    this.remotePort = client?.port ?? socket.remotePort;
    this.localAddress = socket.localAddress;
    this.localPort = socket.localPort;
    const { start, answered, kept, flags, sinceMs, id } = hello;
    this.received = start;
    this.#window = start + WINDOW_BYTES;
    this.#sentId = id;
    const ofConnection = flags & ~(FLAG.asks | FLAG.unsettled | FLAG.waits);
    this.#progress = { flags: ofConnection, output: 0, answered, kept, sinceMs };
    this.attempt = server.beginAttempt(hello, {
      failed: () => this.move(),
      changed: () => this.onChange(),
    });
    if (flags & FLAG.unsettled) this.attempt.confirmEarlier(id);
    socket.on("drain", () => this.#emit("drain"));
    socket.on("close", () => {
      this.#timer?.cancel();
      this.#close();
    });
  }

  get progress(): Progress {
    return this.#progress;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get writableLength(): number {
    return this.#socket.writableLength;
  }

  get writableNeedDrain(): boolean {
    return this.#socket.writableNeedDrain;
  }

  /** Handles a frame of the proxy. */
  receive(frame: FrameInput): void {
    const { type, payload } = frame;
    if (type === TO_NODE.leave) return this.#leave(frame.number(0));
    if (this.#isClosed) return;
    if (type === TO_NODE.end) return this.#emit("end");
    if (type === TO_NODE.finish) return this.onFinish();
    const [confirmed, sentMs] = [frame.number(0), frame.number(1)];
    const isValid = this.received + payload.length <= this.#window &&
      confirmed <= this.#progress.answered && Number.isFinite(sentMs);
    if (!isValid) return this.move();
    this.attempt.sentMs = sentMs;
    this.attempt.confirm(confirmed);
    this.received += payload.length;
    if (payload.length > 0 && !this.#isClosed) this.#emit("data", payload);
    if (type === TO_NODE.ping) this.#sent = undefined;
    if (this.#sent === undefined || this.#window - this.received < WINDOW_BYTES / 2) {
      this.onChange();
    }
  }

  /** Sets the next mark. It is sent with the next output or by `flush`, and with `change` at once. */
  mark(progress: Progress, change?: StateChange): void {
    if (progress.output - this.#progress.output > LONG_OUTPUT_BYTES) this.attempt.settleSoon();
    this.#progress = progress;
    if (change !== undefined) this.#send(TO_PROXY.state, jsonPayload(change));
  }

  /** Sends the mark, unless the proxy has it. */
  flush(): void {
    const sent = this.#sent;
    const { output, answered } = this.#progress;
    const isKnown = sent?.output === output && sent.answered === answered &&
      sent.flags === this.#flags &&
      (this.#isPaused || sent.window - this.received >= WINDOW_BYTES / 2) && !this.#hasNewId;
    if (!isKnown) this.#send(TO_PROXY.data);
  }

  /** Ends the attempt at once. The proxy goes on at the last mark that it has. */
  move(): void {
    if (this.#isClosed) return;
    this.#close();
    this.#socket.destroy();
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
    if (this.#isClosed) return;
    this.onEnding();
    this.flush();
    if (!this.movesAtEnd) return this.destroy(LEAVE_MS);
    this.#close();
    this.#socket.end();
  }

  /** Closes the client's connection. */
  destroy(lingerMs: number = ABORT_MS): void {
    if (this.#isClosed) return;
    writeFrame(this.#socket, { type: TO_PROXY.close }, []);
    this.#timer = this.#clock.after(lingerMs, () => this.#socket.destroy());
    this.#close();
  }

  /** The socket is still read, as confirmations must not wait behind the client's bytes. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.onChange();
  }

  setKeepAlive(isOn: boolean, delayMs: number): void {
    this.#socket.setKeepAlive(isOn, delayMs);
  }

  on(event: string, listener: (value: never) => void): void {
    (this.#listeners[event] ??= []).push(listener as (chunk: Buffer) => void);
  }

  get #flags(): number {
    const { awaitsConfirmation, isUnsettled } = this.attempt;
    return this.#progress.flags | (awaitsConfirmation ? FLAG.asks : 0) |
      (isUnsettled ? FLAG.unsettled : 0);
  }

  get #hasNewId(): boolean {
    return this.attempt.id !== this.#sentId && this.attempt.id !== "";
  }

  #send(type: number, payload?: Buffer): void {
    if (this.#isClosed) return;
    if (!this.#isPaused) this.#window = this.received + WINDOW_BYTES;
    const { output, answered, kept, sinceMs } = this.#progress;
    const mark = this.#sent = {
      flags: this.#flags,
      output,
      answered,
      kept,
      window: this.#window,
      sinceMs,
    };
    if (type === TO_PROXY.data && this.#hasNewId) {
      writeMark(
        this.#socket,
        TO_PROXY.state,
        mark,
        jsonPayload({ id: this.#sentId = this.attempt.id }),
      );
    }
    writeMark(this.#socket, type, mark, payload);
  }

  #leave(confirmed: number): void {
    if (this.#hasLeft) return;
    this.#hasLeft = true;
    this.#close();
    this.attempt.confirm(Math.min(confirmed, this.#progress.answered));
    void this.attempt.close(this.hello.id).then((isLogged) => {
      if (isLogged) writeFrame(this.#socket, { type: TO_PROXY.left }, []);
      this.#socket.end();
    });
  }

  /** Like a socket, it reports its end later, and not amid the command that causes it. */
  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.attempt.end();
    queueMicrotask(() => this.#emit("close"));
  }

  #emit(event: string, chunk?: Buffer): void {
    for (const listener of this.#listeners[event] ?? []) listener(chunk!);
  }
}
