import { type Bytes, fromUint8Array, toBuffer } from "../../base/bytes.ts";
import { floatsOf, normOf } from "../../storage/vectors/encoding.ts";
import type { SetVector, VectorSetHeader } from "../../storage/vectors/vector_set.ts";

/** The options of VADD, by the number of each quantization. */
export const QUANTIZATION_OPTIONS: readonly string[] = ["NOQUANT", "Q8", "BIN"];
/** The names in replies, by the number of each quantization. */
export const QUANTIZATION_NAMES: readonly string[] = ["f32", "int8", "bin"];
export const Q8 = 1;
export const BIN = 2;

const { fround } = Math;
const Q8_MAX = 127;

/**
 * Returns a vector with the precision that Redis would store. The result is split into its length
 * (`norm`) and a unit vector (`direction`). For Q8, `range` is the largest absolute component of
 * the direction, which is divided into 127 steps.
 */
export function quantize(vector: Float32Array, quantization: number): SetVector {
  const norm = normOf(vector);
  const unit = vector.map((each) => each / (norm || 1));
  if (quantization === BIN) {
    return { direction: unit.map((each) => each > 0 ? 1 : -1), norm, range: 0 };
  }
  if (quantization !== Q8) return { direction: unit, norm, range: 0 };
  const range = unit.reduce((max, each) => Math.max(max, Math.abs(each)), 0);
  return { direction: fromSteps(stepsOf(unit, range), range), norm, range };
}

function stepsOf(direction: Float32Array, range: number): Int8Array {
  const scale = fround(Q8_MAX / (range || 1));
  return Int8Array.from(
    direction,
    (each) => Math.sign(each) * Math.round(Math.abs(fround(each * scale))),
  );
}

function fromSteps(steps: Int8Array, range: number): Float32Array {
  return Float32Array.from(steps, (step) => fround(step * range) / Q8_MAX);
}

/** The vector that VEMB returns. */
export function dequantize({ direction, norm }: SetVector, quantization: number): Float32Array {
  return quantization === BIN ? direction : direction.map((each) => each * norm);
}

/** The size of a direction in Redis's form. */
export function rawBytes({ dimensions, quantization }: VectorSetHeader): number {
  return quantization === BIN
    ? 8 * Math.ceil(dimensions / 64)
    : dimensions * (quantization === Q8 ? 1 : 4);
}

/** A direction in Redis's form, for VEMB RAW and dumps. */
export function toRaw({ direction, range }: SetVector, header: VectorSetHeader): Bytes {
  const { quantization } = header;
  if (quantization !== BIN) {
    const { buffer } = quantization === Q8 ? stepsOf(direction, range) : direction;
    return fromUint8Array(new Uint8Array(buffer));
  }
  const bits = new Uint8Array(rawBytes(header));
  direction.forEach((each, at) => bits[at >> 3] |= Number(each > 0) << at % 8);
  return fromUint8Array(bits);
}

/** The inverse of `toRaw`. `raw` must have the size of `rawBytes`. */
export function fromRaw(raw: Bytes, range: number, header: VectorSetHeader): Float32Array {
  if (header.quantization === Q8) return fromSteps(Int8Array.from(toBuffer(raw)), range);
  if (header.quantization !== BIN) return floatsOf(raw);
  const length = header.dimensions;
  return Float32Array.from({ length }, (_, at) => raw.charCodeAt(at >> 3) >> at % 8 & 1 ? 1 : -1);
}

/** The projection of REDUCE: the first rows of a Hadamard matrix, as in Redis 8.8. */
export function projectionEntry(row: number, column: number, inputDimensions: number): number {
  let parity = row & column;
  for (let shift = 16; shift > 0; shift >>= 1) parity ^= parity >> shift;
  return (parity & 1 ? -1 : 1) * fround(1 / fround(Math.sqrt(inputDimensions)));
}

/** Applies the projection of a set, if it has one. */
export function applyProjection(vector: Float32Array, header: VectorSetHeader): Float32Array {
  const { dimensions: length, inputDimensions } = header;
  if (inputDimensions === 0) return vector;
  return Float32Array.from({ length }, (_, row) => {
    let sum = 0;
    for (let at = 0; at < vector.length; at++) {
      sum = fround(sum + fround(vector[at] * projectionEntry(row, at, inputDimensions)));
    }
    return sum;
  });
}
