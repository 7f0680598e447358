import type { Bytes } from "../../base/bytes.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import { commandBytes } from "../entries/batch.ts";
import type { Session } from "./session.ts";

/** A client's command with its arguments. */
export interface ClientRequest<Command extends RunnableCommand = RunnableCommand> {
  readonly session: Session;
  readonly command: Command;
  readonly argv: readonly Bytes[];
  /** The size of `argv` in a log entry. All limits count this size. */
  readonly bytes: number;
}

/** Makes a request, and measures it. */
export function requestOf<Command extends RunnableCommand>(
  session: Session,
  command: Command,
  argv: readonly Bytes[],
): ClientRequest<Command> {
  return { session, command, argv, bytes: commandBytes(argv) };
}

/** A copy of a request with other arguments, and their size. */
export function withArguments<T extends ClientRequest>(request: T, argv: readonly Bytes[]): T {
  return { ...request, argv, bytes: commandBytes(argv) };
}

/** A request, or a command that has not been submitted yet. */
export interface Call extends Pick<ClientRequest, "command" | "argv"> {
  readonly session: Pick<Session, "tenantId">;
}
