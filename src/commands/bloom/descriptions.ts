import { KEY, oneOf, token } from "../command_docs/arguments.ts";
import type { Description, Descriptions } from "../command_docs/describe.ts";
import type { ReplyDataObject } from "../command_docs/types.ts";

const OPTIONAL = { flags: { "~+": ["optional"] } };
const ITEM: ReplyDataObject = { name: "item", type: "string" };
const ITEMS: ReplyDataObject = { ...ITEM, flags: { "~+": ["multiple"] } };
const ERROR_RATE: ReplyDataObject = { name: "error_rate", type: "double" };
const CAPACITY: ReplyDataObject = { name: "capacity", type: "integer" };
const ITERATOR: ReplyDataObject = { name: "iterator", type: "integer" };
const EXPANSION = { name: "expansion", type: "integer", token: "EXPANSION", ...OPTIONAL };
const NONSCALING: ReplyDataObject = { ...token("NONSCALING"), ...OPTIONAL };

const CONSTANT = "O(1)";
const PER_ITEM = "O(K) for each item, where K is the number of hash functions of all sub-filters.";
const PER_BYTE = "O(N) where N is the size of the chunk.";

function bloom(
  access: "@read" | "@write",
  since: string,
  summary: string,
  complexity: string,
  args: readonly ReplyDataObject[],
): Description {
  return {
    summary,
    since,
    group: "module",
    complexity,
    arguments: [KEY, ...args],
    flags: access === "@read" ? ["module", "fast"] : ["module"],
    categories: ["@bloom", access, ...complexity === CONSTANT ? ["@fast"] : []],
  };
}

/** The Bloom filter commands of RedisBloom, which Redis has from version 8 on. */
export const bloomDescriptions: Descriptions = {
  "bf.reserve": bloom("@write", "1.0.0", "Creates an empty Bloom filter.", CONSTANT, [
    ERROR_RATE,
    CAPACITY,
    EXPANSION,
    NONSCALING,
  ]),
  "bf.add": bloom("@write", "1.0.0", "Adds an item to a Bloom filter.", PER_ITEM, [ITEM]),
  "bf.madd": bloom("@write", "1.0.0", "Adds items to a Bloom filter.", PER_ITEM, [ITEMS]),
  "bf.insert": bloom("@write", "1.0.0", "Adds items, with options for a new filter.", PER_ITEM, [
    { ...CAPACITY, token: "CAPACITY", ...OPTIONAL },
    { ...ERROR_RATE, name: "error", token: "ERROR", ...OPTIONAL },
    EXPANSION,
    { ...token("NOCREATE"), ...OPTIONAL },
    NONSCALING,
    token("ITEMS"),
    ITEMS,
  ]),
  "bf.exists": bloom("@read", "1.0.0", "Tests whether an item may be present.", PER_ITEM, [ITEM]),
  "bf.mexists": bloom("@read", "1.0.0", "Tests whether items may be present.", PER_ITEM, [ITEMS]),
  "bf.card": bloom("@read", "2.4.4", "Returns the number of added items.", CONSTANT, []),
  "bf.info": bloom("@read", "1.0.0", "Returns the size and settings of a filter.", CONSTANT, [
    {
      ...oneOf("single_value", ["CAPACITY", "SIZE", "FILTERS", "ITEMS", "EXPANSION"].map(token)),
      ...OPTIONAL,
    },
  ]),
  "bf.debug": bloom("@read", "1.0.0", "Describes each sub-filter.", "O(N) for N sub-filters.", []),
  "bf.scandump": bloom("@read", "1.0.0", "Returns a chunk of a filter.", PER_BYTE, [ITERATOR]),
  "bf.loadchunk": bloom("@write", "1.0.0", "Restores a chunk from BF.SCANDUMP.", PER_BYTE, [
    ITERATOR,
    { name: "data", type: "string" },
  ]),
};
