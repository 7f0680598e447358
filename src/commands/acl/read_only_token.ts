import type { Command, RunnableCommand } from "../command.ts";

/** Whether a read-only HTTP token may run a command. `outer` is its container, or itself. */
export function isForReadOnlyToken(command: RunnableCommand, outer: Command | undefined): boolean {
  return outer?.readOnlyToken ?? command.readOnlyToken ?? command.path === "read";
}
