import { block, MULTIPLE, oneOf, OPTIONAL, type Syntax } from "../command_docs/arguments.ts";
import type { Description, Descriptions } from "../command_docs/describe.ts";

function describeJson(
  access: "@read" | "@write",
  since: string,
  syntax: Syntax,
  summary: string,
): Description {
  return {
    summary,
    since,
    group: "module",
    complexity: "O(N) where N is the size of the document.",
    arguments: syntax,
    flags: ["module"],
    categories: ["@json", access, "@slow"],
  };
}

function reads(syntax: Syntax, summary: string): Description {
  return describeJson("@read", "1.0.0", syntax, summary);
}

function writes(syntax: Syntax, summary: string, since = "1.0.0"): Description {
  return describeJson("@write", since, syntax, summary);
}

const SET: Syntax = [
  "key@ path value",
  oneOf("condition", "NX|XX"),
  { ...oneOf("fpha", "BF16|FP16|FP32|FP64"), token: "FPHA" },
];
const MSET: Syntax = [block("triplet", MULTIPLE, "key@ path value")];
const GET = "key@ [INDENT indent] [NEWLINE newline] [SPACE space] [path]...";
const ARRINDEX: Syntax = ["key@ path value", block("range", OPTIONAL, "start# [stop#]")];
const ARRPOP: Syntax = ["key@", block("path", OPTIONAL, "path [index#]")];
const DEBUG: Syntax = [block("memory", { token: "MEMORY" }, "key@ [path]")];

/** The commands of RedisJSON, which Redis has from version 8 on. */
export const jsonDescriptions: Descriptions = {
  "json.set": writes(SET, "Sets the value at a path, or a whole document."),
  "json.mset": writes(MSET, "Sets values in several documents at once.", "2.6.0"),
  "json.merge": writes(
    "key@ path value",
    "Merges a patch into the values at a path, by RFC 7396.",
    "2.6.0",
  ),
  "json.get": reads(GET, "Returns the values at one or more paths as JSON."),
  "json.mget": reads("key@... path", "Returns the values at a path in several documents."),
  "json.del": writes("key@ [path]", "Removes values, or the whole document."),
  "json.forget": writes("key@ [path]", "Removes values, or the whole document."),
  "json.clear": writes(
    "key@ [path]",
    "Empties arrays and objects, and sets numbers to 0.",
    "2.0.0",
  ),
  "json.type": reads("key@ [path]", "Returns the types of the values at a path."),
  "json.numincrby": writes("key@ path value%", "Adds to the numbers at a path."),
  "json.nummultby": writes("key@ path value%", "Multiplies the numbers at a path."),
  "json.numpowby": writes("key@ path value%", "Raises the numbers at a path to a power."),
  "json.strappend": writes("key@ [path] value", "Appends to the strings at a path."),
  "json.strlen": reads("key@ [path]", "Returns the length of the strings at a path."),
  "json.toggle": writes("key@ path", "Inverts the booleans at a path.", "2.0.0"),
  "json.arrappend": writes("key@ path value...", "Appends values to the arrays at a path."),
  "json.arrindex": reads(ARRINDEX, "Returns the index of a value in the arrays at a path."),
  "json.arrinsert": writes(
    "key@ path index# value...",
    "Inserts values into the arrays at a path.",
  ),
  "json.arrlen": reads("key@ [path]", "Returns the length of the arrays at a path."),
  "json.arrpop": writes(ARRPOP, "Removes and returns an element of the arrays at a path."),
  "json.arrtrim": writes("key@ path start# stop#", "Keeps a range of the arrays at a path."),
  "json.objkeys": reads("key@ [path]", "Returns the names in the objects at a path."),
  "json.objlen": reads("key@ [path]", "Returns the number of members of the objects at a path."),
  "json.resp": reads("key@ [path]", "Returns the values at a path as RESP arrays."),
  "json.debug": {
    ...reads(DEBUG, "Reports the memory of the values at a path."),
    movableKeys: {
      begin_search: { type: "keyword", spec: { keyword: "MEMORY", startfrom: 1 } },
      find_keys: { type: "range", spec: { lastkey: 0, keystep: 1, limit: 0 } },
    },
  },
};
