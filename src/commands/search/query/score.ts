import type { Bytes } from "../../../base/bytes.ts";
import { frequencyOf } from "../index/document.ts";
import { stemList, termList } from "../index/layout.ts";
import { type Field, isSearchedText, type TagField, type TextField } from "../index/schema.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { documentsWith } from "./document_frequency.ts";
import type { Candidate } from "./match.ts";
import { selectsTerm } from "./patterns.ts";
import { partsOf, type Query, type TermPattern, type WordQuery } from "./query.ts";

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

/** How the matches of a query are scored. */
export interface Scoring {
  readonly name: ScorerName;
  /** The kinds of conditions that only filter. */
  readonly unscored?: readonly Query["kind"][];
  /**
   * Turns off two rules of RediSearch: a word also counts in fields that the query does not name,
   * and of the words that a prefix or another pattern selects, only the first counts.
   */
  readonly isPlain?: boolean;
}

export const WORDS_ONLY: Scoring = { name: "BM25STD", unscored: ["tag", "all"], isPlain: true };

/**
 * BM25's k1: how slowly the score saturates as a word occurs more often. RediSearch has it in
 * single precision.
 */
const K1 = Math.fround(1.2);
/** BM25's b: how strongly the length of a document lowers its score, from 0 to 1. */
const B = 0.75;
/** BM25STD.TANH divides the score by this before it applies tanh. */
const TANH_STRETCH = 4;
/** The number of cached inverse document frequencies at which the cache is cleared. */
const IDF_CACHE_MAX = 10_000;
/** A word counts for its stem with this share of its field's weight. */
const STEM_SHARE = 0.2;

/** Whether the matches of a query may have a score other than 0 with WORDS_ONLY. */
export function hasScoredWords(query: Query): boolean {
  return partsOf(query).some(({ kind }) => kind === "word" || kind === "constant");
}

/**
 * Whether scores tell the matches of a query apart by more than their length. If not, a search may
 * leave them unordered, which takes logarithmic time for `*` or a single tag.
 */
export function isRanking({ definition }: SearchIndex, query: Query, name: ScorerName): boolean {
  if (!name.startsWith("BM25STD")) return name !== "HAMMING";
  if (definition.scoreField !== undefined || hasScoredWords(query)) return true;
  // Without any text, RediSearch's BM25STD divides by a mean length of 0, and ranks no union.
  const ranksUnions = definition.fields.some(isSearchedText);
  return partsOf(query).some((part) =>
    (part.kind === "optional" || (part.kind === "or" && ranksUnions)) &&
    partsOf(part).some(({ kind }) => kind === "tag")
  );
}

/**
 * Scores documents, by default with Okapi BM25 (Robertson and Zaragoza, 2009). Each occurrence of a
 * word is weighted by its field's weight.
 */
export class Scorer {
  /** For BM25STD.NORM: the highest BM25STD score among the matches, once it is known. */
  readonly #highestScore: number | undefined;
  readonly #name: ScorerName;
  readonly #unscored: readonly Query["kind"][];
  readonly #isPlain: boolean;
  /** Whether the scorer is BM25STD or one of its variants. */
  readonly #isStandard: boolean;
  readonly #index: SearchIndex;
  readonly #textFields: readonly TextField[];
  readonly #documentCount: number;
  readonly #meanLength: number;
  /** A cache of inverse document frequencies: see `#idf`. */
  readonly #idfCache = new Map<Bytes, number>();

  constructor(index: SearchIndex, scoring: Scoring, highestScore?: number) {
    const { name, unscored = [], isPlain = false } = scoring;
    const { documents, words } = index.progress;
    this.#name = name;
    this.#unscored = unscored;
    this.#isPlain = isPlain;
    this.#isStandard = name.startsWith("BM25STD");
    this.#highestScore = highestScore;
    this.#index = index;
    this.#textFields = index.definition.fields.filter(isSearchedText);
    this.#documentCount = documents;
    this.#meanLength = words / documents || 1;
  }

  /** The score of a match. */
  score(candidate: Candidate, query: Query): number {
    const { length } = candidate.document;
    const score = candidate.document.score;
    if (this.#name === "DOCSCORE") return score;
    // HAMMING compares payloads, and gives 0 to a document without one.
    if (this.#name === "HAMMING") return 0;
    const sum = this.#sum(candidate, query);
    switch (this.#name) {
      case "BM25STD":
        return sum * score;
      case "BM25STD.NORM":
        if (this.#highestScore === undefined) return sum * score;
        return Math.min(1, sum * score / this.#highestScore);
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

  /** The sum over the parts that the document matches. */
  #sum(candidate: Candidate, query: Query): number {
    if (this.#unscored.includes(query.kind)) return 0;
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
      case "tag":
        return this.#scoreTag(candidate, query.field, query.pattern);
      case "all":
        return this.#scoreTerm(candidate, /* frequency */ 1, /* idf */ 1);
      case "range":
      case "geo":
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
    let stemFrequency = 0;
    let hasMatchingStem = false;
    /** The words that occur in a field that the query names. */
    const matched = new Set<Bytes>();
    for (const field of this.#isPlain ? query.fields : this.#textFields) {
      const isNamed = query.fields.includes(field);
      for (const words of candidate.wordsFor(query, field)) {
        for (const word of words) {
          if (!candidate.matchesWord(query, field, word)) continue;
          const isInflected = isStemmed && word !== pattern.stem && !field.flags.includes("NOSTEM");
          if (isInflected) stemFrequency += frequencyOf(field.weight * STEM_SHARE);
          hasMatchingStem ||= isInflected && isNamed;
          if (isInflected && word !== pattern.term) continue;
          frequencies.set(word, (frequencies.get(word) ?? 0) + frequencyOf(field.weight));
          if (isNamed) matched.add(word);
        }
      }
    }
    const fields = this.#textFields;
    let sum = isStemmed && hasMatchingStem
      ? this.#scoreTerm(candidate, stemFrequency, this.#idf(pattern.stem, fields, stemList))
      : 0;
    for (const word of pattern.kind === "expanded" && !this.#isPlain ? firstOf(matched) : matched) {
      const score = this.#scoreTerm(candidate, frequencies.get(word)!, this.#idf(word, fields));
      sum = this.#name === "DISMAX" ? Math.max(sum, score) : sum + score;
    }
    return sum;
  }

  #scoreTag(candidate: Candidate, field: TagField, pattern: TermPattern): number {
    const tags = candidate.document.values[field.number] as Bytes[] | null ?? [];
    const [tag] = firstOf(tags.filter((each) => selectsTerm(pattern, each)));
    // FT.AGGREGATE scores a match when it reads its row, and the tag may be gone by then.
    if (tag === undefined) return 0;
    return this.#scoreTerm(candidate, /* frequency */ 1, this.#idf(tag, [field]));
  }

  #scoreTerm({ document }: Candidate, frequency: number, idf: number): number {
    if (this.#isStandard) {
      const saturation = K1 * (1 - B + B * document.length / this.#meanLength);
      return idf * frequency * Math.fround(K1 + 1) / (frequency + saturation);
    }
    if (this.#name === "DISMAX") return frequency;
    if (this.#name !== "BM25") return idf * frequency;
    // The older formula ignores the length of the document.
    return idf * frequency / (frequency + K1 * (1 + this.#meanLength) / 2);
  }

  /** The inverse document frequency of a term in the posting lists of some fields. */
  #idf(term: Bytes, fields: readonly Field[], listOf = termList): number {
    const cacheKey = `${listOf(fields[0])} ${term}`;
    let idf = this.#idfCache.get(cacheKey);
    if (idf !== undefined) return idf;
    const documents = documentsWith(this.#index, fields.map(listOf), term);
    const count = Math.min(documents, this.#documentCount);
    idf = this.#isStandard
      ? Math.log(1 + (this.#documentCount - count + 0.5) / (count + 0.5))
      : Math.floor(Math.log2(1 + (this.#documentCount + 1) / (count || 1)));
    if (this.#idfCache.size === IDF_CACHE_MAX) this.#idfCache.clear();
    this.#idfCache.set(cacheKey, idf);
    return idf;
  }
}

/** The first of some terms in byte order, if there is any. */
function firstOf(terms: Iterable<Bytes>): Bytes[] {
  let first: Bytes | undefined;
  for (const term of terms) if (first === undefined || term < first) first = term;
  return first === undefined ? [] : [first];
}

/** The weighted frequency of a document's most frequent word or stem. */
function highestFrequency(candidate: Candidate): number {
  const frequencies = new Map<Bytes, number>();
  let highest = 0;
  const count = (term: Bytes, weight: number) => {
    const frequency = (frequencies.get(term) ?? 0) + frequencyOf(weight);
    frequencies.set(term, frequency);
    highest = Math.max(highest, frequency);
  };
  candidate.someWord((field, word) => {
    count(` ${word}`, field.weight);
    const stem = field.flags.includes("NOSTEM") ? word : candidate.index.stem(word);
    if (stem !== word) count(`+${stem}`, field.weight * STEM_SHARE);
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
  // Without any distance, RediSearch divides by the number of further operands.
  const operands = query.kind === "and" ? query.parts.length : 1;
  return Math.floor(Math.sqrt(squares)) || operands - 1 || 1;
}
