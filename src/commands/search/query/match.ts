import type { Bytes } from "../../../base/bytes.ts";
import { fail } from "../../command_error.ts";
import { ShapeTest } from "../../geo/distance.ts";
import { positionOf } from "../../geo/geohash.ts";
import { quoteArgument } from "../arguments.ts";
import type { Document } from "../index/document.ts";
import { vectorName, VECTORS } from "../index/layout.ts";
import { isSearchedText, type TextField } from "../index/schema.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { selectsTerm } from "./patterns.ts";
import type { PhraseQuery, Query, VectorTerm, WordQuery } from "./query.ts";

/** After this many linear passes over the words of a document, words are looked up by stem. */
const PASSES_MAX = 4;
/** The limit for the work on one document, because matching a document cannot yield. */
const COMPARISONS_MAX = 2_000_000;
/** The word positions that are left out between two texts of one field, as in RediSearch. */
const TEXT_GAP = 99;

/**
 * A document that may match a query. This class evaluates queries against the stored document,
 * which it loads lazily. It is valid only until the index changes.
 */
export class Candidate {
  readonly index: SearchIndex;
  readonly id: number;
  /** The number of conditions, words and values that were compared. */
  #comparisons = 0;
  #document: Document | undefined;
  #key: Bytes | undefined;
  #wordCount: number | undefined;
  /** The words of some fields by their stems. */
  #wordsByStem: Map<TextField, Map<Bytes, Bytes[]>> | undefined;

  constructor(index: SearchIndex, id: number) {
    this.index = index;
    this.id = id;
  }

  /** Whether the document exists. All other members may be used only if it does. */
  get exists(): boolean {
    this.#document ??= this.index.document(this.id);
    return this.#document !== undefined;
  }

  get document(): Document {
    return this.#document ??= this.index.document(this.id)!;
  }

  get key(): Bytes {
    return this.#key ??= this.#document?.key ?? this.index.keyOf(this.id);
  }

  /** Removes the hash fields that have expired from the document. Returns whether there are any. */
  dropExpiredFields(): boolean {
    const document = this.index.documentWithoutExpired(this.key);
    this.#document = document ?? this.#document;
    return document !== undefined;
  }

  /**
   * The distance from the query vector to the document's nearest vector; Infinity if it has none.
   */
  distance({ field, probe, doubleProbe }: VectorTerm): number {
    const { tree, progress } = this.index;
    let least = Infinity;
    if (this.#document !== undefined && !this.#document.values[field.number]?.length) return least;
    if (doubleProbe !== undefined && this.document.values[field.number]?.length) {
      const vectors = this.index.source(this.key)!.valuesAt(field.identifier);
      return vectors.filter((vector) => vector !== null)
        .reduce((min: number, vector) => Math.min(min, doubleProbe.distance(vector)), least);
    }
    for (let at = 0; tree.seek(VECTORS, field.number, vectorName(this.id, at)); at++) {
      least = Math.min(least, probe.distance(tree.cursor.leaf, tree.cursor.index));
      if (!progress.multiValued.includes(field.number)) break;
    }
    return least;
  }

  /**
   * Returns lists of a field's words that include every word that the query selects, and possibly
   * others. The caller must test each word with `matchesWord`.
   */
  wordsFor({ pattern }: WordQuery, field: TextField): readonly (readonly Bytes[])[] {
    const prefersLinearPass = this.#comparisons < PASSES_MAX * this.#countWords();
    if (prefersLinearPass || pattern.kind === "expanded") return this.#texts(field);
    const { stem } = this.index;
    const byStem = this.#byStem(field);
    const stems = new Set([stem(pattern.term)]);
    if (pattern.kind === "stemmed") stems.add(pattern.stem).add(stem(pattern.stem));
    return Array.from(stems, (each) => byStem.get(each) ?? []);
  }

  #countWords(): number {
    return this.#wordCount ??= this.index.definition.fields.filter(isSearchedText)
      .flatMap((field) => this.#texts(field)).reduce((sum, { length }) => sum + length, 0);
  }

  /** The words of each text in a field. */
  #texts(field: TextField): readonly (readonly Bytes[])[] {
    return this.document.values[field.number] as Bytes[][] | null ?? [];
  }

  #byStem(field: TextField): ReadonlyMap<Bytes, readonly Bytes[]> {
    const stems = this.#wordsByStem ??= new Map();
    if (!stems.has(field)) {
      stems.set(field, Map.groupBy(this.#texts(field).flat(), (word) => this.index.stem(word)));
    }
    return stems.get(field);
  }

  #chargeComparisons(comparisons: number): void {
    this.#comparisons += comparisons;
    if (this.#comparisons <= COMPARISONS_MAX) return;
    const key = quoteArgument(this.key);
    fail(
      `The query needs more than ${COMPARISONS_MAX} comparisons for the key ${key}: ` +
        "use fewer or shorter phrases, and fewer prefixes, fuzzy words, tags or ranges",
    );
  }

  /** Whether a word of a field is one that the query asks for. */
  matchesWord(query: WordQuery, field: TextField, word: Bytes): boolean {
    this.#chargeComparisons(1);
    const isStemmed = query.pattern.kind === "stemmed" && !field.flags.includes("NOSTEM");
    return selectsTerm(query.pattern, word, isStemmed ? this.index.stem : undefined);
  }

  /** Whether the document matches a query. Throws CommandError above COMPARISONS_MAX. */
  matches(query: Query): boolean {
    this.#chargeComparisons(1);
    switch (query.kind) {
      case "all":
      case "optional":
        return true;
      case "and":
        return query.parts.every((part) => this.matches(part));
      case "or":
        return query.parts.some((part) => this.matches(part));
      case "not":
        return !this.matches(query.part);
      case "weighted":
      case "constant":
        return this.matches(query.part);
      case "word":
        return query.fields.some((field) =>
          this.wordsFor(query, field).some((words) =>
            words.some((word) => this.matchesWord(query, field, word))
          )
        );
      case "phrase":
        return this.#hasPhrase(query);
      case "keys":
        return query.keys.has(this.key);
      case "near":
        return this.distance(query) <= query.radius;
    }
    const values = this.document.values[query.field.number] ?? null;
    if (query.kind === "missing" || values === null) {
      return query.kind === "missing" && values === null;
    }
    this.#chargeComparisons(values.length);
    if (query.kind === "tag") return (values as Bytes[]).some((t) => selectsTerm(query.pattern, t));
    const numbers = values as number[];
    if (query.kind === "range") return numbers.some((n) => n >= query.min && n <= query.max);
    const test = new ShapeTest(query.shape);
    return numbers.some((geohash) => test.contains(positionOf(geohash)));
  }

  /**
   * Whether any word passes `test`, which receives the words in order. Positions continue from one
   * field to the next. `start` is the position of the first word of the same text.
   */
  someWord(test: (field: TextField, word: Bytes, at: number, start: number) => boolean): boolean {
    let at = 0;
    for (const field of this.index.definition.fields) {
      if (!isSearchedText(field)) continue;
      let gap = 0;
      for (const words of this.#texts(field)) {
        at += gap;
        const start = at;
        for (const word of words) if (test(field, word, at++, start)) return true;
        gap = TEXT_GAP;
      }
    }
    return false;
  }

  #hasPhrase({ parts, slop, inOrder }: PhraseQuery): boolean {
    const fits = (part: readonly WordQuery[], field: TextField, word: Bytes) =>
      part.some((query) => query.fields.includes(field) && this.matchesWord(query, field, word));
    const isInOneText = slop === 0 && inOrder;
    const searchedFields = new Set(parts.flatMap((part) => part.flatMap(({ fields }) => fields)));
    // For each part: with `inOrder`, the latest position at which a match of the parts up to this
    // one starts; otherwise the last position of the part.
    const latest = parts.map(() => -1);
    return this.someWord((field, word, at, textStart) => {
      if (!searchedFields.has(field)) return false;
      let mayEndPhrase = false;
      // Go backwards, so that `latest[part - 1]` does not include this word yet.
      for (let part = parts.length - 1; part >= 0; part--) {
        if (!fits(parts[part], field, word)) continue;
        latest[part] = inOrder && part > 0 ? latest[part - 1] : at;
        mayEndPhrase ||= !inOrder || part === parts.length - 1;
      }
      if (!mayEndPhrase) return false;
      const start = inOrder ? latest[parts.length - 1] : latest.reduce((a, b) => Math.min(a, b));
      const wordsBetween = at - start + 1 - parts.length;
      // `start` is -1 while a part has not been found.
      return start >= (isInOneText ? textStart : 0) && wordsBetween <= slop;
    });
  }
}
