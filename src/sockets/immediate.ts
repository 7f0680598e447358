// A plain socket passes each write to the kernel immediately. A TLS socket sends one write per
// event loop iteration, and queues the others until the next. These functions remove that limit.
// They use internals of the runtimes, so test/runtime/contract checks them.
import { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import { RUNTIME_NAME } from "../runtime/runtime.ts";
import { DeferredTlsSocket } from "./deno_tls.ts";

/** The bytes to encrypt in one step. Deno 2.9.6 encrypts at most 48 KiB of a write at a time. */
const SLICE_BYTES = 32 * 1024;
const BUFFER_ENCODING = "buffer" as BufferEncoding;

interface SecureStream extends Socket {
  encrypted?: boolean;
  /** On Deno: the TCP socket, and the state of TLS. */
  readonly _parent?: Socket;
  readonly _handle?: {
    readonly _nativeTcpHandle?: object;
    attach(tcp: object): void;
    attachJsStream(): void;
    drainEncOut(): Uint8Array;
  };
}

/**
 * Makes an open connection send each write immediately, even during a long event loop iteration.
 * Returns false if the runtime cannot: Node.js 24 with TLS.
 */
export function sendImmediately(connection: object): boolean {
  const socket: SecureStream = connection instanceof DeferredTlsSocket
    ? connection.stream
    : connection as Socket;
  if (socket.encrypted !== true) return true;
  if (RUNTIME_NAME !== "bun") return RUNTIME_NAME === "deno" && writeThroughTcp(socket);
  // Bun 1.4.5 defers the callback of a finished write if `encrypted` is set, and the stream starts
  // no further write before that callback. So clear the property during each write.
  const write = socket._write.bind(socket);
  socket._write = (chunk, encoding, done) => {
    socket.encrypted = false;
    write(chunk, encoding, done);
    socket.encrypted = true;
  };
  return true;
}

/**
 * Makes a TLS socket of Deno 2.9.6 encrypt synchronously, and writes the TLS records to the TCP
 * socket directly. For each write, the TLS handle is switched to the mode that Deno has for TLS
 * over a JavaScript stream. Returns false if the internals are missing.
 */
function writeThroughTcp(socket: SecureStream): boolean {
  const { _handle: tls, _parent: tcp } = socket;
  if (!tcp || !tls?._nativeTcpHandle || !tls.attachJsStream || !tls.drainEncOut) return false;
  const encrypt = socket._write.bind(socket);
  const send = (bytes: Buffer, done: (error?: Error | null) => void): void => {
    if (tcp.destroyed) return done(new Error("the connection is closed"));
    const records: Uint8Array[] = [];
    tls.attachJsStream();
    for (let at = 0; at < bytes.length; at += SLICE_BYTES) {
      encrypt(bytes.subarray(at, at + SLICE_BYTES), BUFFER_ENCODING, () => {});
      records.push(tls.drainEncOut());
    }
    tls.attach(tls._nativeTcpHandle!);
    tcp._write(Buffer.concat(records), BUFFER_ENCODING, done);
  };
  socket._write = (chunk, encoding, done) => send(bytesOf({ chunk, encoding }), done);
  socket._writev = (chunks, done) => send(Buffer.concat(chunks.map(bytesOf)), done);
  return true;
}

function bytesOf(
  { chunk, encoding }: { chunk: string | Buffer; encoding: BufferEncoding },
): Buffer {
  return typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk;
}
