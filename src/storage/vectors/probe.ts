import { type Bytes, fromUint8Array, writeBytes } from "../../base/bytes.ts";
import type { PackedPage } from "../pages/page.ts";
import { codeBits, encodeCode, encodeVector, NORM_BYTES, normOf } from "./encoding.ts";
import { type Kernels, kernels } from "./kernels.ts";

/** The squared Euclidean distance, 1 minus the inner product, or 1 minus the cosine. */
export type Metric = "L2" | "IP" | "COSINE";

/** Takes the id of a vector, and its distance or a lower bound of it. */
export type Measured = (tag: number, distance: number) => void;

/** Takes the entries [from, to) of a leaf: see `PagedValue.visitLeaves`. */
export type LeafVisitor = (page: PackedPage, from: number, to: number) => void;

/** A bound allows for this many standard deviations of the estimated angle. */
const DEVIATIONS = 2;
/** A cosine distance up to this may be only an error of rounding. */
const ROUNDING_MAX = 1e-4;

/** Measures the distances from one vector to stored vectors of the same length. */
export class Probe {
  readonly #vector: Float32Array;
  readonly #encoded: Bytes;
  readonly #norm: number;
  readonly #metric: Metric;
  readonly #kernels: Kernels = kernels();
  /** Identifies the vector or code that is in the query area of the kernels. */
  static #loaded: object | undefined;

  constructor(vector: Float32Array, metric: Metric) {
    this.#vector = vector;
    this.#encoded = encodeVector(vector);
    this.#norm = normOf(vector);
    this.#metric = metric;
  }

  /** The distance of the stored vector in an entry. */
  distance(page: PackedPage, index: number): number {
    const { memory, storedAt } = this.#kernels;
    this.#load(this, this.#encoded);
    page.copyValues(index, index + 1, memory, storedAt);
    return this.#distanceAt(storedAt);
  }

  /** Returns a visitor that reports the distance of each stored vector. */
  distances(measured: Measured): LeafVisitor {
    const { memory, storedAt } = this.#kernels;
    return (page, from, to) => {
      this.#load(this, this.#encoded);
      const shift = page.copyValues(from, to, memory, storedAt);
      for (let index = from; index < to; index++) {
        measured(page.tag(index), this.#distanceAt(page.valueAt(index) + shift));
      }
    };
  }

  /**
   * Returns a visitor that reports, for a code, a distance that few vectors fall short of. It omits
   * the codes for which that exceeds `distanceMax`.
   */
  bounds(distanceMax: () => number, measured: Measured): LeafVisitor {
    const { memory, bounds, found, queryAt, storedAt } = this.#kernels;
    const query = this.#codeQuery();
    const owner = {};
    const foundAt = found.byteOffset;
    return (page, from, to) => {
      this.#load(owner, query);
      const shift = page.copyValues(from, to, memory, storedAt);
      for (let index = from; index < to; index++) {
        const blockAt = page.valueAt(index) + shift;
        const count = bounds(queryAt, blockAt, page.valueLength(index), distanceMax(), foundAt);
        const firstId = page.tag(index);
        for (let at = 0; at < 2 * count; at += 2) measured(firstId + found[at], found[at + 1]);
      }
    };
  }

  /** The `Query` of wasm/kernels.c. */
  #codeQuery(): Bytes {
    const norm = this.#norm;
    const bits = codeBits(this.#vector.length);
    const factors = {
      L2: [norm * norm, 1, 2 * norm, 0],
      IP: [1, 0, norm, 0],
      COSINE: [1, 0, 0, 1],
    };
    const head = new Float64Array([...factors[this.#metric], bits]);
    return fromUint8Array(new Uint8Array(head.buffer)) +
      encodeCode(this.#vector).slice(NORM_BYTES) +
      fromUint8Array(new Uint8Array(cosineBounds(bits).buffer));
  }

  #load(owner: object, query: Bytes): void {
    if (Probe.#loaded !== owner) writeBytes(this.#kernels.memory, query, this.#kernels.queryAt);
    Probe.#loaded = owner;
  }

  #distanceAt(at: number): number {
    const { view, dot, squaredDistance, queryAt } = this.#kernels;
    const { length } = this.#vector;
    if (this.#metric === "L2") {
      return squaredDistance(queryAt + NORM_BYTES, at + NORM_BYTES, length);
    }
    const product = dot(queryAt + NORM_BYTES, at + NORM_BYTES, length);
    const scale = this.#metric === "IP" ? 1 : this.#norm * view.getFloat32(at, true);
    const distance = Math.fround(1 - Math.fround(product / (scale || 1)));
    if (this.#metric === "IP") return distance;
    if (distance > ROUNDING_MAX) return Math.min(2, distance);
    // With squared norms that are summed as the product is, equal vectors have a distance of 0.
    const squared = (of: number) => dot(of + NORM_BYTES, of + NORM_BYTES, length);
    return Math.max(0, Math.fround(1 - product / Math.sqrt(squared(queryAt) * squared(at))) || 0);
  }
}

/** For each number of different bits, the cosine of the smallest probable angle. */
function cosineBounds(bits: number): Float32Array {
  return Float32Array.from({ length: bits + 1 }, (_, different) => {
    const share = different / bits;
    const deviation = Math.sqrt((share * (1 - share) + 1 / bits) / bits);
    return Math.cos(Math.PI * Math.max(0, share - DEVIATIONS * deviation));
  });
}
