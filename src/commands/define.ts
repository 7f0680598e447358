import type { Bytes } from "../base/bytes.ts";
import { ErrorReply, type Reply } from "../resp/reply.ts";
import type { DataCommand, KeyPositions } from "./command.ts";
import type { DataContext } from "./data_context.ts";
import { parsePositive } from "./parse.ts";
import { verbatim } from "./rewrite.ts";

/** The key is the first argument. */
export const FIRST_KEY: KeyPositions = { first: 1, last: 1, step: 1 };
/** The first two arguments are keys. */
export const TWO_KEYS: KeyPositions = { first: 1, last: 2, step: 1 };
/** Every argument is a key. */
export const ALL_KEYS: KeyPositions = { first: 1, last: -1, step: 1 };
/** All arguments but the last are keys; the last is the timeout. */
export const KEYS_BEFORE_TIMEOUT: KeyPositions = { first: 1, last: -2, step: 1 };
/** Keys and values alternate. */
export const KEY_VALUE_PAIRS: KeyPositions = { first: 1, last: -1, step: 2 };
/** The key follows the name of the subcommand. */
export const SUBCOMMAND_KEY: KeyPositions = { first: 2, last: 2, step: 1 };

/** Runs a data command. */
export type DataRun = (context: DataContext, argv: readonly Bytes[]) => Reply;

/**
 * A no-op check: returns the reply of a write that would change nothing, so that it needs no log
 * entry. Returns undefined if the write may have an effect. See `DataCommand.noopReply`.
 */
export type NoopReply = (context: DataContext, argv: readonly Bytes[]) => Reply | undefined;

/** The optional fields of a data command's entry. */
export type DataTraits = Omit<DataCommand, "name" | "arity" | "path" | "run">;

/** The traits of a write that changes its first key, and that replicas receive verbatim. */
export const CHANGES_KEY: DataTraits = { keys: FIRST_KEY, rewrite: verbatim };
/** Like CHANGES_KEY, for a write that adds data. */
export const ADDS_TO_KEY: DataTraits = { ...CHANGES_KEY, denyOom: true };

/** The traits of a command that scripts may not call. */
export const NOT_IN_SCRIPTS: DataTraits = { noScript: true };
/** The traits of a command that runs a read-only script. */
export const READING_SCRIPT: DataTraits = { ...NOT_IN_SCRIPTS, runsScript: true };

/** Defines a command that changes nothing. */
export function readCommand(
  name: string,
  arity: number,
  run: DataRun,
  traits: DataTraits = {},
): DataCommand {
  return { name, arity, path: "read", run, ...traits };
}

/** Defines a command that goes through the log. */
export function writeCommand(
  name: string,
  arity: number,
  run: DataRun,
  traits: DataTraits = {},
): DataCommand {
  return { name, arity, path: "write", run, ...traits };
}

/** Defines a read of the form `NAME numkeys key [key ...] …`. */
export function countedReadCommand(name: string, arity: number, run: DataRun): DataCommand {
  const findKeys = (argv: readonly Bytes[]) => argv.slice(2, 2 + Number(argv[1]));
  return { name, arity, path: "read", findKeys, run };
}

/** A `noopReply` for commands that change nothing if their first key is missing. */
export function ifMissing(reply: Reply): NoopReply {
  return (context, argv) => context.find(argv[1]) === undefined ? reply : undefined;
}

/** A `noopReply` for `NAME key [count]`: the replies to a missing key without and with a count. */
export function ifNothingToPop(one: Reply, many: Reply): NoopReply {
  return (context, argv) => {
    if (argv.length > 3 || context.find(argv[1]) !== undefined) return undefined;
    if (argv.length === 2) return one;
    return parsePositive(argv[2]) instanceof ErrorReply ? undefined : many;
  };
}
