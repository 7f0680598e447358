import type { Bytes } from "../../base/bytes.ts";
import { type Reply, VerbatimReply } from "../../resp/reply.ts";
import { sentinelInfo } from "../discovery/sentinel_port.ts";
import type { LocalContext } from "../local_context.ts";

/** INFO [section …]. Without a section it returns "default". */
export function info(context: LocalContext, argv: readonly Bytes[]): Reply {
  const sections = argv.length === 1
    ? ["default"]
    : [...new Set(argv.slice(1).map((name) => name.toLowerCase()))];
  const { client, node } = context;
  const text = client.isSentinel ? sentinelInfo(context, sections) : node.info(sections);
  return new VerbatimReply("txt", text);
}
