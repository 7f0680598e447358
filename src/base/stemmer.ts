import snowball from "snowball-stemmers";
import { type Bytes, utf8Decode, utf8Encode } from "./bytes.ts";

/** Only words within these lengths are stemmed. The minimum is the same as in RediSearch. */
const STEMMED_LENGTH_MIN = 4;
const STEMMED_LENGTH_MAX = 64;
const CACHED_STEMS_MAX = 20_000;

/** The languages that have a stemmer, in lower case. */
export const LANGUAGES: readonly string[] = snowball.algorithms();

/** Returns the stem of a word in lower case. */
export interface Stemmer {
  (word: Bytes): Bytes;
  /** Whether a word has this stem. */
  hasStem(word: Bytes, stem: Bytes): boolean;
}

const stemmers = new Map<string, Stemmer>();

/** The Snowball stemmer of a language. */
export function stemmerOf(language: string): Stemmer {
  return stemmers.getOrInsertComputed(language, newStemmer);
}

function newStemmer(language: string): Stemmer {
  const algorithm = snowball.newStemmer(language);
  const cache = new Map<Bytes, Bytes>();
  const stemOf = (word: Bytes): Bytes => {
    if (word.length < STEMMED_LENGTH_MIN || word.length > STEMMED_LENGTH_MAX) return word;
    let stem = cache.get(word);
    if (stem !== undefined) return stem;
    const decoded = utf8Decode(word);
    // Cache a copy, because a slice of a longer string would keep that whole string in memory.
    const copy = utf8Encode(decoded);
    if (copy !== word) return word;
    if (cache.size === CACHED_STEMS_MAX) cache.clear();
    stem = utf8Encode(algorithm.stem(decoded));
    cache.set(copy, stem);
    return stem;
  };
  // The English algorithm removes a leading apostrophe, and otherwise keeps the first letter.
  const keepsFirstLetter = language === "english";
  const hasStem = (word: Bytes, stem: Bytes): boolean =>
    (!keepsFirstLetter || word[0] === stem[0] || word[0] === "'") && stemOf(word) === stem;
  return Object.assign(stemOf, { hasStem });
}
