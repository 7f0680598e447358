import { type Bytes, utf8Decode, utf8Encode } from "../../base/bytes.ts";
import { ErrorReply, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { Command } from "../command.ts";
import { localContainer } from "../define_local.ts";
import { helpReply } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import type { Replacement } from "../shards_view.ts";

const HELP_LINES = [
  "ADD <host:peer-port>",
  "    Add the empty cluster of that node as a shard without slots, or reconnect a shard.",
  "ADD <host:peer-port> REPLACE <shard-id> [<host:peer-port> REPLACE <shard-id> ...]",
  "    Replace lost shards, each by a copy of it or by an empty cluster.",
  "FIX",
  "    Give this shard the slots that have no owner, or an equal claim of another shard.",
  "REMOVE <shard-id>",
  "    Remove a shard that has no slots.",
  "SIZES <cursor>",
  "    Iterate over the keys of this shard, and return their number and size by slot.",
  "STATUS",
  "    Return the status of all shards as JSON.",
  "SYNC",
  "    Give all shards the users, functions and settings of this one.",
];

/** RAFT.SHARD ADD host:peer-port [REPLACE shard-id [host:peer-port REPLACE shard-id …]] */
async function add({ node }: LocalContext, [, , ...args]: readonly Bytes[]): Promise<Reply> {
  // The first token creates the key of ACL RESTTOKEN, which the new shard must inherit.
  const token = await node.acl.restToken("default", "");
  if (token instanceof ErrorReply) return token;
  const { shards } = node;
  if (args.length === 1) return shards.add(utf8Decode(args[0]));
  const replacements: Replacement[] = [];
  for (let at = 0; at < args.length; at += 3) {
    const [address, option, lost] = args.slice(at, at + 3);
    if (!lost || option.toLowerCase() !== "replace") return SYNTAX_ERROR;
    replacements.push({ address: utf8Decode(address), lost });
  }
  return shards.replace(replacements);
}

/** RAFT.SHARD: the steps of `balsa shard`. */
export const shardCommand: Command = {
  ...localContainer("raft.shard", [
    ["add", -3, add],
    ["fix", 2, ({ node }) => node.shards.fix()],
    ["remove", 3, ({ node }, argv) => node.shards.remove(argv[2])],
    ["sizes", 3, ({ node }, argv) => node.shards.sizes(argv[2]), { inMulti: "refused" }],
    ["status", 2, async ({ node }) => utf8Encode(JSON.stringify(await node.shards.status()))],
    ["sync", 2, ({ node }) => node.shards.sync()],
    ["help", 2, () => helpReply("RAFT.SHARD", HELP_LINES)],
  ]),
  since: SINCE.shards,
};
