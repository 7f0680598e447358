// TCP connections and listeners on Bun's own sockets, behind the interface of a net.Socket. They
// take less processor time and memory than Bun's node:net, which wraps them in a stream.

import { Buffer } from "node:buffer";
import type { LatinBuffer } from "../base/bytes.ts";
import { connectWithNode } from "./node.ts";
import type { ListenOptions, SocketListener, StreamSocket } from "./types.ts";

/** The parts of Bun's API that this file uses. */
interface BunSocket {
  data: BunConnection;
  readonly remoteAddress: string;
  readonly remotePort: number;
  readonly localAddress: string;
  readonly localPort: number;
  /** Returns how many bytes were taken; -1 when the socket is closed. */
  write(bytes: Uint8Array, offset: number, length: number): number;
  /** Ends this side. */
  shutdown(): void;
  close(): void;
  pause(): void;
  resume(): void;
  setNoDelay(isOn: boolean): void;
  setKeepAlive(isOn: boolean, delayMs: number): void;
}

interface BunListener {
  readonly port?: number;
  stop(closesAll: boolean): void;
}

interface BunApi {
  listen(options: object): BunListener;
  connect(options: object): Promise<BunSocket>;
}

function bun(): BunApi {
  return (globalThis as unknown as { Bun: BunApi }).Bun;
}

/**
 * A string up to this size is encoded into the reusable buffer `shortOutput`. The reuse is safe
 * because whatever the socket does not accept immediately is copied.
 */
const SHORT_OUTPUT_BYTES = 64 * 1024;
const shortOutput = Buffer.allocUnsafeSlow(SHORT_OUTPUT_BYTES) as LatinBuffer;

type Listener = (value?: unknown) => void;

/** A connection, like a net.Socket, but without a stream around it. */
class BunConnection implements StreamSocket {
  /** Undefined until it is connected. */
  #socket: BunSocket | undefined;
  /** The data that the socket has not accepted yet. */
  #unsentChunks: Uint8Array[] = [];
  writableLength = 0;
  #listeners: Record<string, Listener[] | undefined> = {};
  onData: (chunk: Buffer) => void = () => {};
  /** Whether `end` was called. This side closes once all waiting data is sent. */
  #isEnding = false;
  /** Whether the other end has closed its side. */
  #hasPeerEnded = false;
  #isClosed = false;

  /** Attaches the connected socket, and sends what was written before. */
  attach(socket: BunSocket): this {
    socket.data = this;
    this.#socket = socket;
    if (this.#isClosed) socket.close();
    else if (this.writableLength > 0) this.onDrain();
    else if (this.#isEnding) this.#endSide();
    return this;
  }

  setKeepAlive(isOn: boolean, delayMs: number): void {
    this.#socket?.setKeepAlive(isOn, delayMs);
  }

  get remoteAddress(): string | undefined {
    return this.#socket?.remoteAddress;
  }
  get remotePort(): number | undefined {
    return this.#socket?.remotePort;
  }
  get localAddress(): string | undefined {
    return this.#socket?.localAddress;
  }
  get localPort(): number | undefined {
    return this.#socket?.localPort;
  }

  get writableNeedDrain(): boolean {
    return this.writableLength > 0;
  }

  /** Adds a listener. A listener for `data` replaces the previous one. */
  on(event: string, listener: (value: never) => void): void {
    if (event === "data") this.onData = listener as (chunk: Buffer) => void;
    else (this.#listeners[event] ??= []).push(listener as Listener);
  }

  /** Writes bytes, or a Latin-1 string. */
  write(data: string | Uint8Array): void {
    if (this.#isEnding || this.#isClosed) return;
    if (typeof data !== "string") return this.#write(data, data.length);
    if (this.writableLength > 0 || data.length > SHORT_OUTPUT_BYTES) {
      return this.#write(Buffer.from(data, "latin1"), data.length);
    }
    this.writeCopy(shortOutput, 0, shortOutput.latin1Write(data, 0, data.length));
  }

  writeCopy(buffer: Buffer, start: number, end: number): void {
    if (this.#isEnding || this.#isClosed) return;
    const from = start + (this.writableLength > 0 ? 0 : this.#send(buffer, start, end - start));
    if (from < end) this.#enqueue(Buffer.from(buffer.subarray(from, end)));
  }

  #write(bytes: Uint8Array, length: number): void {
    if (this.writableLength > 0) return this.#enqueue(bytes);
    const taken = this.#send(bytes, 0, length);
    if (taken < length) this.#enqueue(bytes.subarray(taken));
  }

  /** Returns how many bytes the socket has taken. */
  #send(bytes: Uint8Array, start: number, length: number): number {
    return Math.max(0, this.#socket?.write(bytes, start, length) ?? 0);
  }

  #enqueue(bytes: Uint8Array): void {
    this.#unsentChunks.push(bytes);
    this.writableLength += bytes.length;
  }

  /** The socket accepts more data. */
  onDrain(): void {
    if (this.writableLength === 0) return;
    while (this.#unsentChunks.length > 0) {
      const [bytes] = this.#unsentChunks;
      const taken = this.#send(bytes, 0, bytes.length);
      this.writableLength -= taken;
      if (taken < bytes.length) {
        this.#unsentChunks[0] = bytes.subarray(taken);
        return;
      }
      this.#unsentChunks.shift();
    }
    if (this.#isEnding) this.#endSide();
    else this.#emit("drain");
  }

  end(): void {
    if (this.#isEnding || this.#isClosed) return;
    this.#isEnding = true;
    if (this.writableLength === 0) this.#endSide();
  }

  #endSide(): void {
    if (this.#socket === undefined) return;
    if (this.#hasPeerEnded) this.#socket.close();
    else this.#socket.shutdown();
    this.#emit("finish");
  }

  /** The other end has closed its side. */
  onEnd(): void {
    this.#hasPeerEnded = true;
    this.#emit("end");
    // Both sides are closed.
    if (this.#isEnding && this.writableLength === 0) this.destroy();
  }

  onError(error: unknown): void {
    this.#emit("error", error);
  }

  onClose(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#unsentChunks = [];
    this.writableLength = 0;
    this.#emit("close");
  }

  destroy(): void {
    if (this.#socket === undefined) this.onClose();
    else if (!this.#isClosed) this.#socket.close();
  }

  pause(): void {
    if (!this.#isClosed) this.#socket?.pause();
  }

  resume(): void {
    if (!this.#isClosed) this.#socket?.resume();
  }

  #emit(event: string, value?: unknown): void {
    for (const listener of this.#listeners[event] ?? []) listener(value);
  }
}

const HANDLERS = {
  data: ({ data }: BunSocket, chunk: Buffer) => data.onData(chunk),
  drain: ({ data }: BunSocket) => data.onDrain(),
  end: ({ data }: BunSocket) => data.onEnd(),
};

function setTcpOptions(socket: BunSocket, keepAliveMs: number): void {
  socket.setNoDelay(true);
  socket.setKeepAlive(/* isOn */ true, keepAliveMs);
}

/**
 * Opens a connection with a socket of Bun. `Bun.connect` cannot be cancelled, and caches the
 * addresses of names. So node:net first finds an address that answers.
 */
export function connectWithBun(host: string, port: number, keepAliveMs: number): StreamSocket {
  const connection = new BunConnection();
  const fail = (error: unknown): void => {
    connection.onError(error);
    connection.onClose();
  };
  const dial = (hostname: string): void => {
    const open = (socket: BunSocket): void => {
      setTcpOptions(socket, keepAliveMs);
      connection.attach(socket);
    };
    const socket = { ...HANDLERS, open, close: () => connection.onClose() };
    bun().connect({ hostname, port, socket }).catch(fail);
  };
  const probe = connectWithNode(host, port, keepAliveMs).on("error", fail);
  connection.on("close", () => probe.destroy());
  probe.on("connect", () => {
    const hostname = probe.remoteAddress ?? host;
    probe.destroy();
    dial(hostname);
  });
  return connection;
}

/** Listens with Bun's own sockets. Rejects with the system's error if it cannot. */
export function listenWithBun(
  options: ListenOptions,
  accept: (socket: StreamSocket) => void,
): Promise<SocketListener> {
  return new Promise((resolve) => resolve(new BunServer(options, accept)));
}

class BunServer implements SocketListener {
  readonly port: number;
  #listener: BunListener | undefined;
  #connectionCount = 0;
  #onClosed: (() => void) | undefined;

  constructor(options: ListenOptions, accept: (socket: StreamSocket) => void) {
    const { host, port, path, keepAliveMs, allowHalfOpen, catchesExceptions } = options;
    const reportError = ({ data }: BunSocket, error: unknown): void => data?.onError(error);
    this.#listener = bun().listen({
      ...(path === undefined
        ? { hostname: host, port, ipv6Only: options.ipv6Only === true }
        : { unix: path }),
      allowHalfOpen,
      socket: {
        ...HANDLERS,
        open: (socket: BunSocket) => {
          if (path === undefined) setTcpOptions(socket, keepAliveMs);
          this.#connectionCount++;
          accept(new BunConnection().attach(socket));
        },
        error: catchesExceptions ? reportError : undefined,
        close: ({ data }: BunSocket) => this.#onConnectionClosed(data),
      },
    });
    this.port = this.#listener.port ?? port;
  }

  #onConnectionClosed(connection: BunConnection): void {
    connection.onClose();
    this.#connectionCount--;
    this.#reportIfClosed();
  }

  close(onClosed?: () => void): void {
    this.#onClosed = onClosed;
    this.#listener?.stop(/* closesAll */ false);
    this.#listener = undefined;
    queueMicrotask(() => this.#reportIfClosed());
  }

  #reportIfClosed(): void {
    if (this.#connectionCount > 0 || this.#listener !== undefined) return;
    const onClosed = this.#onClosed;
    this.#onClosed = undefined;
    onClosed?.();
  }
}
