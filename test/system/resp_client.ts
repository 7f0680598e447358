import { connect, type Socket } from "node:net";
import { once } from "node:events";
import { connect as connectTls } from "node:tls";

/** A decoded reply. Simple and bulk strings are strings, and maps are flat arrays. */
export type Decoded = string | number | bigint | boolean | null | RespError | Decoded[];

/** An error reply; `text` without the leading dash. */
export class RespError {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

/** The text of an error, and any other reply as it is. */
export function textOf(reply: Decoded): Decoded {
  return reply instanceof RespError ? reply.text : reply;
}

/** Encodes a request as clients do. */
export function encodeCommand(argv: readonly string[]): string {
  let text = `*${argv.length}\r\n`;
  for (const word of argv) text += `$${word.length}\r\n${word}\r\n`;
  return text;
}

interface Parsed {
  readonly value: Decoded;
  readonly end: number;
}

/**
 * Parses the reply at `start`. While it is incomplete, returns the minimum length that `text` must
 * reach.
 */
function parseReply(text: string, start: number): Parsed | number {
  const lineEnd = text.indexOf("\r\n", start);
  if (lineEnd < 0) return text.length + 1;
  const line = text.slice(start + 1, lineEnd);
  const next = lineEnd + 2;
  switch (text[start]) {
    case "+":
    case ",":
    case "(":
      return { value: line, end: next };
    case "-":
      return { value: new RespError(line), end: next };
    case ":":
      return { value: safeInteger(line), end: next };
    case "#":
      return { value: line === "t", end: next };
    case "_":
      return { value: null, end: next };
    case "$":
    case "=": {
      const length = Number(line);
      if (length < 0) return { value: null, end: next };
      const end = next + length + 2;
      return text.length < end ? end : { value: text.slice(next, end - 2), end };
    }
    case "*":
    case "~":
    case ">":
      return parseItems(text, next, Number(line));
    case "%":
      return parseItems(text, next, 2 * Number(line));
    default:
      throw new Error(`Cannot parse a reply: ${JSON.stringify(text.slice(start, start + 80))}`);
  }
}

function parseItems(text: string, start: number, count: number): Parsed | number {
  if (count < 0) return { value: null, end: start };
  const items: Decoded[] = [];
  let at = start;
  for (let i = 0; i < count; i++) {
    const item = parseReply(text, at);
    if (typeof item === "number") return item;
    items.push(item.value);
    at = item.end;
  }
  return { value: items, end: at };
}

function safeInteger(line: string): number | bigint {
  const value = Number(line);
  return Number.isSafeInteger(value) ? value : BigInt(line);
}

/** How far the text of a reply has been scanned. */
interface Scan {
  /** The end of the last complete value or header of an aggregate. */
  readonly end: number;
  /** The number of values that the reply still lacks. */
  readonly missing: number;
  /** The minimum number of bytes from `end` with which the scan can continue. */
  readonly needed: number;
}

const VALUES_PER_ITEM: Readonly<Record<string, number>> = { "*": 1, "~": 1, ">": 1, "%": 2 };

/** Skips values. It can resume within an aggregate, so that a long reply is scanned only once. */
function scan(text: string, end: number, missing: number): Scan {
  for (; missing > 0; missing--) {
    const values = VALUES_PER_ITEM[text[end]];
    const lineEnd = values === undefined ? -1 : text.indexOf("\r\n", end);
    if (lineEnd >= 0) {
      missing += values * Math.max(0, Number(text.slice(end + 1, lineEnd)));
      end = lineEnd + 2;
      continue;
    }
    const parsed = parseReply(text, end);
    if (typeof parsed === "number") return { end, missing, needed: parsed - end };
    end = parsed.end;
  }
  return { end, missing, needed: 0 };
}

interface Waiter {
  resolve(raw: string): void;
  reject(error: Error): void;
}

/** A connection that sends raw bytes and returns replies as raw bytes. */
export class RespClient {
  readonly #socket: Socket;
  readonly #waiters: Waiter[] = [];
  readonly #closeWaiters: (() => void)[] = [];
  #chunks: string[] = [];
  #chunksLength = 0;
  #buffer = "";
  #at = 0;
  /** The scanned beginning of an incomplete reply, which precedes `#at`. */
  #scanned = "";
  #missing = 1;
  #needed = 0;
  #closed = false;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on("data", (chunk) => this.#receive(chunk));
    socket.on("error", () => this.#close());
    socket.on("close", () => this.#close());
    socket.on("end", () => this.#close());
  }

  static open(port: number, host = "127.0.0.1"): Promise<RespClient> {
    return new Promise((resolve, reject) => {
      const socket = connect({ port, host });
      socket.once("error", reject);
      socket.once("connect", () => {
        socket.off("error", reject);
        resolve(new RespClient(socket));
      });
    });
  }

  /** Connects with TLS, to a server with any certificate. A suspended one causes a timeout. */
  static async openSecure(port: number, timeoutMs = 100_000): Promise<RespClient> {
    const socket = connectTls({ port, host: "127.0.0.1", rejectUnauthorized: false });
    const timer = setTimeout(() => socket.destroy(new Error("TLS handshake timed out")), timeoutMs);
    await once(socket, "secureConnect").finally(() => clearTimeout(timer));
    return new RespClient(socket);
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Received bytes that were not read as a reply. */
  get unread(): string {
    return this.#scanned + this.#flat().slice(this.#at);
  }

  /** Sends bytes. Resolves when the kernel has accepted them. */
  send(bytes: string): Promise<void> {
    return new Promise((resolve) => {
      if (this.#closed) return resolve();
      this.#socket.write(Buffer.from(bytes, "latin1"), () => resolve());
    });
  }

  /** Returns the bytes of the next reply. Rejects when the connection closes first. */
  readRaw(): Promise<string> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject });
      this.#deliver();
    });
  }

  async read(): Promise<Decoded> {
    return decodeReply(await this.readRaw());
  }

  /** Sends one command and returns its decoded reply. */
  command(...argv: string[]): Promise<Decoded> {
    void this.send(encodeCommand(argv));
    return this.read();
  }

  /** Sends several commands in one write and returns their replies in order. */
  pipeline(commands: readonly (readonly string[])[]): Promise<Decoded[]> {
    void this.send(commands.map(encodeCommand).join(""));
    return Promise.all(commands.map(() => this.read()));
  }

  /** Stops reading, as a slow client. */
  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  /** Closes only the sending side. */
  half(): void {
    this.#socket.end();
  }

  close(): void {
    this.#socket.destroy();
    this.#close();
  }

  /** Resolves when the other side has closed the connection. */
  whenClosed(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#closed) resolve();
      else this.#closeWaiters.push(resolve);
    });
  }

  #receive(chunk: Buffer | string): void {
    const text = typeof chunk === "string" ? chunk : chunk.toString("latin1");
    this.#chunks.push(text);
    this.#chunksLength += text.length;
    this.#deliver();
  }

  #flat(): string {
    if (this.#chunks.length > 0) {
      this.#buffer = this.#buffer.slice(this.#at) + this.#chunks.join("");
      this.#chunks = [];
      this.#chunksLength = 0;
      this.#at = 0;
    }
    return this.#buffer;
  }

  #deliver(): void {
    while (this.#waiters.length > 0) {
      const held = this.#buffer.length - this.#at + this.#chunksLength;
      if (held < Math.max(1, this.#needed)) break;
      const text = this.#flat();
      const { end, missing, needed } = scan(text, this.#at, this.#missing);
      const raw = this.#scanned + text.slice(this.#at, end);
      this.#at = end;
      this.#needed = needed;
      this.#missing = missing > 0 ? missing : 1;
      this.#scanned = missing > 0 ? raw : "";
      if (missing > 0) break;
      this.#waiters.shift()?.resolve(raw);
    }
    if (this.#closed) {
      for (const waiter of this.#waiters.splice(0)) {
        waiter.reject(new Error("The connection was closed"));
      }
    }
  }

  #close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#deliver();
    for (const wake of this.#closeWaiters.splice(0)) wake();
  }
}

/** Decodes one complete reply. */
export function decodeReply(raw: string): Decoded {
  const parsed = parseReply(raw, 0);
  if (typeof parsed === "number") throw new Error("Cannot decode a reply: it is not complete");
  return parsed.value;
}
