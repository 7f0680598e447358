import { type Bytes, isUtf8 } from "../../../base/bytes.ts";
import { SINCE } from "../../../state_versions.ts";
import { COMPONENT_TYPES, type ComponentName } from "../../../storage/vectors/components.ts";
import { DIMENSIONS_MAX } from "../../../storage/vectors/kernels.ts";
import { fail } from "../../command_error.ts";
import { parsePath } from "../../json/paths/parse.ts";
import { PathError } from "../../json/paths/path.ts";
import { Arguments, quoteArgument, unsupported } from "../arguments.ts";
import type { Definition, Field, VectorField } from "./schema.ts";
import { foldCase, parseLanguage } from "./text.ts";

export const FIELDS_MAX = 1024;
export const PREFIXES_MAX = 1024;
const STOP_WORDS_MAX = 1024;

/**
 * The options of FT.CREATE without a value. All but SKIPINITIALSCAN only tune how RediSearch
 * stores its index.
 */
const INDEX_FLAGS = [
  "MAXTEXTFIELDS",
  "NOOFFSETS",
  "NOHL",
  "NOFIELDS",
  "NOFREQS",
  "SKIPINITIALSCAN",
];
const UNSUPPORTED_OPTIONS = ["FILTER", "LANGUAGE_FIELD", "PAYLOAD_FIELD", "TEMPORARY", "INDEXALL"];
const COMMON_FLAGS = ["SORTABLE", "UNF", "NOINDEX", "INDEXMISSING"];
const FIELD_FLAGS: ReadonlyMap<string, readonly string[]> = new Map([
  ["TEXT", [...COMMON_FLAGS, "NOSTEM", "WITHSUFFIXTRIE", "INDEXEMPTY"]],
  ["TAG", [...COMMON_FLAGS, "CASESENSITIVE", "WITHSUFFIXTRIE", "INDEXEMPTY"]],
  ["NUMERIC", COMMON_FLAGS],
  ["GEO", COMMON_FLAGS],
  ["VECTOR", ["INDEXMISSING"]],
]);
/** Parameters of RediSearch's own vector indexes. They are checked, and have no effect. */
const VECTOR_TUNING = [
  "INITIAL_CAP",
  "BLOCK_SIZE",
  "M",
  "EF_CONSTRUCTION",
  "EF_RUNTIME",
  "EPSILON",
];
/** The additional parameters of SVS-VAMANA. They too are checked, and have no effect. */
const VAMANA_TUNING = [
  "CONSTRUCTION_WINDOW_SIZE",
  "GRAPH_MAX_DEGREE",
  "SEARCH_WINDOW_SIZE",
  "TRAINING_THRESHOLD",
  "REDUCE",
];
const COMPRESSIONS = ["LVQ4", "LVQ8", "LVQ4X4", "LVQ4X8", "LEANVEC4X8", "LEANVEC8X8"];

/** Parses the arguments of FT.CREATE after the name of the index. Throws CommandError. */
export function parseDefinition(
  db: number,
  name: Bytes,
  args: Arguments,
  version: number,
): Definition {
  let on: Definition["on"] = "HASH";
  let prefixes: Bytes[] = [];
  let language = "english";
  let score = 1;
  let scoreField: Bytes | undefined;
  let stopWords: Bytes[] | undefined;
  const flags: string[] = [];
  while (!args.accept("SCHEMA")) {
    if (args.isEnd) fail("No schema found");
    if (args.accept("ON")) on = args.oneOf("ON", ["HASH", "JSON"]);
    else if (args.accept("PREFIX")) prefixes = args.list("PREFIX", PREFIXES_MAX);
    else if (args.accept("LANGUAGE")) language = parseLanguage(args.text("LANGUAGE"));
    else if (args.accept("SCORE")) score = args.number("SCORE", 0, 1);
    else if (args.accept("SCORE_FIELD")) scoreField = args.text("SCORE_FIELD");
    else if (args.accept("STOPWORDS")) {
      stopWords = args.list("STOPWORDS", STOP_WORDS_MAX).map(foldCase);
    } else if (INDEX_FLAGS.includes(args.peek())) flags.push(args.keyword(""));
    else if (UNSUPPORTED_OPTIONS.includes(args.peek())) throw unsupported(args.peek());
    else throw args.unknownArgumentError();
  }
  if (prefixes.length === 0) prefixes = [""];
  if (on === "JSON" && scoreField !== undefined) checkPath(scoreField);
  const options = { on, prefixes, language, score, scoreField, stopWords, flags };
  return withFields({ db, name, aliases: [], ...options, fields: [] }, args, version);
}

/** Returns the definition with the fields that the remaining arguments describe. */
export function withFields(definition: Definition, args: Arguments, version: number): Definition {
  if (args.isEnd) fail("Fields arguments are missing");
  const fields = [...definition.fields];
  while (!args.isEnd) {
    if (fields.length === FIELDS_MAX) fail(`Schema is limited to ${FIELDS_MAX} fields`);
    const field = parseField(args, fields.length, definition.on, version);
    if (fields.some(({ name }) => name === field.name)) {
      fail(`Duplicate field in schema - ${field.name}`);
    }
    fields.push(field);
  }
  return { ...definition, fields };
}

function parseField(args: Arguments, number: number, on: Definition["on"], version: number): Field {
  const identifier = args.text("SCHEMA");
  if (on !== "HASH") checkPath(identifier);
  const name = args.alias() ?? identifier;
  if (args.isEnd) fail(`Field ${quoteArgument(name)} does not have a type`);
  const type = args.keyword("SCHEMA");
  if (type === "GEOSHAPE") throw unsupported(type);
  const allowedFlags = FIELD_FLAGS.get(type);
  if (allowedFlags === undefined) fail(`Invalid field type for field ${quoteArgument(name)}`);
  const vector = type === "VECTOR" ? parseVector(args, version >= SINCE.searchExtended) : undefined;
  let weight = 1;
  let separator = on === "HASH" ? "," : "";
  const flags: string[] = [];
  for (;;) {
    if (allowedFlags.includes(args.peek())) flags.push(args.keyword(""));
    else if (type === "TEXT" && args.accept("WEIGHT")) weight = args.number("WEIGHT", 0, 1e9);
    else if (type === "TEXT" && args.accept("PHONETIC")) throw unsupported("PHONETIC");
    else if (type === "TAG" && args.accept("SEPARATOR")) {
      separator = args.text("SEPARATOR");
      if (separator.length !== 1) fail("Tag separator must be a single character");
    } else break;
  }
  // As in RediSearch, only the texts of hashes are sorted in lower case. UNF: un-normalized form.
  const isUnnormalized = flags.includes("SORTABLE") && (on === "JSON" || type === "NUMERIC");
  if (isUnnormalized && !flags.includes("UNF")) flags.push("UNF");
  const base = { identifier, name, number, flags };
  if (vector !== undefined) return { ...base, type: "VECTOR", ...vector };
  if (type === "TEXT") return { ...base, type, weight };
  if (type === "TAG") return { ...base, type, separator };
  return type === "GEO" ? { ...base, type } : { ...base, type: "NUMERIC" };
}

/** `isExtended` allows what `SINCE.searchExtended` added: more types, SVS-VAMANA and RERANK. */
function parseVector(
  outer: Arguments,
  isExtended: boolean,
): Pick<VectorField, "algorithm" | "components" | "dimensions" | "metric"> {
  const algorithms: VectorField["algorithm"][] = ["FLAT", "HNSW"];
  if (isExtended) algorithms.push("SVS-VAMANA");
  const algorithm = outer.oneOf("VECTOR", algorithms);
  const types = (isExtended ? Object.keys(COMPONENT_TYPES) : ["FLOAT32"]) as ComponentName[];
  const isVamana = algorithm === "SVS-VAMANA";
  const tuning = isVamana ? [...VECTOR_TUNING, ...VAMANA_TUNING] : VECTOR_TUNING;
  const args = new Arguments(outer.list("VECTOR"));
  let type: ComponentName | undefined;
  let dimensions: number | undefined;
  let metric: VectorField["metric"] | undefined;
  const givenOptions = new Set<string>();
  while (!args.isEnd) {
    givenOptions.add(args.peek());
    if (args.accept("TYPE")) type = args.oneOf("TYPE", types);
    else if (args.accept("DIM")) dimensions = args.integer("DIM", 1, DIMENSIONS_MAX);
    else if (args.accept("DISTANCE_METRIC")) {
      metric = args.oneOf("DISTANCE_METRIC", ["L2", "IP", "COSINE"] as const);
    } else if (tuning.includes(args.peek())) args.number(args.keyword(""), 0);
    else if (isVamana && args.accept("COMPRESSION")) args.oneOf("COMPRESSION", COMPRESSIONS);
    else if (isExtended && args.accept("RERANK")) args.oneOf("RERANK", ["TRUE", "FALSE"]);
    else throw args.unknownArgumentError();
  }
  if (type === undefined || dimensions === undefined || metric === undefined) {
    fail(
      "Missing mandatory parameter: VECTOR needs TYPE, DIM and DISTANCE_METRIC",
    );
  }
  if (givenOptions.has("TRAINING_THRESHOLD") && !givenOptions.has("COMPRESSION")) {
    fail("TRAINING_THRESHOLD needs COMPRESSION");
  }
  return { algorithm, dimensions, metric, ...type !== "FLOAT32" && { components: type } };
}

function checkPath(path: Bytes): void {
  try {
    if (!isUtf8(path)) throw new PathError("it is not UTF-8");
    parsePath(path);
  } catch (error) {
    if (!(error instanceof PathError)) throw error;
    fail(`Invalid JSONPath ${quoteArgument(path)}: ${error.message}`);
  }
}
