import type { Bytes } from "../../../base/bytes.ts";
import type { Probe } from "../../../storage/vectors/probe.ts";
import type { Shape } from "../../geo/geohash.ts";
import type { Field, TagField, TextField, VectorField } from "../index/schema.ts";
import type { DoubleProbe } from "./double_probe.ts";

/** Selects tags or words. */
export type TermPattern =
  | { readonly kind: "exact"; readonly term: Bytes }
  /** The word, and all words with this stem. */
  | { readonly kind: "stemmed"; readonly term: Bytes; readonly stem: Bytes }
  /** The terms with the prefix that pass the test; without a test, all of them. */
  | { readonly kind: "expanded"; readonly prefix: Bytes; readonly test?: (term: Bytes) => boolean };

/** A word in any of some text fields. */
export interface WordQuery {
  readonly kind: "word";
  readonly fields: readonly TextField[];
  readonly pattern: TermPattern;
}

/** Words with at most `slop` others between them. An exact phrase lies within one text. */
export interface PhraseQuery {
  readonly kind: "phrase";
  /** Each is a word, or an "or" of words. */
  readonly parts: readonly (readonly WordQuery[])[];
  readonly slop: number;
  readonly inOrder: boolean;
}

/**
 * A query vector (`probe`) and the field that it is compared with. `as` names the distance in
 * results.
 */
export interface VectorTerm {
  readonly field: VectorField;
  readonly probe: Probe;
  /** The same vector in double precision, for a FLOAT64 field. */
  readonly doubleProbe?: DoubleProbe;
  readonly as: Bytes | undefined;
}

/** A condition on documents, in any syntax. */
export type Query =
  | { readonly kind: "all" }
  /** An "or" without parts matches nothing. */
  | { readonly kind: "and" | "or"; readonly parts: readonly Query[] }
  /** An optional part matches all documents, and adds to the score of those that it matches. */
  | { readonly kind: "not" | "optional"; readonly part: Query }
  /** "weighted" multiplies the score of its part by the weight, and "constant" replaces it. */
  | { readonly kind: "weighted" | "constant"; readonly part: Query; readonly weight: number }
  | WordQuery
  | PhraseQuery
  | { readonly kind: "tag"; readonly field: TagField; readonly pattern: TermPattern }
  /** Both bounds are included. */
  | { readonly kind: "range"; readonly field: Field; readonly min: number; readonly max: number }
  | { readonly kind: "geo"; readonly field: Field; readonly shape: Shape }
  | { readonly kind: "missing"; readonly field: Field }
  | { readonly kind: "keys"; readonly keys: ReadonlySet<Bytes> }
  | { readonly kind: "near"; readonly radius: number } & VectorTerm;

/** A query. With `nearest`, only the matches that are nearest to a vector are selected. */
export interface Selection {
  readonly query: Query;
  readonly nearest?: VectorTerm & { readonly count: number };
}

export const ALL: Query = { kind: "all" };
export const NOTHING: Query = { kind: "or", parts: [] };

/** Joins queries. A single one stays as it is. */
export function joinQueries(kind: "and" | "or", parts: readonly Query[]): Query {
  return parts.length === 1 ? parts[0] : { kind, parts };
}

/** A query and all its parts, except those that are negated. */
export function* partsOf(query: Query): Generator<Query> {
  yield query;
  if (query.kind === "phrase") yield* query.parts.flat();
  else if ("parts" in query) { for (const part of query.parts) yield* partsOf(part); }
  else if ("part" in query && query.kind !== "not") yield* partsOf(query.part);
}

/** The fields that a query reads. */
export function* fieldsOf(query: Query): Generator<Field> {
  for (const part of partsOf(query)) {
    if (part.kind === "not") yield* fieldsOf(part.part);
    else if (part.kind === "word") yield* part.fields;
    else if ("field" in part) yield part.field;
  }
}

/** A condition on a field with NOINDEX matches nothing. */
export function ifIndexed(condition: Query): Query {
  const isUnindexed = [...fieldsOf(condition)].some(({ flags }) => flags.includes("NOINDEX"));
  return isUnindexed ? NOTHING : condition;
}
