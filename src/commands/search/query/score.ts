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
const KNOWN_WORDS_MAX = 10_000;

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
  readonly #highest: number;
  readonly #name: ScorerName;
  /** Whether the scorer is BM25STD or one of its variants. */
  readonly #isStandard: boolean;
  readonly #index: SearchIndex;
  readonly #documents: number;
  readonly #meanLength: number;
  /** A cache of inverse document frequencies: see `#rarity`. */
  readonly #rarities = new Map<Bytes, number>();

  constructor(index: SearchIndex, name: ScorerName = "BM25STD", highest = 0) {
    const { documents, words } = index.progress;
    this.#name = name;
    this.#isStandard = name.startsWith("BM25STD");
    this.#highest = highest;
    this.#index = index;
    this.#documents = documents;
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
        return this.#highest === 0 ? 0 : Math.min(1, sum * score / this.#highest);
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
    const over = (parts: readonly Query[]) =>
      parts.reduce((sum, part) => sum + this.#sum(candidate, part), 0);
    switch (query.kind) {
      case "and":
        return over(query.parts);
      case "phrase":
        return over(query.parts.flat());
      case "or": {
        const parts = query.parts.filter((part) => candidate.matches(part));
        if (this.#name !== "DISMAX") return over(parts);
        return parts.reduce((best, part) => Math.max(best, this.#sum(candidate, part)), 0);
      }
      case "optional":
        return candidate.matches(query.part) ? this.#sum(candidate, query.part) : 0;
      case "weighted":
        return query.weight * this.#sum(candidate, query.part);
      case "constant":
        return query.weight;
      case "word":
        return this.#ofWord(candidate, query);
      case "all":
        return this.#isStandard ? 0 : this.#ofTerm(candidate, 1, 1);
      default:
        return 0;
    }
  }

  /**
   * The score of one query word. A stem counts as an extra term, so the exact word scores higher
   * than its other inflections.
   */
  #ofWord(candidate: Candidate, query: WordQuery): number {
    const { pattern } = query;
    const isStemmed = pattern.kind === "stemmed";
    const frequencies = new Map<Bytes, number>();
    let inflected = 0;
    for (const field of query.fields) {
      for (const words of candidate.wordsFor(query, field)) {
        for (const word of words) {
          if (!candidate.isWord(query, field, word)) continue;
          const isInflected = isStemmed && word !== pattern.stem && !field.flags.includes("NOSTEM");
          if (isInflected) inflected += field.weight;
          if (isInflected && word !== pattern.term) continue;
          frequencies.set(word, (frequencies.get(word) ?? 0) + field.weight);
        }
      }
    }
    let sum = isStemmed && inflected > 0
      ? this.#ofTerm(candidate, inflected, this.#rarity(pattern.stem, /* isStem */ true))
      : 0;
    for (const [word, frequency] of frequencies) {
      const score = this.#ofTerm(candidate, frequency, this.#rarity(word, /* isStem */ false));
      sum = this.#name === "DISMAX" ? Math.max(sum, score) : sum + score;
    }
    return sum;
  }

  #ofTerm({ document }: Candidate, frequency: number, rarity: number): number {
    if (this.#isStandard) {
      const saturation = K1 * (1 - B + B * document.length / this.#meanLength);
      return rarity * frequency * (K1 + 1) / (frequency + saturation);
    }
    if (this.#name === "DISMAX") return frequency;
    if (this.#name !== "BM25") return rarity * frequency;
    // The older formula ignores the length of the document, and has K1 in single precision.
    return rarity * frequency / (frequency + Math.fround(K1) * (1 + this.#meanLength) / 2);
  }

  /** The inverse document frequency. A document counts once for each field that has the term. */
  #rarity(term: Bytes, isStem: boolean): number {
    const name = (isStem ? "+" : " ") + term;
    let rarity = this.#rarities.get(name);
    if (rarity !== undefined) return rarity;
    let count = 0;
    for (const field of this.#index.definition.fields) {
      if (field.type !== "TEXT") continue;
      count += this.#index.count(postings(isStem ? stemList(field) : termList(field), term));
    }
    count = Math.min(count, this.#documents);
    rarity = this.#isStandard
      ? Math.log(1 + (this.#documents - count + 0.5) / (count + 0.5))
      : Math.floor(Math.log2(1 + this.#documents / (count || 1)));
    if (this.#rarities.size === KNOWN_WORDS_MAX) this.#rarities.clear();
    this.#rarities.set(name, rarity);
    return rarity;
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
  let before: number[] = [];
  for (const part of partsOf(query)) {
    if (part.kind !== "word") continue;
    const positions: number[] = [];
    candidate.someWord((field, word, at) => {
      if (part.fields.includes(field) && candidate.isWord(part, field, word)) positions.push(at);
      return false;
    });
    if (positions.length === 0) continue;
    let least = before.length === 0 ? 0 : Infinity;
    for (let a = 0, b = 0; a < before.length && b < positions.length;) {
      least = Math.min(least, Math.abs(before[a] - positions[b]));
      if (before[a] < positions[b]) a++;
      else b++;
    }
    squares += least ** 2;
    before = positions;
  }
  return Math.floor(Math.sqrt(squares)) || 1;
}
