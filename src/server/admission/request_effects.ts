import type { Bytes } from "../../base/bytes.ts";
import { countsAsWrite, type RunnableCommand } from "../../commands/command.ts";
import type { ScriptSurroundings } from "../../commands/scripting/surroundings.ts";
import type { ClientRequest } from "../clients/request.ts";
import { innerCommand } from "../entries/run_as.ts";
import { promisesToRead } from "../reads/script_reads.ts";

/**
 * Whether a request adds data: directly, through a command queued for EXEC, or through the command
 * that IDEMPOTENT wraps. Returns false for scripts, whose effect is unknown.
 */
export function addsData({ session: { transaction }, command, argv }: ClientRequest): boolean {
  if (command.name !== "exec") return commandAddsData(command, argv);
  return transaction?.commands.some((each) => commandAddsData(each.command, each.argv)) ?? false;
}

function commandAddsData(command: RunnableCommand, argv: readonly Bytes[]): boolean {
  return innerCommand(command, argv)?.denyOom === true;
}

/**
 * Whether a request counts as a write. A script does unless it declares `no-writes`, and an EXEC
 * does if it contains a write.
 */
export function mayWrite(scripting: ScriptSurroundings, request: ClientRequest): boolean {
  const { session, command } = request;
  if (command.name === "exec") {
    return session.transaction?.commands.some(({ command, argv }) =>
      command.path === "write" && !promisesToRead(scripting, { session, command, argv })
    ) ?? false;
  }
  return countsAsWrite(command) && !promisesToRead(scripting, request);
}

/** Whether a request is only queued, because commands after MULTI run with EXEC. */
export function isQueued({ session, command }: ClientRequest): boolean {
  return session.transaction !== undefined && command.name !== "exec";
}
