import { withoutLineBreaks } from "../../base/byte_text.ts";
import { copyRange } from "../../base/byte_ranges.ts";
import { type Bytes, sliceBytes, uninitializedBuffer, writeBytes } from "../../base/bytes.ts";
import { bulkHead, CHUNK_BYTES, decodeBulkArray } from "../../resp/bulk_array.ts";
import {
  AnnouncedReply,
  BigNumberReply,
  BooleanReply,
  BulkArray,
  ByProtocolReply,
  CalledErrorReply,
  DoubleReply,
  ErrorReply,
  KeyedReply,
  MapReply,
  NilArray,
  PairsReply,
  type Reply,
  SetReply,
  Status,
  VerbatimReply,
} from "../../resp/reply.ts";
import { flattened } from "../../resp/contents.ts";
import { uint32, withLengthPrefix } from "../../scripting/lua_engine.ts";
import { STATE_VERSION_NEWEST } from "../../state_versions.ts";
import { replyText } from "../numbers/double.ts";
import { oneLine } from "../help.ts";

const double = new Float64Array(1);
const doubleBytes = new Uint8Array(double.buffer);

function encodeNumber(tag: string, value: number): Bytes {
  double[0] = value;
  const b = doubleBytes;
  return String.fromCharCode(tag.charCodeAt(0), b[0], b[1], b[2], b[3], b[4], b[5], b[6], b[7]);
}

/**
 * Encodes a reply for a script, in the types of the RESP version that the script has chosen.
 * `src/scripting/wasm/values.h` describes the format. Source:
 * redis.io/docs/interact/programmability/lua-api.
 */
export function encodeForScript(reply: Reply, protocol: 2 | 3): Bytes {
  if (typeof reply === "string") return "$" + withLengthPrefix(reply);
  if (typeof reply === "number") return encodeNumber("i", reply);
  if (reply === null || reply instanceof NilArray) return protocol === 2 ? "0" : "_";
  if (typeof reply === "bigint") return encodeNumber("i", Number(reply));
  if (reply instanceof Status) return "+" + withLengthPrefix(reply.text);
  if (reply instanceof ErrorReply) return "-" + withLengthPrefix(reply.text);
  if (Array.isArray(reply)) return encodeItems("*", reply, protocol);
  if (reply instanceof BulkArray) {
    const hasDoubles = protocol === 3 && reply.shape === "scored";
    return hasDoubles
      ? encodeForScript(decodeBulkArray(reply), 3)
      : encodeBulkArray(reply, protocol);
  }
  if (reply instanceof AnnouncedReply) return encodeForScript(reply.reply, protocol);
  if (reply instanceof ByProtocolReply) {
    return encodeForScript(protocol === 2 ? reply.resp2 : reply.resp3, protocol);
  }
  return protocol === 2 ? encodeResp2(reply) : encodeResp3(reply);
}

function encodeItems(tag: string, items: readonly Reply[], protocol: 2 | 3): Bytes {
  let out = tag + uint32(items.length);
  for (const item of items) out += encodeForScript(item, protocol);
  return out;
}

/** The buffer for converting a chunk of a BulkArray. Conversion grows a chunk by less than 10 %. */
const CONVERSION_BUFFER = uninitializedBuffer(2 * CHUNK_BYTES);
const CR = 13;
const DOLLAR = 36;
const ZERO = 48;

/** Converts RESP to the script format, which has the same tags but binary lengths and no CRLF. */
function encodeBulkArray(reply: BulkArray, protocol: 2 | 3): Bytes {
  const { sigil, count } = bulkHead(reply, protocol);
  const out = CONVERSION_BUFFER;
  let text = sigil + uint32(count);
  for (const { encoded, long } of reply.chunks) {
    // The input is at the end of the buffer, so the output never overtakes it.
    let from = out.length - encoded.length;
    writeBytes(out, encoded, from);
    if (out[from] === CR) from += 2; // The line end of the previous chunk's `long` string.
    let to = 0;
    while (from < out.length) {
      const tag = out[to++] = out[from++];
      let number = 0;
      for (; out[from] !== CR; from++) number = number * 10 + out[from] - ZERO;
      from += 2;
      for (let shift = 0; shift < 32; shift += 8) out[to++] = number >>> shift;
      // An array's header has no bytes to copy, and a last header belongs to `long`.
      if (tag !== DOLLAR || from === out.length) continue;
      to = copyRange(out, from, from + number, out, to);
      from += number + 2;
    }
    text += sliceBytes(out, 0, to) + long;
  }
  return text;
}

function encodeResp2(reply: Reply): Bytes {
  if (reply instanceof MapReply) return encodeItems("*", flattened(reply.entries), 2);
  if (reply instanceof SetReply) return encodeItems("*", reply.items, 2);
  if (reply instanceof PairsReply) return encodeItems("*", flattened(reply.pairs), 2);
  if (reply instanceof KeyedReply) return encodeItems("*", reply.entries, 2);
  if (reply instanceof DoubleReply) return "$" + withLengthPrefix(reply.text);
  if (reply instanceof BooleanReply) return encodeNumber("i", Number(reply.value));
  if (reply instanceof VerbatimReply) return "$" + withLengthPrefix(reply.text);
  if (reply instanceof BigNumberReply) return "$" + withLengthPrefix(reply.digits);
  throw new TypeError("Cannot give a script a reply of this kind");
}

function encodeResp3(reply: Reply): Bytes {
  if (reply instanceof MapReply || reply instanceof KeyedReply) {
    let out = "%" + uint32(reply.entries.length);
    for (const [key, value] of reply.entries) {
      out += encodeForScript(key, 3) + encodeForScript(value, 3);
    }
    return out;
  }
  if (reply instanceof SetReply) return encodeItems("~", reply.items, 3);
  if (reply instanceof PairsReply) return encodeItems("*", reply.pairs, 3);
  if (reply instanceof DoubleReply) return encodeNumber(",", doubleOf(reply.text));
  if (reply instanceof BooleanReply) return reply.value ? "t" : "f";
  if (reply instanceof VerbatimReply) return "=" + reply.format + withLengthPrefix(reply.text);
  if (reply instanceof BigNumberReply) return "(" + withLengthPrefix(reply.digits);
  throw new TypeError("Cannot give a script a reply of this kind");
}

function doubleOf(text: Bytes): number {
  if (text === "inf") return Infinity;
  return text === "-inf" ? -Infinity : Number(text);
}

/**
 * Decodes a script's result, in the format of `encodeForScript`, to a reply. `calledErrors`: the
 * texts of errors that came from commands that the script called.
 */
export function decodeFromScript(
  bytes: Bytes,
  calledErrors?: ReadonlySet<Bytes>,
  version = STATE_VERSION_NEWEST,
): Reply {
  return new Decoder(bytes, calledErrors, version).reply();
}

/** Decodes a sequence of strings, each with its tag. */
export function* decodeTagged(bytes: Bytes): Generator<readonly [tag: string, text: Bytes]> {
  const decoder = new Decoder(bytes);
  while (!decoder.isAtEnd) yield decoder.tagged();
}

/** Decodes a sequence of strings without their tags. */
export function decodeStrings(bytes: Bytes): Bytes[] {
  return Array.from(decodeTagged(bytes), ([, text]) => text);
}

/** The integer that a Lua number beyond 64 bits is converted to, as by a C cast on x86-64. */
const OUT_OF_RANGE = -(2n ** 63n);

function integerOf(value: number): number | bigint {
  const whole = Math.trunc(value);
  if (Number.isSafeInteger(whole)) return whole === 0 ? 0 : whole;
  if (Math.abs(whole) < 2 ** 63) return BigInt(whole);
  return OUT_OF_RANGE;
}

class Decoder {
  readonly #bytes: Bytes;
  readonly #calledErrors: ReadonlySet<Bytes> | undefined;
  readonly #version: number;
  #at = 0;

  constructor(bytes: Bytes, calledErrors?: ReadonlySet<Bytes>, version = STATE_VERSION_NEWEST) {
    this.#version = version;
    this.#bytes = bytes;
    this.#calledErrors = calledErrors;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length;
  }

  tagged(): readonly [tag: string, text: Bytes] {
    return [this.#bytes[this.#at++], this.#sizedString()];
  }

  reply(): Reply {
    const tag = this.#bytes[this.#at++];
    switch (tag) {
      case "i":
        return integerOf(this.#double());
      case "$":
        return this.#sizedString();
      case "+":
        return new Status(oneLine(this.#sizedString()));
      case "-":
        return this.#error(this.#sizedString());
      case ",": {
        const value = this.#double();
        return new DoubleReply(Number.isNaN(value) ? "nan" : replyText(value, this.#version));
      }
      case "(":
        return new BigNumberReply(withoutLineBreaks(this.#sizedString()));
      case "=":
        return this.#verbatim();
      case "t":
        return new BooleanReply(true);
      case "f":
        return new BooleanReply(false);
      case "*":
        return this.#items(this.#uint32());
      case "~":
        return new SetReply(this.#items(this.#uint32()));
      case "%":
        return this.#map();
      default:
        return null;
    }
  }

  #error(text: Bytes): Reply {
    const isFromCall = this.#calledErrors?.has(text);
    return isFromCall ? new CalledErrorReply(oneLine(text)) : new ErrorReply(oneLine(text));
  }

  #verbatim(): Reply {
    const format = this.#take(3);
    this.#at++; // The tag of the string.
    return new VerbatimReply(format as VerbatimReply["format"], this.#sizedString());
  }

  #map(): Reply {
    const entries: [Reply, Reply][] = [];
    for (let left = this.#uint32(); left > 0; left--) entries.push([this.reply(), this.reply()]);
    return new MapReply(entries);
  }

  #items(count: number): Reply[] {
    const items: Reply[] = [];
    for (let left = count; left > 0; left--) items.push(this.reply());
    return items;
  }

  #take(length: number): Bytes {
    this.#at += length;
    return this.#bytes.slice(this.#at - length, this.#at);
  }

  #sizedString(): Bytes {
    return this.#take(this.#uint32());
  }

  #uint32(): number {
    const at = this.#at;
    this.#at += 4;
    let value = 0;
    for (let i = 3; i >= 0; i--) value = value * 256 + this.#bytes.charCodeAt(at + i);
    return value;
  }

  #double(): number {
    for (let i = 0; i < 8; i++) doubleBytes[i] = this.#bytes.charCodeAt(this.#at++);
    return double[0];
  }
}
