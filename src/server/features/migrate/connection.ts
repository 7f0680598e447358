import type { Buffer } from "node:buffer";
import { pushAll } from "../../../base/arrays.ts";
import { type Bytes, fromUint8Array, toBuffer, utf8Decode } from "../../../base/bytes.ts";
import type { MigrateRequest } from "../../../commands/local_context.ts";
import type { Reply } from "../../../resp/reply.ts";
import { ReplyDecoder } from "../../../resp/reply_decoder.ts";
import { RespConnection } from "../resp_connection.ts";

/** Requests are written in chunks of this size. The timeout applies to each chunk. */
const CHUNK_BYTES = 64 * 1024;
/** Limit for an incomplete reply: the target answers each request with one line. */
const REPLY_BYTES_MAX = 64 * 1024;

/** The replies to some requests: all of them, or those that arrived before a failure. */
export interface Exchange {
  readonly replies: readonly Reply[];
  /** What failed, if anything did. The connection is then closed. */
  readonly failed?: "writing" | "reading";
  /** Whether it failed by a timeout. */
  readonly isTimeout: boolean;
}

/** A connection to the target server of MIGRATE, used by one MIGRATE at a time. */
export class MigrationConnection {
  /** The selected database; undefined before the first SELECT. */
  db: Bytes | undefined;
  /** Called when the connection is closed, by either side. */
  onClose: () => void = () => {};
  readonly #connection: RespConnection;
  readonly #decoder = new ReplyDecoder();
  #replies: Reply[] = [];
  #expectedReplies = 0;
  /** Bytes received since the last complete reply. */
  #partialReplyBytes = 0;

  private constructor(host: string, port: number) {
    this.#connection = new RespConnection({ host, port }, {
      received: (chunk) => this.#receive(chunk),
      closed: () => this.onClose(),
    });
  }

  /** Connects. Returns undefined if that fails or takes longer than the timeout. */
  static async open(
    host: string,
    port: number,
    timeoutMs: number,
  ): Promise<MigrationConnection | undefined> {
    const connection = new MigrationConnection(host, port);
    await connection.#connection.waitUntilOpen(timeoutMs);
    if (connection.#connection.state === "open") return connection;
    connection.close();
    return undefined;
  }

  get isClosed(): boolean {
    return this.#connection.state === "closed";
  }

  /**
   * Sends requests and waits for a reply to each. The timeout applies to each chunk of the requests
   * and to each reply.
   */
  async exchange(requests: readonly (readonly Bytes[])[], timeoutMs: number): Promise<Exchange> {
    this.#replies = [];
    this.#expectedReplies = requests.length;
    for (const chunk of chunksOf(requests)) {
      if (this.isClosed) return this.#fail("writing", /* isTimeout */ false);
      if (this.#connection.write(toBuffer(chunk))) continue;
      if (!await this.#connection.waitUntilDrained(timeoutMs)) {
        return this.#fail("writing", /* isTimeout */ true);
      }
    }
    while (this.#replies.length < requests.length) {
      if (this.isClosed) return this.#fail("reading", /* isTimeout */ false);
      const count = this.#replies.length;
      if (!await this.#connection.waitUntil(() => this.#replies.length > count, timeoutMs)) {
        return this.#fail("reading", /* isTimeout */ true);
      }
    }
    return { replies: this.#replies, isTimeout: false };
  }

  /** Marks the connection idle: it closes after `maxMs`, and does not keep the process alive. */
  markIdle(maxMs: number): void {
    this.#expectedReplies = 0;
    this.#replies = [];
    this.#connection.socket.setTimeout(maxMs);
    this.#connection.socket.unref();
  }

  /** Takes an idle connection back into use. */
  markInUse(): void {
    this.#connection.socket.setTimeout(0);
    this.#connection.socket.ref();
  }

  close(): void {
    this.#connection.close();
  }

  #fail(failed: "writing" | "reading", isTimeout: boolean): Exchange {
    this.close();
    return { replies: this.#replies, failed, isTimeout };
  }

  #receive(chunk: Buffer): void {
    const countBefore = this.#replies.length;
    this.#partialReplyBytes += chunk.length;
    try {
      pushAll(this.#replies, this.#decoder.decode(fromUint8Array(chunk)));
    } catch {
      return this.close();
    }
    if (this.#replies.length > countBefore) this.#partialReplyBytes = 0;
    const isTooMuch = this.#replies.length > this.#expectedReplies ||
      this.#partialReplyBytes > REPLY_BYTES_MAX;
    if (isTooMuch) this.close();
  }
}

/** Encodes the requests in RESP, in chunks of about CHUNK_BYTES. */
function* chunksOf(requests: readonly (readonly Bytes[])[]): Generator<Bytes> {
  let chunk = "";
  for (const part of partsOf(requests)) {
    if (chunk.length + part.length <= CHUNK_BYTES) {
      chunk += part;
      continue;
    }
    if (chunk !== "") yield chunk;
    let at = 0;
    for (; part.length - at > CHUNK_BYTES; at += CHUNK_BYTES) {
      yield part.slice(at, at + CHUNK_BYTES);
    }
    chunk = part.slice(at);
  }
  if (chunk !== "") yield chunk;
}

/** Yields a value separately from its header, because it may be nearly the longest legal string. */
function* partsOf(requests: readonly (readonly Bytes[])[]): Generator<Bytes> {
  for (const argv of requests) {
    yield `*${argv.length}\r\n`;
    for (const argument of argv) {
      yield `$${argument.length}\r\n`;
      yield argument;
      yield "\r\n";
    }
  }
}

/** As in Redis: how many idle connections are kept, and for how long. */
const IDLE_MAX = 64;
const IDLE_MS = 10_000;

type Target = Pick<MigrateRequest, "host" | "port" | "credentials" | "timeoutMs">;

/** The connections to target servers of MIGRATE. Idle ones are kept for a while. */
export class MigrationConnections {
  /** By host, port and credentials, so that a login is never reused with other credentials. */
  readonly #idle = new Map<string, MigrationConnection>();
  readonly #open = new Set<MigrationConnection>();

  get idleCount(): number {
    return this.#idle.size;
  }

  /** Returns an idle connection to the target, if there is one. */
  takeIdle(target: Target): MigrationConnection | undefined {
    const name = nameOf(target);
    const connection = this.#idle.get(name);
    this.#idle.delete(name);
    connection?.markInUse();
    return connection;
  }

  /** Opens a new connection; undefined if that fails. */
  async open({ host, port, timeoutMs }: Target): Promise<MigrationConnection | undefined> {
    const number = /^\d{1,5}$/.test(port) ? Number(port) : 0;
    if (host === "" || host.includes("\0") || number === 0 || number > 65535) return undefined;
    const connection = await MigrationConnection.open(utf8Decode(host), number, timeoutMs);
    if (connection === undefined) return undefined;
    this.#open.add(connection);
    connection.onClose = () => this.#open.delete(connection);
    return connection;
  }

  /** Keeps a connection that is idle now. */
  keepIdle(target: Target, connection: MigrationConnection): void {
    if (connection.isClosed) return;
    const name = nameOf(target);
    if (this.#idle.has(name) || this.#idle.size >= IDLE_MAX) return connection.close();
    this.#idle.set(name, connection);
    connection.onClose = () => {
      this.#open.delete(connection);
      if (this.#idle.get(name) === connection) this.#idle.delete(name);
    };
    connection.markIdle(IDLE_MS);
  }

  closeAll(): void {
    for (const connection of [...this.#open]) connection.close();
  }
}

function nameOf({ host, port, credentials }: Target): string {
  return JSON.stringify([host, port, ...credentials]);
}
