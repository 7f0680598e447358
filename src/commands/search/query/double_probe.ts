import { type Bytes, toBuffer } from "../../../base/bytes.ts";
import { type JsonValue, numberOf } from "../../../storage/json/value.ts";
import type { Metric } from "../../../storage/vectors/probe.ts";

/** A generous bound on the relative error of a distance that is computed in single precision. */
const ERROR_MAX = 1e-5;

/**
 * The query vector for a FLOAT64 field. An index stores single precision, which only selects the
 * candidates. Their distances are computed from the values of their keys.
 */
export class DoubleProbe {
  readonly #vector: Float64Array;
  readonly #squares: number;
  readonly #metric: Metric;

  constructor(blob: Bytes, metric: Metric) {
    this.#vector = componentsOf(blob);
    this.#squares = this.#vector.reduce((sum, component) => sum + component * component, 0);
    this.#metric = metric;
  }

  /** The distance of an indexed vector: the bytes of a hash's field, or a JSON array. */
  distance(value: JsonValue): number {
    const stored = componentsOf(value);
    let product = 0;
    let storedSquares = 0;
    let differences = 0;
    for (let at = 0; at < stored.length; at++) {
      product += this.#vector[at] * stored[at];
      storedSquares += stored[at] * stored[at];
      differences += (this.#vector[at] - stored[at]) ** 2;
    }
    if (this.#metric === "L2") return differences;
    if (this.#metric === "IP") return 1 - product;
    const cosine = product / (Math.sqrt(this.#squares * storedSquares) || 1);
    return Math.min(2, Math.max(0, 1 - cosine));
  }

  /** The largest distance in single precision of a vector whose exact one is at most `distance`. */
  withMargin(distance: number): number {
    if (this.#metric === "COSINE") return distance + ERROR_MAX;
    if (this.#metric === "IP") {
      return distance + ERROR_MAX * (1 + Math.abs(distance) + this.#squares);
    }
    return (Math.sqrt(distance) * (1 + ERROR_MAX) + Math.sqrt(this.#squares) * ERROR_MAX) ** 2;
  }
}

function componentsOf(value: JsonValue): Float64Array {
  if (Array.isArray(value)) return Float64Array.from(value, (item) => Number(numberOf(item)));
  return new Float64Array(new Uint8Array(toBuffer(value as Bytes)).buffer);
}
