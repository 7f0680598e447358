import { Buffer, isUtf8 as isUtf8Buffer } from "node:buffer";

// First come faster ways to write a latin1 string (see `Bytes`) on Deno. Deno converts to latin1 in
// JavaScript, at 1.5 to 3.5 ns per byte. Its native UTF-8 and base64 take 0.02 and 0.3 ns.

/** Up to this length, a loop copies an ASCII string faster than the UTF-8 conversion. */
const LOOPED_ASCII_MAX = 128;
/** Up to this length, a loop copies any other string faster than the base64 conversion. */
const LOOPED_BINARY_MAX = 256;
/** The chunk size for base64. Longer strings take several times as long per byte. */
const BASE64_CHUNK_BYTES = 24 * 1024;

/** Methods of Buffer in Bun, Deno and Node that are missing from Deno's types. */
type DetourBuffer = Buffer & {
  utf8Write(text: string, offset: number, length: number): number;
  base64Write(text: string, offset: number, length: number): number;
};

/** Copies the low byte of each character into a buffer that has space from `at` on. */
function writeByLoop(buffer: Uint8Array, text: string, at: number): void {
  const { length } = text;
  for (let i = 0; i < length; i++) buffer[at + i] = text.charCodeAt(i);
}

/** Like `writeByLoop` for a long string, by way of UTF-8 or base64. */
export function writeByDetour(buffer: Buffer, text: string, at: number): void {
  const { length } = text;
  const out = buffer as DetourBuffer;
  if (Buffer.byteLength(text) === length) {
    out.utf8Write(text, at, length); // The text is ASCII, which is the same in UTF-8.
    return;
  }
  if (length <= LOOPED_BINARY_MAX) return writeByLoop(out, text, at);
  for (let from = 0; from < length; from += BASE64_CHUNK_BYTES) {
    const chunk = text.slice(from, from + BASE64_CHUNK_BYTES);
    try {
      out.base64Write(btoa(chunk), at + from, chunk.length);
    } catch {
      // `btoa` refuses characters above 255.
      writeByLoop(out, chunk, at + from);
    }
  }
}

/**
 * A byte string: every char code is 0..255, one char per byte ("binary string", latin1).
 *
 * Keys and values have this form everywhere between the sockets and SQLite. Such a string can be a
 * Map key, compares and orders like bytes, and is immutable, and both JavaScript engines store it
 * with one byte per char.
 */
export type Bytes = string;

/** What the functions below take and return, for layers that import nothing of the runtime. */
export type { Buffer };

/** The UTF-8 bytes of `text`. */
export function utf8Encode(text: string): Bytes {
  return isAscii(text) ? text : Buffer.from(text, "utf8").toString("latin1");
}

/** `bytes` read as UTF-8; invalid sequences become U+FFFD. */
export function utf8Decode(bytes: Bytes): string {
  return isAscii(bytes) ? bytes : toBuffer(bytes).toString("utf8");
}

/** The bytes of an array, copied. */
export function fromUint8Array(array: Uint8Array): Bytes {
  return asBuffer(array).toString("latin1");
}

/** A buffer that the caller must fill completely. Small ones come from a pool. */
export function uninitializedBuffer(size: number): Buffer {
  return Buffer.allocUnsafe(size);
}

/** A Buffer view of the same memory. */
export function asBuffer(array: Uint8Array): Buffer {
  // On Bun, the first access to a small array's `buffer` moves its bytes to a new allocation.
  if (Buffer.isBuffer(array)) return array;
  return Buffer.from(array.buffer, array.byteOffset, array.byteLength);
}

/** The bytes [start, end) of a buffer, copied. The fastest way to a string on all runtimes. */
export function sliceBytes(buffer: Buffer, start: number, end: number): Bytes {
  return (buffer as LatinBuffer).latin1Slice(start, end);
}

/** Whether the runtime is slow to convert strings to latin1: see `writeByDetour`. */
const IS_LATIN1_SLOW = "Deno" in globalThis;

/** Up to this length, a loop copies a string faster than a call of the runtime. */
const LOOPED_COPY_MAX = IS_LATIN1_SLOW ? LOOPED_ASCII_MAX : 14;

/** Copies a string into a buffer that has space for it from `at` on. */
export function writeBytes(buffer: Buffer, bytes: Bytes, at: number): void {
  const { length } = bytes;
  if (length <= LOOPED_COPY_MAX) writeByLoop(buffer, bytes, at);
  else if (IS_LATIN1_SLOW) writeByDetour(buffer, bytes, at);
  else (buffer as LatinBuffer).latin1Write(bytes, at, length);
}

/** Methods of Buffer in Bun, Deno and Node that are missing from Deno's types. */
export type LatinBuffer = Buffer & {
  latin1Slice(start: number, end: number): string;
  latin1Write(text: string, offset: number, length: number): number;
};

/** A fresh buffer with the bytes of `parts`, one after the other. */
export function joinBuffers(parts: readonly Buffer[]): Buffer {
  return Buffer.concat(parts);
}

/**
 * Returns a buffer with space for `needed` bytes that starts with the first `used` bytes of
 * `buffer`. The result is `buffer` itself, or a copy of eight times the needed size, at most
 * `limit`. So few bytes are copied more than once. Pages become resident only when they are
 * written.
 */
export function growBuffer(
  buffer: Buffer | undefined,
  used: number,
  needed: number,
  limit: number,
): Buffer {
  if (buffer !== undefined && buffer.length >= needed) return buffer;
  const grown = Buffer.allocUnsafe(Math.min(limit, needed * 8));
  buffer?.copy(grown, 0, 0, used);
  return grown;
}

/**
 * Smaller arrays are left to the garbage collector, because freeing them costs more than it saves.
 */
const FREED_BYTES_MIN = 16 * 1024;

/**
 * Frees the memory of a large array that is no longer used; the array is empty afterwards. The next
 * array can then reuse memory that is already mapped. The garbage collector would free many arrays
 * together, the allocator would return their memory to the system, and each page would fault again.
 */
export function freeMemory(array: Uint8Array): void {
  // Check the length first, because reading `buffer` makes the engine allocate one for a small
  // array.
  if (array.length < FREED_BYTES_MIN) return;
  const { buffer } = array;
  if (array.length === buffer.byteLength && buffer instanceof ArrayBuffer) buffer.transfer(0);
}

// The first transfer in a thread discards all compiled code that uses typed arrays. Do it at load
// time, before any such code exists.
freeMemory(new Uint8Array(FREED_BYTES_MIN));

/** A fresh buffer that holds `bytes`. */
export function toBuffer(bytes: Bytes): Buffer {
  if (!IS_LATIN1_SLOW) return Buffer.from(bytes, "latin1");
  const buffer = Buffer.allocUnsafe(bytes.length);
  writeBytes(buffer, bytes, 0);
  return buffer;
}

/** Longer texts are checked by the runtime's own code, which takes a tenth of the time. */
const LOOPED_ASCII_CHECK_MAX = 32;

/** Whether each byte is below 128. */
export function isAscii(text: string): boolean {
  const { length } = text;
  if (length > LOOPED_ASCII_CHECK_MAX) return Buffer.byteLength(text) === length;
  let bits = 0;
  for (let at = 0; at < length; at++) bits |= text.charCodeAt(at);
  return bits < 0x80;
}

export function isUtf8(bytes: Bytes): boolean {
  return isAscii(bytes) || isUtf8Buffer(toBuffer(bytes));
}

/** The number of bytes of a text that are among `chars`. */
export function countChars(text: Bytes, chars: Bytes): number {
  let count = 0;
  for (const char of chars) {
    for (let at = text.indexOf(char); at >= 0; at = text.indexOf(char, at + 1)) count++;
  }
  return count;
}

/** A view of the same memory. */
export function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length);
}
