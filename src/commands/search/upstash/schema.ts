import { type Bytes, isUtf8 } from "../../../base/bytes.ts";
import { quoted } from "../../../storage/json/write.ts";
import { fail } from "../../command_error.ts";
import { type Arguments, quoteArgument, unsupported } from "../arguments.ts";
import { FIELDS_MAX, PREFIXES_MAX } from "../index/parse_schema.ts";
import type { Definition, Field, ValueType } from "../index/schema.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { parseLanguage } from "../index/text.ts";

export const NUMBER_TYPES: readonly ValueType[] = ["U64", "I64", "F64"];
/** The types that are stored in a NUMERIC field: the numbers, and also dates and booleans. */
export const NUMERIC_TYPES: readonly ValueType[] = [...NUMBER_TYPES, "DATE", "BOOL"];
/** The types whose values can be sorted and grouped. */
export const SCALAR_TYPES: readonly ValueType[] = [...NUMERIC_TYPES, "KEYWORD"];
export const ALL_TYPES: readonly ValueType[] = [...SCALAR_TYPES, "TEXT", "FACET"];
export const FIELD_OPTIONS: readonly string[] = ["FAST", "NOSTEM", "NOTOKENIZE"];

const PATH_BYTES_MAX = 1024;

/** Parses the arguments of SEARCH.CREATE after the name of the index. Throws CommandError. */
export function parseCreate(
  db: number,
  name: Bytes,
  args: Arguments,
): { readonly definition: Definition; readonly mayExist: boolean } {
  let on: Definition["on"] | undefined;
  let prefixes: Bytes[] = [];
  let language = "english";
  let mayExist = false;
  let flags: string[] = [];
  while (!args.isEnd && !args.accept("SCHEMA")) {
    if (args.accept("ON")) {
      if (args.accept("STREAM")) throw unsupported("ON STREAM");
      on = args.oneOf("ON", ["HASH", "JSON", "STRING"] as const);
    } else if (args.accept("PREFIX")) prefixes = args.list("PREFIX", PREFIXES_MAX);
    else if (args.accept("LANGUAGE")) language = parseLanguage(args.text("LANGUAGE"));
    else if (args.accept("SKIPINITIALSCAN")) flags = ["SKIPINITIALSCAN"];
    else if (args.accept("EXISTSOK")) mayExist = true;
    else throw args.unknownArgumentError();
  }
  if (on === undefined || prefixes.length === 0 || args.isEnd) {
    fail("SEARCH.CREATE needs ON, PREFIX, and a SCHEMA with at least one field");
  }
  const schemaArgs: Bytes[] = [];
  while (!args.isEnd) schemaArgs.push(args.text("SCHEMA"));
  const fields = parseFields(schemaArgs, on);
  const options = { on, prefixes, language, score: 1, stopWords: [], flags };
  return { definition: { db, name, aliases: [], ...options, fields }, mayExist };
}

/** Parses the arguments after SCHEMA: `name type [option ...] [FROM source]` for each field. */
function parseFields(schema: readonly Bytes[], on: Definition["on"]): Field[] {
  const fields: Field[] = [];
  for (let at = 0; at < schema.length;) {
    const name = schema[at++];
    const typeName = schema[at++] ?? "";
    if (typeName.toUpperCase() === "HYBRID") throw unsupported("The field type HYBRID");
    const valueType = ALL_TYPES.find((type) => type === typeName.toUpperCase());
    if (valueType === undefined) {
      fail(`The field ${quoteArgument(name)} needs a type: ${ALL_TYPES.join(", ")}`);
    }
    if (fields.length === FIELDS_MAX) fail(`Schema is limited to ${FIELDS_MAX} fields`);
    if (fields.some((field) => field.name === name)) {
      fail(`Duplicate field in schema - ${quoteArgument(name)}`);
    }
    if (name.startsWith("$")) {
      fail(`Invalid field ${quoteArgument(name)}: use a name such as author.name`);
    }
    const flags = new Set<string>();
    let from: Bytes | undefined;
    while (isOption(schema, at)) {
      const option = schema[at++].toUpperCase();
      if (option === "FROM") {
        from = schema[at++];
        if (from === undefined) fail("FROM needs the name of a field");
      } else if (acceptsOption(valueType, option)) flags.add(option);
      else fail(`${option} is not an option of a ${valueType} field`);
    }
    const identifier = identifierOf(on, from ?? name);
    const common = { identifier, name, number: fields.length, valueType, from };
    fields.push({ ...common, ...indexingOf(valueType, [...flags].sort()) });
  }
  return fields;
}

/** FAST is for scalar fields, and the other FIELD_OPTIONS are for text. */
function acceptsOption(valueType: ValueType, option: string): boolean {
  return option === "FAST" ? SCALAR_TYPES.includes(valueType) : valueType === "TEXT";
}

/** How the index stores a type of SEARCH.CREATE, in the terms of FT.CREATE. */
function indexingOf(valueType: ValueType, flags: readonly string[]) {
  if (valueType === "TEXT") return { type: "TEXT", flags, weight: 1 } as const;
  if (NUMERIC_TYPES.includes(valueType)) return { type: "NUMERIC", flags } as const;
  // A keyword or a facet is one tag, exactly as it is written.
  return { type: "TAG", flags: [...flags, "CASESENSITIVE"], separator: "" } as const;
}

/**
 * Whether `schema[at]` is an option of the previous field, and not the name of the next field. A
 * field may be named like an option, so the letter case decides: `from TEXT` begins a field,
 * whereas `FROM TEXT` and `from text` are options.
 */
function isOption(schema: readonly Bytes[], at: number): boolean {
  if (at >= schema.length) return false;
  const upper = schema[at].toUpperCase();
  if (upper !== "FROM" && !FIELD_OPTIONS.includes(upper)) return false;
  const beginsField = schema[at] !== upper && ALL_TYPES.includes(schema[at + 1] as ValueType);
  return !beginsField;
}

/** The field of a hash, or the JSONPath, for a name such as `author.name`. Throws CommandError. */
export function identifierOf(on: Definition["on"], name: Bytes): Bytes {
  if (on === "HASH") return name;
  if (name.length > PATH_BYTES_MAX || !isUtf8(name)) {
    fail(
      `The path ${quoteArgument(name)} must be UTF-8 of at most ${PATH_BYTES_MAX} bytes`,
    );
  }
  return "$" + name.split(".").map((member) => `[${quoted(member)}]`).join("");
}

/** The SEARCH.CREATE type of a field, or the equivalent for a field that FT.CREATE has defined. */
export function typeOf({ valueType, type }: Field): string {
  if (valueType !== undefined) return valueType;
  if (type === "TAG") return "KEYWORD";
  return type === "NUMERIC" ? "F64" : type;
}

/**
 * Returns a field, which must have one of `types`. `usedBy` names the option or operator for the
 * error. Throws CommandError.
 */
export function fieldFor(
  usedBy: string,
  index: SearchIndex,
  name: Bytes,
  types: readonly string[],
): Field {
  const field = index.findField(name);
  if (field === undefined || field.flags.includes("NOINDEX")) {
    fail(`Unknown field ${quoteArgument(name)}: SEARCH.DESCRIBE lists the fields`);
  }
  if (types.includes(typeOf(field))) return field;
  fail(
    `${usedBy} does not apply to the ${typeOf(field)} field ${quoteArgument(name)}, only to ` +
      types.join(", "),
  );
}
