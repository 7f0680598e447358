import type { Bytes } from "../../../base/bytes.ts";
import type { ComponentName } from "../../../storage/vectors/components.ts";
import type { Metric } from "../../../storage/vectors/probe.ts";

/** The types of SEARCH.CREATE. Each is stored as a TEXT, TAG or NUMERIC field. */
export type ValueType = "TEXT" | "KEYWORD" | "FACET" | "U64" | "I64" | "F64" | "BOOL" | "DATE";

interface FieldBase {
  /** A field of the hash, or a JSONPath. */
  readonly identifier: Bytes;
  /** The name in queries. */
  readonly name: Bytes;
  /** The position in the schema. */
  readonly number: number;
  /** The given options without a value, in upper case: SORTABLE, NOINDEX and so on. */
  readonly flags: readonly string[];
  /** The type in SEARCH.CREATE, which decides how values are read: see typed_values.ts. */
  readonly valueType?: ValueType;
  /** The FROM option of SEARCH.CREATE. */
  readonly from?: Bytes;
}

export interface TextField extends FieldBase {
  readonly type: "TEXT";
  readonly weight: number;
}

export interface TagField extends FieldBase {
  readonly type: "TAG";
  /** "" if a value is a single tag. */
  readonly separator: Bytes;
}

export interface VectorField extends FieldBase {
  readonly type: "VECTOR";
  /** All but FLAT select approximate search. */
  readonly algorithm: "FLAT" | "HNSW" | "SVS-VAMANA";
  /** Absent for FLOAT32. */
  readonly components?: ComponentName;
  readonly dimensions: number;
  readonly metric: Metric;
}

export type Field =
  | TextField
  | TagField
  | VectorField
  | FieldBase & { readonly type: "NUMERIC" }
  | FieldBase & { readonly type: "GEO" };

/** The definition of an index. It is replicated state, and is stored as JSON. */
export interface Definition {
  readonly db: number;
  readonly name: Bytes;
  readonly aliases: readonly Bytes[];
  /** STRING: strings that hold a JSON object. */
  readonly on: "HASH" | "JSON" | "STRING";
  readonly prefixes: readonly Bytes[];
  readonly language: string;
  /** The factor for the scores of a document, unless its `scoreField` has one. */
  readonly score: number;
  readonly scoreField?: Bytes;
  /** Absent if the index uses the default stop words. */
  readonly stopWords?: readonly Bytes[];
  /** The given options without a value, in upper case. */
  readonly flags: readonly string[];
  readonly fields: readonly Field[];
}

export function isSearchedText(field: Field): field is TextField {
  return field.type === "TEXT" && !field.flags.includes("NOINDEX");
}
