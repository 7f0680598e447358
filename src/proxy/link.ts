import type { Buffer } from "node:buffer";
import {
  FrameInput,
  type Hello,
  jsonPayload,
  type Mark,
  type StateChange,
  TO_NODE,
  TO_PROXY,
  WINDOW_BYTES,
  writeFrame,
} from "../listeners/proxied/wire.ts";
import type { Probe } from "./probe.ts";
import type { StreamSocket } from "../sockets/types.ts";
import { ByteQueue } from "./byte_queue.ts";

/** The most input in one frame. A node charges a frame to its client only once it is complete. */
const FRAME_BYTES = 64 * 1024;

export interface LinkEvents {
  /** Output is complete up to a mark. */
  marked(mark: Mark, output: readonly Buffer[], change: StateChange | undefined): void;
  /** All frames that have come are handled. */
  received(): void;
  /** The node closes the client's connection. */
  closed(): void;
  /** The log knows that the client has left. */
  left(): void;
  lost(): void;
}

/** One attempt: the connection to a node for one client. */
export class Link {
  readonly node: Probe;
  /** How far the input is sent, and how far it may be. */
  sent: number;
  window: number;
  /** The last confirmation that was sent. */
  confirmed: number;
  /** For how long the node has sent nothing. The relay adds to it. */
  silentMs = 0;
  /** For how long another node would have been better. */
  failingMs = 0;
  hasSentEnd = false;
  /** The requests that restore the state, as far as they are not sent. */
  state: Buffer;
  readonly #socket: StreamSocket;
  readonly #frames = new FrameInput(Infinity);
  /** The output after the last mark that it has reached, and the marks that it has not. */
  readonly #output = new ByteQueue();
  readonly #marks: { readonly mark: Mark; readonly change: StateChange | undefined }[] = [];
  /** Undefined once the link is closed. */
  #events: LinkEvents | undefined;
  #isPaused = false;

  constructor(node: Probe, hello: Hello, state: Buffer, events: LinkEvents) {
    this.node = node;
    this.sent = hello.start;
    this.window = hello.start + WINDOW_BYTES;
    this.confirmed = hello.confirmed;
    this.state = state;
    this.#events = events;
    const socket = this.#socket = node.connect();
    const lost = () => this.#events?.lost();
    socket.on("data", (chunk: Buffer) => this.#receive(chunk));
    socket.on("error", lost);
    socket.on("close", lost);
    writeFrame(socket, { type: TO_NODE.hello }, [], jsonPayload(hello));
  }

  get heldBytes(): number {
    return this.#output.length;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  send(type: number, confirmed: number, logTimeMs: number, input?: Buffer): void {
    this.confirmed = confirmed;
    this.sent += input?.length ?? 0;
    let rest = input;
    for (; rest !== undefined && rest.length > FRAME_BYTES; rest = rest.subarray(FRAME_BYTES)) {
      writeFrame(this.#socket, { type }, [confirmed, logTimeMs], rest.subarray(0, FRAME_BYTES));
    }
    writeFrame(this.#socket, { type }, [confirmed, logTimeMs], rest);
  }

  /** Stops or continues reading. */
  pause(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#socket.pause();
    else this.#socket.resume();
  }

  close(): void {
    this.#events = undefined;
    this.#socket.destroy();
  }

  #receive(chunk: Buffer): void {
    const frames = this.#frames;
    this.silentMs = 0;
    frames.push(chunk);
    while (this.#events !== undefined && frames.next()) {
      if (frames.type === TO_PROXY.close) this.#events.closed();
      else if (frames.type === TO_PROXY.left) this.#events.left();
      else this.#take(frames);
    }
    this.#events?.received();
  }

  #take({ type, mark, payload }: FrameInput): void {
    this.window = mark.window;
    if (type === TO_PROXY.data) this.#output.push(payload);
    this.#marks.push({
      mark,
      change: type === TO_PROXY.state ? JSON.parse(payload.toString()) : undefined,
    });
    while (this.#marks.length > 0 && this.#marks[0].mark.output <= this.#output.end) {
      const { mark, change } = this.#marks.shift()!;
      this.#events?.marked(mark, this.#output.take(mark.output), change);
    }
  }
}
