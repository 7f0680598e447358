/** Reads the formats in which RedisJSON stores a document in RDB files and dumps. */

import { type Bytes, toBuffer } from "../../base/bytes.ts";
import {
  COUNTED_CONTAINER_BYTES,
  COUNTED_VALUE_BYTES,
  estimateParsedBytes,
  JSON_DEPTH_MAX,
  JsonSyntaxError,
  parseJson,
} from "../../storage/json/parse.ts";
import { doubleValue, JsonObject, type JsonValue } from "../../storage/json/value.ts";
import { COMPONENT_TYPES } from "../../storage/vectors/components.ts";
import {
  readDoubleField,
  readStringField,
  readUnsignedField,
  readWideField,
} from "../rdb/module.ts";
import { BadDump, CutOff, Reader } from "../rdb/reader.ts";

/** The versions of RedisJSON's format. Balsa writes `text`, which every release since 2.0 loads. */
export const VERSION = { nodes: 0, textAndIndex: 2, text: 3, cbor: 4 } as const;

/** Reads a document. Throws BadDump. */
export function readRdb(reader: Reader, version: number): JsonValue {
  if (version === VERSION.text || version === VERSION.textAndIndex) return readText(reader);
  if (!reader.readsAllModuleForms) throw new BadDump();
  if (version === VERSION.nodes) return readNode(reader, new MemoryBudget(reader), /* depth */ 0);
  if (version !== VERSION.cbor) throw new BadDump();
  const bytes = readStringField(reader);
  const budget = new MemoryBudget(reader);
  budget.charge(bytes.length);
  try {
    return readCbor(new Reader(bytes), budget, /* depth */ 0);
  } catch (error) {
    // The field was read completely, so a truncated value means corruption, not missing input.
    throw error instanceof CutOff ? new BadDump() : error;
  }
}

function readText(reader: Reader): JsonValue {
  const text = readStringField(reader);
  reader.need(estimateParsedBytes(text));
  try {
    return parseJson(text);
  } catch (error) {
    throw error instanceof JsonSyntaxError ? new BadDump() : error;
  }
}

/** Counts the memory of a document as it grows, as `estimateParsedBytes` does for a text. */
class MemoryBudget {
  readonly #reader: Reader;
  #bytes = 0;

  constructor(reader: Reader) {
    this.#reader = reader;
  }

  /** Throws TooMuchMemory. */
  charge(bytes: number): void {
    this.#bytes += bytes;
    this.#reader.need(this.#bytes);
  }

  /** Counts an array or object that is inside `depth` others. */
  enterContainer(depth: number): void {
    if (depth >= JSON_DEPTH_MAX) throw new BadDump();
    this.charge(COUNTED_CONTAINER_BYTES);
  }
}

function finiteDouble(value: number): JsonValue {
  if (!Number.isFinite(value)) throw new BadDump();
  return doubleValue(value);
}

function narrowInteger(value: number | bigint): number | bigint {
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

/** The kinds of nodes in the format of RedisJSON 1. */
const NODE = {
  null: 1,
  string: 2,
  double: 4,
  integer: 8,
  boolean: 16,
  object: 32,
  array: 64,
  member: 128,
} as const;

/** Reads a value in the format of RedisJSON 1. It is inside `depth` arrays and objects. */
function readNode(reader: Reader, budget: MemoryBudget, depth: number): JsonValue {
  budget.charge(COUNTED_VALUE_BYTES);
  switch (readUnsignedField(reader)) {
    case NODE.null:
      return null;
    case NODE.string:
      return readStringField(reader);
    case NODE.double:
      return finiteDouble(readDoubleField(reader));
    case NODE.integer:
      return narrowInteger(BigInt.asIntN(64, BigInt(readWideField(reader))));
    case NODE.boolean:
      return readStringField(reader) === "1";
    case NODE.array: {
      budget.enterContainer(depth);
      const items: JsonValue[] = [];
      for (let left = readUnsignedField(reader); left > 0; left--) {
        items.push(readNode(reader, budget, depth + 1));
      }
      return items;
    }
    case NODE.object: {
      budget.enterContainer(depth);
      const object = new JsonObject();
      for (let left = readUnsignedField(reader); left > 0; left--) {
        if (readUnsignedField(reader) !== NODE.member) throw new BadDump();
        object.set(readStringField(reader), readNode(reader, budget, depth + 1));
      }
      return object;
    }
    default:
      throw new BadDump();
  }
}

/** The major types of CBOR (RFC 8949), which RedisJSON writes since 8.8. */
const MAJOR = { unsigned: 0, negative: 1, bytes: 2, text: 3, array: 4, map: 5, tag: 6 } as const;

/** The elements of an array of little-endian numbers. */
interface Packing {
  readonly bytes: number;
  decode(bytes: Bytes): JsonValue[];
}

function integerPacking(
  type: { BYTES_PER_ELEMENT: number; new (buffer: ArrayBuffer): ArrayLike<number | bigint> },
): Packing {
  return {
    bytes: type.BYTES_PER_ELEMENT,
    decode: (bytes) => Array.from(new type(bufferOf(bytes)), narrowInteger),
  };
}

function floatPacking(type: { bytes: number; decode(bytes: Bytes): ArrayLike<number> }): Packing {
  return { bytes: type.bytes, decode: (bytes) => Array.from(type.decode(bytes), finiteDouble) };
}

function bufferOf(bytes: Bytes): ArrayBuffer {
  return new Uint8Array(toBuffer(bytes)).buffer;
}

const FLOAT16 = floatPacking(COMPONENT_TYPES.FLOAT16);
const FLOAT32 = floatPacking(COMPONENT_TYPES.FLOAT32);
const FLOAT64 = floatPacking({ bytes: 8, decode: (bytes) => new Float64Array(bufferOf(bytes)) });

/** By tag, the typed arrays of RFC 8746, and RedisJSON's own for bfloat16. */
const TYPED_ARRAYS = new Map<number, Packing>([
  [64, integerPacking(Uint8Array)],
  [69, integerPacking(Uint16Array)],
  [70, integerPacking(Uint32Array)],
  [71, integerPacking(BigUint64Array)],
  [72, integerPacking(Int8Array)],
  [77, integerPacking(Int16Array)],
  [78, integerPacking(Int32Array)],
  [79, integerPacking(BigInt64Array)],
  [84, FLOAT16],
  [85, FLOAT32],
  [86, FLOAT64],
  [0x10000, floatPacking(COMPONENT_TYPES.BFLOAT16)],
]);

/** By their first byte, the items that have none of the types in `MAJOR`. */
const LITERALS = new Map<number, JsonValue>([[0xf4, false], [0xf5, true], [0xf6, null]]);
const BIG_ENDIAN_FLOATS = new Map([[0xf9, FLOAT16], [0xfa, FLOAT32], [0xfb, FLOAT64]]);

/** The number in the head of an item. RedisJSON writes no indefinite lengths. */
function argumentOf(reader: Reader, first: number): number | bigint {
  const size = first & 31;
  // A small number is in the first byte. 24 to 27 mean that it follows in 1, 2, 4 or 8 bytes.
  if (size < 24) return size;
  if (size < 27) return reader.bigEndian(2 ** (size - 24));
  if (size > 27) throw new BadDump();
  return reader.wide();
}

function readCborString(reader: Reader, major: number): Bytes {
  const first = reader.byte();
  if (first >> 5 !== major) throw new BadDump();
  return reader.take(Number(argumentOf(reader, first)));
}

/** Reads a value in CBOR. The upper 3 bits of its first byte are the major type. */
function readCbor(reader: Reader, budget: MemoryBudget, depth: number): JsonValue {
  budget.charge(COUNTED_VALUE_BYTES);
  const first = reader.byte();
  const literal = LITERALS.get(first);
  if (literal !== undefined) return literal;
  const float = BIG_ENDIAN_FLOATS.get(first);
  if (float !== undefined) {
    const littleEndian = [...reader.take(float.bytes)].reverse().join("");
    return float.decode(littleEndian)[0];
  }
  const argument = argumentOf(reader, first);
  switch (first >> 5) {
    case MAJOR.unsigned:
      return argument;
    case MAJOR.negative:
      if (argument >= 2n ** 63n) throw new BadDump();
      return narrowInteger(-1n - BigInt(argument));
    case MAJOR.text:
      return reader.take(Number(argument));
    case MAJOR.array: {
      budget.enterContainer(depth);
      const items: JsonValue[] = [];
      while (items.length < argument) items.push(readCbor(reader, budget, depth + 1));
      return items;
    }
    case MAJOR.map: {
      budget.enterContainer(depth);
      const object = new JsonObject();
      for (let left = Number(argument); left > 0; left--) {
        object.set(readCborString(reader, MAJOR.text), readCbor(reader, budget, depth + 1));
      }
      return object;
    }
    case MAJOR.tag: {
      budget.enterContainer(depth);
      const packing = TYPED_ARRAYS.get(Number(argument));
      const bytes = readCborString(reader, MAJOR.bytes);
      if (packing === undefined || bytes.length % packing.bytes !== 0) throw new BadDump();
      budget.charge(bytes.length / packing.bytes * COUNTED_VALUE_BYTES);
      return packing.decode(bytes);
    }
    default:
      throw new BadDump();
  }
}
