import { KEY, oneOf, OPTIONAL, token } from "../command_docs/arguments.ts";
import type { Description, Descriptions } from "../command_docs/describe.ts";
import type { ReplyDataObject } from "../command_docs/types.ts";

const PATH: ReplyDataObject = { name: "path", type: "string" };
const VALUE: ReplyDataObject = { name: "value", type: "string" };
const NUMBER: ReplyDataObject = { name: "value", type: "double" };
const INDEX: ReplyDataObject = { name: "index", type: "integer" };
const START: ReplyDataObject = { name: "start", type: "integer" };
const STOP: ReplyDataObject = { name: "stop", type: "integer" };
const MULTIPLE = { flags: { "~+": ["multiple"] } };
const OPTIONAL_PATH: ReplyDataObject = { ...PATH, ...OPTIONAL };

function json(
  since: string,
  summary: string,
  args: readonly ReplyDataObject[],
): Description {
  const complexity = "O(N) where N is the size of the document.";
  return { summary, since, group: "module", complexity, arguments: args, flags: ["module"] };
}

function reads(...parts: Parameters<typeof json>): Description {
  return { ...json(...parts), categories: ["@json", "@read", "@slow"] };
}

function writes(...parts: Parameters<typeof json>): Description {
  return { ...json(...parts), categories: ["@json", "@write", "@slow"] };
}

const TRIPLET: ReplyDataObject = {
  name: "triplet",
  type: "block",
  ...MULTIPLE,
  arguments: [KEY, PATH, VALUE],
};
const LAYOUT: readonly ReplyDataObject[] = ["INDENT", "NEWLINE", "SPACE"].map((word) => ({
  name: word.toLowerCase(),
  type: "string",
  token: word,
  ...OPTIONAL,
}));
const REMOVES = "Removes values, or the whole document.";

/** The commands of RedisJSON, which Redis has from version 8 on. */
export const jsonDescriptions: Descriptions = {
  "json.set": writes("1.0.0", "Sets the value at a path, or a whole document.", [
    KEY,
    PATH,
    VALUE,
    oneOf("condition", [token("NX"), token("XX")]),
    {
      ...oneOf("fpha", ["BF16", "FP16", "FP32", "FP64"].map((type) => token(type))),
      token: "FPHA",
    },
  ]),
  "json.mset": writes("2.6.0", "Sets values in several documents at once.", [TRIPLET]),
  "json.merge": writes("2.6.0", "Merges a patch into the values at a path, by RFC 7396.", [
    KEY,
    PATH,
    VALUE,
  ]),
  "json.get": reads("1.0.0", "Returns the values at one or more paths as JSON.", [
    KEY,
    ...LAYOUT,
    { ...PATH, flags: { "~+": ["optional", "multiple"] } },
  ]),
  "json.mget": reads("1.0.0", "Returns the values at a path in several documents.", [
    { ...KEY, ...MULTIPLE },
    PATH,
  ]),
  "json.del": writes("1.0.0", REMOVES, [KEY, OPTIONAL_PATH]),
  "json.forget": writes("1.0.0", REMOVES, [KEY, OPTIONAL_PATH]),
  "json.clear": writes("2.0.0", "Empties arrays and objects, and sets numbers to 0.", [
    KEY,
    OPTIONAL_PATH,
  ]),
  "json.type": reads("1.0.0", "Returns the types of the values at a path.", [KEY, OPTIONAL_PATH]),
  "json.numincrby": writes("1.0.0", "Adds to the numbers at a path.", [KEY, PATH, NUMBER]),
  "json.nummultby": writes("1.0.0", "Multiplies the numbers at a path.", [KEY, PATH, NUMBER]),
  "json.numpowby": writes("1.0.0", "Raises the numbers at a path to a power.", [KEY, PATH, NUMBER]),
  "json.strappend": writes("1.0.0", "Appends to the strings at a path.", [
    KEY,
    OPTIONAL_PATH,
    VALUE,
  ]),
  "json.strlen": reads("1.0.0", "Returns the length of the strings at a path.", [
    KEY,
    OPTIONAL_PATH,
  ]),
  "json.toggle": writes("2.0.0", "Inverts the booleans at a path.", [KEY, PATH]),
  "json.arrappend": writes("1.0.0", "Appends values to the arrays at a path.", [
    KEY,
    PATH,
    { ...VALUE, ...MULTIPLE },
  ]),
  "json.arrindex": reads("1.0.0", "Returns the index of a value in the arrays at a path.", [
    KEY,
    PATH,
    VALUE,
    { name: "range", type: "block", ...OPTIONAL, arguments: [START, { ...STOP, ...OPTIONAL }] },
  ]),
  "json.arrinsert": writes("1.0.0", "Inserts values into the arrays at a path.", [
    KEY,
    PATH,
    INDEX,
    { ...VALUE, ...MULTIPLE },
  ]),
  "json.arrlen": reads("1.0.0", "Returns the length of the arrays at a path.", [
    KEY,
    OPTIONAL_PATH,
  ]),
  "json.arrpop": writes("1.0.0", "Removes and returns an element of the arrays at a path.", [
    KEY,
    { name: "path", type: "block", ...OPTIONAL, arguments: [PATH, { ...INDEX, ...OPTIONAL }] },
  ]),
  "json.arrtrim": writes("1.0.0", "Keeps a range of the arrays at a path.", [
    KEY,
    PATH,
    START,
    STOP,
  ]),
  "json.objkeys": reads("1.0.0", "Returns the names in the objects at a path.", [
    KEY,
    OPTIONAL_PATH,
  ]),
  "json.objlen": reads("1.0.0", "Returns the number of members of the objects at a path.", [
    KEY,
    OPTIONAL_PATH,
  ]),
  "json.resp": reads("1.0.0", "Returns the values at a path as RESP arrays.", [KEY, OPTIONAL_PATH]),
  "json.debug": {
    ...reads("1.0.0", "Reports the memory of the values at a path.", [
      { name: "memory", type: "block", token: "MEMORY", arguments: [KEY, OPTIONAL_PATH] },
    ]),
    movableKeys: {
      begin_search: { type: "keyword", spec: { keyword: "MEMORY", startfrom: 1 } },
      find_keys: { type: "range", spec: { lastkey: 0, keystep: 1, limit: 0 } },
    },
  },
};
