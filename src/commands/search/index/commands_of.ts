import type { Bytes } from "../../../base/bytes.ts";
import type { Definition, Field } from "./schema.ts";

/** The commands that recreate an index with its aliases, including the scan of existing keys. */
export function commandsOf(definition: Definition): Bytes[][] {
  const { name, on, prefixes, language, score, scoreField, stopWords, fields } = definition;
  const head = [name, "ON", on, ...counted("PREFIX", prefixes), "LANGUAGE", language];
  const typed = fields.filter(({ valueType }) => valueType !== undefined);
  // FT.ALTER may have added fields to an index of SEARCH.CREATE.
  const plain = fields.slice(typed.length).flatMap(fieldArguments);
  const aliases = definition.aliases.map((alias) => ["FT.ALIASADD", alias, name]);
  if (typed.length > 0) {
    const added = plain.length === 0 ? [] : [["FT.ALTER", name, "SCHEMA", "ADD", ...plain]];
    return [
      ["SEARCH.CREATE", ...head, "SCHEMA", ...typed.flatMap(typedArguments)],
      ...added,
      ...aliases,
    ];
  }
  const options = [
    ...["SCORE", String(score)],
    ...scoreField === undefined ? [] : ["SCORE_FIELD", scoreField],
    ...stopWords === undefined ? [] : counted("STOPWORDS", stopWords),
    ...definition.flags.filter((flag) => flag !== "SKIPINITIALSCAN"),
  ];
  return [["FT.CREATE", ...head, ...options, "SCHEMA", ...plain], ...aliases];
}

function counted(option: string, args: readonly Bytes[]): Bytes[] {
  return [option, String(args.length), ...args];
}

function fieldArguments(field: Field): Bytes[] {
  const args = [field.identifier, "AS", field.name, field.type];
  if (field.type === "TEXT") args.push("WEIGHT", String(field.weight));
  if (field.type === "TAG" && field.separator !== "") args.push("SEPARATOR", field.separator);
  if (field.type === "VECTOR") {
    args.push(field.algorithm, "6", "TYPE", field.components ?? "FLOAT32");
    args.push("DIM", String(field.dimensions), "DISTANCE_METRIC", field.metric);
  }
  return [...args, ...field.flags];
}

function typedArguments({ name, valueType, flags, from }: Field): Bytes[] {
  const options = flags.filter((flag) => flag !== "CASESENSITIVE");
  return [name, valueType!, ...options, ...from === undefined ? [] : ["FROM", from]];
}
