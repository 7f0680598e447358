import { Buffer } from "node:buffer";
import { ByteWriter } from "../../base/byte_writer.ts";
import { isAscii, sliceBytes } from "../../base/bytes.ts";
import type { SqlValue } from "./types.ts";

/**
 * Serialized statements for another thread. Transferring a buffer costs nothing, while sending an
 * array of the same values takes 0.6 µs per row.
 */
export interface Recording {
  /** For each statement `number u32, count u8`, and for each parameter a tag and its value. */
  readonly data: ArrayBuffer;
  /** The non-ASCII strings, in order. They are not in `data`. */
  readonly strings: readonly string[];
}

/** The tags of the parameter types in a recording. */
const NULL = 0;
const NUMBER = 1;
const BIGINT = 2;
const TEXT = 3;
const BLOB = 4;
/** The value is the next one of `strings`. */
const NON_ASCII_TEXT = 5;

/** The buffer size that is kept for the next recording. Only touched pages take memory. */
const KEPT_BYTES = 256 * 1024;

/** Makes recordings, one after the other. */
export class RecordingWriter {
  readonly #out = new ByteWriter(KEPT_BYTES);
  #strings: string[] = [];

  statement(number: number, params: readonly SqlValue[]): void {
    this.#out.uint32(number);
    this.#out.uint8(params.length);
    for (let i = 0; i < params.length; i++) this.#writeValue(params[i]);
  }

  /** Returns what was recorded since the last call. */
  take(): Recording {
    const { buffer } = new Uint8Array(this.#out.written);
    const recording = { data: buffer, strings: this.#strings };
    this.#out.clear();
    this.#strings = [];
    return recording;
  }

  #writeValue(value: SqlValue): void {
    const out = this.#out;
    if (typeof value === "number") {
      out.uint8(NUMBER);
      out.double(value);
    } else if (value === null) {
      out.uint8(NULL);
    } else if (typeof value === "string") {
      if (!isAscii(value)) return this.#writeNonAscii(value);
      out.uint8(TEXT);
      out.lengthPrefixed(value);
    } else if (typeof value === "bigint") {
      out.uint8(BIGINT);
      out.lengthPrefixed(String(value));
    } else {
      out.uint8(BLOB);
      out.uint32(value.length);
      out.array(value);
    }
  }

  #writeNonAscii(string: string): void {
    this.#out.uint8(NON_ASCII_TEXT);
    this.#strings.push(string);
  }
}

/** Reads a recording. Call `statement` and `params` alternately until `isAtEnd`. */
export class RecordingReader {
  readonly #buffer: Buffer;
  readonly #view: DataView;
  readonly #strings: readonly string[];
  #at = 0;
  #stringAt = 0;

  constructor({ data, strings }: Recording) {
    this.#buffer = Buffer.from(data);
    this.#view = new DataView(data);
    this.#strings = strings;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#buffer.length;
  }

  /** The number of the next statement. */
  statement(): number {
    return this.#view.getUint32(this.#advance(4));
  }

  params(): SqlValue[] {
    const params: SqlValue[] = [];
    const count = this.#buffer[this.#advance(1)];
    for (let i = 0; i < count; i++) params.push(this.#readValue());
    return params;
  }

  #readValue(): SqlValue {
    const tag = this.#buffer[this.#advance(1)];
    if (tag === NULL) return null;
    if (tag === NUMBER) return this.#view.getFloat64(this.#advance(8));
    if (tag === NON_ASCII_TEXT) return this.#strings[this.#stringAt++];
    const start = this.#advance(this.#view.getUint32(this.#advance(4)));
    if (tag === BLOB) return this.#buffer.subarray(start, this.#at);
    const text = sliceBytes(this.#buffer, start, this.#at);
    return tag === BIGINT ? BigInt(text) : text;
  }

  /** Passes over bytes. Returns where they begin. */
  #advance(count: number): number {
    const at = this.#at;
    this.#at += count;
    return at;
  }
}
