import { MapReply, type Reply, Status } from "../resp/reply.ts";
import type { DataCommand } from "./command.ts";
import type { Description } from "./command_docs/describe.ts";
import { catchingErrors } from "./command_error.ts";
import {
  ADDS_TO_KEY,
  type DataRun,
  type DataTraits,
  FIRST_KEY,
  readCommand,
  writeCommand,
} from "./define.ts";
import type { ModuleType } from "./module_type.ts";
import { since } from "./since.ts";

/** A command with its syntax (see `Syntax`), summary, and more of its description. */
export type TypeCommand = readonly [
  command: DataCommand,
  syntax: string,
  summary: string,
  more?: Partial<Description>,
];

/** Marks a command of constant time in a module. */
export const FAST_IN_MODULE: Partial<Description> = { complexity: "O(1)" };

/** Defines a read of the first key. `run` may throw CommandError to answer with an error. */
export function reads(
  name: string,
  arity: number,
  run: DataRun,
  traits: DataTraits = {},
): DataCommand {
  return readCommand(name, arity, catchingErrors(run), { keys: FIRST_KEY, ...traits });
}

/** Like `reads`, for a write that adds data and is replicated verbatim. */
export function writes(
  name: string,
  arity: number,
  run: DataRun,
  traits: DataTraits = {},
): DataCommand {
  return writeCommand(name, arity, catchingErrors(run), { ...ADDS_TO_KEY, ...traits });
}

/** A map whose keys are simple strings, as modules send it. */
export function namedValues(values: Readonly<Record<string, Reply>>): Reply {
  return new MapReply(Object.entries(values).map(([name, value]) => [new Status(name), value]));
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
    arguments: syntax,
    ...more,
  });
  return {
    since: version,
    aclCategory,
    commands: entries.map(([command]) => since(version, command)),
    descriptions: Object.fromEntries(entries.map((entry) => [entry[0].name, describe(entry)])),
  };
}
