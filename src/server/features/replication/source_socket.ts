import { Buffer } from "node:buffer";
import { type Bytes, fromUint8Array, joinBuffers, toBuffer } from "../../../base/bytes.ts";
import { type RespAddress, RespConnection } from "../resp_connection.ts";

/** The source rejects the connection, or is unreachable. The connection is retried. */
export class SourceError extends Error {
  override name = "SourceError";
}

/** The socket is paused while this many bytes are unread. */
const UNREAD_BYTES_MAX = 1024 * 1024;
const LINE_BYTES_MAX = 16 * 1024;
const LF = 10;

export interface SourceSocketOptions {
  /** Called with the size of each received chunk. */
  readonly onReceived: (bytes: number) => void;
  /** How long the source may send nothing. */
  readonly timeoutMs: () => number;
}

/** The connection to the source, read chunk by chunk. */
export class SourceSocket {
  readonly #connection: RespConnection;
  readonly #timeoutMs: () => number;
  #unreadChunks: Buffer[] = [];
  #unreadBytes = 0;
  #failure: Error | undefined;

  constructor(address: RespAddress, { onReceived, timeoutMs }: SourceSocketOptions) {
    this.#timeoutMs = timeoutMs;
    this.#connection = new RespConnection(address, {
      received: (chunk) => {
        onReceived(chunk.length);
        this.#unreadChunks.push(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength));
        this.#unreadBytes += chunk.length;
        if (this.#unreadBytes >= UNREAD_BYTES_MAX) this.#connection.socket.pause();
      },
      closed: (error) => this.#failure = error,
    });
  }

  /** Resolves once it is connected. Throws SourceError. */
  async connected(): Promise<void> {
    await this.#waitUntil(() => this.#connection.state === "open");
  }

  write(bytes: Bytes): void {
    this.#connection.write(toBuffer(bytes));
  }

  /**
   * Returns the received data, at least one byte. Throws SourceError when there will be no more.
   */
  async read(): Promise<Buffer> {
    await this.#waitUntil(() => this.#unreadChunks.length > 0);
    const chunks = this.#unreadChunks;
    const bytes = chunks.length === 1 ? chunks[0] : joinBuffers(chunks);
    this.#unreadChunks = [];
    if (this.#unreadBytes >= UNREAD_BYTES_MAX) this.#connection.socket.resume();
    this.#unreadBytes = 0;
    return bytes;
  }

  /** Puts back the bytes from `read` that were not used. */
  unread(bytes: Buffer): void {
    if (bytes.length === 0) return;
    this.#unreadChunks.unshift(bytes);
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

  close(): void {
    this.#connection.close();
  }

  async #waitUntil(condition: () => boolean): Promise<void> {
    if (!await this.#connection.waitUntil(condition, this.#timeoutMs())) {
      this.#connection.close(new Error("the source is silent for longer than repl-timeout"));
    }
    if (condition()) return;
    throw new SourceError(this.#failure?.message ?? "the source has closed the connection");
  }
}
