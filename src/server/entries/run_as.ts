import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Denial } from "../../commands/acl/denial.ts";
import { NEW_USER } from "../../commands/acl/user.ts";
import type { Command, DataCommand, RunnableCommand } from "../../commands/command.ts";
import type { DataContext } from "../../commands/data_context.ts";
import { findCommand, resolve } from "../../commands/table.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import type { User } from "../../storage/metadata/users.ts";
import { loadedCatalog } from "../../commands/acl/catalog.ts";
import { mayWritePrefix } from "../../commands/acl/check.ts";

/**
 * `AS_NAME, user, argument …`: a logged command that every node checks against the user's rules. It
 * wraps a restricted user's script or change of an index, or a command that may block.
 */
export const AS_NAME = "\0as";
/** `FULL_NAME, argument …`: a script, possibly with its user, from a node above maxmemory. */
export const FULL_NAME = "\0full";
/** `COUNTS_NAME, counts, argument …`: a script, in any of these forms, that may call PUBSUB. */
export const COUNTS_NAME = "\0counts";

/** The command that IDEMPOTENT wraps, if it is known; for any other request, its own command. */
export function innerCommand(
  command: RunnableCommand,
  argv: readonly Bytes[],
): Command | undefined {
  return command.name === "idempotent" ? findCommand(argv[3] ?? "") : command;
}

/** Whether a request runs a script, whose effects its arguments do not show. */
export function runsScript(command: RunnableCommand, argv: readonly Bytes[]): boolean {
  const inner = innerCommand(command, argv);
  return (inner?.path === "write" || inner?.path === "read") && inner.runsScript === true;
}

/** Whether a request other than a script checks its user's permissions while it runs. */
export function checksUser(command: RunnableCommand, argv: readonly Bytes[]): boolean {
  const inner = innerCommand(command, argv);
  return inner?.path === "write" && inner.checksUser === true;
}

/** Strips the wrappers above from logged arguments, and returns the client's own request. */
export function withoutWrappers(argv: readonly Bytes[]): readonly Bytes[] {
  // Each prefix begins with a zero byte.
  if (argv.length === 0 || argv[0].charCodeAt(0) !== 0) return argv;
  if (argv[0] === COUNTS_NAME) return withoutWrappers(argv.slice(2));
  if (argv[0] === FULL_NAME) return withoutWrappers(argv.slice(1));
  return argv[0] === AS_NAME ? argv.slice(2) : argv;
}

/** Wraps the arguments of a command with its user, if it has one. */
export function withUser(user: Bytes | undefined, argv: readonly Bytes[]): readonly Bytes[] {
  return user === undefined ? argv : [AS_NAME, user, ...argv];
}

/** The inverse of `withUser`. */
export function splitUser(args: readonly Bytes[]): { user?: Bytes; argv: readonly Bytes[] } {
  return args[0] === AS_NAME ? { user: args[1], argv: args.slice(2) } : { argv: args };
}

/** Wraps a script so that its calls may not add data. */
export function asAboveMaxmemory(
  command: DataCommand,
  argv: readonly Bytes[],
): readonly [DataCommand, readonly Bytes[]] {
  return [runningAboveMaxmemory(command), [FULL_NAME, ...argv]];
}

function runningAboveMaxmemory(command: DataCommand): DataCommand {
  const run = (context: DataContext, args: readonly Bytes[]) => {
    context.isFull = true;
    const reply = command.run(context, args.slice(1));
    context.isFull = false;
    return reply;
  };
  return { ...command, run };
}

/** Wraps a script with the subscriber counts that it may read: LoggedCounts as JSON. */
export function withCounts(
  counts: Bytes,
  command: DataCommand,
  argv: readonly Bytes[],
): readonly [DataCommand, readonly Bytes[]] {
  return [runningWithCounts(command), [COUNTS_NAME, counts, ...argv]];
}

function runningWithCounts(command: DataCommand): DataCommand {
  const run = (context: DataContext, args: readonly Bytes[]) => {
    context.subscribers = JSON.parse(args[1]);
    const reply = command.run(context, args.slice(2));
    context.subscribers = undefined;
    return reply;
  };
  return { ...command, run };
}

/** Resolves the arguments of a logged command, with or without the wrappers above. */
export function resolveWrapped(args: readonly Bytes[]): RunnableCommand | ErrorReply {
  if (args[0] === AS_NAME) return resolveWithUser(args);
  if (args[0] === COUNTS_NAME) {
    const command = resolveWrapped(args.slice(2));
    return command instanceof ErrorReply ? command : runningWithCounts(command as DataCommand);
  }
  if (args[0] !== FULL_NAME) return resolve(args);
  const command = resolveWrapped(args.slice(1));
  return command instanceof ErrorReply ? command : runningAboveMaxmemory(command as DataCommand);
}

/**
 * Wraps a script so that it runs with the permissions of the session's user. `refused` is called
 * for each denial, on this node.
 */
export function asUser(
  session: { readonly user: Bytes; readonly restriction?: User },
  command: DataCommand,
  argv: readonly Bytes[],
  refused: (denial: Denial) => void,
): readonly [DataCommand, readonly Bytes[]] {
  if (command.path === "read") {
    // Reads run on this node alone, and their context has no users.
    const run = (context: DataContext, args: readonly Bytes[]) => {
      const { user: name, restriction: user } = session;
      if (user === undefined) return command.run(context, args);
      return runWithScriptUser(context, command, args, { name, user, refused });
    };
    return [{ ...command, run }, argv];
  }
  const run = (context: DataContext, args: readonly Bytes[]) => runAs(context, args, refused);
  return [{ ...command, run }, [AS_NAME, session.user, ...argv]];
}

function resolveWithUser(args: readonly Bytes[]): DataCommand | ErrorReply {
  const command = resolve(args.slice(2));
  if (command instanceof ErrorReply) return command;
  assert(command.path === "write", "a command that may write");
  // WaitingCommands checks the user.
  if (command.waiting !== undefined) return command;
  return { ...command, run: (context, argv) => runAs(context, argv) };
}

function runAs(
  context: DataContext,
  args: readonly Bytes[],
  refused?: (denial: Denial) => void,
): Reply {
  const argv = args.slice(2);
  const command = resolve(argv);
  assert(!(command instanceof ErrorReply) && command.path === "write", "it was checked before");
  // A user that was deleted in the meantime has no permissions.
  const user = context.users?.find(args[1]) ?? NEW_USER;
  return runWithScriptUser(context, command, argv, { name: args[1], user, refused });
}

function runWithScriptUser(
  context: DataContext,
  command: DataCommand,
  argv: readonly Bytes[],
  sender: Omit<NonNullable<DataContext["scriptUser"]>, "writesPrefix">,
): Reply {
  context.scriptUser = {
    ...sender,
    writesPrefix: (request, prefix) =>
      mayWritePrefix(loadedCatalog()!, sender.user, request, prefix),
  };
  try {
    return command.run(context, argv);
  } finally {
    context.scriptUser = undefined;
  }
}
