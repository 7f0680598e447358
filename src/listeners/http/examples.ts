// Examples of valid requests, for error messages to clients that assumed another API.
import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";

export const PATH_EXAMPLES =
  "The path is a Redis command, such as /set/KEY/VALUE, /get/KEY or /del/KEY";
export const JSON_EXAMPLES = 'POST / takes a command, such as ["SET","key","value"], and ' +
  'POST /pipeline several, such as [["SET","key","value"],["GET","key"]]';

/**
 * Adds examples to the error for a path that names no command, or has its arguments in a JSON
 * object. Other errors keep Upstash's text.
 */
export function withPathExamples(reply: Reply, argv: readonly Bytes[]): Reply {
  if (!(reply instanceof ErrorReply)) return reply;
  const hasArgumentsInJson = reply.text.startsWith("ERR wrong number of arguments") &&
    /^\{\s*"/.test(argv.at(-1)!);
  const assumesOtherApi = hasArgumentsInJson || reply.text.startsWith("ERR unknown command");
  return assumesOtherApi ? new ErrorReply(`${reply.text.trimEnd()}. ${PATH_EXAMPLES}`) : reply;
}
