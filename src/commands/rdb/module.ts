/**
 * A module's value in an RDB file. It consists of the name of its type, and of fields that each
 * begin with their kind.
 */

import type { Bytes } from "../../base/bytes.ts";
import type { Uint64 } from "../../base/int64.ts";
import { BadDump, type Reader } from "./reader.ts";
import { writeDouble, writeLength, writeString } from "./writer.ts";

/** The kinds of fields. */
const MODULE_END = 0;
const MODULE_SIGNED = 1;
const MODULE_UNSIGNED = 2;
const MODULE_FLOAT = 3;
const MODULE_DOUBLE = 4;
const MODULE_STRING = 5;
const FLOAT_BYTES = 4;
export const DOUBLE_BYTES = 8;

/** Skips what a module has written. */
export function skipModuleData(reader: Reader): void {
  for (let kind = reader.length(); kind !== MODULE_END; kind = reader.length()) {
    switch (kind) {
      case MODULE_SIGNED:
      case MODULE_UNSIGNED:
        reader.wideLength();
        break;
      case MODULE_FLOAT:
        reader.skip(FLOAT_BYTES);
        break;
      case MODULE_DOUBLE:
        reader.skip(DOUBLE_BYTES);
        break;
      case MODULE_STRING:
        reader.skipString();
        break;
      default:
        throw new BadDump("a module's data have an unknown form");
    }
  }
}

const NAME_CHARACTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
const NAME_LENGTH = 9;

const VERSION_BITS = 10n;

/** The type of a module's value, and the version of its format. */
export interface ModuleFormat {
  readonly name: Bytes;
  readonly version: number;
}

/** Reads the type: 9 characters of 6 bits, and the version. */
export function readModuleFormat(reader: Reader): ModuleFormat {
  const id = BigInt(reader.wideLength());
  let rest = id >> VERSION_BITS;
  let name = "";
  for (let i = 0; i < NAME_LENGTH; i++) {
    name = NAME_CHARACTERS[Number(rest & 63n)] + name;
    rest >>= 6n;
  }
  return { name, version: Number(id & ((1n << VERSION_BITS) - 1n)) };
}

/** The number that `readModuleFormat` reads. */
export function moduleTypeId({ name, version }: ModuleFormat): bigint {
  let id = 0n;
  for (const char of name) id = (id << 6n) | BigInt(NAME_CHARACTERS.indexOf(char));
  return (id << VERSION_BITS) | BigInt(version);
}

/** Writes a value, without the byte of its RDB type. */
export function* moduleParts(format: ModuleFormat, fields: Iterable<Bytes>): Generator<Bytes> {
  yield writeLength(moduleTypeId(format));
  yield* fields;
  yield writeLength(MODULE_END);
}

function expectKind(reader: Reader, kind: number): Reader {
  if (reader.length() !== kind) throw new BadDump();
  return reader;
}

export function readStringField(reader: Reader): Bytes {
  return expectKind(reader, MODULE_STRING).string();
}

export function stringField(text: Bytes): Bytes {
  return writeLength(MODULE_STRING) + writeString(text);
}

/** What precedes the bytes of a string field that is written in parts. */
export function stringFieldHead(length: number): Bytes {
  return writeLength(MODULE_STRING) + writeLength(length);
}

/** Beyond 2^53 the result is not exact. */
export function readUnsignedField(reader: Reader): number {
  return expectKind(reader, MODULE_UNSIGNED).length();
}

export function readWideField(reader: Reader): Uint64 {
  return expectKind(reader, MODULE_UNSIGNED).wideLength();
}

export function unsignedField(value: Uint64): Bytes {
  return writeLength(MODULE_UNSIGNED) + writeLength(value);
}

export function unsignedFields(values: readonly Uint64[]): Bytes {
  return values.map(unsignedField).join("");
}

export function readDoubleField(reader: Reader): number {
  return expectKind(reader, MODULE_DOUBLE).double();
}

export function doubleField(value: number): Bytes {
  return writeLength(MODULE_DOUBLE) + writeDouble(value);
}
