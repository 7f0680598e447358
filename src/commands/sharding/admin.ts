import { type Bytes, utf8Decode, utf8Encode } from "../../base/bytes.ts";
import { err, ErrorReply, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { Command } from "../command.ts";
import { localContainer, type LocalRun } from "../define_local.ts";
import { helpReply } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import { merged, type SlotRange } from "../../base/slots.ts";
import { DEFAULT_TENANT, type TenantId } from "../../storage/databases.ts";
import { allSlots } from "../../base/placement.ts";
import { INVALID_SLOT } from "../keys/flush_slots.ts";
import { parseOffset } from "../parse.ts";
import { noSuchTenant } from "../tenant_admin/change.ts";
import type { Replacement } from "../shards_view.ts";

const HELP_LINES = [
  "ADD <host:peer-port>",
  "    Add the empty cluster of that node as a shard without slots, or reconnect a shard.",
  "ADD <host:peer-port> REPLACE <shard-id> [<host:peer-port> REPLACE <shard-id> ...]",
  "    Replace lost shards, each by a copy of it or by an empty cluster.",
  "DEPENDENTS <tenant>",
  "    Return what spreading a tenant would end on this node, as JSON.",
  "FIX",
  "    Give this shard the slots that have no owner, or an equal claim of another shard.",
  "KEEPWHOLE",
  "    Have rebalances leave the default tenant on one shard.",
  "MOVE <shard-id> <first> <last> [<first> <last> ...]",
  "    Move slots of any tenants from this shard, by their numbers in STATUS.",
  "MOVES",
  "    Return the running and recent moves of this shard as JSON.",
  "REMOVE <shard-id>",
  "    Remove a shard that has no slots.",
  "SIZES <cursor>",
  "    Iterate over the keys of this shard, and return their number and size by slot.",
  "SPREAD <tenant>",
  "    Make a tenant a Redis Cluster, whose slots can move separately. Drops its search indexes.",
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

/** RAFT.SHARD MOVE shard-id first last [first last …] */
function move(
  { node }: LocalContext,
  [, , target, ...args]: readonly Bytes[],
): ReturnType<LocalRun> {
  const bounds = args.map((arg) => parseOffset(arg) ?? -1);
  const ranges: SlotRange[] = [];
  for (let at = 0; at < bounds.length; at += 2) ranges.push([bounds[at], bounds[at + 1] ?? -1]);
  const { self, roster } = node.shards.table.state;
  const [, lastSlot] = allSlots(roster.placement);
  if (ranges.some(([first, last]) => first < 0 || last < first || last > lastSlot)) {
    return INVALID_SLOT;
  }
  if (target === self) return err("The target is this shard");
  return node.shards.migrate([{ target, slots: merged(ranges) }]);
}

/** Runs a subcommand whose argument is the name of a tenant, or "default". */
function forTenant(
  run: (context: LocalContext, tenant: TenantId) => ReturnType<LocalRun>,
): LocalRun {
  return async (context, [, , name]) => {
    if (name === "default") return run(context, DEFAULT_TENANT);
    const all = await context.node.tenants.list(context.client);
    if (all instanceof ErrorReply) return all;
    const tenant = all.find((each) => each.name === name);
    return tenant === undefined ? noSuchTenant(name) : run(context, tenant.id);
  };
}

function json(value: unknown): Bytes {
  return utf8Encode(JSON.stringify(value));
}

/** RAFT.SHARD: the steps of `balsa shard`. */
export const shardCommand: Command = {
  ...localContainer("raft.shard", [
    ["add", -3, add],
    ["dependents", 3, forTenant(({ node }, id) => node.shards.dependents(id))],
    ["keepwhole", 2, ({ node }) => node.shards.keepDefaultWhole()],
    ["move", -5, move],
    ["moves", 2, ({ node }) => json(node.shards.table.state.moves)],
    ["spread", 3, forTenant(({ node }, id) => node.shards.spread(id, /* isForced */ true))],
    ["fix", 2, ({ node }) => node.shards.fix()],
    ["remove", 3, ({ node }, argv) => node.shards.remove(argv[2])],
    ["sizes", 3, ({ node }, argv) => node.shards.sizes(argv[2]), { inMulti: "refused" }],
    ["status", 2, async ({ node }) => json(await node.shards.status())],
    ["sync", 2, ({ node }) => node.shards.sync()],
    ["help", 2, () => helpReply("RAFT.SHARD", HELP_LINES)],
  ]),
  since: SINCE.shards,
};
