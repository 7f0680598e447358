import { type Bytes, isAscii, utf8Decode } from "../../../base/bytes.ts";
import type { Stemmer } from "../../../base/stemmer.ts";
import { globMatches } from "../../glob.ts";
import type { TermPattern } from "./query.ts";

/** Whether a pattern selects a term. Without `stem`, words are not stemmed. */
export function selects(pattern: TermPattern, term: Bytes, stem?: Stemmer): boolean {
  if (pattern.kind === "expanded") {
    return term.startsWith(pattern.prefix) && (pattern.test?.(term) ?? true);
  }
  if (term === pattern.term) return true;
  if (pattern.kind === "exact" || stem === undefined) return false;
  return term === pattern.stem || stem(term) === pattern.stem;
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
  return { kind: "expanded", prefix, test: (term) => globMatches(glob, term) };
}

/** The terms within a Levenshtein distance of a word, counted in characters. */
export function fuzzyPattern(word: Bytes, distanceMax: number): TermPattern {
  const characters = charactersOf(word);
  const test = (term: Bytes) =>
    term.length <= word.length + 4 * distanceMax &&
    isWithin(characters, charactersOf(term), distanceMax);
  return { kind: "expanded", prefix: "", test };
}

function charactersOf(text: Bytes): ArrayLike<string> {
  return isAscii(text) ? text : [...utf8Decode(text)];
}

function isWithin(a: ArrayLike<string>, b: ArrayLike<string>, max: number, i = 0, j = 0): boolean {
  if (Math.abs(a.length - i - (b.length - j)) > max) return false;
  while (i < a.length && a[i] === b[j]) [i, j] = [i + 1, j + 1];
  if (i === a.length || j === b.length) return true;
  return max > 0 && (isWithin(a, b, max - 1, i + 1, j + 1) || isWithin(a, b, max - 1, i + 1, j) ||
    isWithin(a, b, max - 1, i, j + 1));
}
