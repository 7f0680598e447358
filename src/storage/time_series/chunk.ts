/**
 * A chunk is a sequence of samples. Each begins with the varint `change * 2 + hasStep`:
 *
 * - If `hasStep` is 1, the delta-of-delta of the timestamp follows.
 * - A `change` above 0 is 1 plus the zigzag code of the difference from the previous value, in
 *   units of the last decimal place. So a regular sample that changes by up to 31 units takes one
 *   byte.
 * - If `change` is 0, a byte follows. A byte below RAW is the new number of decimal places, and the
 *   value follows in those units. Otherwise the byte is RAW + n, and the first n bytes of a
 *   big-endian f64 follow. The omitted bytes are zero.
 */

import type { Bytes } from "../../base/bytes.ts";

/** Samples in ascending order of time. */
export interface Samples {
  readonly times: number[];
  readonly values: number[];
}

/** The last sample of a chunk, from which the next one is encoded. */
export interface ChunkEnd {
  time: number;
  value: number;
  /** The interval before the sample. */
  step: number;
  /** The number of decimal places, or NO_SCALE. */
  scale: number;
  /** The value in units of the last decimal place. */
  units: number;
}

/** The `change` of a value that follows in full, and of one that equals the previous value. */
const FULL_VALUE = 0;
const UNCHANGED = 1;
/** The `scale` after a value that was stored as an f64, because no decimal form is exact. */
const NO_SCALE = -1;
/** Marks a value that is stored as an f64: see the format above. */
const RAW = 16;
const POWERS = [1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12];
/** Keeps the first varint of a sample below 2^53. */
const UNITS_MAX = 2 ** 49;
const DOUBLE = new DataView(new ArrayBuffer(8));

/** Prepares `end` for the first sample of a chunk, which is at `time`. */
export function beginChunk(end: ChunkEnd, time: number): void {
  end.time = time;
  end.value = 0;
  end.step = 0;
  end.scale = 0;
  end.units = 0;
}

/** Returns the bytes of the next sample, and moves `end` to it. */
export function encodeSample(end: ChunkEnd, time: number, value: number): Bytes {
  const step = time - end.time;
  const hasStep = step === end.step ? 0 : 1;
  const stepBytes = hasStep === 0 ? "" : signedVarint(step - end.step);
  const isSame = Object.is(value, end.value);
  end.time = time;
  end.step = step;
  end.value = value;
  if (isSame) return firstVarint(UNCHANGED, hasStep) + stepBytes;
  const units = end.scale === NO_SCALE ? undefined : unitsOf(value, end.scale);
  if (units === undefined) {
    return firstVarint(FULL_VALUE, hasStep) + stepBytes + encodeFullValue(end, value);
  }
  const difference = units - end.units;
  end.units = units;
  const change = difference < 0 ? -2 * difference : 2 * difference + 1;
  return firstVarint(change, hasStep) + stepBytes;
}

function firstVarint(change: number, hasStep: 0 | 1): Bytes {
  return varint(change * 2 + hasStep);
}

/** Encodes a value in full: as a decimal number if that is exact, and otherwise as an f64. */
function encodeFullValue(end: ChunkEnd, value: number): Bytes {
  for (let scale = 0; scale < POWERS.length; scale++) {
    const units = unitsOf(value, scale);
    if (units === undefined) continue;
    end.scale = scale;
    end.units = units;
    return String.fromCharCode(scale) + signedVarint(units);
  }
  end.scale = NO_SCALE;
  end.units = 0;
  setDouble(DOUBLE, 0, value);
  let length = 8;
  while (DOUBLE.getUint8(length - 1) === 0) length--;
  let bytes = String.fromCharCode(RAW + length);
  for (let at = 0; at < length; at++) bytes += String.fromCharCode(DOUBLE.getUint8(at));
  return bytes;
}

/** Writes a big-endian f64. NaN is written as fixed bits, because processors differ in them. */
export function setDouble(view: DataView, at: number, value: number): void {
  if (Number.isNaN(value)) view.setBigUint64(at, 0x7ff8n << 48n);
  else view.setFloat64(at, value);
}

/** Undefined unless the value has at most `scale` decimal places. */
function unitsOf(value: number, scale: number): number | undefined {
  // The addition turns -0 into 0.
  const units = Math.round(value * POWERS[scale]) + 0;
  return Math.abs(units) < UNITS_MAX && Object.is(units / POWERS[scale], value) ? units : undefined;
}

function varint(value: number): Bytes {
  let bytes = "";
  for (; value >= 128; value = Math.floor(value / 128)) {
    bytes += String.fromCharCode(128 + value % 128);
  }
  return bytes + String.fromCharCode(value);
}

/** The first byte has the sign and six bits, so that all safe integers stay exact. */
function signedVarint(value: number): Bytes {
  const magnitude = Math.abs(value);
  const first = (magnitude % 64) * 2 + (value < 0 ? 1 : 0);
  if (magnitude < 64) return String.fromCharCode(first);
  return String.fromCharCode(128 + first) + varint(Math.floor(magnitude / 64));
}

/** Reads the chunk whose first sample is at `start`. */
export function decodeChunk(start: number, bytes: Bytes): Samples {
  const times: number[] = [];
  const values: number[] = [];
  const reader = new ChunkReader(bytes);
  let time = start;
  let value = 0;
  let step = 0;
  let power = 1;
  let units = 0;
  while (reader.at < bytes.length) {
    const head = reader.varint();
    const change = Math.floor(head / 2);
    const hasStep = head !== change * 2;
    if (hasStep) step += reader.signed();
    time += step;
    if (change > UNCHANGED) {
      const half = Math.floor(change / 2);
      units += change === half * 2 ? -half : half;
      value = units / power;
    } else if (change === FULL_VALUE) {
      const form = bytes.charCodeAt(reader.at++);
      if (form >= RAW) value = reader.double(form - RAW);
      else {
        units = reader.signed();
        power = POWERS[form];
        value = units / power;
      }
    }
    times.push(time);
    values.push(value);
  }
  return { times, values };
}

class ChunkReader {
  at = 0;
  readonly #bytes: Bytes;

  constructor(bytes: Bytes) {
    this.#bytes = bytes;
  }

  varint(): number {
    let byte = this.#bytes.charCodeAt(this.at++);
    let value = byte & 127;
    for (let factor = 128; byte >= 128; factor *= 128) {
      byte = this.#bytes.charCodeAt(this.at++);
      value += (byte & 127) * factor;
    }
    return value;
  }

  signed(): number {
    const first = this.#bytes.charCodeAt(this.at++);
    const magnitude = ((first & 127) >> 1) + (first < 128 ? 0 : this.varint() * 64);
    return first & 1 ? -magnitude : magnitude;
  }

  double(length: number): number {
    DOUBLE.setFloat64(0, 0);
    for (let at = 0; at < length; at++) DOUBLE.setUint8(at, this.#bytes.charCodeAt(this.at++));
    return DOUBLE.getFloat64(0);
  }
}
