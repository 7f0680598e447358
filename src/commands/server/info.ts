import type { Bytes } from "../../base/bytes.ts";
import { type Reply, VerbatimReply } from "../../resp/reply.ts";
import type { LocalContext } from "../local_context.ts";

/** The sections that --sentinel-port shares with the other ports. */
const SENTINEL_SECTIONS = ["server", "clients", "cpu", "stats"];

/** INFO [section …]. Without a section it returns "default". */
export function info(context: LocalContext, argv: readonly Bytes[]): Reply {
  const sections = argv.length === 1
    ? ["default"]
    : [...new Set(argv.slice(1).map((name) => name.toLowerCase()))];
  const { client, node } = context;
  if (client.isSentinel) return new VerbatimReply("txt", sentinelInfo(context, sections));
  const text = node.info(sections, client.isProxied);
  if (text.includes("# Replication\r\n")) client.reportedRole = node.role.role;
  return new VerbatimReply("txt", text);
}

function sentinelInfo({ client, node }: LocalContext, sections: readonly string[]): Bytes {
  const isAll = ["default", "all", "everything"].some((name) => sections.includes(name));
  const parts = SENTINEL_SECTIONS.filter((name) => isAll || sections.includes(name))
    .map((name) => node.info([name]).replace(/redis_mode:\w+/, "redis_mode:sentinel"));
  if (isAll || sections.includes("sentinel")) parts.push(node.sentinel.infoSection(client));
  return parts.join("\r\n");
}
