// Balsa has no debugger for scripts, and answers SCRIPT DEBUG YES with an error. But redis-cli --ldb
// ignores that reply and sends its script, whose user expects the writes to be rolled back. So the
// request itself marks the connection, whatever its reply is, and scripts are then refused.

import { optionName } from "../../commands/parse.ts";
import { err } from "../../resp/reply.ts";
import { runsScript, withoutWrappers } from "../entries/run_as.ts";
import type { Rule } from "./rule.ts";

const NOT_RUN = err(
  "The script was not run, because SCRIPT DEBUG asked for a debugger and there is none. To run it " +
    "and keep its writes, omit --ldb or send SCRIPT DEBUG NO",
);

/**
 * Records the mode of a SCRIPT DEBUG request, even if the request is then rejected or queued. On a
 * connection that has asked for a debugger, rejects the scripts that may write.
 */
export const SCRIPT_DEBUGGING: Rule = {
  check({ session, command, argv }) {
    if (command.path === "local" && command.name === "script|debug" && session.authenticated) {
      const mode = optionName(argv[2]);
      if (mode === "yes" || mode === "sync") session.wantsDebugger = true;
      else if (mode === "no") session.wantsDebugger = false;
    }
    if (!session.wantsDebugger || command.path !== "write") return "run";
    return runsScript(command, withoutWrappers(argv)) ? NOT_RUN : "run";
  },
};
