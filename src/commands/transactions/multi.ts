import { err, OK, type Reply } from "../../resp/reply.ts";
import type { Command } from "../command.ts";
import { ALL_KEYS } from "../define.ts";
import { localCommand } from "../define_local.ts";
import type { LocalContext } from "../local_context.ts";

const NESTED_MULTI = err("MULTI calls can not be nested");
const WATCH_INSIDE_MULTI = err("WATCH inside MULTI is not allowed");
const DISCARD_WITHOUT_MULTI = err("DISCARD without MULTI");
const EXEC_WITHOUT_MULTI = err("EXEC without MULTI");

/** MULTI: queues the following commands. */
function multi({ client }: LocalContext): Reply {
  if (client.transaction !== undefined) return NESTED_MULTI;
  client.beginTransaction();
  return OK;
}

/** DISCARD */
function discard({ client }: LocalContext): Reply {
  if (client.transaction === undefined) return DISCARD_WITHOUT_MULTI;
  client.endTransaction();
  return OK;
}

/** UNWATCH */
function unwatch({ client }: LocalContext): Reply {
  client.unwatch();
  return OK;
}

/**
 * The commands for transactions. The server itself runs EXEC after MULTI, and WATCH outside MULTI.
 */
export const transactionCommands: readonly Command[] = [
  localCommand("multi", 1, multi, {
    inMulti: "immediate",
    noHttp: true,
    ignoresEarlierCommands: true,
  }),
  localCommand("exec", 1, () => EXEC_WITHOUT_MULTI, { noHttp: true }),
  localCommand("discard", 1, discard, { inMulti: "immediate", noHttp: true }),
  localCommand("watch", -2, () => WATCH_INSIDE_MULTI, {
    inMulti: "immediate",
    noHttp: true,
    keys: ALL_KEYS,
  }),
  localCommand("unwatch", 1, unwatch, { noHttp: true }),
];
