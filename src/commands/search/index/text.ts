import { lowerAscii, withoutEscapes } from "../../../base/byte_text.ts";
import { type Bytes, isAscii, isUtf8, utf8Decode, utf8Encode } from "../../../base/bytes.ts";
import { LANGUAGES } from "../../../base/stemmer.ts";
import { fail } from "../../command_error.ts";
import { quoteArgument } from "../arguments.ts";

/** The default stop words of RediSearch. */
export const STOP_WORDS: readonly Bytes[] = (
  "a is the an and are as at be but by for if in into it no not of on or such that their then " +
  "there these they this to was will with"
).split(" ");

/** A run of letters, digits, underscores, non-ASCII characters, and escaped characters. */
export const WORD = /(?:[\w\x80-\xff]|\\[^])+/g;

/** Converts UTF-8 to lower case. If the text is not UTF-8, only ASCII letters change. */
export function foldCase(text: Bytes): Bytes {
  if (isAscii(text)) return text.toLowerCase();
  return isUtf8(text) ? utf8Encode(utf8Decode(text).toLowerCase()) : lowerAscii(text);
}

/** Unicode's full case folding, which also makes "ss" of "ß", and "σ" of "ς". */
export function foldForSorting(text: Bytes): Bytes {
  if (isAscii(text) || !isUtf8(text)) return foldCase(text);
  // The dotless "ı" has the upper case "I", but is not a form of "i".
  const folded = utf8Decode(text).toLowerCase()
    .replace(/[^ -~ı]/gu, (letter) => letter.toUpperCase().toLowerCase());
  return utf8Encode(folded);
}

/** The words of a text in lower case, without stop words. */
export function wordsOf(text: Bytes, stopWords: ReadonlySet<Bytes>): Bytes[] {
  const words: Bytes[] = [];
  for (const [found] of text.matchAll(WORD)) {
    const word = foldCase(withoutEscapes(found));
    if (!stopWords.has(word)) words.push(word);
  }
  return words;
}

/** Finds the first stop word in a text. */
export function firstStopWord(
  text: Bytes,
  stopWords: ReadonlySet<Bytes>,
): RegExpExecArray | undefined {
  return [...text.matchAll(WORD)].find(([found]) => stopWords.has(foldCase(withoutEscapes(found))));
}

/** Returns the name of a language that has a stemmer. Throws CommandError. */
export function parseLanguage(text: Bytes): string {
  const language = text.toLowerCase();
  if (LANGUAGES.includes(language)) return language;
  fail(`Invalid language ${quoteArgument(text)}: use ${LANGUAGES.join(", ")}`);
}
