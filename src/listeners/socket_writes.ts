import { Buffer } from "node:buffer";
import { assert } from "../base/assert.ts";
import { type Bytes, freeMemory, sliceBytes, toBuffer, writeBytes } from "../base/bytes.ts";
import { encodeReply, type Protocol, writeReply } from "../resp/encoder.ts";
import type { Reply } from "../resp/reply.ts";
import { RUNTIME_NAME } from "../runtime/runtime.ts";
import type { StreamSocket } from "../sockets/types.ts";

/** Output of at least this size is copied to `spareBuffer` instead of joined into one string. */
export const LONG_OUTPUT_BYTES = 4096;

/** A reusable buffer for the output of all sockets. Allocating costs more than filling it. */
let spareBuffer: Buffer | undefined;

/** An end offset beyond the size of any single write. */
const UNBOUNDED = 2 ** 30 - 1;

/** Encoded bytes, or a reply that is encoded when it is written. */
export type OutputPart = Bytes | { readonly reply: Reply; readonly protocol: Protocol };

export function textOf(part: OutputPart): Bytes {
  return typeof part === "string" ? part : encodeReply(part.reply, part.protocol);
}

/** Writes parts with a total size of `bytes`. Long output is copied only once. */
export function writeParts(
  socket: StreamSocket,
  parts: readonly OutputPart[],
  bytes: number,
): void {
  if (bytes === 0) return;
  if (bytes < LONG_OUTPUT_BYTES) return writeShort(socket, parts.map(textOf).join(""));
  writeFilled(socket, bytes, (out) => {
    let at = 0;
    for (const part of parts) {
      if (typeof part !== "string") at = writeReply(out, at, UNBOUNDED, part.reply, part.protocol);
      else {
        writeBytes(out, part, at);
        at += part.length;
      }
    }
    assert(at === bytes, "parts are as long as they were measured");
  });
}

export function writeShort(socket: StreamSocket, text: Bytes): void {
  // With TLS, Deno 2.9.6 corrupts the bytes above 127 of strings that wait behind another write.
  if (RUNTIME_NAME === "deno" && "encrypted" in socket) socket.write(toBuffer(text));
  else socket.write(text, "latin1");
}

/** Writes the bytes [start, end) of a buffer, which may change afterwards. */
export function writeCopy(socket: StreamSocket, buffer: Buffer, start: number, end: number): void {
  if (socket.writeCopy !== undefined) return socket.writeCopy(buffer, start, end);
  const bytes = end - start;
  if (bytes < LONG_OUTPUT_BYTES) return writeShort(socket, sliceBytes(buffer, start, end));
  writeFilled(socket, bytes, (out) => buffer.copy(out, 0, start, end));
}

/** Writes long output, which `fill` puts at the start of a buffer. */
function writeFilled(
  socket: StreamSocket,
  bytes: number,
  fill: (out: Buffer) => void,
): void {
  const out = spareBuffer !== undefined && spareBuffer.length >= bytes
    ? spareBuffer
    : Buffer.allocUnsafeSlow(bytes);
  spareBuffer = undefined;
  fill(out);
  let isLent = false;
  socket.write(out.subarray(0, bytes), undefined, (error) => {
    if (isLent && !error) reuse(out);
  });
  // While the socket has unsent data, which is always so with TLS, it may still read this buffer.
  isLent = socket.writableLength > 0;
  if (!isLent) reuse(out);
}

function reuse(buffer: Buffer): void {
  if (spareBuffer === undefined) spareBuffer = buffer;
  else freeMemory(buffer);
}
