/** The root of a filter: one query, or `$rrf`, which merges the best matches of several. */

import type { Bytes } from "../../../base/bytes.ts";
import { JsonObject, type JsonValue } from "../../../storage/json/value.ts";
import { fail } from "../../command_error.ts";
import { unsupported } from "../arguments.ts";
import type { SearchIndex } from "../index/search_index.ts";
import { joinQueries } from "../query/query.ts";
import { type Filter, filterParser } from "./filter.ts";
import { JsonMembers, parseArgument } from "./json_arguments.ts";
import type { Regexes } from "./regex.ts";

const RETRIEVERS_MAX = 10;
const RANK_CONSTANT_DEFAULT = 60;
const RANK_CONSTANT_MAX = 2 ** 31 - 1;
const WINDOW_MAX = 11_000;

/** The parameters of reciprocal rank fusion. */
export interface Fusion {
  readonly parts: readonly { readonly filter: Filter; readonly weight: number }[];
  readonly rankConstant: number;
  /** The number of matches of each part, and of the merged list; undefined: LIMIT. */
  readonly window: number | undefined;
}

export interface Retriever {
  /** Selects all matches: with `fusion`, those of any of its parts. */
  readonly filter: Filter;
  readonly fusion?: Fusion;
}

/** Parses the filter argument of a command. Throws CommandError. */
export function parseRetriever(index: SearchIndex, regexes: Regexes, text: Bytes): Retriever {
  const parseFilter = filterParser(index, regexes);
  const partOf = (value: JsonValue, isFused: boolean) => {
    if (membersOf(value, "$ann") !== undefined) throw unsupported("$ann");
    const standard = membersOf(value, "$standard");
    if (standard === undefined) return { filter: parseFilter(value), weight: 1 };
    const filter = parseFilter(standard.take("query") ?? standard.failMissing("query"));
    const weight = standard.number("weight");
    if (weight !== undefined && !isFused) fail("'weight' is valid only inside $rrf");
    if (weight !== undefined && weight < 0) throw standard.invalidError("weight", "0 or greater");
    standard.rejectUnknown();
    return { filter, weight: weight ?? 1 };
  };
  const root = parseArgument("The filter", text);
  const rrf = membersOf(root, "$rrf");
  if (rrf === undefined) return { filter: partOf(root, /* isFused */ false).filter };
  const retrievers = rrf.take("retrievers") ?? rrf.failMissing("retrievers");
  if (!Array.isArray(retrievers) || retrievers.length < 2 || retrievers.length > RETRIEVERS_MAX) {
    throw rrf.invalidError("retrievers", `an array of 2 to ${RETRIEVERS_MAX} items`);
  }
  const parts = retrievers.map((each) => partOf(each, /* isFused */ true));
  const rankConstant = rrf.integer("rankConstant", 1, RANK_CONSTANT_MAX) ?? RANK_CONSTANT_DEFAULT;
  const window = rrf.integer("window", 1, WINDOW_MAX);
  rrf.rejectUnknown();
  const query = joinQueries("or", parts.map(({ filter }) => filter.query));
  return { filter: { query, score: undefined }, fusion: { parts, rankConstant, window } };
}

/** The parameters of a retriever of this name; undefined if the value is something else. */
function membersOf(value: JsonValue, name: Bytes): JsonMembers | undefined {
  const parameters = value instanceof JsonObject ? value.get(name) : undefined;
  if (parameters === undefined) return undefined;
  if ((value as JsonObject).names.length > 1) fail(`${name} must be the only key of its object`);
  return new JsonMembers(name, parameters);
}
