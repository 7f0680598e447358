import type { Bytes } from "../../../base/bytes.ts";
import { type JsonValue, numberOf } from "../../../storage/json/value.ts";
import { COMPONENT_TYPES } from "../../../storage/vectors/components.ts";
import { wideNormOf } from "../../../storage/vectors/encoding.ts";
import { LATITUDE_MAX, LONGITUDE_MAX, scoreOf } from "../../geo/geohash.ts";
import { parseDouble } from "../../numbers/double.ts";
import {
  type Definition,
  type Field,
  isSearchedText,
  type TagField,
  type VectorField,
} from "./schema.ts";
import type { Source } from "./source.ts";
import { foldCase, wordsOf } from "./text.ts";
import { typedValues } from "./typed_values.ts";

/**
 * The indexed values of a field. TAG: the tags. NUMERIC: the numbers. GEO: the geohashes. TEXT:
 * the words of each text. VECTOR: the number of vectors. Null if the field is missing.
 */
export type FieldValues = readonly Bytes[] | readonly number[] | readonly Bytes[][] | null;

/** What an index stores for a key. Queries are evaluated against this alone. */
export interface Document {
  readonly key: Bytes;
  /** The factor for its scores. */
  readonly score: number;
  /** The number of searched words, each weighted by `frequencyOf` its field's weight. */
  readonly length: number;
  /** By the number of the field. Fields that were added later may be absent. */
  readonly values: readonly FieldValues[];
}

/** A document with its vectors, which are stored separately. */
export interface ExtractedDocument {
  readonly document: Document;
  readonly vectors: ReadonlyMap<VectorField, readonly Float32Array[]>;
}

/** Thrown for a value that does not fit its field. The key is then not indexed. */
export class IndexingError extends Error {}

/** The limit for the total size of one key's indexed values, not counting vectors. */
export const INDEXED_BYTES_MAX = 1024 * 1024;
/** The maximum number of vectors in one field of a key. */
const VECTORS_MAX = 65_535;

/** Reads the fields of a key. Throws IndexingError or PathError. */
export function extractDocument(
  definition: Definition,
  stopWords: ReadonlySet<Bytes>,
  key: Bytes,
  source: Source,
): ExtractedDocument {
  const isJson = definition.on !== "HASH";
  const vectors = new Map<VectorField, Float32Array[]>();
  let wordCount = 0;
  let bytes = 0;
  const values = definition.fields.map((field): FieldValues => {
    const found = source.valuesAt(field.identifier).filter((value) => value !== null);
    if (found.length === 0) return null;
    if (field.type === "VECTOR") {
      if (found.length > VECTORS_MAX) throw new IndexingError(`${field.name} has too many vectors`);
      vectors.set(field, found.map((value) => vectorOf(field, value, isJson)));
      return [found.length];
    }
    const items = found.flatMap((value) => Array.isArray(value) ? value : [value])
      .filter((value) => value !== null);
    for (const item of items) bytes += typeof item === "string" ? item.length + 1 : 8;
    if (bytes > INDEXED_BYTES_MAX) {
      throw new IndexingError(`the indexed fields have more than ${INDEXED_BYTES_MAX} bytes`);
    }
    if (field.valueType !== undefined) {
      const typed = typedValues(field, items, isJson);
      if (field.type === "TEXT") {
        for (const words of typed ?? []) wordCount += (words as []).length;
      }
      return typed;
    }
    if (field.type === "NUMERIC") return items.map((item) => numberIn(field, item, isJson));
    if (field.type === "GEO") return items.map((item) => geohashOf(field, stringIn(field, item)));
    if (field.type === "TAG") return [...new Set(items.flatMap((item) => tagsOf(field, item)))];
    // A TEXT field.
    return items.map((item) => {
      const words = item === "" && field.flags.includes("INDEXEMPTY")
        ? [""]
        : wordsOf(stringIn(field, item), stopWords);
      if (isSearchedText(field)) wordCount += words.length * frequencyOf(field.weight);
      return words;
    });
  });
  const score = documentScore(definition, source);
  return { document: { key, score, length: wordCount, values }, vectors };
}

/**
 * Normalizes a number for storage: clamps infinities, which JSON cannot hold, and turns -0 into 0.
 */
export function clampToFinite(number: number): number {
  return Math.max(-Number.MAX_VALUE, Math.min(Number.MAX_VALUE, number)) + 0;
}

/** How often one word counts in scores. RediSearch rounds a weight down, but not below 1. */
export function frequencyOf(weight: number): number {
  return Math.max(1, Math.floor(weight));
}

/** A tag as its field stores it. */
export function normalizeTag({ flags }: TagField, tag: Bytes): Bytes {
  return flags.includes("CASESENSITIVE") ? tag : foldCase(tag);
}

function documentScore({ score, scoreField }: Definition, source: Source): number {
  const [value = null] = scoreField === undefined ? [] : source.valuesAt(scoreField);
  const fieldScore = typeof value === "string" ? parseDouble(value) : numberOf(value);
  return clampToFinite(Number(fieldScore ?? score));
}

function stringIn(field: Field, value: JsonValue): Bytes {
  if (typeof value === "string") return value;
  throw new IndexingError(`Invalid JSON type: ${field.name} must be a string`);
}

function numberIn(field: Field, value: JsonValue, isJson: boolean): number {
  const number = isJson ? numberOf(value) : parseDouble(value as Bytes);
  if (number === undefined) throw new IndexingError(`Invalid numeric value for ${field.name}`);
  return clampToFinite(Number(number));
}

function tagsOf(field: TagField, value: JsonValue): Bytes[] {
  const text = typeof value === "boolean" ? String(value) : stringIn(field, value);
  const tags = field.separator === ""
    ? [text]
    : text.split(field.separator).map((tag) => tag.replace(/^[\t-\r ]+/, "")).map(withoutEndSpaces);
  const keepsEmpty = field.flags.includes("INDEXEMPTY");
  return tags.filter((tag) => keepsEmpty || tag !== "").map((tag) => normalizeTag(field, tag));
}

/** `trimEnd` is not used because it would also remove bytes of UTF-8 sequences. */
function withoutEndSpaces(text: Bytes): Bytes {
  let end = text.length;
  while (end > 0 && "\t\n\v\f\r ".includes(text[end - 1])) end--;
  return text.slice(0, end);
}

function geohashOf(field: Field, text: Bytes): number {
  const parts = text.split(/[, ]+/).filter((part) => part !== "");
  const [longitude = NaN, latitude = NaN] = parts.map(parseDouble);
  const isValid = Math.abs(longitude) <= LONGITUDE_MAX && Math.abs(latitude) <= LATITUDE_MAX;
  if (isValid && parts.length === 2) return scoreOf({ longitude, latitude });
  throw new IndexingError(`Invalid geo string for ${field.name}: expected "longitude,latitude"`);
}

function vectorOf(
  { name, dimensions, components = "FLOAT32" }: VectorField,
  value: JsonValue,
  isJson: boolean,
): Float32Array {
  const { bytes, decode, round } = COMPONENT_TYPES[components];
  let vector: Float32Array | undefined;
  if (!isJson && (value as Bytes).length === bytes * dimensions) vector = decode(value as Bytes);
  if (Array.isArray(value) && value.length === dimensions) {
    vector = Float32Array.from(value, (item) => round(Number(numberOf(item) ?? NaN)));
  }
  if (vector !== undefined && Number.isFinite(wideNormOf(vector))) return vector;
  throw new IndexingError(
    `Invalid vector for ${name}: expected ${dimensions} finite ${components} values`,
  );
}
