import { type Bytes, writeBytes } from "../../base/bytes.ts";
import type { PackedPage } from "../pages/page.ts";
import { codeBits, encodeCode, encodeVector, NORM_BYTES, normOf } from "./encoding.ts";
import { type Kernels, kernels } from "./kernels.ts";

/** The squared Euclidean distance, 1 minus the inner product, or 1 minus the cosine. */
export type Metric = "L2" | "IP" | "COSINE";

/** Takes the tag of an entry, and its distance or a lower bound of it. */
export type Measured = (tag: number, distance: number) => void;

/** Takes the entries [from, to) of a leaf: see `PagedValue.visitLeaves`. */
export type LeafVisitor = (page: PackedPage, from: number, to: number) => void;

/** A bound allows for this many standard deviations of the estimated angle. */
const DEVIATIONS = 2;

/** Measures the distances from one vector to stored vectors of the same length. */
export class Probe {
  readonly #vector: Float32Array;
  readonly #encoded: Bytes;
  readonly #norm: number;
  readonly #metric: Metric;
  readonly #kernels: Kernels = kernels();
  /** The probe whose vector is in the memory of the kernels. */
  static #loaded: Probe | undefined;

  constructor(vector: Float32Array, metric: Metric) {
    this.#vector = vector;
    this.#encoded = encodeVector(vector);
    this.#norm = normOf(vector);
    this.#metric = metric;
  }

  /** Returns a visitor that reports the distance of each stored vector. */
  distances(measured: Measured): LeafVisitor {
    const { memory, queryAt, storedAt } = this.#kernels;
    return (page, from, to) => {
      if (Probe.#loaded !== this) writeBytes(memory, this.#encoded, queryAt);
      Probe.#loaded = this;
      const shift = page.copyValues(from, to, memory, storedAt);
      for (let index = from; index < to; index++) {
        measured(page.tag(index), this.#distanceAt(page.valueAt(index) + shift));
      }
    };
  }

  /** Returns a visitor that reports, for each code, a distance that few vectors fall short of. */
  bounds(measured: Measured): LeafVisitor {
    const { memory, view, hamming, queryAt, storedAt } = this.#kernels;
    const code = encodeCode(this.#vector);
    const cosines = cosineBounds(codeBits(this.#vector.length));
    return (page, from, to) => {
      Probe.#loaded = undefined;
      writeBytes(memory, code, queryAt);
      const shift = page.copyValues(from, to, memory, storedAt);
      for (let index = from; index < to; index++) {
        const at = page.valueAt(index) + shift;
        const different = hamming(queryAt + NORM_BYTES, at + NORM_BYTES, code.length - NORM_BYTES);
        measured(page.tag(index), this.#distanceOf(cosines[different], view.getFloat32(at, true)));
      }
    };
  }

  #distanceAt(at: number): number {
    const { view, dot, squaredDistance, queryAt } = this.#kernels;
    const { length } = this.#vector;
    if (this.#metric === "L2") {
      return squaredDistance(queryAt + NORM_BYTES, at + NORM_BYTES, length);
    }
    const product = dot(queryAt + NORM_BYTES, at + NORM_BYTES, length);
    const scale = this.#metric === "IP" ? 1 : this.#norm * view.getFloat32(at, true);
    return Math.fround(1 - Math.fround(product / (scale || 1)));
  }

  /** The distance of a vector with this norm, at an angle with this cosine. */
  #distanceOf(cosine: number, norm: number): number {
    const own = this.#norm;
    if (this.#metric === "L2") return own * own + norm * norm - 2 * own * norm * cosine;
    return 1 - (this.#metric === "IP" ? own * norm * cosine : cosine);
  }
}

/** For each number of different bits, the cosine of the smallest probable angle. */
function cosineBounds(bits: number): Float64Array {
  return Float64Array.from({ length: bits + 1 }, (_, different) => {
    const share = different / bits;
    const deviation = Math.sqrt((share * (1 - share) + 1 / bits) / bits);
    return Math.cos(Math.PI * Math.max(0, share - DEVIATIONS * deviation));
  });
}
