import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import { err, MapReply, NOT_INTEGER, OK, type Reply } from "../../resp/reply.ts";
import type { Command, LocalCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { type DataRun, readCommand } from "../define.ts";
import { localCommand, localContainer, type LocalRun } from "../define_local.ts";
import { errQuoting, helpReply, quoted } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import { parseOffset } from "../parse.ts";
import { keySlot, SLOTS } from "../key_slot.ts";
import { asksForKind, ownIdOf, type Place, placesFor } from "./places.ts";

const SELF_MANAGED = err("the cluster manages its slots and members itself: see RAFT.NODE");
const NO_CLUSTER = err("This instance has cluster support disabled");
const INVALID_SLOT = err("Invalid or out of range slot");
const INVALID_COUNT = err("Invalid slot or number of keys");
const LEADS_ALREADY = err("You should send CLUSTER FAILOVER to a replica");

/** Returns the members if there is a leader. Without one, the cluster serves no slots. */
function served(context: LocalContext): readonly Place[] {
  const places = placesFor(context);
  return places[0]?.member.isLeader === true ? places : [];
}

/** CLUSTER SLOTS: one range of all slots, with the leader as its master. */
function slots(context: LocalContext): Reply {
  const places = served(context);
  if (places.length === 0) return [];
  const reachable = places.filter(({ member }) => member.isConnected);
  return [[0, SLOTS - 1, ...reachable.map(({ host, port, id }) => [host, port, id, []])]];
}

/** CLUSTER SHARDS: a single shard with all members. */
function shards(context: LocalContext): Reply {
  const places = served(context);
  if (places.length === 0) return [];
  const nodes = places.map(({ id, host, port, member }) =>
    new MapReply([
      ["id", id],
      ["port", port],
      ["ip", host],
      ["endpoint", host],
      ["role", member.isLeader ? "master" : "replica"],
      ["replication-offset", member.match ?? 0],
      ["health", member.isConnected ? "online" : "fail"],
    ])
  );
  return [new MapReply([["slots", [0, SLOTS - 1]], ["nodes", nodes]])];
}

function nodeLine({ node }: LocalContext, place: Place, leader: Place | undefined): string {
  const { id, host, port, peerPort, member, isThisNode } = place;
  const flags = [
    ...(isThisNode ? ["myself"] : []),
    member.isLeader ? "master" : "slave",
    ...(member.role === "replica" ? ["nofailover"] : []),
    ...(member.isConnected ? [] : ["fail"]),
  ].join();
  const link = member.isConnected ? "connected" : "disconnected";
  const master = member.isLeader ? "-" : leader?.id ?? "-";
  const range = member.isLeader ? ` 0-${SLOTS - 1}` : "";
  const { term } = node.cluster.status();
  return `${id} ${host}:${port}@${peerPort} ${flags} ${master} 0 0 ${term} ${link}${range}`;
}

/** CLUSTER NODES: one line per member. */
function nodes(context: LocalContext): Reply {
  const places = placesFor(context);
  const leader = places.find(({ member }) => member.isLeader);
  return places.map((place) => `${nodeLine(context, place, leader)}\n`).join("");
}

/** CLUSTER REPLICAS id: the lines of the other members. `id` must be the leader's. */
function replicas(context: LocalContext, argv: readonly Bytes[]): Reply {
  const places = placesFor(context);
  const asked = places.find(({ id }) => id === argv[2]);
  if (asked === undefined) return errQuoting(`Unknown node ${quoted(argv[2], 128)}`);
  if (!asked.member.isLeader) return err("The specified node is not a master");
  return places.filter((place) => place !== asked).map((place) => nodeLine(context, place, asked));
}

function info(context: LocalContext): Reply {
  if (asksForKind(context)) return NO_CLUSTER;
  const { term, members } = context.node.cluster.status();
  const assigned = served(context).length > 0 ? SLOTS : 0;
  return [
    `cluster_state:${assigned > 0 ? "ok" : "fail"}`,
    `cluster_slots_assigned:${SLOTS}`,
    `cluster_slots_ok:${assigned}`,
    "cluster_slots_pfail:0",
    `cluster_slots_fail:${SLOTS - assigned}`,
    `cluster_known_nodes:${members.length}`,
    "cluster_size:1",
    `cluster_current_epoch:${term}`,
    `cluster_my_epoch:${term}`,
    "",
  ].join("\r\n");
}

function myId({ node }: LocalContext): Reply {
  return ownIdOf(node.cluster.status());
}

/** CLUSTER MYSHARDID: derived from the cluster ID, as all members form one shard. */
function myShardId({ node }: LocalContext): Reply {
  return node.cluster.status().clusterId.padEnd(40, "0");
}

/** CLUSTER FAILOVER [FORCE|TAKEOVER]: makes this node the leader, if it is a voter. */
async function failover({ node }: LocalContext): Promise<Reply> {
  const { leader, nodeId } = node.cluster.status();
  if (leader === nodeId) return LEADS_ALREADY;
  const answer = await node.cluster.request({ kind: "transfer", id: nodeId });
  return answer.ok ? OK : err(utf8Encode(answer.error));
}

function parseSlot(text: Bytes): number | undefined {
  const slot = parseOffset(text);
  return slot === undefined || slot < 0 || slot >= SLOTS ? undefined : slot;
}

/** CLUSTER COUNTKEYSINSLOT slot: reads all keys. */
function countKeys(context: DataContext, argv: readonly Bytes[]): Reply {
  const slot = parseSlot(argv[2]);
  if (slot === undefined) return parseOffset(argv[2]) === undefined ? NOT_INTEGER : INVALID_SLOT;
  let count = 0;
  for (const key of context.ops.keys(context.db)) if (keySlot(key) === slot) count++;
  return count;
}

/** CLUSTER GETKEYSINSLOT slot count: reads all keys until `count` are found. */
function keysInSlot(context: DataContext, argv: readonly Bytes[]): Reply {
  const slot = parseSlot(argv[2]);
  const count = parseOffset(argv[3]);
  if (slot === undefined || count === undefined || count < 0) return INVALID_COUNT;
  const found: Bytes[] = [];
  if (count === 0) return found;
  for (const key of context.ops.keys(context.db)) {
    if (keySlot(key) !== slot || context.findSilently(key) === undefined) continue;
    context.take(key.length);
    if (found.push(key) === count) break;
  }
  return found;
}

/** Defines a subcommand of CLUSTER that reads data. */
function onKeys(name: string, arity: number, run: DataRun): LocalCommand {
  const read = readCommand(name, arity, run);
  return localCommand(name, arity, () => OK, { onData: () => read });
}

const HELP = [
  "COUNTKEYSINSLOT <slot>",
  "    Return the number of keys in <slot>.",
  "FAILOVER [FORCE|TAKEOVER]",
  "    Have this node lead.",
  "GETKEYSINSLOT <slot> <count>",
  "    Return key names stored by current node in a slot.",
  "INFO",
  "    Return information about the cluster.",
  "KEYSLOT <key>",
  "    Return the hash slot for <key>.",
  "MYID",
  "    Return the node id.",
  "NODES",
  "    Return cluster configuration seen by node.",
  "REPLICAS <node-id>",
  "    Return <node-id> replicas.",
  "SHARDS",
  "    Return the one shard, which has all slots, and its nodes.",
  "SLOTS",
  "    Return the one range of slots and its nodes.",
];

const refuse: LocalRun = () => SELF_MANAGED;
const MANAGING = [
  ["addslots", -3],
  ["addslotsrange", -4],
  ["bumpepoch", 2],
  ["delslots", -3],
  ["delslotsrange", -4],
  ["flushslots", 2],
  ["forget", 3],
  ["meet", -4],
  ["replicate", 3],
  ["reset", -2],
  ["set-config-epoch", 3],
  ["setslot", -4],
] as const;

/**
 * The commands of Redis Cluster, answered from the members of this cluster. One shard has all
 * slots, and the leader is its master. Clients are never redirected, as every node accepts every
 * command.
 */
export const clusterCommands: readonly Command[] = [
  localContainer("cluster", [
    ["count-failure-reports", 3, () => 0],
    ["failover", -2, failover],
    ["info", 2, info],
    ["keyslot", 3, (_context, argv) => keySlot(argv[2])],
    ["links", 2, () => []],
    ["myid", 2, myId],
    ["myshardid", 2, myShardId],
    ["nodes", 2, nodes],
    ["replicas", 3, replicas],
    ["saveconfig", 2, () => OK],
    ["shards", 2, shards],
    ["slaves", 3, replicas],
    ["slots", 2, slots],
    ...MANAGING.map(([name, arity]) => [name, arity, refuse] as const),
    ["help", 2, () => helpReply("CLUSTER", HELP)],
  ], [
    ["countkeysinslot", onKeys("cluster|countkeysinslot", 3, countKeys)],
    ["getkeysinslot", onKeys("cluster|getkeysinslot", 4, keysInSlot)],
  ]),
  // Reads are linearizable on every node, unless CLIENT CONSISTENCY says otherwise.
  localCommand("readonly", 1, () => OK, { noHttp: true }),
  localCommand("readwrite", 1, () => OK, { noHttp: true }),
  localCommand("asking", 1, () => OK, { noHttp: true }),
];
