import { Buffer, isUtf8 } from "node:buffer";
import { positionIn } from "./json_text.ts";

/**
 * Only this many bytes are searched for the position of an invalid character, to limit the work.
 */
const ERROR_SEARCH_BYTES_MAX = 1024 * 1024;
const UTF8_BOM = [0xef, 0xbb, 0xbf];

/**
 * Decodes a file or request body. It is in UTF-8, unless it begins with the byte order mark of
 * UTF-16. Throws an Error that says what to change.
 */
export function decodeText(bytes: Uint8Array): string {
  try {
    return new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes);
  } catch {
    throw encodingError(bytes);
  }
}

/** As `decodeText`, for a file of settings, in which a NUL character is an error too. */
export function decodeSettings(bytes: Uint8Array): string {
  const text = decodeText(bytes);
  const at = text.indexOf("\0");
  if (at < 0) return text;
  throw new Error(`${positionIn(text, at)}: this is a NUL character: save the text as UTF-8`);
}

/** The text of `decodeText` in UTF-8. It copies only UTF-16. */
export function asValidUtf8(bytes: Uint8Array): Uint8Array {
  const utf8 = asUtf8(bytes);
  if (!isUtf8(utf8)) throw encodingError(bytes);
  return utf8;
}

function encodingError(bytes: Uint8Array): Error {
  const encoding = encodingOf(bytes);
  const start = new TextDecoder(encoding).decode(bytes.subarray(0, ERROR_SEARCH_BYTES_MAX), {
    stream: true,
  });
  const at = start.indexOf("\ufffd");
  const position = at < 0 ? "" : `${positionIn(start, at)}: `;
  return new Error(`${position}this is not in ${encoding.toUpperCase()}: save the text as UTF-8`);
}

/**
 * Converts text that may also contain raw bytes, such as a script. UTF-16 becomes UTF-8 and a byte
 * order mark is removed; all other bytes are unchanged. Throws an Error for invalid UTF-16.
 */
export function asUtf8(bytes: Uint8Array): Uint8Array {
  if (encodingOf(bytes) !== "utf-8") return new TextEncoder().encode(decodeText(bytes));
  return UTF8_BOM.every((byte, i) => bytes[i] === byte) ? bytes.subarray(UTF8_BOM.length) : bytes;
}

/** `asUtf8` for a stream. It passes each chunk on as soon as the encoding is known. */
export async function* streamAsUtf8(stream: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const chunks = withWholeBom(stream);
  const first = (await chunks.next()).value!;
  if (encodingOf(first) === "utf-8") {
    yield asUtf8(first);
    return yield* chunks;
  }
  const decoder = new TextDecoder(encodingOf(first), { fatal: true });
  const transcode = (chunk?: Uint8Array): Uint8Array => {
    try {
      return new TextEncoder().encode(decoder.decode(chunk, { stream: chunk !== undefined }));
    } catch {
      throw new Error("the input starts as UTF-16 but is not valid UTF-16: save it as UTF-8");
    }
  };
  yield transcode(first);
  for await (const chunk of chunks) yield transcode(chunk);
  yield transcode();
}

/** Joins the first chunks of a stream until they are long enough for any byte order mark. */
async function* withWholeBom(stream: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  let head: Uint8Array = new Uint8Array();
  for await (const chunk of stream) {
    if (head.length >= UTF8_BOM.length) yield chunk;
    else {
      head = Buffer.concat([head, chunk]);
      if (head.length >= UTF8_BOM.length) yield head;
    }
  }
  if (head.length < UTF8_BOM.length) yield head;
}

/** The encoding that the byte order mark names; UTF-8 if there is none. */
export function encodingOf({ 0: first, 1: second }: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if (first === 0xff && second === 0xfe) return "utf-16le";
  if (first === 0xfe && second === 0xff) return "utf-16be";
  return "utf-8";
}
