import { type Bytes, fromUint8Array, writeBytes } from "../../base/bytes.ts";
import type { PackedPage } from "../pages/page.ts";
import { codeBits, encodeCode, encodeVector, NORM_BYTES, wideNormOf } from "./encoding.ts";
import { type Kernels, kernels } from "./kernels.ts";

/** The squared Euclidean distance, 1 minus the inner product, or 1 minus the cosine. */
export type Metric = "L2" | "IP" | "COSINE";

/** Receives the id of a vector, and its distance or a lower bound on the distance. */
export type OnDistance = (tag: number, distance: number) => void;

/** Receives the entries [from, to) of a leaf: see `PagedValue.visitLeaves`. */
export type LeafVisitor = (page: PackedPage, from: number, to: number) => void;

/** A bound allows for this many standard deviations of the estimated angle. */
const DEVIATIONS = 2;
/** A cosine distance up to this may be only a rounding error. */
const ROUNDING_MAX = 1e-4;
/**
 * If the product of two norms is in this range, the cosine neither underflows nor overflows f32.
 */
const SCALE_MIN = 1e-30;
const SCALE_MAX = 1e30;

/** Measures the distances from one vector to stored vectors of the same length. */
export class Probe {
  readonly #vector: Float32Array;
  readonly #encoded: Bytes;
  readonly #norm: number;
  readonly #metric: Metric;
  readonly #kernels: Kernels = kernels();
  /** Identifies the vector or code that is in the query area of the kernels. */
  static #queryOwner: object | undefined;

  constructor(vector: Float32Array, metric: Metric) {
    this.#vector = vector;
    this.#encoded = encodeVector(vector);
    this.#norm = wideNormOf(vector);
    this.#metric = metric;
  }

  /** The distance of the stored vector in an entry. */
  distance(page: PackedPage, index: number): number {
    const { memory, storedAt } = this.#kernels;
    this.#loadQuery(this, this.#encoded);
    page.copyValues(index, index + 1, memory, storedAt);
    return this.#distanceAt(storedAt);
  }

  /** Returns a visitor that reports the distance of each stored vector. */
  distances(onDistance: OnDistance): LeafVisitor {
    const { memory, storedAt } = this.#kernels;
    return (page, from, to) => {
      this.#loadQuery(this, this.#encoded);
      const shift = page.copyValues(from, to, memory, storedAt);
      for (let index = from; index < to; index++) {
        onDistance(page.tag(index), this.#distanceAt(page.valueAt(index) + shift));
      }
    };
  }

  /**
   * Returns a visitor that reports, for each code, a probable lower bound on its vector's distance.
   * It omits the codes whose bound exceeds `distanceMax`.
   */
  bounds(distanceMax: () => number, onDistance: OnDistance): LeafVisitor {
    const { memory, bounds, found, queryAt, storedAt } = this.#kernels;
    const query = this.#codeQuery();
    const owner = {};
    const foundAt = found.byteOffset;
    return (page, from, to) => {
      this.#loadQuery(owner, query);
      const shift = page.copyValues(from, to, memory, storedAt);
      for (let index = from; index < to; index++) {
        const blockAt = page.valueAt(index) + shift;
        const count = bounds(queryAt, blockAt, page.valueLength(index), distanceMax(), foundAt);
        const firstId = page.tag(index);
        for (let at = 0; at < 2 * count; at += 2) onDistance(firstId + found[at], found[at + 1]);
      }
    };
  }

  /** The `Query` of wasm/kernels.c. */
  #codeQuery(): Bytes {
    const norm = this.#norm;
    const bits = codeBits(this.#vector.length);
    // With the factors [a, b, c, d], a stored vector of norm n has the bound
    // a + b·n² - (c·n + d)·cosine.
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

  #loadQuery(owner: object, query: Bytes): void {
    if (Probe.#queryOwner !== owner) writeBytes(this.#kernels.memory, query, this.#kernels.queryAt);
    Probe.#queryOwner = owner;
  }

  #distanceAt(at: number): number {
    const { view, dot, squaredDistance, queryAt } = this.#kernels;
    const { length } = this.#vector;
    if (this.#metric === "L2") {
      const distance = squaredDistance(queryAt + NORM_BYTES, at + NORM_BYTES, length);
      return distance < Infinity ? distance : this.#preciseDistanceAt(at);
    }
    const product = dot(queryAt + NORM_BYTES, at + NORM_BYTES, length);
    if (this.#metric === "IP") {
      return Number.isFinite(product) ? Math.fround(1 - product) : this.#preciseDistanceAt(at);
    }
    const scale = this.#norm * view.getFloat32(at, true);
    const distance = Math.fround(1 - Math.fround(product / scale));
    const isReliable = distance > ROUNDING_MAX && scale > SCALE_MIN && scale < SCALE_MAX;
    return isReliable ? Math.min(2, distance) : this.#preciseDistanceAt(at);
  }

  /** Computes with doubles, which is slower. Equal vectors have a cosine distance of exactly 0. */
  #preciseDistanceAt(at: number): number {
    const { view } = this.#kernels;
    const vector = this.#vector;
    let product = 0;
    let squares = 0;
    let storedSquares = 0;
    let differences = 0;
    for (let index = 0; index < vector.length; index++) {
      const component = vector[index];
      const stored = view.getFloat32(at + NORM_BYTES + 4 * index, true);
      product += component * stored;
      squares += component * component;
      storedSquares += stored * stored;
      differences += (component - stored) * (component - stored);
    }
    if (this.#metric === "L2") return differences;
    if (this.#metric === "IP") return 1 - product;
    const cosine = Math.fround(product / (Math.sqrt(squares * storedSquares) || 1));
    return Math.fround(1 - cosine);
  }
}

/** For each Hamming distance between codes, the cosine of the smallest probable angle. */
function cosineBounds(bits: number): Float32Array {
  return Float32Array.from({ length: bits + 1 }, (_, differingBits) => {
    const share = differingBits / bits;
    const deviation = Math.sqrt((share * (1 - share) + 1 / bits) / bits);
    return Math.cos(Math.PI * Math.max(0, share - DEVIATIONS * deviation));
  });
}
