// Makes the TLS sockets of Deno 2.9.6 behave as those of the other runtimes.
import { Buffer } from "node:buffer";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import type { DialedSocket } from "./types.ts";

interface Handles {
  readonly _handle?: { readonly _parent?: { readStart?(): void; readStop?(): void } };
}

/**
 * Makes `pause` stop the reads of a TLS socket. Deno would keep reading the underlying TCP
 * connection, and buffer all data in memory. Its public API gives no access to that connection.
 */
export function addBackpressure(socket: Socket): void {
  let isStopped = false;
  const syncReading = (): void => {
    if (socket.destroyed || socket.isPaused() === isStopped) return;
    isStopped = !isStopped;
    const tcp = (socket as Handles)._handle?._parent;
    if (isStopped) tcp?.readStop?.();
    else tcp?.readStart?.();
  };
  socket.on("pause", syncReading).on("resume", syncReading);
}

const EVENTS = ["secureConnect", "data", "drain", "end", "finish", "close", "error", "timeout"];

/**
 * An outgoing connection whose TLS socket is created only after TCP has connected, because Deno
 * never frees a TLS socket whose handshake has not begun.
 */
export class DeferredTlsSocket extends EventEmitter implements DialedSocket {
  /** The TCP socket, and later the TLS socket around it. */
  #socket: Socket;
  /** The calls that wait for the TLS socket; undefined once it exists. */
  #deferredCalls: (() => void)[] | undefined = [];
  #deferredBytes = 0;

  constructor(tcp: Socket, secure: (tcp: Socket) => Socket) {
    super();
    this.#socket = tcp;
    this.#forward(tcp, ["close", "error"]);
    tcp.once("connect", () => {
      if (tcp.destroyed) return;
      try {
        this.#socket = secure(tcp);
      } catch (error) {
        return void tcp.destroy(error as Error);
      }
      addBackpressure(this.#socket);
      this.#forward(this.#socket, EVENTS);
      const calls = this.#deferredCalls!;
      this.#deferredCalls = undefined;
      for (const call of calls) call();
      this.emit("connect");
    });
  }

  get stream(): Socket {
    return this.#socket;
  }
  get remoteAddress(): string | undefined {
    return this.#socket.remoteAddress;
  }
  get remotePort(): number | undefined {
    return this.#socket.remotePort;
  }
  get authorized(): boolean | undefined {
    return (this.#socket as DialedSocket).authorized;
  }
  get writableLength(): number {
    return this.#deferredCalls === undefined ? this.#socket.writableLength : this.#deferredBytes;
  }
  get writableNeedDrain(): boolean {
    return this.#socket.writableNeedDrain;
  }

  write(data: string | Uint8Array): boolean {
    const bytes = typeof data === "string" ? Buffer.from(data, "latin1") : data;
    if (this.#deferredCalls === undefined) return this.#socket.write(bytes);
    this.#deferredBytes += bytes.length;
    this.#deferredCalls.push(() => this.#socket.write(bytes));
    return true;
  }

  end(): void {
    this.#withTls(() => this.#socket.end());
  }
  pause(): void {
    this.#withTls(() => this.#socket.pause());
  }
  resume(): void {
    this.#withTls(() => this.#socket.resume());
  }
  setTimeout(timeoutMs: number): void {
    this.#withTls(() => this.#socket.setTimeout(timeoutMs));
  }
  setKeepAlive(isOn: boolean, delayMs: number): void {
    this.#socket.setKeepAlive(isOn, delayMs);
  }
  ref(): void {
    this.#socket.ref();
  }
  unref(): void {
    this.#socket.unref();
  }
  destroy(): void {
    this.#socket.destroy();
  }

  #withTls(call: () => void): void {
    if (this.#deferredCalls === undefined) call();
    else this.#deferredCalls.push(call);
  }

  #forward(socket: Socket, events: readonly string[]): void {
    for (const event of events) {
      socket.on(event, (value: unknown) => socket === this.#socket && this.emit(event, value));
    }
  }
}
