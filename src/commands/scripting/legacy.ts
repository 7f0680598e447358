/** What scripts could call in earlier versions of the state machine, where that differs. */

import type { Bytes } from "../../base/bytes.ts";
import type { ErrorReply, Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { Command, DataCommand } from "../command.ts";
import { errQuoting, quoted } from "../help.ts";
import type { CommandTable } from "./calls.ts";

/** The commands that scripts may call only from some version on, with that version. */
const CALLABLE_SINCE: readonly (readonly [version: number, names: readonly string[]])[] = [
  [SINCE.blockingInScripts, ["blpop", "brpop", "blmove", "brpoplpush", "bzpopmin", "bzpopmax"]],
  [SINCE.blockingInScripts, ["wait"]],
  [SINCE.redis88Scripts, ["waitaof"]],
  [SINCE.vectorSets, ["vcard", "vdim", "vemb", "vgetattr", "vinfo", "vismember"]],
  [SINCE.vectorSets, ["vrandmember", "vrange"]],
];

/** Returns the commands as the scripts of this version see them. */
export function legacyTable(table: CommandTable, version: number): CommandTable {
  const find = (name: Bytes) => {
    const command = table.find(name);
    return command && legacyCommand(command, version);
  };
  return { ...table, find };
}

function legacyCommand(command: Command, version: number): Command {
  // The key of a PFMERGE without sources was not checked against the user's rules.
  if (command.name === "pfmerge") return { ...command, keysAndFlags: undefined };
  if (command.name === "pfdebug") return { ...command, denyOom: false };
  const isTooEarly = CALLABLE_SINCE.some(([since, names]) =>
    version < since && names.includes(command.name)
  );
  return isTooEarly ? { ...command, noScript: true } : command;
}

/** The error for XREAD and XREADGROUP with BLOCK; undefined for other calls. */
export function legacyBlockRefusal(
  { waiting }: DataCommand,
  argv: readonly Bytes[],
): ErrorReply | undefined {
  if (waiting?.type !== "stream" || !waiting.mayWait(argv)) return undefined;
  return errQuoting(`${quoted(argv[0])} command is not allowed with BLOCK option from scripts`);
}

/**
 * What OBJECT IDLETIME returned at version 13 for a key whose idle time was not logged. A script
 * may have stored the value, so a replay must return the same one.
 */
export function legacyIdleTime(code: Bytes): Reply {
  if (!/[<>]/.test(code)) return -1;
  return code.includes("tonumber") ? "unknown" : "-1";
}

/** What version 13 appended to the error of a script that had received `legacyIdleTime`. */
export function legacyIdleTimeAdvice(luaError: Bytes): Bytes {
  const isNoNumber = /attempt to (compare|perform arithmetic)|number expected/.test(luaError);
  if (!isNoNumber) return "";
  return " OBJECT IDLETIME is unknown in a script that may write, unless the key is in KEYS: declare " +
    "the key, or select the keys with EVAL_RO or FCALL_RO and change them in a second call.";
}
