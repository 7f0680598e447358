import { fail } from "../command_error.ts";
import { INDEXED_BYTES_MAX } from "./index/document.ts";
import { withoutEscapes } from "../../base/byte_text.ts";
import type { Bytes } from "../../base/bytes.ts";
import { type Arguments } from "./arguments.ts";
import type { TextField } from "./index/schema.ts";
import type { SearchIndex } from "./index/search_index.ts";
import { foldCase, WORD } from "./index/text.ts";
import type { Candidate } from "./query/match.ts";
import { partsOf, type Query, type WordQuery } from "./query/query.ts";

/** The maximum length of a tag of HIGHLIGHT, and of the separator of SUMMARIZE. */
const TAG_BYTES_MAX = 256;

/** A word of a text, from the byte offset `start` up to `end`. */
interface Word {
  readonly start: number;
  readonly end: number;
  readonly isMatch: boolean;
}

/** A run of words, and the number of matches among them. `first` and `end` count words. */
interface Fragment {
  first: number;
  end: number;
  matches: number;
}

/** Returns the text of a property as the reply shows it. */
export type ExcerptFormatter = (candidate: Candidate, property: Bytes, text: Bytes) => Bytes;

/** The options HIGHLIGHT and SUMMARIZE of FT.SEARCH. */
export class Excerpts {
  /** The fields of HIGHLIGHT. Empty means all fields; undefined means that the option is absent. */
  #highlighted: readonly Bytes[] | undefined;
  /** The fields of SUMMARIZE. Empty means all fields; undefined means that the option is absent. */
  #summarized: readonly Bytes[] | undefined;
  #openTag = "<b>";
  #closeTag = "</b>";
  #fragmentCount = 3;
  #fragmentWords = 20;
  #separator = "... ";

  /** Consumes the next option if it is HIGHLIGHT or SUMMARIZE. */
  accept(args: Arguments): boolean {
    const fields = () => args.accept("FIELDS") ? args.list("FIELDS") : [];
    if (args.accept("HIGHLIGHT")) {
      this.#highlighted = fields();
      if (args.accept("TAGS")) {
        this.#openTag = shortText(args, "TAGS");
        this.#closeTag = shortText(args, "TAGS");
      }
      return true;
    }
    if (!args.accept("SUMMARIZE")) return false;
    this.#summarized = fields();
    for (;;) {
      if (args.accept("FRAGS")) this.#fragmentCount = args.integer("FRAGS", 1);
      else if (args.accept("LEN")) this.#fragmentWords = args.integer("LEN", 1);
      else if (args.accept("SEPARATOR")) this.#separator = shortText(args, "SEPARATOR");
      else return true;
    }
  }

  /**
   * Returns the function that highlights and summarizes texts for this query, or undefined if
   * neither option was given. `hold` counts the bytes that are added to a text. Throws CommandError.
   */
  formatterFor(
    index: SearchIndex,
    query: Query,
    hold: (bytes: number) => void,
  ): ExcerptFormatter | undefined {
    if (this.#highlighted === undefined && this.#summarized === undefined) return undefined;
    const flag = index.definition.flags.find((each) => each === "NOHL" || each === "NOOFFSETS");
    if (flag !== undefined) {
      fail(
        `HIGHLIGHT and SUMMARIZE need an index that was created without ${flag}`,
      );
    }
    // `index.field` throws for an unknown field.
    for (const name of [...this.#highlighted ?? [], ...this.#summarized ?? []]) index.field(name);
    const queries = [...partsOf(query)].filter((part) => part.kind === "word");
    return (candidate, property, text) => {
      const field = index.findField(property);
      const highlights = appliesTo(this.#highlighted, property);
      const summarizes = appliesTo(this.#summarized, property);
      if (field?.type !== "TEXT" || !(highlights || summarizes)) return text;
      // A text above the index's size limit was not indexed, even though it has the field's name.
      // So it is returned unchanged.
      if (text.length > INDEXED_BYTES_MAX) return text;
      const words = wordsIn(candidate, field, queries, text);
      /** The text between the offsets `from` and `to`, which has the words `first` up to `end`. */
      const render = (first: number, end: number, from: number, to: number) => {
        if (!highlights) return text.slice(from, to);
        let written = "";
        for (const word of words.slice(first, end)) {
          if (!word.isMatch) continue;
          hold(this.#openTag.length + this.#closeTag.length);
          written += text.slice(from, word.start) + this.#openTag +
            text.slice(word.start, word.end) + this.#closeTag;
          from = word.end;
        }
        return written + text.slice(from, to);
      };
      if (!summarizes || words.length === 0) return render(0, words.length, 0, text.length);
      const fragments = this.#bestFragments(words);
      // A text without a match is cut to the length of all fragments.
      const keptWords = this.#fragmentCount * this.#fragmentWords;
      if (fragments.length === 0) {
        return onOneLine(text.slice(0, words[keptWords]?.start)).replace(/ $/, "");
      }
      hold(fragments.length * this.#separator.length);
      return fragments.map(({ first, end }) =>
        onOneLine(render(first, end, words[first].start, words[end - 1].end)) + this.#separator
      ).join("");
    };
  }

  /** The fragments with the most matches, in the order of the text. They share no word. */
  #bestFragments(words: readonly Word[]): Fragment[] {
    const length = this.#fragmentWords;
    const all: Fragment[] = [];
    for (const [at, { isMatch }] of words.entries()) {
      if (!isMatch) continue;
      const last = all.at(-1);
      if (last === undefined || at - last.first >= length) {
        all.push({ first: at, end: at + 1, matches: 1 });
      } else {
        last.end = at + 1;
        last.matches++;
      }
    }
    const best = all.sort((a, b) => b.matches - a.matches).slice(0, this.#fragmentCount)
      .sort((a, b) => a.first - b.first);
    for (const [at, fragment] of best.entries()) {
      const contextWords = Math.floor((length - (fragment.end - fragment.first)) / 2);
      fragment.first = Math.max(fragment.first - contextWords, best[at - 1]?.end ?? 0);
      fragment.end = Math.min(fragment.end + contextWords, best[at + 1]?.first ?? words.length);
    }
    return best;
  }
}

/** Replaces each run of white space by one space. */
function onOneLine(text: Bytes): Bytes {
  return text.replace(/[\t-\r ]+/g, " ");
}

function appliesTo(optionFields: readonly Bytes[] | undefined, property: Bytes): boolean {
  return optionFields?.length === 0 || optionFields?.includes(property) === true;
}

function shortText(args: Arguments, option: string): Bytes {
  const text = args.text(option);
  if (text.length <= TAG_BYTES_MAX) return text;
  fail(`${option} takes texts of at most ${TAG_BYTES_MAX} bytes`);
}

/** Splits a text into words, and flags the words that one of the queries selects. */
function wordsIn(
  candidate: Candidate,
  field: TextField,
  queries: readonly WordQuery[],
  text: Bytes,
): Word[] {
  const fieldQueries = queries.filter(({ fields }) => fields.includes(field));
  const isMatchByWord = new Map<Bytes, boolean>();
  return Array.from(text.matchAll(WORD), ({ 0: written, index: start }) => {
    let isMatch = isMatchByWord.get(written);
    if (isMatch === undefined) {
      const word = foldCase(withoutEscapes(written));
      isMatch = !candidate.index.stopWords.has(word) &&
        fieldQueries.some((query) => candidate.matchesWord(query, field, word));
      isMatchByWord.set(written, isMatch);
    }
    return { start, end: start + written.length, isMatch };
  });
}
