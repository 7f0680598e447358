import { Buffer } from "node:buffer";

/*
 * Deno converts a string to latin1 in JavaScript, at 1.5 to 3.5 ns a byte. It converts to UTF-8 and
 * to base64 with its own code, at 0.02 and 0.3 ns.
 */

/** Up to these lengths, a loop is faster than the detour for ASCII, and that for other bytes. */
export const LOOPED_ASCII_MAX = 128;
const LOOPED_BINARY_MAX = 256;
/** Longer strings of base64 take several times as long a byte. */
const PIECE_BYTES = 24 * 1024;

/** Methods of Buffer in Bun, Deno and Node that Deno's types lack. */
type DetourBuffer = Buffer & {
  utf8Write(text: string, offset: number, length: number): number;
  base64Write(text: string, offset: number, length: number): number;
};

/** Copies the low byte of each character into a buffer that has space from `at` on. */
export function writeByLoop(buffer: Uint8Array, text: string, at: number): void {
  const { length } = text;
  for (let i = 0; i < length; i++) buffer[at + i] = text.charCodeAt(i);
}

/** The same for a long string, by way of another encoding. */
export function writeByDetour(buffer: Buffer, text: string, at: number): void {
  const { length } = text;
  const out = buffer as DetourBuffer;
  if (Buffer.byteLength(text) === length) return void out.utf8Write(text, at, length);
  if (length <= LOOPED_BINARY_MAX) return writeByLoop(out, text, at);
  for (let from = 0; from < length; from += PIECE_BYTES) {
    const piece = text.slice(from, from + PIECE_BYTES);
    try {
      out.base64Write(btoa(piece), at + from, piece.length);
    } catch {
      // `btoa` refuses characters above 255.
      writeByLoop(out, piece, at + from);
    }
  }
}
