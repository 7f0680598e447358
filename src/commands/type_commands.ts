import { assert } from "../base/assert.ts";
import type { DataCommand } from "./command.ts";
import type { Description } from "./command_docs/describe.ts";
import type { ReplyDataObject } from "./command_docs/types.ts";
import { type DataRun, type DataTraits, FIRST_KEY, readCommand, writeCommand } from "./define.ts";
import type { ModuleType } from "./module_type.ts";
import { verbatim } from "./rewrite.ts";
import { orRefusal } from "./search/arguments.ts";
import { since } from "./since.ts";

/** A command with its syntax (see `argumentsOf`), summary, and more of its description. */
export type TypeCommand = readonly [
  command: DataCommand,
  syntax: string,
  summary: string,
  more?: Partial<Description>,
];

/** Marks a command of constant time in a module. */
export const FAST_IN_MODULE: Partial<Description> = { complexity: "O(1)" };

/** Defines a read of the first key. `run` may throw SearchError to answer with an error. */
export function reads(
  name: string,
  arity: number,
  run: DataRun,
  traits: DataTraits = {},
): DataCommand {
  return readCommand(name, arity, refusing(run), { keys: FIRST_KEY, ...traits });
}

/** Like `reads`, for a write that adds data and is replicated verbatim. */
export function writes(
  name: string,
  arity: number,
  run: DataRun,
  traits: DataTraits = {},
): DataCommand {
  const all = { keys: FIRST_KEY, denyOom: true, rewrite: verbatim, ...traits };
  return writeCommand(name, arity, refusing(run), all);
}

function refusing(run: DataRun): DataRun {
  return (context, argv) => orRefusal(() => run(context, argv));
}

/**
 * Derives the fields of a ModuleType from its commands. `moduleVersion` is the version of the Redis
 * module that introduced the commands.
 */
export function commandsOfType(
  version: number,
  aclCategory: string,
  entries: readonly TypeCommand[],
  moduleVersion = "1.0.0",
): Pick<ModuleType, "since" | "aclCategory" | "commands" | "descriptions"> {
  const describe = ([{ path }, syntax, summary, more]: TypeCommand): Description => ({
    summary,
    since: moduleVersion,
    group: "module",
    complexity: "O(N) where N is the amount of data that it reads or changes.",
    flags: ["module"],
    categories: [
      path === "write" ? "@write" : "@read",
      ...more?.complexity === FAST_IN_MODULE.complexity ? ["@fast"] : [],
      `@${aclCategory}`,
    ],
    get arguments() {
      return argumentsOf(syntax);
    },
    ...more,
  });
  return {
    since: version,
    aclCategory,
    commands: entries.map(([command]) => since(version, command)),
    descriptions: Object.fromEntries(entries.map((entry) => [entry[0].name, describe(entry)])),
  };
}

/** The type of an argument by its suffix. */
const TYPES: Readonly<Record<string, string>> = { "#": "integer", "%": "double", "@": "key" };

/**
 * The arguments of COMMAND DOCS for a line such as `key@ [COUNT count#] <A|B> (name value)...`.
 * Words in upper case are keywords, and "..." repeats what it follows. `name:` before an
 * argument or a group gives it that name.
 */
function argumentsOf(syntax: string): ReplyDataObject[] {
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
