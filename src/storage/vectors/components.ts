import { type Bytes, toBuffer } from "../../base/bytes.ts";
import { floatsOf } from "./encoding.ts";

/** A type in which clients send vector components. All types are stored and compared as f32. */
interface ComponentType {
  readonly bytes: number;
  /** The components in little-endian bytes. */
  decode(bytes: Bytes): Float32Array;
  /** Rounds to the nearest value of the type. Not finite if the value is out of range. */
  round(value: number): number;
}

function decoder(size: number, read: (view: DataView, at: number) => number) {
  return (bytes: Bytes): Float32Array => {
    const view = new DataView(new Uint8Array(toBuffer(bytes)).buffer);
    const vector = new Float32Array(bytes.length / size);
    for (let at = 0; at < vector.length; at++) vector[at] = read(view, at * size);
    return vector;
  };
}

function integerType(min: number, max: number): ComponentType {
  return {
    bytes: 1,
    decode: decoder(1, (view, at) => min < 0 ? view.getInt8(at) : view.getUint8(at)),
    round: (value) => Number.isInteger(value) && value >= min && value <= max ? value : NaN,
  };
}

/** A binary floating-point format of 16 bits, by the rules of IEEE 754. */
function halfFloatType(fractionBits: number): ComponentType {
  const exponentMax = 2 ** (15 - fractionBits) - 1;
  const bias = exponentMax >> 1;
  const implicitBit = 1 << fractionBits;
  return {
    bytes: 2,
    decode: decoder(2, (view, at) => {
      const bits = view.getUint16(at, true);
      const exponent = bits >> fractionBits & exponentMax;
      if (exponent === exponentMax) return NaN;
      const significand = bits % implicitBit + (exponent === 0 ? 0 : implicitBit);
      const unit = 2 ** (Math.max(1, exponent) - bias - fractionBits);
      return (bits < 0x8000 ? significand : -significand) * unit;
    }),
    round(value) {
      const magnitude = Math.abs(value);
      const unit = 2 ** (Math.max(1 - bias, Math.floor(Math.log2(magnitude))) - fractionBits);
      const units = Math.round(magnitude / unit);
      // A tie is rounded to even.
      const rounded = (units - magnitude / unit === 0.5 ? units - units % 2 : units) * unit;
      return rounded < 2 ** (bias + 1) ? Math.sign(value) * rounded : NaN;
    },
  };
}

export const COMPONENT_TYPES = {
  FLOAT32: { bytes: 4, decode: floatsOf, round: Math.fround },
  FLOAT64: {
    bytes: 8,
    decode: decoder(8, (view, at) => view.getFloat64(at, true)),
    round: Math.fround,
  },
  FLOAT16: halfFloatType(10),
  BFLOAT16: halfFloatType(7),
  INT8: integerType(-128, 127),
  UINT8: integerType(0, 255),
} satisfies Record<string, ComponentType>;

export type ComponentName = keyof typeof COMPONENT_TYPES;
