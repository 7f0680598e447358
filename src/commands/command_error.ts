/**
 * Errors as exceptions, for commands whose parsers are deeply nested: search, JSON and the other
 * module types. The commands of Redis itself return an ErrorReply instead, which is faster.
 */
import type { Bytes } from "../base/bytes.ts";
import { ErrorReply, type Reply } from "../resp/reply.ts";
import { errQuoting } from "./help.ts";

/** Thrown to answer a command with an error. Throw it only before the first change. */
export class CommandError extends Error {
  readonly reply: ErrorReply;

  /** A reply given as a plain string gets the error code ERR. */
  constructor(reply: Bytes | ErrorReply) {
    super(typeof reply === "string" ? reply : reply.text);
    this.reply = typeof reply === "string" ? errQuoting(reply) : reply;
  }
}

/** Ends the command by throwing a CommandError. */
export function fail(reply: Bytes | ErrorReply): never {
  throw new CommandError(reply);
}

/** Returns a result, or ends the command if the result is an error. */
export function orFail<T>(result: T | ErrorReply): T {
  return result instanceof ErrorReply ? fail(result) : result;
}

/** Wraps a handler so that a CommandError becomes its reply. */
export function catchingErrors<Context, Result extends Reply | Promise<Reply>>(
  run: (context: Context, argv: readonly Bytes[]) => Result,
): (context: Context, argv: readonly Bytes[]) => Result | ErrorReply {
  return (context, argv) => {
    try {
      return run(context, argv);
    } catch (error) {
      if (error instanceof CommandError) return error.reply;
      throw error;
    }
  };
}
