import { type Bytes, countChars, utf8Encode } from "../../base/bytes.ts";
import { doubleValue, JsonObject, type JsonValue } from "./value.ts";

/** The maximum nesting of arrays and objects, in a parsed text and in a whole document. */
export const JSON_DEPTH_MAX = 128;

/** Thrown for invalid JSON. The message is RedisJSON's, with line and column. */
export class JsonSyntaxError extends Error {
  override name = "JsonSyntaxError";
}

/** Parses a JSON text, which is UTF-8. Throws JsonSyntaxError. */
export function parseJson(text: Bytes, depthMax = JSON_DEPTH_MAX): JsonValue {
  const reader = new JsonReader(text, 0, depthMax);
  const value = reader.value();
  reader.end();
  return value;
}

const QUOTE = 34;
const BACKSLASH = 92;
const COMMA = 44;
const COLON = 58;
const ZERO = 48;
const NINE = 57;
const MINUS = 45;
const PLUS = 43;
const DOT = 46;
const OPEN_ARRAY = 91;
const CLOSE_ARRAY = 93;
const OPEN_OBJECT = 123;
const CLOSE_OBJECT = 125;
const SPACE = 32;
const TAB = 9;
const LF = 10;
const CR = 13;
const LETTER_E = 101;
const LETTER_F = 102;
const LETTER_N = 110;
const LETTER_T = 116;

const ESCAPES: Readonly<Record<string, string>> = {
  '"': '"',
  "\\": "\\",
  "/": "/",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
};
/** The parts of a string are joined in groups, because each `+` allocates a rope node. */
const PARTS_MAX = 4096;
/** An integer of up to this many characters is exact as a JavaScript number. */
const EXACT_DIGITS_MAX = 15;
const INTEGER_MIN = -(2n ** 63n);
const INTEGER_MAX = 2n ** 64n - 1n;

/** Reads JSON values from a text, from an index on. */
export class JsonReader {
  at: number;
  readonly #text: Bytes;
  #depthLeft: number;

  constructor(text: Bytes, at = 0, depthMax = JSON_DEPTH_MAX) {
    this.#text = text;
    this.at = at;
    this.#depthLeft = depthMax;
  }

  /** Refuses anything but spaces after a value. */
  end(): void {
    this.#skipSpaces();
    if (this.at < this.#text.length) this.#fail("trailing characters");
  }

  value(): JsonValue {
    const code = this.#skipSpaces();
    if (code === QUOTE) return this.#string();
    if (code === MINUS || (code >= ZERO && code <= NINE)) return this.#number();
    if (code === OPEN_ARRAY) return this.#array();
    if (code === OPEN_OBJECT) return this.#object();
    if (code === LETTER_N) return this.#literal("null", null);
    if (code === LETTER_T) return this.#literal("true", true);
    if (code === LETTER_F) return this.#literal("false", false);
    return Number.isNaN(code)
      ? this.#failBehind("EOF while parsing a value")
      : this.#fail("expected value");
  }

  /** Skips spaces. Returns the next character's code; NaN at the end. */
  #skipSpaces(): number {
    let code = this.#text.charCodeAt(this.at);
    while (code === SPACE || code === LF || code === CR || code === TAB) {
      code = this.#text.charCodeAt(++this.at);
    }
    return code;
  }

  #literal(word: string, value: null | boolean): null | boolean {
    for (let i = 1; i < word.length; i++) {
      const next = this.#text[this.at + i];
      if (next === word[i]) continue;
      if (next === undefined) this.#fail("EOF while parsing a value", i);
      this.#fail("expected ident", i + 1);
    }
    this.at += word.length;
    return value;
  }

  #enterContainer(): void {
    if (this.#depthLeft-- === 0) this.#fail("recursion limit exceeded");
    this.at++;
  }

  #array(): JsonValue[] {
    this.#enterContainer();
    const items: JsonValue[] = [];
    let code = this.#skipSpaces();
    while (code !== CLOSE_ARRAY) {
      if (Number.isNaN(code)) this.#failBehind("EOF while parsing a list");
      items.push(this.value());
      code = this.#skipSpaces();
      if (code === COMMA) {
        this.at++;
        code = this.#skipSpaces();
        if (code === CLOSE_ARRAY) this.#fail("trailing comma");
        if (Number.isNaN(code)) this.#failBehind("EOF while parsing a value");
      } else if (!Number.isNaN(code) && code !== CLOSE_ARRAY) {
        this.#fail("expected `,` or `]`");
      }
    }
    this.at++;
    this.#depthLeft++;
    return items;
  }

  #object(): JsonObject {
    this.#enterContainer();
    const object = new JsonObject();
    let code = this.#skipSpaces();
    while (code !== CLOSE_OBJECT) {
      if (Number.isNaN(code)) this.#failBehind("EOF while parsing an object");
      if (code !== QUOTE) this.#fail("key must be a string");
      const name = this.#string();
      const colon = this.#skipSpaces();
      if (Number.isNaN(colon)) this.#failBehind("EOF while parsing an object");
      if (colon !== COLON) this.#fail("expected `:`");
      this.at++;
      object.set(name, this.value());
      code = this.#skipSpaces();
      if (code === COMMA) {
        this.at++;
        code = this.#skipSpaces();
        if (code === CLOSE_OBJECT) this.#fail("trailing comma");
        if (Number.isNaN(code)) this.#failBehind("EOF while parsing a value");
      } else if (!Number.isNaN(code) && code !== CLOSE_OBJECT) {
        this.#fail("expected `,` or `}`");
      }
    }
    this.at++;
    this.#depthLeft++;
    return object;
  }

  #string(): Bytes {
    const text = this.#text;
    let start = ++this.at;
    let joinedParts = "";
    let parts: Bytes[] | undefined;
    for (;;) {
      const code = text.charCodeAt(this.at);
      if (code === QUOTE) {
        const last = text.slice(start, this.at++);
        return parts === undefined ? last : joinedParts + parts.join("") + last;
      }
      if (code === BACKSLASH) {
        parts ??= [];
        parts.push(text.slice(start, this.at++), this.#escape());
        if (parts.length >= PARTS_MAX) joinedParts += parts.splice(0).join("");
        start = this.at;
      } else if (code >= SPACE) {
        this.at++;
      } else if (Number.isNaN(code)) {
        this.#failBehind("EOF while parsing a string");
      } else {
        this.#fail("control character (\\u0000-\\u001F) found while parsing a string");
      }
    }
  }

  /** Reads what follows a backslash. */
  #escape(): Bytes {
    const char = this.#text[this.at];
    if (char === undefined) this.#failBehind("EOF while parsing a string");
    this.at++;
    const unescaped = ESCAPES[char];
    if (unescaped !== undefined) return unescaped;
    if (char !== "u") this.#failBehind("invalid escape");
    const first = this.#hex();
    if (first < 0xd800 || first > 0xdfff) return utf8Encode(String.fromCharCode(first));
    if (first >= 0xdc00) this.#failBehind("lone leading surrogate in hex escape");
    if (this.#text.slice(this.at, this.at + 2) !== "\\u") {
      this.#fail("unexpected end of hex escape");
    }
    this.at += 2;
    const second = this.#hex();
    if (second < 0xdc00 || second > 0xdfff) {
      this.#failBehind("lone leading surrogate in hex escape");
    }
    return utf8Encode(String.fromCharCode(first, second));
  }

  #hex(): number {
    const digits = this.#text.slice(this.at, this.at + 4);
    this.at += digits.length;
    if (digits.length < 4) this.#failBehind("EOF while parsing a string");
    if (!/^[0-9a-f]{4}$/i.test(digits)) this.#failBehind("invalid escape");
    return parseInt(digits, 16);
  }

  #number(): JsonValue {
    const start = this.at;
    if (this.#text.charCodeAt(this.at) === MINUS) this.at++;
    const firstDigitAt = this.at;
    this.#skipDigits();
    if (this.#text.charCodeAt(firstDigitAt) === ZERO && this.at > firstDigitAt + 1) {
      this.at = firstDigitAt + 1;
      this.#fail("invalid number");
    }
    let isWhole = true;
    if (this.#text.charCodeAt(this.at) === DOT) {
      isWhole = false;
      this.at++;
      this.#skipDigits();
    }
    // "e" and "E"
    if ((this.#text.charCodeAt(this.at) | 0x20) === LETTER_E) {
      isWhole = false;
      const sign = this.#text.charCodeAt(++this.at);
      if (sign === MINUS || sign === PLUS) this.at++;
      this.#skipDigits();
    }
    const text = this.#text.slice(start, this.at);
    if (isWhole) {
      const integer = integerOf(text);
      if (integer !== undefined) return integer;
    }
    const value = Number(text);
    if (!Number.isFinite(value)) this.#failBehind("number out of range");
    return doubleValue(value);
  }

  /** Throws, at the last character that was read. */
  #failBehind(message: string): never {
    this.#fail(message, /* ahead */ 0);
  }

  /** Skips one digit or more. */
  #skipDigits(): void {
    const start = this.at;
    let code = this.#text.charCodeAt(this.at);
    while (code >= ZERO && code <= NINE) code = this.#text.charCodeAt(++this.at);
    if (this.at > start) return;
    if (Number.isNaN(code)) this.#failBehind("EOF while parsing a value");
    this.#fail("invalid number");
  }

  /**
   * Throws. The error's position includes `ahead` unread characters: by default the offending one.
   */
  #fail(message: string, ahead = 1): never {
    const before = this.#text.slice(0, this.at + ahead);
    const line = countChars(before, "\n") + 1;
    const column = before.length - before.lastIndexOf("\n") - 1;
    throw new JsonSyntaxError(`${message} at line ${line} column ${column}`);
  }
}

/** The integer of a text of digits; undefined if only a double can hold it. */
function integerOf(text: Bytes): number | bigint | undefined {
  if (text === "-0") return undefined;
  if (text.length <= EXACT_DIGITS_MAX) return Number(text);
  const value = BigInt(text);
  if (value < INTEGER_MIN || value > INTEGER_MAX) return undefined;
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}

/** The minimum memory charged for a value. */
export const COUNTED_VALUE_BYTES = 16;
/** The additional memory charged for an array or object. */
export const COUNTED_CONTAINER_BYTES = 64;

/**
 * The memory charged before a text is parsed. A tree of short values takes many times the size of
 * its text.
 */
export function estimateParsedBytes(text: Bytes): number {
  let bytes = text.length;
  for (let at = 0, isInString = false; at < text.length; at++) {
    const char = text[at];
    if (char === '"') isInString = !isInString;
    else if (isInString) {
      // Skip an escaped character, which may be a quote.
      if (char === "\\") at++;
    } else if (char === ",") bytes += COUNTED_VALUE_BYTES;
    else if (char === "[" || char === "{") bytes += COUNTED_CONTAINER_BYTES;
  }
  return bytes;
}
