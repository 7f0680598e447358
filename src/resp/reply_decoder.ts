import type { Bytes } from "../base/bytes.ts";
import {
  BigNumberReply,
  BooleanReply,
  DoubleReply,
  ErrorReply,
  MapReply,
  NIL_ARRAY,
  PushReply,
  type Reply,
  SetReply,
  Status,
  VerbatimReply,
} from "./reply.ts";

/** The most bytes in a header line, a simple string or an error. */
const LINE_BYTES_MAX = 64 * 1024;
/** The deepest nesting of aggregates. */
const DEPTH_MAX = 1024;
const BULK_BYTES_MAX = 2 ** 31;

/** Thrown when a server sends invalid RESP. The connection can't be used any more. */
export class ReplyProtocolError extends Error {
  override name = "ReplyProtocolError";
}

/** An aggregate with missing items. */
interface Frame {
  readonly type: string;
  missing: number;
  readonly items: Reply[];
}

/**
 * Decodes replies of RESP2 and RESP3 for clients
 * (https://redis.io/docs/latest/develop/reference/protocol-spec/). The bytes may be split anywhere.
 * Attributes are dropped.
 */
export class ReplyDecoder {
  #buffer: Bytes = "";
  #at = 0;
  /** The type and size of a bulk whose header has been read; -1: none. */
  #bulkType = "";
  #bulkBytes = -1;
  #stack: Frame[] = [];
  /** Whether an attribute was read, whose reply follows. */
  #isAfterAttribute = false;

  /** Returns the replies that `chunk` completes, in order. Throws ReplyProtocolError. */
  decode(chunk: Bytes): Reply[] {
    this.#buffer = this.#at === this.#buffer.length ? chunk : this.#buffer.slice(this.#at) + chunk;
    this.#at = 0;
    const replies: Reply[] = [];
    for (;;) {
      const reply = this.#bulkBytes >= 0 ? this.#readBulk() : this.#readLine();
      if (reply === undefined) return replies;
      if (reply === OPENED) continue;
      const complete = this.#addValue(reply);
      if (complete !== undefined) replies.push(complete);
    }
  }

  /** Whether there is an incomplete reply. */
  get pending(): boolean {
    return this.#at < this.#buffer.length || this.#bulkBytes >= 0 || this.#stack.length > 0 ||
      this.#isAfterAttribute;
  }

  /**
   * Adds a value to the innermost aggregate. Returns the value, or the aggregate that it completes,
   * at the top level.
   */
  #addValue(value: Reply): Reply | undefined {
    for (;;) {
      const frame = this.#stack.at(-1);
      if (frame === undefined) {
        this.#isAfterAttribute = false;
        return value;
      }
      frame.items.push(value);
      if (--frame.missing > 0) return undefined;
      this.#stack.pop();
      if (frame.type === "|") {
        this.#isAfterAttribute = true;
        return undefined;
      }
      value = aggregateOf(frame);
    }
  }

  #readLine(): Reply | typeof OPENED | undefined {
    const end = this.#buffer.indexOf("\r\n", this.#at);
    if ((end < 0 ? this.#buffer.length : end) - this.#at > LINE_BYTES_MAX) {
      throw new ReplyProtocolError("A reply has too long a line");
    }
    if (end < 0) return undefined;
    const type = this.#buffer[this.#at];
    const text = this.#buffer.slice(this.#at + 1, end);
    this.#at = end + 2;
    switch (type) {
      case "$":
      case "=":
      case "!":
        return this.#openBulk(type, text);
      case "*":
      case "%":
      case "~":
      case ">":
      case "|":
        return this.#openAggregate(type, text);
    }
    return parseScalar(type, text);
  }

  #openBulk(type: string, text: string): Reply | typeof OPENED {
    if (type === "$" && text === "-1") return null;
    this.#bulkBytes = parseCount(text, BULK_BYTES_MAX);
    this.#bulkType = type;
    return OPENED;
  }

  #readBulk(): Reply | undefined {
    // Until the whole string has arrived, the buffer only grows and is not searched, so the time
    // stays linear.
    const end = this.#at + this.#bulkBytes;
    if (this.#buffer.length < end + 2) return undefined;
    const bytes = this.#buffer.slice(this.#at, end);
    if (this.#buffer.slice(end, end + 2) !== "\r\n") {
      throw new ReplyProtocolError("A bulk string does not end where its length says");
    }
    this.#at = end + 2;
    this.#bulkBytes = -1;
    if (this.#bulkType === "$") return bytes;
    if (this.#bulkType === "!") return new ErrorReply(bytes);
    const format = bytes.slice(0, 4);
    if (format === "txt:" || format === "mkd:") {
      return new VerbatimReply(format === "txt:" ? "txt" : "mkd", bytes.slice(4));
    }
    throw new ReplyProtocolError(`A verbatim string of unknown format ${JSON.stringify(format)}`);
  }

  #openAggregate(type: string, text: string): Reply | typeof OPENED {
    if (type === "*" && text === "-1") return NIL_ARRAY;
    const hasPairs = type === "%" || type === "|";
    const missing = parseCount(text, 2 ** 31) * (hasPairs ? 2 : 1);
    const frame = { type, missing, items: [] };
    if (missing === 0 && type === "|") this.#isAfterAttribute = true;
    if (missing === 0) return type === "|" ? OPENED : aggregateOf(frame);
    if (this.#stack.length === DEPTH_MAX) throw new ReplyProtocolError("A reply nests too deep");
    this.#stack.push(frame);
    return OPENED;
  }
}

/** Marks that a header was read and its content follows. */
const OPENED = Symbol("opened");

function parseScalar(type: string, text: string): Reply {
  switch (type) {
    case "+":
      return new Status(text);
    case "-":
      return new ErrorReply(text);
    case ":":
      return parseInteger(text);
    case "_":
      if (text === "") return null;
      break;
    case "#":
      if (text === "t" || text === "f") return new BooleanReply(text === "t");
      break;
    case ",":
      return new DoubleReply(text);
    case "(":
      if (/^[+-]?\d+$/.test(text)) return new BigNumberReply(text);
      break;
  }
  throw new ReplyProtocolError(`Not a reply: ${JSON.stringify((type + text).slice(0, 40))}`);
}

function parseInteger(text: string): number | bigint {
  if (!/^[+-]?\d{1,20}$/.test(text)) {
    throw new ReplyProtocolError(`Not an integer: ${JSON.stringify(text.slice(0, 40))}`);
  }
  const number = Number(text);
  return Number.isSafeInteger(number) ? number : BigInt(text);
}

function parseCount(text: string, max: number): number {
  const number = /^\d{1,10}$/.test(text) ? Number(text) : NaN;
  if (number <= max) return number;
  throw new ReplyProtocolError(`Not a length: ${JSON.stringify(text.slice(0, 40))}`);
}

function aggregateOf(frame: Frame): Reply {
  switch (frame.type) {
    case "%": {
      const entries: (readonly [Reply, Reply])[] = [];
      for (let i = 0; i < frame.items.length; i += 2) {
        entries.push([frame.items[i], frame.items[i + 1]]);
      }
      return new MapReply(entries);
    }
    case "~":
      return new SetReply(frame.items);
    case ">":
      return new PushReply(frame.items);
  }
  return frame.items;
}
