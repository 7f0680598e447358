import { Buffer } from "node:buffer";
import { type Bytes, joinBuffers, toBuffer } from "../../src/base/bytes.ts";
import { SYSTEM_CLOCK, within } from "../../src/base/clock.ts";
import { messageOf } from "../../src/base/errors.ts";
import { encodeRequest } from "../../src/resp/encoder.ts";
import { PushReply, type Reply } from "../../src/resp/reply.ts";
import { ReplyDecoder } from "../../src/resp/reply_decoder.ts";
import { hostPort } from "../../src/runtime/addresses.ts";
import { type RespAddress, RespConnection } from "../../src/server/features/resp_connection.ts";
import type { TlsClientOptions } from "../../src/sockets/types.ts";

const CONNECT_TIMEOUT_MS = 10_000;
/** The errors of BoringSSL, OpenSSL and rustls for a reply that is not TLS. */
const NOT_TLS = /wrong.version.number|packet.length.too.long|corrupt message|handshake eof/i;
const TLS_REMEDY = "If this is a plain port, omit --tls (or use redis://), or connect to the " +
  "server's --tls-port";
/** The errors of the same libraries for a certificate from an unknown CA. */
const UNKNOWN_CA = /unable.to.(verify|get.(local.)?issuer)|self.signed|UnknownIssuer|trusted CA/i;
const HTTP_REMEDY = "This is an HTTP port: connect to the server's --port (6379 by default)";
const CLOSED_REMEDY = "If this is a TLS port, add --tls; if it is a peer port, connect to the " +
  "server's --port";

/** Thrown when a connection fails, or ends before a reply. */
export class ConnectionError extends Error {
  override name = "ConnectionError";
}

/** Something that answers requests: one connection, or those to all shards. */
export type Pipeline = Pick<RespClient, "callAll" | "close">;

/** A RESP connection. Requests may be pipelined: replies arrive in the same order. */
export class RespClient {
  /** Receives RESP3 pushes, and replies without a request (RESP2 messages, MONITOR). */
  onMessage: (reply: Reply) => void = () => {};
  readonly #connection: RespConnection;
  readonly #decoder = new ReplyDecoder();
  readonly #pendingReplies: PromiseWithResolvers<Reply>[] = [];
  /** The received text that was not a valid reply. It ends the connection. */
  protocolError: string | undefined;
  #failure: ConnectionError | undefined;
  #hasReplied = false;
  readonly #closed = Promise.withResolvers<void>();

  private constructor(address: RespAddress) {
    const isPlainTcp = "host" in address && address.tls === undefined;
    this.#connection = new RespConnection(address, {
      received: (chunk) => this.#receive(chunk),
      closed: (error) => {
        const message = error
          ? `Connection lost: ${error.message}`
          : "Server closed the connection";
        // TLS and peer ports close the connection at the first plain request, without a reply.
        const isWrongPort = isPlainTcp && !this.#hasReplied;
        this.#fail(isWrongPort ? `${message}. ${CLOSED_REMEDY}` : message, error);
      },
    });
  }

  /** Connects. Throws ConnectionError. */
  static async connect(host: string, port: number, tls?: TlsClientOptions): Promise<RespClient> {
    const client = new RespClient({ host, port, tls });
    return await client.#awaitOpen(hostPort(host, port), tls !== undefined);
  }

  /** Connects to a Unix socket. Throws ConnectionError. */
  static async connectToSocket(path: string): Promise<RespClient> {
    return await new RespClient({ path }).#awaitOpen(path, /* isTls */ false);
  }

  async #awaitOpen(address: string, isTls: boolean): Promise<this> {
    const connection = this.#connection;
    await connection.waitUntilOpen(CONNECT_TIMEOUT_MS);
    if (connection.state === "open") return this;
    const cause = this.#failure?.cause;
    const hint = connection.state === "handshake" ? ` to the TLS handshake. ${TLS_REMEDY}` : "";
    const reason = cause instanceof Error ? failureReason(cause, isTls) : `no answer${hint}`;
    this.close();
    throw new ConnectionError(`Could not connect to Balsa at ${address}: ${reason}`);
  }

  /** Whether requests can still be sent. */
  get isOpen(): boolean {
    return this.#failure === undefined;
  }

  /** Resolves when the connection has ended. */
  get closed(): Promise<void> {
    return this.#closed.promise;
  }

  /** Sends one request and returns its reply, also an error reply. Throws ConnectionError. */
  call(...args: readonly Bytes[]): Promise<Reply> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    const pending = Promise.withResolvers<Reply>();
    this.#pendingReplies.push(pending);
    this.#connection.write(toBuffer(encodeRequest(args)));
    return pending.promise;
  }

  /** Pipelines requests and returns their replies, including errors. Throws ConnectionError. */
  callAll(requests: readonly (readonly Bytes[])[]): Promise<Reply[]> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    const replies = requests.map(() => {
      const pending = Promise.withResolvers<Reply>();
      this.#pendingReplies.push(pending);
      return pending.promise;
    });
    this.#connection.write(joinBuffers(requests.map((argv) => toBuffer(encodeRequest(argv)))));
    return Promise.all(replies);
  }

  /** Sends raw bytes. Resolves when the socket accepts more, or is closed. */
  async send(bytes: Uint8Array): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    if (!this.#connection.write(bytes)) await this.#connection.waitUntilDrained(Infinity);
  }

  close(): void {
    this.#fail("Connection closed");
  }

  #receive(chunk: Buffer): void {
    let replies: Reply[];
    try {
      replies = this.#decoder.decode(chunk.toString("latin1"));
    } catch (error) {
      this.protocolError = messageOf(error);
      const isHttp = !this.#hasReplied && chunk.toString("latin1", 0, 5) === "HTTP/";
      this.#fail(isHttp ? `${this.protocolError}. ${HTTP_REMEDY}` : this.protocolError);
      return;
    }
    for (const reply of replies) {
      this.#hasReplied = true;
      const pending = reply instanceof PushReply ? undefined : this.#pendingReplies.shift();
      if (pending === undefined) this.onMessage(reply);
      else pending.resolve(reply);
    }
  }

  #fail(message: string, cause?: Error): void {
    if (this.#failure !== undefined) return;
    this.#failure = new ConnectionError(message, { cause });
    this.#connection.close();
    for (const pending of this.#pendingReplies.splice(0)) pending.reject(this.#failure);
    this.#closed.resolve();
  }
}

function failureReason(error: Error, isTls: boolean): string {
  const code = "code" in error ? error.code : undefined;
  // A plain port answers a TLS handshake with RESP or HTTP, or closes the connection.
  if (isTls && (code === "ECONNRESET" || NOT_TLS.test(`${code} ${error.message}`))) {
    return `the TLS handshake failed. ${TLS_REMEDY}`;
  }
  if (isTls && UNKNOWN_CA.test(`${code} ${error.message}`)) {
    return `${error.message}. Pass the certificate of the server's CA with --cacert`;
  }
  switch (code) {
    case "ECONNREFUSED":
      return "connection refused (is it running there?)";
    case "ENOTFOUND":
      return "the host name is unknown";
  }
  return error.message;
}

/** Settles as `promise` does, or rejects with ConnectionError after the timeout. */
export function answerWithin<T>(timeoutMs: number, promise: Promise<T>): Promise<T> {
  return within(SYSTEM_CLOCK, timeoutMs, promise, () => {
    throw new ConnectionError("no answer in time");
  });
}
