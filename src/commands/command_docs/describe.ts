import type { Command } from "../command.ts";
import { argumentsOf, type Syntax } from "./arguments.ts";
import type { CommandMetadata, KeySpec, Statuses } from "./types.ts";

/** What COMMAND and COMMAND DOCS report beyond the fields of a command's entry in the table. */
export interface Description {
  readonly summary: string;
  /** The version of Redis that added the command. */
  readonly since: string;
  readonly group: string;
  readonly complexity: string;
  readonly arguments?: Syntax;
  /** Flags besides `write`, `readonly` and `denyoom`, which follow from the entry. */
  readonly flags?: readonly string[];
  /** ACL categories. Default: @write or @read, the group, and @fast or @slow. */
  readonly categories?: readonly string[];
  readonly tips?: readonly string[];
  /** How the keys are used. Default: read by a read, read and updated by a write. */
  readonly access?: readonly string[];
  /** How to find keys that have no fixed position. */
  readonly movableKeys?: Omit<KeySpec, "flags">;
  /** How to find further keys, which are only read. */
  readonly sourceKeys?: Omit<KeySpec, "flags">;
}

/** By full name, as "client|setinfo". */
export type Descriptions = Readonly<Record<string, Description>>;

/** Combines a command's entry and its description. "~" and "~+" denote sets: see `ReplyData`. */
export function describe(command: Command, description: Description): CommandMetadata {
  const { summary, since, group, complexity, flags = [], tips = [], movableKeys } = description;
  const isWrite = command.path === "write";
  const {
    access = isWrite ? ["RW", "access", "update"] : ["RO", "access"],
    categories = [
      isWrite ? "@write" : "@read",
      `@${group}`,
      flags.includes("fast") ? "@fast" : "@slow",
    ],
  } = description;
  const { first, last, step } = command.keys ?? { first: 0, last: 0, step: 0 };
  const search = movableKeys ?? fixedKeys(command);
  const { sourceKeys } = description;
  const keyFlags = movableKeys !== undefined || sourceKeys !== undefined ? ["movablekeys"] : [];
  const sources = sourceKeys ? [{ flags: statuses(["RO", "access"]), ...sourceKeys }] : [];
  return {
    info: [
      command.arity,
      statuses([...flagsOf(command), ...flags, ...keyFlags]),
      first,
      last,
      step,
      statuses(categories),
      { "~": tips },
      { "~": search === undefined ? [] : [{ flags: statuses(access), ...search }, ...sources] },
    ],
    docs: {
      summary,
      since,
      group,
      complexity,
      ...description.arguments !== undefined && { arguments: argumentsOf(description.arguments) },
    },
  };
}

function flagsOf({ path, denyOom }: Command): readonly string[] {
  const flags = path === "read" ? ["readonly"] : [];
  if (path === "write") flags.push("write");
  return denyOom ? [...flags, "denyoom"] : flags;
}

function fixedKeys({ keys }: Command): Omit<KeySpec, "flags"> | undefined {
  if (keys === undefined) return undefined;
  const { first, last, step } = keys;
  return {
    begin_search: { type: "index", spec: { index: first } },
    find_keys: {
      type: "range",
      spec: { lastkey: last < 0 ? last : last - first, keystep: step, limit: 0 },
    },
  };
}

function statuses(texts: readonly string[]): Statuses {
  return texts.length === 0 ? { "~": [] } : { "~+": texts };
}
