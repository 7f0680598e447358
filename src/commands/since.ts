import type { Bytes } from "../base/bytes.ts";
import type { Reply } from "../resp/reply.ts";
import { STATE_VERSION_FIRST } from "../state_versions.ts";
import type { Command, DataCommand } from "./command.ts";
import type { DataContext } from "./data_context.ts";
import type { DataRun } from "./define.ts";
import { errQuoting } from "./help.ts";

/** How a command behaved before a state machine version: see legacy.ts. */
export interface Difference {
  readonly version: number;
  /** Returns the command as it was before `version`, given the command from that version on. */
  readonly earlier: (command: DataCommand) => DataCommand;
}

/** The handler of a command at an earlier version. `run` is the handler of the next version. */
export type LegacyRun = (context: DataContext, argv: readonly Bytes[], run: DataRun) => Reply;

/** Marks a write command as new in a state machine version. */
export function since(version: number, command: DataCommand): DataCommand {
  return { ...command, since: version };
}

/** Whether releases that know only this version do not have the command. */
export function isUnknownAt(version: number, command: Command): boolean {
  return command.path !== "local" && (command.since ?? STATE_VERSION_FIRST) > version;
}

/** Returns the command as it behaves in a log of this state machine version. */
export function commandAt(version: number, command: DataCommand): DataCommand {
  if (isUnknownAt(version, command)) {
    const text = `this needs version ${command.since} of the data: ` +
      "upgrade all nodes of the cluster first";
    return refusing(command, errQuoting(text), () => true);
  }
  for (const difference of command.differences ?? []) {
    if (version < difference.version) command = difference.earlier(command);
  }
  return command;
}

/** Returns a command that answers the requests for which `isRefused` is true with `refusal`. */
export function refusing(
  command: DataCommand,
  refusal: Reply,
  isRefused: (argv: readonly Bytes[]) => boolean,
): DataCommand {
  const { run, waiting } = command;
  return {
    ...command,
    run: (context, argv) => isRefused(argv) ? refusal : run(context, argv),
    waiting: waiting && {
      ...waiting,
      tryServe: (context, argv) => isRefused(argv) ? refusal : waiting.tryServe(context, argv),
    },
  };
}
