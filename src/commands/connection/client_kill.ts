import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, OK, type Reply } from "../../resp/reply.ts";
import type { LocalContext } from "../local_context.ts";
import { parseClientFilter } from "./client_filter.ts";

/** CLIENT KILL addr:port; CLIENT KILL option value [option value …] */
export function clientKill(context: LocalContext, argv: readonly Bytes[]): Reply {
  const isOldForm = argv.length === 3;
  const words = isOldForm ? [argv[0], argv[1], "addr", argv[2]] : argv;
  const filter = parseClientFilter(context, words, !isOldForm);
  if (filter instanceof ErrorReply) return filter;
  const victims = [...context.node.clients()].filter(filter);
  // The calling client still receives the reply.
  for (const victim of victims) victim.close(victim.id !== context.client.id);
  if (!isOldForm) return victims.length;
  return victims.length === 0 ? err("No such client") : OK;
}
