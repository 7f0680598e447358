import type { Bytes } from "../../../base/bytes.ts";
import { postings, stemList, termList } from "../index/layout.ts";
import type { SearchIndex } from "../index/search_index.ts";
import type { Candidate } from "./match.ts";
import type { Query, WordQuery } from "./query.ts";

const K1 = 1.2;
const B = 0.75;
const KNOWN_WORDS_MAX = 10_000;

/** Scores documents by Okapi BM25 (Robertson and Zaragoza, 2009), with the weights of fields. */
export class Scorer {
  readonly #index: SearchIndex;
  readonly #documents: number;
  readonly #meanLength: number;
  readonly #rarities = new Map<Bytes, number>();

  constructor(index: SearchIndex) {
    const { documents, words } = index.progress;
    this.#index = index;
    this.#documents = documents;
    this.#meanLength = words / documents || 1;
  }

  /** The sum over the words of the parts that the document matches. */
  score(candidate: Candidate, query: Query): number {
    return this.#sum(candidate, query) * candidate.document.score;
  }

  #sum(candidate: Candidate, query: Query): number {
    const over = (parts: readonly Query[]) =>
      parts.reduce((sum, part) => sum + this.#sum(candidate, part), 0);
    switch (query.kind) {
      case "and":
        return over(query.parts);
      case "phrase":
        return over(query.parts.flat());
      case "or":
        return over(query.parts.filter((part) => candidate.matches(part)));
      case "optional":
        return candidate.matches(query.part) ? this.#sum(candidate, query.part) : 0;
      case "weighted":
        return query.weight * this.#sum(candidate, query.part);
      case "constant":
        return query.weight;
      case "word":
        return this.#ofWord(candidate, query);
      default:
        return 0;
    }
  }

  #ofWord(candidate: Candidate, query: WordQuery): number {
    const frequencies = new Map<Bytes, number>();
    for (const field of query.fields) {
      for (const words of candidate.wordsFor(query, field)) {
        for (const word of words) {
          if (!candidate.isWord(query, field, word)) continue;
          const term = query.pattern.kind === "stemmed" ? query.pattern.stem : word;
          frequencies.set(term, (frequencies.get(term) ?? 0) + field.weight);
        }
      }
    }
    const saturation = K1 * (1 - B + B * candidate.document.length / this.#meanLength);
    let sum = 0;
    for (const [term, frequency] of frequencies) {
      const rarity = this.#rarity(term, query.pattern.kind === "stemmed");
      sum += rarity * frequency * (K1 + 1) / (frequency + saturation);
    }
    return sum;
  }

  /** The inverse document frequency. A document counts once for each field that has the term. */
  #rarity(term: Bytes, isStem: boolean): number {
    const name = (isStem ? "+" : " ") + term;
    let rarity = this.#rarities.get(name);
    if (rarity !== undefined) return rarity;
    let count = 0;
    for (const field of this.#index.definition.fields) {
      if (field.type !== "TEXT") continue;
      count += this.#index.count(postings(termList(field), term));
      if (isStem) count += this.#index.count(postings(stemList(field), term));
    }
    count = Math.min(count, this.#documents);
    rarity = Math.log(1 + (this.#documents - count + 0.5) / (count + 0.5));
    if (this.#rarities.size === KNOWN_WORDS_MAX) this.#rarities.clear();
    this.#rarities.set(name, rarity);
    return rarity;
  }
}
