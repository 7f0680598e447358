import { assert } from "../../base/assert.ts";
import type { ReplyDataObject } from "./types.ts";

/** The type of an argument by its suffix. */
const TYPES: Readonly<Record<string, string>> = { "#": "integer", "%": "double", "@": "key" };

/**
 * The arguments of COMMAND DOCS for a line such as `key@ [COUNT count#] <A|B> (name value)...`.
 * Words in upper case are keywords, and "..." repeats what it follows. `name:` before an
 * argument or a group gives it that name.
 */
export function argumentsOf(syntax: string): ReplyDataObject[] {
  const words = syntax.match(/\.\.\.|[[\]<>()|]|\w[\w.-]*\w:|\w+(?:[.-]\w+)*[#%@]?/g) ?? [];
  let at = 0;

  function sequence(): ReplyDataObject[] {
    const items: ReplyDataObject[] = [];
    while (at < words.length && !"])>|".includes(words[at])) {
      const next = item();
      items.push(words[at] === "..." && ++at > 0 ? flagged(next, "multiple") : next);
    }
    return items;
  }

  function item(): ReplyDataObject {
    const word = words[at++];
    if (word.endsWith(":")) return { ...item(), name: word.slice(0, -1) };
    if ("[(<".includes(word)) {
      const choices = [joined(sequence())];
      while (words[at++] === "|") choices.push(joined(sequence()));
      const group = choices.length > 1 ? grouped("oneof", choices) : choices[0];
      return word === "[" ? flagged(group, "optional") : group;
    }
    const name = word.replace(/\W$/, "");
    if (/^[A-Z]/.test(word)) {
      const hasValue = /^[a-z]/.test(words[at] ?? "");
      return hasValue
        ? { ...item(), token: word }
        : { name: name.toLowerCase(), type: "pure-token", token: word };
    }
    const type = TYPES[word.slice(-1)] ?? "string";
    return type === "key" ? { name, type, key_spec_index: 0 } : { name, type };
  }

  const all = sequence();
  assert(at === words.length, "the brackets of a syntax match");
  return all;
}

function joined(items: readonly ReplyDataObject[]): ReplyDataObject {
  return items.length === 1 ? items[0] : grouped("block", items);
}

function grouped(type: string, items: readonly ReplyDataObject[]): ReplyDataObject {
  return { name: `${items[0].name}-${type}`, type, arguments: items };
}

function flagged(argument: ReplyDataObject, flag: "optional" | "multiple"): ReplyDataObject {
  const flags = (argument.flags as { "~+": readonly string[] } | undefined)?.["~+"] ?? [];
  return {
    ...argument,
    flags: { "~+": flag === "optional" ? [flag, ...flags] : [...flags, flag] },
  };
}
