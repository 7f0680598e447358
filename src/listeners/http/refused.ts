import type { Bytes } from "../../base/bytes.ts";
import { findCommand } from "../../commands/table.ts";
import { err, type ErrorReply } from "../../resp/reply.ts";

/** Returns the error for a command with the flag `noHttp`, whatever its number of arguments. */
export function refusedOverHttp(argv: readonly Bytes[]): ErrorReply | undefined {
  const command = findCommand(argv[0]);
  const isSubcommand = command?.path === "container" && argv.length > 1;
  const noHttp = (isSubcommand ? command.subcommands.get(argv[1].toLowerCase()) : command)?.noHttp;
  if (noHttp === undefined || (noHttp !== true && !noHttp(argv))) return undefined;
  const name = argv[0].toUpperCase();
  return err(`Command "${name}" is not allowed in REST or it has a special context path`);
}
