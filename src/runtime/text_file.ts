// Reads the text files that users supply, in the encodings that editors save.
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { asUtf8, decodeSettings } from "../base/decode_text.ts";

/**
 * Returns the text of a file in UTF-8 or UTF-16, without a byte order mark and with "\n" as the
 * line ending. Throws the system's error, or the position of the first invalid character.
 */
export function readTextFile(path: string): string {
  return decodeSettings(readFileSync(path)).replace(/\r\n?/g, "\n");
}

/** Returns a PEM file in the form that OpenSSL reads. Its comments may be in any encoding. */
export function readPemFile(path: string): Buffer {
  const text = Buffer.from(asUtf8(readFileSync(path))).toString("latin1")
    .replace(/\r\n?/g, "\n")
    // In concatenated files, a block may follow a byte order mark, or a line without its ending.
    // OpenSSL would skip that block.
    .replace(/(?:\xef\xbb\xbf|(?<=-----)|^[ \t]+)(?=-----BEGIN )/gm, "\n");
  return Buffer.from(text, "latin1");
}

/**
 * Returns the blocks of one kind in a PEM file, or all of it if it has none. One file may have both
 * a key and certificates, and Deno 2.9.6 reads only its first block.
 */
export function readPemBlocks(path: string, kind: "CERTIFICATE" | "PRIVATE KEY"): Buffer {
  const all = readPemFile(path);
  const blocks = all.toString("latin1").split(/^(?=-----BEGIN )/m)
    .filter((block) => new RegExp(`^-----BEGIN [A-Z0-9 ]*${kind}-----`).test(block));
  return blocks.length === 0 ? all : Buffer.from(blocks.join(""), "latin1");
}
