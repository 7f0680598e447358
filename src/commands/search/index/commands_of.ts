import type { Bytes } from "../../../base/bytes.ts";
import type { Definition, Field } from "./schema.ts";

/** The commands that recreate an index with its aliases, including the scan of existing keys. */
export function commandsOf(definition: Definition): Bytes[][] {
  const { name, on, prefixes, language, score, scoreField, stopWords, fields } = definition;
  const head = [name, "ON", on, ...countedList("PREFIX", prefixes), "LANGUAGE", language];
  const typedFields = fields.filter(({ valueType }) => valueType !== undefined);
  // FT.ALTER may have added fields to an index of SEARCH.CREATE.
  const untyped = fields.slice(typedFields.length).flatMap(fieldArguments);
  const aliasCommands = definition.aliases.map((alias) => ["FT.ALIASADD", alias, name]);
  if (typedFields.length > 0) {
    const alters = untyped.length === 0 ? [] : [["FT.ALTER", name, "SCHEMA", "ADD", ...untyped]];
    return [
      ["SEARCH.CREATE", ...head, "SCHEMA", ...typedFields.flatMap(typedArguments)],
      ...alters,
      ...aliasCommands,
    ];
  }
  const options = [
    ...["SCORE", String(score)],
    ...scoreField === undefined ? [] : ["SCORE_FIELD", scoreField],
    ...stopWords === undefined ? [] : countedList("STOPWORDS", stopWords),
    ...definition.flags.filter((flag) => flag !== "SKIPINITIALSCAN"),
  ];
  return [["FT.CREATE", ...head, ...options, "SCHEMA", ...untyped], ...aliasCommands];
}

function countedList(option: string, args: readonly Bytes[]): Bytes[] {
  return [option, String(args.length), ...args];
}

function fieldArguments(field: Field): Bytes[] {
  const args = [field.identifier, "AS", field.name, field.type];
  if (field.type === "TEXT") args.push("WEIGHT", String(field.weight));
  if (field.type === "TAG" && field.separator !== "") args.push("SEPARATOR", field.separator);
  if (field.type === "VECTOR") {
    // "6" is the number of the arguments that follow.
    args.push(field.algorithm, "6", "TYPE", field.components ?? "FLOAT32");
    args.push("DIM", String(field.dimensions), "DISTANCE_METRIC", field.metric);
  }
  return [...args, ...field.flags];
}

function typedArguments({ name, valueType, flags, from }: Field): Bytes[] {
  const options = flags.filter((flag) => flag !== "CASESENSITIVE");
  return [name, valueType!, ...options, ...from === undefined ? [] : ["FROM", from]];
}
