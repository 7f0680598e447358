import type { Bytes } from "../../../base/bytes.ts";
import { postings, stemList, termList } from "../index/layout.ts";
import type { SearchIndex } from "../index/search_index.ts";
import type { Candidate } from "./match.ts";
import { partsOf, type Query, type WordQuery } from "./query.ts";

/** The scoring functions of RediSearch's manual. */
export const SCORERS = [
  "BM25STD",
  "BM25STD.NORM",
  "BM25STD.TANH",
  "BM25",
  "TFIDF",
  "TFIDF.DOCNORM",
  "DISMAX",
  "DOCSCORE",
  "HAMMING",
] as const;
export type ScorerName = typeof SCORERS[number];

/** BM25's k1: how slowly the score saturates as a word occurs more often. */
const K1 = 1.2;
/** BM25's b: how strongly the length of a document lowers its score, from 0 to 1. */
const B = 0.75;
/** BM25STD.TANH divides the score by this before it applies tanh. */
const TANH_STRETCH = 4;
/** The number of cached inverse document frequencies at which the cache is cleared. */
const IDF_CACHE_MAX = 10_000;

/** Whether the matches of a query may have a score other than 0. */
export function isScored(query: Query, name: ScorerName = "BM25STD"): boolean {
  if (!name.startsWith("BM25STD")) return name !== "HAMMING";
  return [...partsOf(query)].some(({ kind }) => kind === "word" || kind === "constant");
}

/**
 * Scores documents, by default with Okapi BM25 (Robertson and Zaragoza, 2009). Each occurrence of a
 * word is weighted by its field's weight.
 */
export class Scorer {
  /** For BM25STD.NORM: the highest BM25STD score among the matches. */
  readonly #highestScore: number;
  readonly #name: ScorerName;
  /** Whether the scorer is BM25STD or one of its variants. */
  readonly #isStandard: boolean;
  readonly #index: SearchIndex;
  readonly #documentCount: number;
  readonly #meanLength: number;
  /** A cache of inverse document frequencies: see `#idf`. */
  readonly #idfCache = new Map<Bytes, number>();

  constructor(index: SearchIndex, name: ScorerName = "BM25STD", highestScore = 0) {
    const { documents, words } = index.progress;
    this.#name = name;
    this.#isStandard = name.startsWith("BM25STD");
    this.#highestScore = highestScore;
    this.#index = index;
    this.#documentCount = documents;
    this.#meanLength = words / documents || 1;
  }

  /** The score of a match. */
  score(candidate: Candidate, query: Query): number {
    const { score, length } = candidate.document;
    if (this.#name === "DOCSCORE") return score;
    // HAMMING compares payloads, and gives 0 to a document without one.
    if (this.#name === "HAMMING") return 0;
    const sum = this.#sum(candidate, query);
    switch (this.#name) {
      case "BM25STD":
        return sum * score;
      case "BM25STD.NORM":
        return this.#highestScore === 0 ? 0 : Math.min(1, sum * score / this.#highestScore);
      case "BM25STD.TANH":
        return Math.tanh(sum * score / TANH_STRETCH);
      case "DISMAX":
        return sum;
      case "BM25":
        return sum * score / spreadOf(candidate, query);
      default: {
        const norm = this.#name === "TFIDF" ? highestFrequency(candidate) : length;
        return norm === 0 ? 0 : sum * score / norm / spreadOf(candidate, query);
      }
    }
  }

  /** The sum over the words of the parts that the document matches. */
  #sum(candidate: Candidate, query: Query): number {
    const sumOver = (parts: readonly Query[]) =>
      parts.reduce((sum, part) => sum + this.#sum(candidate, part), 0);
    switch (query.kind) {
      case "and":
        return sumOver(query.parts);
      case "phrase":
        return sumOver(query.parts.flat());
      case "or": {
        const parts = query.parts.filter((part) => candidate.matches(part));
        if (this.#name !== "DISMAX") return sumOver(parts);
        return parts.reduce((best, part) => Math.max(best, this.#sum(candidate, part)), 0);
      }
      case "optional":
        return candidate.matches(query.part) ? this.#sum(candidate, query.part) : 0;
      case "weighted":
        return query.weight * this.#sum(candidate, query.part);
      case "constant":
        return query.weight;
      case "word":
        return this.#scoreWord(candidate, query);
      case "all":
        return this.#isStandard ? 0 : this.#scoreTerm(candidate, /* frequency */ 1, /* idf */ 1);
      default:
        return 0;
    }
  }

  /**
   * The score of one query word. A stem counts as an extra term, so the exact word scores higher
   * than its other inflections.
   */
  #scoreWord(candidate: Candidate, query: WordQuery): number {
    const { pattern } = query;
    const isStemmed = pattern.kind === "stemmed";
    const frequencies = new Map<Bytes, number>();
    let inflectedFrequency = 0;
    for (const field of query.fields) {
      for (const words of candidate.wordsFor(query, field)) {
        for (const word of words) {
          if (!candidate.matchesWord(query, field, word)) continue;
          const isInflected = isStemmed && word !== pattern.stem && !field.flags.includes("NOSTEM");
          if (isInflected) inflectedFrequency += field.weight;
          if (isInflected && word !== pattern.term) continue;
          frequencies.set(word, (frequencies.get(word) ?? 0) + field.weight);
        }
      }
    }
    let sum = isStemmed && inflectedFrequency > 0
      ? this.#scoreTerm(candidate, inflectedFrequency, this.#idf(pattern.stem, /* isStem */ true))
      : 0;
    for (const [word, frequency] of frequencies) {
      const score = this.#scoreTerm(candidate, frequency, this.#idf(word, /* isStem */ false));
      sum = this.#name === "DISMAX" ? Math.max(sum, score) : sum + score;
    }
    return sum;
  }

  #scoreTerm({ document }: Candidate, frequency: number, idf: number): number {
    if (this.#isStandard) {
      const saturation = K1 * (1 - B + B * document.length / this.#meanLength);
      return idf * frequency * (K1 + 1) / (frequency + saturation);
    }
    if (this.#name === "DISMAX") return frequency;
    if (this.#name !== "BM25") return idf * frequency;
    // The older formula ignores the length of the document, and has K1 in single precision.
    return idf * frequency / (frequency + Math.fround(K1) * (1 + this.#meanLength) / 2);
  }

  /** The inverse document frequency. A document counts once for each field that has the term. */
  #idf(term: Bytes, isStem: boolean): number {
    const cacheKey = (isStem ? "+" : " ") + term;
    let idf = this.#idfCache.get(cacheKey);
    if (idf !== undefined) return idf;
    let count = 0;
    for (const field of this.#index.definition.fields) {
      if (field.type !== "TEXT") continue;
      count += this.#index.count(postings(isStem ? stemList(field) : termList(field), term));
    }
    count = Math.min(count, this.#documentCount);
    idf = this.#isStandard
      ? Math.log(1 + (this.#documentCount - count + 0.5) / (count + 0.5))
      : Math.floor(Math.log2(1 + this.#documentCount / (count || 1)));
    if (this.#idfCache.size === IDF_CACHE_MAX) this.#idfCache.clear();
    this.#idfCache.set(cacheKey, idf);
    return idf;
  }
}

/** The weighted frequency of a document's most frequent word. */
function highestFrequency(candidate: Candidate): number {
  const frequencies = new Map<Bytes, number>();
  let highest = 0;
  candidate.someWord((field, word) => {
    const frequency = (frequencies.get(word) ?? 0) + field.weight;
    frequencies.set(word, frequency);
    highest = Math.max(highest, frequency);
    return false;
  });
  return highest;
}

/** The square root of the sum of the squared minimum distances between consecutive query words. */
function spreadOf(candidate: Candidate, query: Query): number {
  let squares = 0;
  let previousPositions: number[] = [];
  for (const part of partsOf(query)) {
    if (part.kind !== "word") continue;
    const positions: number[] = [];
    candidate.someWord((field, word, at) => {
      const isMatch = part.fields.includes(field) && candidate.matchesWord(part, field, word);
      if (isMatch) positions.push(at);
      return false;
    });
    if (positions.length === 0) continue;
    let minDistance = previousPositions.length === 0 ? 0 : Infinity;
    for (let a = 0, b = 0; a < previousPositions.length && b < positions.length;) {
      minDistance = Math.min(minDistance, Math.abs(previousPositions[a] - positions[b]));
      if (previousPositions[a] < positions[b]) a++;
      else b++;
    }
    squares += minDistance ** 2;
    previousPositions = positions;
  }
  return Math.floor(Math.sqrt(squares)) || 1;
}
