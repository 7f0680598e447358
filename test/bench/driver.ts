import { connect, type Socket } from "node:net";

/** The results of a phase. */
export interface Taken {
  readonly requests: number;
  readonly requestsPerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  readonly errors: number;
  /** The first error. */
  readonly error: string;
}

/** A connection that sends requests at once and finds the ends of replies without decoding them. */
export class Connection {
  readonly #socket: Socket;
  /** The start of a line whose end has not come yet. */
  #held: Uint8Array = new Uint8Array(0);
  /** What the present reply still lacks: values, and bytes of the last string before them. */
  #valuesLeft = 0;
  #bytesLeft = 0;
  #error = "";
  #waiting: { readonly startMs: number; done(ms: number, error: string): void }[] = [];
  #at = 0;
  #failed: Error | undefined;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on("data", (chunk) => this.#take(chunk as Uint8Array));
    socket.on("error", (error) => this.#fail(error));
    socket.on("close", () => this.#fail(new Error("the server closed the connection")));
  }

  static open(port: number): Promise<Connection> {
    return new Promise((resolve, reject) => {
      const socket = connect({ port, host: "127.0.0.1" }, () => resolve(new Connection(socket)));
      socket.on("error", reject);
    });
  }

  /**
   * Sends a request that gets this many replies. Resolves to its duration and its last reply if
   * that is an error, or "".
   */
  send(request: string, replies = 1): Promise<{ ms: number; error: string }> {
    if (this.#failed !== undefined) return Promise.reject(this.#failed);
    this.#socket.write(request, "latin1");
    for (let i = 1; i < replies; i++) this.#waiting.push({ startMs: 0, done: () => {} });
    return new Promise((resolve) => {
      const done = (ms: number, error: string) => resolve({ ms, error });
      this.#waiting.push({ startMs: performance.now(), done });
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #take(chunk: Uint8Array): void {
    const bytes = this.#held.length === 0 ? chunk : Buffer.concat([this.#held, chunk]);
    const nowMs = performance.now();
    let at = 0;
    while (at < bytes.length) {
      if (this.#bytesLeft > 0) {
        const passed = Math.min(this.#bytesLeft, bytes.length - at);
        this.#bytesLeft -= passed;
        at += passed;
      } else {
        let end = at;
        while (end < bytes.length && bytes[end] !== LF) end++;
        if (end === bytes.length) break;
        this.#takeLine(bytes, at, end - 1);
        at = end + 1;
      }
      if (this.#valuesLeft > 0 || this.#bytesLeft > 0) continue;
      const { startMs, done } = this.#waiting[this.#at++];
      done(nowMs - startMs, this.#error);
    }
    this.#held = bytes.subarray(at);
    if (this.#at > 1000) {
      this.#waiting.splice(0, this.#at);
      this.#at = 0;
    }
  }

  /** Takes the line [from, to), with which a value begins. */
  #takeLine(bytes: Uint8Array, from: number, to: number): void {
    const kind = bytes[from];
    if (this.#valuesLeft > 0) this.#valuesLeft--;
    else this.#error = kind === MINUS ? Buffer.from(bytes.slice(from, to + 2)).toString() : "";
    if ((kind !== DOLLAR && kind !== STAR) || bytes[from + 1] === MINUS) return;
    let count = 0;
    for (let at = from + 1; at < to; at++) count = count * 10 + bytes[at] - ZERO;
    if (kind === DOLLAR) this.#bytesLeft = count + 2;
    else this.#valuesLeft += count;
  }

  #fail(error: Error): void {
    this.#failed ??= error;
    for (const { done } of this.#waiting.slice(this.#at)) done(0, error.message);
    this.#waiting = [];
    this.#at = 0;
  }
}

const MINUS = 45;
const DOLLAR = 36;
const STAR = 42;
const LF = 10;
const ZERO = 48;

/** Encodes a request as clients do. */
export function request(...argv: readonly (string | number)[]): string {
  let text = `*${argv.length}\r\n`;
  for (const word of argv) text += `$${String(word).length}\r\n${word}\r\n`;
  return text;
}

/**
 * Keeps `depth` requests pending on each of `clients` connections until `next` returns undefined.
 */
export async function drive(
  port: number,
  clients: number,
  depth: number,
  next: () => string | undefined,
  /** The replies to each request. */
  replies = 1,
): Promise<Taken> {
  const connections = await Promise.all(
    Array.from({ length: clients }, () => Connection.open(port)),
  );
  const times: number[] = [];
  let errors = 0;
  let firstError = "";
  const startMs = performance.now();
  const run = async (connection: Connection): Promise<void> => {
    for (let text = next(); text !== undefined; text = next()) {
      const { ms, error } = await connection.send(text, replies);
      times.push(ms);
      if (error === "") continue;
      firstError ||= error;
      errors += 1;
    }
  };
  const runs: Promise<void>[] = [];
  for (const connection of connections) for (let i = 0; i < depth; i++) runs.push(run(connection));
  await Promise.all(runs);
  const seconds = (performance.now() - startMs) / 1000;
  for (const connection of connections) connection.close();
  const sorted = Float64Array.from(times).sort();
  const at = (share: number) =>
    sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))];
  return {
    requests: sorted.length,
    requestsPerSecond: sorted.length / seconds,
    p50Ms: at(0.5) ?? 0,
    p99Ms: at(0.99) ?? 0,
    maxMs: at(1) ?? 0,
    errors,
    error: firstError,
  };
}
