import { Buffer } from "node:buffer";
import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls, type ConnectionOptions } from "node:tls";
import { type Bytes, fromUint8Array, joinBuffers, toBuffer } from "../../base/bytes.ts";

/** The source refuses, or cannot be reached. It is tried again. */
export class SourceError extends Error {
  override name = "SourceError";
}

/** With this much unread, no more is taken from the network. */
const UNREAD_BYTES_MAX = 1024 * 1024;
/** The longest delay that setTimeout accepts. */
const TIMER_MS_MAX = 2 ** 31 - 1;
const LINE_BYTES_MAX = 16 * 1024;
const LF = 10;

/** A connection to the followed server, read piece by piece. */
export class SourceSocket {
  /** Called with the size of each received chunk. */
  onReceived: (bytes: number) => void = () => {};
  /** How long the source may send nothing. */
  timeoutMs: () => number = () => TIMER_MS_MAX;
  readonly #socket: Socket;
  #unread: Buffer[] = [];
  #unreadBytes = 0;
  #isConnected = false;
  #isClosed = false;
  #failure = "the source has closed the connection";
  #changed: () => void = () => {};

  /** With `tls` the source's certificate is verified. */
  constructor(host: string, port: number, tls?: ConnectionOptions) {
    this.#socket = tls === undefined
      ? connect({ host, port })
      : connectTls({ host, port, ...tls, ...isIP(host) ? {} : { servername: host } });
    this.#socket.setNoDelay(true);
    this.#socket.on(tls === undefined ? "connect" : "secureConnect", () => {
      this.#isConnected = true;
      this.#changed();
    });
    this.#socket.on("data", (chunk) => {
      if (typeof chunk === "string") return;
      this.onReceived(chunk.length);
      this.#unread.push(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength));
      this.#unreadBytes += chunk.length;
      if (this.#unreadBytes >= UNREAD_BYTES_MAX) this.#socket.pause();
      this.#changed();
    });
    this.#socket.on("error", (error) => this.close(error.message));
    this.#socket.on("end", () => this.close());
    this.#socket.on("close", () => this.close());
  }

  /** Resolves once it is connected. Throws SourceError. */
  async connected(): Promise<void> {
    await this.#until(() => this.#isConnected);
  }

  write(bytes: Bytes): void {
    if (!this.#isClosed) this.#socket.write(toBuffer(bytes));
  }

  /**
   * Returns the received data, at least one byte. Throws SourceError when there will be no more.
   */
  async read(): Promise<Buffer> {
    await this.#until(() => this.#unread.length > 0);
    const bytes = this.#unread.length === 1 ? this.#unread[0] : joinBuffers(this.#unread);
    this.#unread = [];
    if (this.#unreadBytes >= UNREAD_BYTES_MAX) this.#socket.resume();
    this.#unreadBytes = 0;
    return bytes;
  }

  /** Puts back the bytes from `read` that were not used. */
  unread(bytes: Buffer): void {
    if (bytes.length === 0) return;
    this.#unread.unshift(bytes);
    this.#unreadBytes += bytes.length;
  }

  /** Returns the next line that is not empty, without its end. */
  async readLine(): Promise<Bytes> {
    let line = "";
    while (true) {
      const bytes = await this.read();
      const end = bytes.indexOf(LF);
      line += fromUint8Array(end < 0 ? bytes : bytes.subarray(0, end));
      if (line.length > LINE_BYTES_MAX) throw new SourceError("the source does not speak RESP");
      if (end < 0) continue;
      this.unread(bytes.subarray(end + 1));
      line = line.replace(/\r$/, "");
      // A source that prepares a full sync sends empty lines meanwhile.
      if (line !== "") return line;
    }
  }

  close(failure?: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (failure !== undefined) this.#failure = failure;
    this.#socket.destroy();
    this.#changed();
  }

  async #until(isSo: () => boolean): Promise<void> {
    if (!isSo() && !this.#isClosed) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(
          () => this.close("the source is silent for longer than repl-timeout"),
          Math.min(this.timeoutMs(), TIMER_MS_MAX),
        );
        this.#changed = () => {
          if (!this.#isClosed && !isSo()) return;
          clearTimeout(timer);
          this.#changed = () => {};
          resolve();
        };
      });
    }
    if (!isSo()) throw new SourceError(this.#failure);
  }
}
