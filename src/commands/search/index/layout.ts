import { type Bytes, sliceBytes, uninitializedBuffer } from "../../../base/bytes.ts";
import { readWord, word } from "../../../base/fixed_integers.ts";
import type { Stemmer } from "../../../base/stemmer.ts";
import type { EntryRange } from "../../../storage/pages/paged_value.ts";
import { idName } from "../../../storage/vectors/vector_set.ts";
import type { Document } from "./document.ts";
import type { Field } from "./schema.ts";

/*
 * The sections of an index's tree. The entries of a section are sorted by a numeric key, and then
 * by name. A tag is a number that is stored with an entry. A document's id is the SCAN position of
 * its Redis key.
 *
 *   section    key               name                 tag  value
 *   HEAD       DEFINITION        -                    -    JSON
 *              PROGRESS          -                    -    JSON
 *              ALIASES           -                    -    JSON, in a tree of its own
 *   IDS        hash of the name  Redis key            id   -
 *   DOCUMENTS  0                 id                   id   JSON
 *   POSTINGS   number of list    term, 0, id          id   -
 *   VECTORS    number of field   id, ordinal          id   see storage/vectors
 *   CODES      number of field   id, ordinal          id   see storage/vectors
 */
export const HEAD = 0;
export const IDS = 1;
export const DOCUMENTS = 2;
export const POSTINGS = 3;
export const VECTORS = 4;
export const CODES = 5;

// The keys of the entries in the section HEAD.
export const DEFINITION = 0;
export const PROGRESS = 1;
export const ALIASES = 2;

const ID_BYTES = 8;
/** Sorts after every name, because ids begin with 0 and terms never contain two 0xff in a row. */
const END = "\xff\xff";

/** All documents. */
export const ALL_DOCUMENTS: EntryRange = { section: DOCUMENTS, key: 0, from: "", to: END };

/** The vectors or codes of a field. */
export function vectorRange(section: number, { number: key }: Field): EntryRange {
  return { section, key, from: "", to: END };
}

/** The name of one of a document's vectors in a field, or of a block of codes. */
export function vectorName(id: number, ordinal: number): Bytes {
  return idName(id) + word(ordinal);
}

/**
 * The number of the posting list with the terms of a field. A posting is an entry that says that
 * one document contains one term.
 */
export function termList({ number }: Field): number {
  return 2 * number;
}

/**
 * The number of the posting list with a text field's stems, for stems that differ from their word.
 */
export function stemList({ number }: Field): number {
  return 2 * number + 1;
}

/**
 * Escapes the bytes 0, 1 and 0xff, so that 0 can end a term in a name. The escaping preserves the
 * order of terms and their prefixes.
 */
function escape(term: Bytes): Bytes {
  // deno-lint-ignore no-control-regex -- these bytes are escaped.
  return term.replace(/[\0\x01\xff]/g, (byte) => ESCAPES[byte]);
}
const ESCAPES: Readonly<Record<Bytes, Bytes>> = {
  "\0": "\x01\x01",
  "\x01": "\x01\x02",
  "\xff": "\xff\x01",
};

/** The name of a posting without its id. */
function postingStart(term: Bytes): Bytes {
  return escape(term) + "\0";
}

export function postingName(term: Bytes, id: number): Bytes {
  return postingStart(term) + idName(id);
}

/** The term in the name of a posting. */
export function termOfPosting(name: Bytes): Bytes {
  return name.slice(0, -ID_BYTES - 1).replace(
    // deno-lint-ignore no-control-regex -- see `escape`.
    /[\x01\xff][^]/g,
    (pair) => pair === "\x01\x01" ? "\0" : pair[0],
  );
}

/** The postings of the terms from `first` to `last`. "\x01" sorts after the 0 that ends a term. */
export function postings(list: number, first: Bytes, last = first): EntryRange {
  return { section: POSTINGS, key: list, from: escape(first), to: escape(last) + "\x01" };
}

/** The postings of all terms with a prefix. */
export function postingsWithPrefix(list: number, prefix: Bytes): EntryRange {
  return { section: POSTINGS, key: list, from: escape(prefix), to: escape(prefix) + END };
}

const NUMBER_BUFFER = uninitializedBuffer(8);

/** The term of a number. Terms sort as their numbers do. */
export function numberTerm(number: number): Bytes {
  NUMBER_BUFFER.writeDoubleBE(number);
  // For the byte order, flip the sign bit of a positive number, and all bits of a negative one.
  if (number >= 0) NUMBER_BUFFER[0] ^= 0x80;
  else for (let at = 0; at < NUMBER_BUFFER.length; at++) NUMBER_BUFFER[at] ^= 0xff;
  return sliceBytes(NUMBER_BUFFER, 0, NUMBER_BUFFER.length);
}

/** The postings of a document. Each is the list's number in four bytes (`word`), then the term. */
export function termsOf(
  fields: readonly Field[],
  stem: Stemmer,
  document: Document | undefined,
): Set<Bytes> {
  const terms = new Set<Bytes>();
  for (const field of fields) {
    const values = document?.values[field.number];
    if (!values || field.type === "VECTOR" || field.flags.includes("NOINDEX")) continue;
    const list = word(termList(field));
    if (field.type !== "TEXT") {
      for (const value of values as (Bytes | number)[]) {
        terms.add(list + (typeof value === "number" ? numberTerm(value) : value));
      }
      continue;
    }
    const isStemmed = !field.flags.includes("NOSTEM");
    for (const text of values as Bytes[][]) {
      for (const each of text) {
        terms.add(list + each);
        if (isStemmed && stem(each) !== each) terms.add(word(stemList(field)) + stem(each));
      }
    }
  }
  return terms;
}

/** The list and the name of the posting for an item of `termsOf`. */
export function postingOf(item: Bytes, idBytes: Bytes): readonly [list: number, name: Bytes] {
  return [readWord(item, 0), postingStart(item.slice(4)) + idBytes];
}
