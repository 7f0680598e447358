import { assert } from "../../base/assert.ts";
import type { Description } from "./describe.ts";
import { type ReplyDataObject, type Statuses } from "./types.ts";

/**
 * The arguments of a command, as a line such as `key@ [COUNT count#] <A|B> (name value)...`.
 *
 * - A name in upper case is a keyword. The suffixes #, % and @ mark an integer, a double and a key.
 * - `[…]` is optional, `<…|…>` is a choice, `(…)` is a group, and "..." repeats what it follows.
 * - `name:` before an argument or a group gives it that name.
 *
 * A list may mix such lines with arguments that are described already.
 */
export type Syntax = string | readonly (string | ReplyDataObject)[];

/** The type of an argument by its suffix. */
const TYPES: Readonly<Record<string, string>> = { "#": "integer", "%": "double", "@": "key" };

/** Marks an argument as optional. "~+" denotes a set of statuses: see `ReplyData`. */
export const OPTIONAL = { flags: { "~+": ["optional"] } };
/** Marks an argument as repeatable. */
export const MULTIPLE = { flags: { "~+": ["multiple"] } };

/** For `destination numkeys source [source ...]`. */
export const DESTINATION_AND_SOURCES: Partial<Description> = {
  sourceKeys: {
    begin_search: { type: "index", spec: { index: 2 } },
    find_keys: { type: "keynum", spec: { keynumidx: 0, firstkey: 1, keystep: 1 } },
  },
};

/** Describes an optional argument with several choices, which `|` separates in a line. */
export function oneOf(name: string, choices: Syntax): ReplyDataObject {
  const list = typeof choices === "string" ? choices.split("|") : choices;
  return { name, type: "oneof", ...OPTIONAL, arguments: argumentsOf(list) };
}

/** Describes a group of arguments. `traits` are its keyword or its flags. */
export function block(name: string, traits: ReplyDataObject, syntax: Syntax): ReplyDataObject {
  return { name, type: "block", ...traits, arguments: argumentsOf(syntax) };
}

/** Describes the expiry options. `last` is the keyword without a time, as KEEPTTL. */
export function expiration(last: string): ReplyDataObject {
  return oneOf("expiration", [
    "EX seconds# PX milliseconds#",
    { name: "unix-time-seconds", type: "unix-time", token: "EXAT" },
    { name: "unix-time-milliseconds", type: "unix-time", token: "PXAT" },
    last,
  ]);
}

/** The comparisons of SET and DELEX. */
export const COMPARISONS = "IFEQ ifeq-value|IFNE ifne-value|IFDEQ ifdeq-digest|IFDNE ifdne-digest";

/** What happens to the references of consumer groups to deleted entries. */
export const REFERENCES = oneOf("condition", "KEEPREF|DELREF|ACKED");

/** The arguments of a syntax, as COMMAND DOCS reports them. */
export function argumentsOf(syntax: Syntax): ReplyDataObject[] {
  if (typeof syntax === "string") return parseLine(syntax);
  return syntax.flatMap((part) => typeof part === "string" ? parseLine(part) : [part]);
}

/** Parses a line by recursive descent. */
function parseLine(line: string): ReplyDataObject[] {
  const tokens = line.match(/\.\.\.|[[\]<>()|]|\w[\w.-]*\w:|\w+(?:[.-]\w+)*[#%@]?/g) ?? [];
  let at = 0;

  function parseSequence(): ReplyDataObject[] {
    const items: ReplyDataObject[] = [];
    while (at < tokens.length && !"])>|".includes(tokens[at])) {
      const next = parseItem();
      const isRepeated = tokens[at] === "...";
      if (isRepeated) at++;
      items.push(isRepeated ? withFlag(next, "multiple") : next);
    }
    return items;
  }

  function parseItem(): ReplyDataObject {
    const token = tokens[at++];
    if (token.endsWith(":")) return { ...parseItem(), name: token.slice(0, -1) };
    if ("[(<".includes(token)) {
      const choices = [grouped("block", parseSequence())];
      while (tokens[at++] === "|") choices.push(grouped("block", parseSequence()));
      const group = grouped("oneof", choices);
      return token === "[" ? withFlag(group, "optional") : group;
    }
    const name = token.replace(/\W$/, "");
    if (/^[A-Z]/.test(token)) {
      const hasValue = /^[a-z]/.test(tokens[at] ?? "");
      if (hasValue) return { ...parseItem(), token };
      return { name: name.toLowerCase(), type: "pure-token", token };
    }
    const type = TYPES[token.slice(-1)] ?? "string";
    return type === "key" ? { name, type, key_spec_index: 0 } : { name, type };
  }

  const all = parseSequence();
  assert(at === tokens.length, "the brackets of a syntax match");
  return all;
}

/** Groups several arguments. A single argument needs no group. */
function grouped(type: "block" | "oneof", items: readonly ReplyDataObject[]): ReplyDataObject {
  if (items.length === 1) return items[0];
  return { name: `${items[0].name}-${type}`, type, arguments: items };
}

function withFlag(argument: ReplyDataObject, flag: "optional" | "multiple"): ReplyDataObject {
  const oldFlags = (argument.flags as Statuses | undefined)?.["~+"] ?? [];
  const flags = flag === "optional" ? [flag, ...oldFlags] : [...oldFlags, flag];
  return { ...argument, flags: { "~+": flags } };
}
