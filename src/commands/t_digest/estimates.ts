/**
 * The merging t-digest of "Computing Extremely Accurate Quantiles Using t-Digests" (Dunning and Ertl,
 * 2019). A centroid of weight 1 is an exact observation; between others, values are interpolated.
 */

import { naturalLog } from "../numbers/exact_math.ts";

export interface Centroid {
  mean: number;
  weight: number;
}

/** Centroids in ascending order, at least one. */
export interface Distribution {
  readonly centroids: readonly Centroid[];
  readonly total: number;
  readonly min: number;
  readonly max: number;
}

export function totalWeight(centroids: readonly Centroid[]): number {
  return centroids.reduce((sum, { weight }) => sum + weight, 0);
}

/**
 * Merges adjacent centroids, which must be in ascending order. A centroid at quantile q may have a
 * weight proportional to q(1 - q), so the tails keep the most detail.
 */
export function compressCentroids(sorted: readonly Centroid[], compression: number): Centroid[] {
  const total = totalWeight(sorted);
  const scale = total <= 1 ? Infinity : compression / (2 * Math.PI * total * naturalLog(total));
  const merged: Centroid[] = [];
  let weightBefore = 0;
  for (const { mean, weight } of sorted) {
    const last = merged.at(-1);
    if (last !== undefined) {
      const joinedWeight = last.weight + weight;
      const low = weightBefore / total;
      const high = (weightBefore + joinedWeight) / total;
      if (joinedWeight * scale <= Math.min(low * (1 - low), high * (1 - high))) {
        const moved = last.mean + (mean - last.mean) * weight / joinedWeight;
        last.mean = Number.isFinite(moved) ? moved : average(last.mean, last.weight, mean, weight);
        last.weight = joinedWeight;
        continue;
      }
      weightBefore += last.weight;
    }
    merged.push({ mean, weight });
  }
  return merged;
}

/** The weighted average of two ascending values. */
function average(low: number, lowWeight: number, high: number, highWeight: number): number {
  const total = lowWeight + highWeight;
  let value = (low * lowWeight + high * highWeight) / total;
  if (!Number.isFinite(value)) value = low * (lowWeight / total) + high * (highWeight / total);
  return Math.max(low, Math.min(value, high));
}

/** The value below which a fraction of the observations lie. */
export function quantile({ centroids, total, min, max }: Distribution, fraction: number): number {
  const rank = fraction * total;
  const first = centroids[0];
  const last = centroids.at(-1)!;
  if (rank < 1) return min;
  if (rank < first.weight / 2) {
    return min + (rank - 1) / (first.weight / 2 - 1) * (first.mean - min);
  }
  if (rank > total - 1) return max;
  if (last.weight > 2 && total - rank <= last.weight / 2) {
    return max - (total - rank - 1) / (last.weight / 2 - 1) * (max - last.mean);
  }
  let weightSoFar = first.weight / 2;
  for (let at = 1; at < centroids.length; at++) {
    const left = centroids[at - 1];
    const right = centroids[at];
    const span = (left.weight + right.weight) / 2;
    if (weightSoFar + span > rank) {
      // An exact observation covers half a unit of weight on each side, without interpolation.
      const fromLeft = rank - weightSoFar - (left.weight === 1 ? 0.5 : 0);
      const toRight = weightSoFar + span - rank - (right.weight === 1 ? 0.5 : 0);
      if (fromLeft < 0) return left.mean;
      return toRight <= 0 ? right.mean : average(left.mean, toRight, right.mean, fromLeft);
    }
    weightSoFar += span;
  }
  return max;
}

/** The fraction of the observations below a value, plus half of those equal to it. */
export function cumulativeFraction(distribution: Distribution, value: number): number {
  const { centroids, total, min, max } = distribution;
  const first = centroids[0];
  const last = centroids.at(-1)!;
  if (value < min) return 0;
  if (value > max) return 1;
  if (centroids.length === 1) return min === max ? 0.5 : (value - min) / (max - min);
  /** The fraction beyond a value that lies `share` of the way from min or max to its centroid. */
  const tail = (share: number, { weight }: Centroid) =>
    (share === 0 ? 0.5 : 1 + share * (weight / 2 - 1)) / total;
  if (value < first.mean) return tail((value - min) / (first.mean - min), first);
  if (value > last.mean) return 1 - tail((max - value) / (max - last.mean), last);
  let weightSoFar = 0;
  for (let at = 0; at + 1 < centroids.length; at++) {
    const left = centroids[at];
    const right = centroids[at + 1];
    if (left.mean === value) {
      let equalWeight = 0;
      for (; centroids[at]?.mean === value; at++) equalWeight += centroids[at].weight;
      return (weightSoFar + equalWeight / 2) / total;
    }
    if (value < right.mean) {
      const [leftExact, rightExact] = [left, right].map(({ weight }) => weight === 1 ? 0.5 : 0);
      const span = (left.weight + right.weight) / 2 - leftExact - rightExact;
      const inside = span * (value - left.mean) / (right.mean - left.mean);
      return (weightSoFar + left.weight / 2 + leftExact + inside) / total;
    }
    weightSoFar += left.weight;
  }
  return 1 - 0.5 / total;
}

/** The mean of the observations between two fractions. */
export function trimmedMean({ centroids, total }: Distribution, low: number, high: number): number {
  const from = Math.floor(total * low);
  const to = Math.ceil(total * high);
  let weightSoFar = 0;
  let sum = 0;
  for (const { mean, weight } of centroids) {
    sum += mean * Math.max(0, Math.min(weightSoFar + weight, to) - Math.max(weightSoFar, from));
    weightSoFar += weight;
  }
  return sum / (to - from);
}
