import type { Bytes } from "../../../base/bytes.ts";
import type { JsonValue } from "../../../storage/json/value.ts";
import { fail } from "../../command_error.ts";
import { quoteArgument } from "../arguments.ts";
import type { TextField } from "../index/schema.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { wordsOf } from "../index/text.ts";
import { tokensOf } from "../index/typed_values.ts";
import {
  type FuzzyOptions,
  fuzzyPattern,
  selectsTerm,
  withEitherSigma,
} from "../query/patterns.ts";
import {
  joinQueries,
  NOTHING,
  type Query,
  type TermPattern,
  type WordQuery,
} from "../query/query.ts";
import { JsonMembers } from "./json_arguments.ts";
import { literalPrefix, type Regexes } from "./regex.ts";

/** The score factor of `$smart` for the exact phrase. For comparison, a fuzzy match scores 1. */
const PHRASE_BOOST = 10;
/** The score factor for the phrase with up to NEAR_SLOP other words in between. */
const NEAR_BOOST = 5;
/** The score factor for each single word. */
const WORD_BOOST = 5;
const NEAR_SLOP = 3;
/**
 * The length of the shortest word in which `$smart` allows a typo. A shorter word is one edit away
 * from too many others.
 */
const FUZZY_BYTES_MIN = 3;

/** What the conditions of one filter share. */
export interface FilterContext {
  readonly index: SearchIndex;
  readonly regexes: Regexes;
  /** Counts terms for the limit. Throws CommandError. */
  countTerms(terms: number): void;
}

/** A condition whose matches all score 1. */
export function withConstantScore(part: Query): Query {
  return { kind: "constant", part, weight: 1 };
}

/** Multiplies the score of a condition. */
export function boosted(part: Query, weight = 1): Query {
  if (weight === 1) return part;
  return part.kind === "constant"
    ? { ...part, weight: part.weight * weight }
    : { kind: "weighted", part, weight };
}

/** Translates the operators on one TEXT field. All methods throw CommandError. */
export class TextConditions {
  readonly #context: FilterContext;
  readonly #field: TextField;
  readonly #isStemmed: boolean;

  constructor(context: FilterContext, field: TextField) {
    this.#context = context;
    this.#field = field;
    this.#isStemmed = !field.flags.includes("NOSTEM") && !field.flags.includes("NOTOKENIZE");
  }

  /** A word, or several as a phrase. */
  equal(value: JsonValue): Query {
    return this.#phrase(this.#tokenize(value), /* slop */ 0);
  }

  phrase(value: JsonValue): Query {
    if (typeof value === "string") return this.equal(value);
    const options = new JsonMembers("$phrase", value);
    const words = this.#tokenize(options.text("value") ?? options.failMissing("value"));
    const slop = options.integer("slop", 0);
    const isPrefix = options.boolean("prefix");
    options.rejectUnknown();
    return this.#phrase(words, slop ?? 0, isPrefix);
  }

  fuzzy(value: JsonValue): Query {
    if (typeof value === "string") return this.#allSimilar(this.#tokenize(value), /* distance */ 1);
    const options = new JsonMembers("$fuzzy", value);
    const words = this.#tokenize(options.text("value") ?? options.failMissing("value"));
    const distance = options.integer("distance", 0, 2) ?? 1;
    const transposes = options.boolean("transpositionCostOne");
    const isPrefix = options.boolean("prefix");
    options.rejectUnknown();
    return this.#allSimilar(words, distance, { transposes, isPrefix });
  }

  regex(value: JsonValue): Query {
    const source = this.#requireString(value);
    const test = this.#context.regexes.compile(source, /* ignoresCase */ true);
    const prefix = literalPrefix(source);
    return withConstantScore(this.#wordQuery({ kind: "expanded", prefix, test }));
  }

  /**
   * `$smart` matches any of the words, or similar words for all of them. Phrases score highest. A
   * text in quotes matches only as a phrase.
   */
  smart(value: JsonValue): Query {
    const text = this.#requireString(value);
    if (/^"[^]+"$/.test(text)) return this.equal(text.slice(1, -1));
    const words = this.#tokenize(text);
    if (words.length === 0) return NOTHING;
    const similar = words.map((word, at) => {
      const distance = word.length < FUZZY_BYTES_MIN ? 0 : 1;
      return this.#similar(word, distance, { isPrefix: at === words.length - 1 });
    });
    const parts = words.map((word) => boosted(this.#exact(word), WORD_BOOST));
    if (words.length > 1) {
      parts.push(boosted(this.#phrase(words, /* slop */ 0), PHRASE_BOOST));
      parts.push(boosted(this.#phrase(words, NEAR_SLOP), NEAR_BOOST));
    }
    return joinQueries("or", [...parts, withConstantScore(joinQueries("and", similar))]);
  }

  #requireString(value: JsonValue): Bytes {
    if (typeof value === "string") return value;
    fail(`A value for the TEXT field ${quoteArgument(this.#field.name)} must be a string`);
  }

  #tokenize(value: JsonValue): Bytes[] {
    const text = this.#requireString(value);
    return this.#field.valueType === undefined
      ? wordsOf(text, this.#context.index.stopWords)
      : tokensOf(this.#field, text);
  }

  #wordQuery(pattern: TermPattern): WordQuery {
    this.#context.countTerms(1);
    return { kind: "word", fields: [this.#field], pattern };
  }

  #exact(term: Bytes): WordQuery {
    const { stem } = this.#context.index;
    return this.#wordQuery(
      this.#isStemmed ? { kind: "stemmed", term, stem: stem(term) } : { kind: "exact", term },
    );
  }

  #phrase(words: readonly Bytes[], slop: number, endsWithPrefix = false): Query {
    if (words.length === 0) return NOTHING;
    // Each part lists the alternatives for one position.
    const parts = words.map((word) => [this.#exact(word)]);
    if (endsWithPrefix) {
      parts.at(-1)!.push(
        this.#wordQuery(withEitherSigma(words.at(-1)!, (prefix) => ({ kind: "expanded", prefix }))),
      );
    }
    return parts.length === 1
      ? joinQueries("or", parts[0])
      : { kind: "phrase", parts, slop, inOrder: true };
  }

  #allSimilar(words: readonly Bytes[], distance: number, options: FuzzyOptions = {}): Query {
    if (words.length === 0) return NOTHING;
    const parts = words.map((word) => this.#similar(word, distance, options));
    return withConstantScore(joinQueries("and", parts));
  }

  /** The words that are similar, or whose stems are. */
  #similar(word: Bytes, distance: number, { transposes = true, isPrefix }: FuzzyOptions): Query {
    const { stem } = this.#context.index;
    const wordPattern = withEitherSigma(
      word,
      (text) => fuzzyPattern(text, distance, { transposes, isPrefix }),
    );
    if (!this.#isStemmed || isPrefix) return this.#wordQuery(wordPattern);
    const stemPattern = fuzzyPattern(stem(word), distance, { transposes });
    const test = (term: Bytes) =>
      selectsTerm(wordPattern, term) || selectsTerm(stemPattern, stem(term));
    return this.#wordQuery({ kind: "expanded", prefix: "", test });
  }
}
