import { type Bytes, isAscii, utf8Decode, utf8Encode } from "../../../base/bytes.ts";
import type { Stemmer } from "../../../base/stemmer.ts";
import { globMatches } from "../../glob.ts";
import type { TermPattern } from "./query.ts";

/** Matches the characters that take two UTF-16 code units. */
const TWO_UNITS = /[\u{10000}-\u{10ffff}]/gu;
const FIRST_SURROGATE = 0xd800;

/** Whether a pattern selects a term. Without `stem`, words are not stemmed. */
export function selectsTerm(pattern: TermPattern, term: Bytes, stem?: Stemmer): boolean {
  if (pattern.kind === "expanded") {
    return term.startsWith(pattern.prefix) && (pattern.test?.(term) ?? true);
  }
  if (term === pattern.term) return true;
  if (pattern.kind === "exact" || stem === undefined) return false;
  return term === pattern.stem || stem.hasStem(term, pattern.stem);
}

/** The terms with a text at their start, at their end, or anywhere: `te*`, `*xt` and `*ex*`. */
export function affixPattern(text: Bytes, isOpenLeft: boolean, isOpenRight: boolean): TermPattern {
  if (!isOpenLeft) {
    return isOpenRight ? { kind: "expanded", prefix: text } : { kind: "exact", term: text };
  }
  const test = (term: Bytes) => isOpenRight ? term.includes(text) : term.endsWith(text);
  return { kind: "expanded", prefix: "", test };
}

/** The terms that match a text with the wildcards `*` and `?`, which a backslash escapes. */
export function wildcardPattern(text: Bytes): TermPattern {
  const glob = text.replace(/\\[^]|\[/g, (found) => found === "[" ? "\\[" : found);
  const prefix = /^[^*?\\]*/.exec(text)![0];
  if (!text.includes("?")) {
    return { kind: "expanded", prefix, test: (term) => globMatches(glob, term) };
  }
  // A question mark matches one character, so each character must be a single UTF-16 code unit.
  // Replace surrogate pairs by unpaired surrogates: a distinct one for each such character in the
  // pattern, and a shared one for all others.
  const patternCharacters = [...new Set(utf8Decode(glob).match(TWO_UNITS))];
  const toSurrogate = (character: string) => {
    const number = patternCharacters.indexOf(character) + 1; // 0 if it is not in the pattern
    return String.fromCharCode(FIRST_SURROGATE + number);
  };
  const toSingleUnits = (bytes: Bytes) => utf8Decode(bytes).replace(TWO_UNITS, toSurrogate);
  const decoded = toSingleUnits(glob);
  const test = (term: Bytes) => globMatches(decoded, isAscii(term) ? term : toSingleUnits(term));
  return { kind: "expanded", prefix, test };
}

/*
 * Sigma is the one letter whose lower case depends on its position: it is ς at the end of a word,
 * and otherwise σ. An index has either form, and a query matches both.
 */
const SIGMA = /\xcf[\x82\x83]/;

function withPlainSigma(text: Bytes): Bytes {
  return text.replaceAll("\xcf\x82", "\xcf\x83");
}

/** The spellings of a lower-case term that differ only in the form of sigma. */
export function spellingsOf(term: Bytes): Bytes[] {
  if (!SIGMA.test(term)) return [term];
  const plain = withPlainSigma(term);
  const regular = utf8Encode(utf8Decode(plain).replaceAll("σ", "Σ").toLowerCase());
  return [...new Set([term, plain, regular])];
}

/** The pattern that `make` returns for a text in lower case, for either form of sigma. */
export function withEitherSigma(text: Bytes, make: (text: Bytes) => TermPattern): TermPattern {
  if (!SIGMA.test(text)) return make(text);
  const pattern = make(withPlainSigma(text));
  const patternPrefix = pattern.kind === "expanded" ? pattern.prefix : pattern.term;
  // Before a Greek letter, sigma has one form.
  const [prefix] = patternPrefix.split(/\xcf\x83(?![\xce\xcf])/, 1);
  return { kind: "expanded", prefix, test: (term) => selectsTerm(pattern, withPlainSigma(term)) };
}

/** Variants of the Levenshtein distance. */
export interface FuzzyOptions {
  /** Whether swapping two adjacent characters is one edit. */
  readonly transposes?: boolean;
  /** Whether a term only has to begin with a similar text. */
  readonly isPrefix?: boolean;
}

/** The terms within a Levenshtein distance of a word, counted in characters. */
export function fuzzyPattern(
  word: Bytes,
  distanceMax: number,
  { transposes = false, isPrefix = false }: FuzzyOptions = {},
): TermPattern {
  const a = charactersOf(word);
  // Each edit adds at most one character, of up to 4 bytes.
  const bytesMax = word.length + 4 * distanceMax;
  /** Whether `a` from index `i` is within `max` edits of `b` from index `j`. */
  function isWithin(b: ArrayLike<string>, max: number, i: number, j: number): boolean {
    const surplus = a.length - i - (b.length - j);
    if (surplus > max || (!isPrefix && -surplus > max)) return false;
    while (i < a.length && a[i] === b[j]) {
      i++;
      j++;
    }
    if (i === a.length || j === b.length) return true;
    if (max === 0) return false;
    max--;
    const isSwapped = transposes && a[i] === b[j + 1] && a[i + 1] === b[j];
    return isWithin(b, max, i + 1, j + 1) || isWithin(b, max, i + 1, j) ||
      isWithin(b, max, i, j + 1) || (isSwapped && isWithin(b, max, i + 2, j + 2));
  }
  const test = (term: Bytes) =>
    (isPrefix || term.length <= bytesMax) &&
    isWithin(charactersOf(term.slice(0, bytesMax)), distanceMax, 0, 0);
  return { kind: "expanded", prefix: "", test };
}

function charactersOf(text: Bytes): ArrayLike<string> {
  return isAscii(text) ? text : [...utf8Decode(text)];
}
