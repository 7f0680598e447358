import { Buffer } from "node:buffer";
import * as v from "valibot";
import {
  asBuffer,
  type Bytes,
  freeMemory,
  sliceBytes,
  toBuffer,
  utf8Decode,
} from "../../base/bytes.ts";
import { asValidUtf8, decodeText } from "../../base/decode_text.ts";
import { messageOf } from "../../base/errors.ts";
import { headOf } from "../../base/joined_bytes.ts";
import { closingQuote, jsonProblem } from "../../base/json_text.ts";
import { JSON_EXAMPLES } from "./examples.ts";
import { HttpProblem } from "./types.ts";

/** The opening brackets of a body, and the complete strings after them. */
const FIRST_STRINGS = /^[\s[]+((?:"(?:[^"\\]|\\.)*"\s*,\s*)+)/;
const FIRST_STRINGS_BYTES = 4096;

/** Parses a command from a body such as `["SET","key",1]`. */
export function parseCommand(body: Buffer): Bytes[] | HttpProblem {
  return parseBody(body, "command", commandOfStrings, commandOfAny);
}

/** Returns the strings with which the first command begins in an incomplete body. */
export function parseFirstStrings(received: Buffer): Bytes[] {
  const strings = FIRST_STRINGS.exec(received.toString("latin1", 0, FIRST_STRINGS_BYTES))?.[1];
  const argv = parseCommand(toBuffer(`[${strings?.replace(/,\s*$/, "")}]`));
  return argv instanceof HttpProblem ? [] : argv;
}

/** Parses the commands from a body such as `[["GET","a"],["INCR","b"]]`. */
export function parsePipeline(body: Buffer): Bytes[][] | HttpProblem {
  return parseBody(body, "pipeline request", pipelineOfStrings, pipelineOfAny);
}

/**
 * Parses a JSON body. `fromStrings` handles the usual case of only strings; if it returns
 * undefined, `fromAnyValue` validates the value against a schema. Frees a large `body`, which is
 * empty afterwards.
 */
function parseBody<Parsed>(
  body: Buffer,
  bodyName: string,
  fromStrings: (value: unknown) => Parsed | undefined,
  fromAnyValue: (value: unknown, numbers: Iterator<string>) => Parsed | HttpProblem,
): Parsed | HttpProblem {
  const refuse = (why: string) => new HttpProblem(400, `ERR failed to parse ${bodyName}: ${why}`);
  if (body.length === 0) return refuse("the body is empty (EOF)");
  const reportsErrorPosition = body.length <= ERROR_POSITION_BYTES_MAX;
  let text = "";
  try {
    text = jsonBytes(body);
    if (!reportsErrorPosition) freeMemory(body);
    const exceededBound = text.length > UNCHECKED_BYTES_MAX ? boundsProblem(text) : undefined;
    if (exceededBound !== undefined) return refuse(exceededBound);
    const value: unknown = JSON.parse(text);
    return fromStrings(value) ?? fromAnyValue(value, numbersIn(text));
  } catch (error) {
    const hint = /^\s*[^\s[]/.test(text) ? `. ${JSON_EXAMPLES}` : "";
    if (!(error instanceof SyntaxError)) return refuse(messageOf(error));
    return refuse(
      (reportsErrorPosition ? jsonProblem(decodeText(body)) : utf8Decode(error.message)) + hint,
    );
  }
}

/**
 * The numbers of a valid JSON text as they were written, because "1.0" and "12345678901234567890"
 * must not change. A `JSON.parse` reviver with source access would cost 500 bytes per array on Bun.
 */
function* numbersIn(text: string): Generator<string> {
  const token = /"|[-\d][-+.\deE]*/g;
  for (let found; (found = token.exec(text)) !== null;) {
    if (found[0] === '"') token.lastIndex = closingQuote(text, found.index) + 1;
    // `headOf` copies the number, because a slice would keep the whole text in memory.
    else yield headOf(found[0], Infinity);
  }
}

type Argument = string | boolean | number;

// A custom check per argument, as a union of schemas takes ten times as long.
const argumentSchema = v.custom<Argument>(
  (input) => typeof input === "string" || typeof input === "boolean" || typeof input === "number",
  (issue) => argumentProblem(issue.input),
);
const commandSchema = v.pipe(
  v.array(argumentSchema, (issue) => notAnArray("command", issue.input)),
  v.minLength(1, "empty command"),
);
const pipelineSchema = v.pipe(
  v.array(commandSchema, (issue) => notAnArray("pipeline request", issue.input)),
  v.minLength(1, "empty pipeline request"),
);

function commandOfAny(value: unknown, numbers: Iterator<string>): Bytes[] | HttpProblem {
  const result = v.safeParse(commandSchema, value, { abortEarly: true });
  return result.success ? argvOf(result.output, numbers) : schemaProblem(result.issues[0]);
}

function pipelineOfAny(value: unknown, numbers: Iterator<string>): Bytes[][] | HttpProblem {
  const result = v.safeParse(pipelineSchema, value, { abortEarly: true });
  if (!result.success) return schemaProblem(result.issues[0]);
  return result.output.map((row) => argvOf(row, numbers));
}

function argvOf(row: readonly Argument[], numbers: Iterator<string>): Bytes[] {
  return row.map((each) => typeof each === "number" ? numbers.next().value : String(each));
}

/**
 * Names the position as indexes into the body: [argument], or [command][argument] for a pipeline.
 */
function schemaProblem(issue: v.BaseIssue<unknown>): HttpProblem {
  const where = (issue.path ?? []).map((item) => `[${String(item.key)}]`).join("");
  const hint = issue.type === "array" ? `. ${JSON_EXAMPLES}` : "";
  return new HttpProblem(400, `ERR ${issue.message}${where === "" ? "" : ` at ${where}`}${hint}`);
}

function argumentProblem(input: unknown): string {
  if (input === null) return "null args are not supported";
  return `unsupported arg type: "${Array.isArray(input) ? "[" : "{"}": json.Delim`;
}

function notAnArray(bodyName: string, input: unknown): string {
  return `failed to parse ${bodyName}: expected JSON array, got ${kindOf(input)}`;
}

function kindOf(input: unknown): string {
  if (input === null) return "null";
  return typeof input === "object" ? "an object" : `a ${typeof input}`;
}

/** The fast path without a schema, for a non-empty array of strings. */
function commandOfStrings(value: unknown): Bytes[] | undefined {
  if (!Array.isArray(value) || value.length === 0) return undefined;
  return value.every((each) => typeof each === "string") ? value : undefined;
}

function pipelineOfStrings(value: unknown): Bytes[][] | undefined {
  if (!Array.isArray(value) || value.length === 0) return undefined;
  return value.every((row) => commandOfStrings(row) !== undefined) ? value : undefined;
}

/**
 * Checks the nesting and the number of items of a JSON text before it is parsed, as engines take
 * seconds for deep nesting or millions of items. The parser finds all other errors.
 */
function boundsProblem(text: string): string | undefined {
  let depth = 0;
  let items = 1;
  let containers = 0;
  for (let at = 0; at < text.length; at++) {
    const char = text[at];
    if (char === '"') {
      at = closingQuote(text, at);
    } else if (char === ",") {
      if (++items > JSON_ITEMS_MAX) return `more than ${JSON_ITEMS_MAX} items`;
    } else if (char === "[" || char === "{") {
      if (containers++ > JSON_ITEMS_MAX) return `more than ${JSON_ITEMS_MAX} arrays and objects`;
      if (++depth > DEPTH_MAX) return `nested deeper than ${DEPTH_MAX} levels`;
    } else if (char === "]" || char === "}") {
      depth--;
    }
  }
  return undefined;
}

/**
 * Texts up to this length are parsed without checking their bounds, as they always parse quickly.
 */
const UNCHECKED_BYTES_MAX = 4 * 1024;
/**
 * Longer texts get an error without a position: finding it takes twenty times as long as parsing,
 * and would block other clients.
 */
const ERROR_POSITION_BYTES_MAX = 64 * 1024;
/** The most items in a JSON body: the arguments of all its commands. */
export const JSON_ITEMS_MAX = 1024 * 1024;
const DEPTH_MAX = 16;

/** Parses a body; undefined if it is not JSON or exceeds the bounds. */
export function tryParseJson(body: Uint8Array): unknown {
  try {
    // On Deno, `decodeText` would take three times the memory.
    const text = asBuffer(asValidUtf8(body)).toString();
    return boundsProblem(text) === undefined ? JSON.parse(text) : undefined;
  } catch {
    return undefined;
  }
}

/** A body up to this size is converted to a string before it is searched for `\u` escapes. */
const SHORT_BYTES = 1024 * 1024;
const BACKSLASH = 0x5c;
const LETTER_U = 0x75;
/** The length of an escape such as `\u20ac`. */
const ESCAPE_BYTES = 6;
const REPLACEMENT_CHARACTER = 0xfffd;
/** The high bits of the first byte in UTF-8, by the number of bytes that follow. */
const LEADING_BITS = [0, 0xc0, 0xe0, 0xf0];

/**
 * Converts a JSON body to a text from which `JSON.parse` returns strings as UTF-8 bytes. This
 * avoids decoding, because a single wide character doubles the memory of the text and of all
 * strings parsed from it. Throws as `decodeText` does.
 */
function jsonBytes(body: Buffer): Bytes {
  const utf8 = asBuffer(asValidUtf8(body));
  // A string is faster to search than a buffer, but a long string would be an extra copy.
  const shortText = utf8.length <= SHORT_BYTES ? sliceBytes(utf8, 0, utf8.length) : undefined;
  if ((shortText ?? utf8).includes("\\u")) return withoutWideEscapes(utf8);
  return shortText ?? sliceBytes(utf8, 0, utf8.length);
}

/** Replaces the escapes of non-ASCII characters with their UTF-8. */
function withoutWideEscapes(json: Buffer): Bytes {
  const out = Buffer.allocUnsafe(json.length);
  let length = 0;
  for (let at = 0; at < json.length;) {
    let code = escapeAt(json, at);
    if (code < 0x80) {
      // Copy a backslash with its next byte, so that an escaped backslash starts no escape.
      if (json[at] === BACKSLASH && at + 1 < json.length) out[length++] = json[at++];
      out[length++] = json[at++];
      continue;
    }
    at += ESCAPE_BYTES;
    const isSurrogate = code >= 0xd800 && code <= 0xdfff;
    if (isSurrogate) {
      const low = escapeAt(json, at);
      const isPair = code < 0xdc00 && low >= 0xdc00 && low <= 0xdfff;
      code = isPair ? 0x10000 + (code - 0xd800 << 10) + low - 0xdc00 : REPLACEMENT_CHARACTER;
      if (isPair) at += ESCAPE_BYTES;
    }
    let continuationBytes = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
    out[length++] = LEADING_BITS[continuationBytes] | code >> 6 * continuationBytes;
    while (continuationBytes-- > 0) out[length++] = 0x80 | code >> 6 * continuationBytes & 0x3f;
  }
  const text = sliceBytes(out, 0, length);
  freeMemory(out);
  return text;
}

/** The code unit of the `\u` escape at this index, or -1. */
function escapeAt(json: Buffer, at: number): number {
  if (json[at] !== BACKSLASH || json[at + 1] !== LETTER_U) return -1;
  let code = 0;
  for (let digit = at + 2; digit < at + ESCAPE_BYTES; digit++) {
    const byte = json[digit];
    const lower = byte | 0x20;
    if (byte >= 0x30 && byte <= 0x39) code = code << 4 | byte - 0x30;
    else if (lower >= 0x61 && lower <= 0x66) code = code << 4 | lower - 0x61 + 10;
    else return -1;
  }
  return code;
}
