import type { Bytes } from "../../base/bytes.ts";
import { err, MapReply, NOT_INTEGER, OK, type Reply } from "../../resp/reply.ts";
import type { Command, LocalCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { type DataRun, readCommand } from "../define.ts";
import { localCommand, localContainer, type LocalRun } from "../define_local.ts";
import { errQuoting, helpReply, quoted } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import { parseOffset } from "../parse.ts";
import { keySlot, SLOTS } from "../key_slot.ts";
import { failureReply } from "../server/cluster_failure.ts";
import { type Endpoint, endpointsFor, idOf } from "./endpoints.ts";

const SELF_MANAGED = err("the cluster manages its slots and members itself: see RAFT.NODE");
const NO_CLUSTER = err("This instance has cluster support disabled");
const INVALID_SLOT = err("Invalid or out of range slot");
const INVALID_COUNT = err("Invalid slot or number of keys");
const LEADS_ALREADY = err("You should send CLUSTER FAILOVER to a replica");

/**
 * Returns the members, with the master first. During an election the last leader stays the master,
 * as in Redis Cluster: some clients never recover from an empty map of slots. A node that has not
 * seen a leader yet names itself.
 */
function shard(context: LocalContext): readonly Endpoint[] {
  const endpoints = endpointsFor(context, "cluster");
  const { lastLeader } = context.node.sentinel;
  const master = endpoints.find(({ member }) => member.isLeader) ??
    endpoints.find(({ member }) => member.id === lastLeader) ??
    endpoints.find(({ isThisNode }) => isThisNode);
  return master === undefined ? [] : [master, ...endpoints.filter((each) => each !== master)];
}

function parameter({ node }: LocalContext, name: Bytes): Bytes | undefined {
  return node.configGet(name)[0]?.[1];
}

function hostnameOf({ member }: Endpoint): Bytes {
  return member.announcement?.clusterHostname ?? "";
}

/** The host that a client should connect to; null: the one to which it sent the request. */
function preferredHost(context: LocalContext, endpoint: Endpoint): Bytes | null {
  const type = parameter(context, "cluster-preferred-endpoint-type");
  if (type === "unknown-endpoint") return null;
  return (type === "hostname" && hostnameOf(endpoint)) || endpoint.host;
}

/** CLUSTER SLOTS: one range of all slots, with the leader as its master. */
function slots(context: LocalContext): Reply {
  const listed = shard(context).filter(({ member }, i) => i === 0 || member.isConnected);
  if (listed.length === 0) return [];
  const nodes = listed.map((endpoint) => {
    const host = preferredHost(context, endpoint);
    const others = ([["ip", endpoint.host], ["hostname", hostnameOf(endpoint)]] as const)
      .filter(([, name]) => name !== "" && name !== host);
    return [host, endpoint.port, endpoint.id, others.length === 0 ? [] : new MapReply(others)];
  });
  return [[0, SLOTS - 1, ...nodes]];
}

/** CLUSTER SHARDS: a single shard with all members. */
function shards(context: LocalContext): Reply {
  const nodes = shard(context).map((endpoint, i) =>
    new MapReply([
      ["id", endpoint.id],
      ["port", endpoint.port],
      ["ip", endpoint.host],
      ["endpoint", preferredHost(context, endpoint) ?? ""],
      ...(hostnameOf(endpoint) === "" ? [] : [["hostname", hostnameOf(endpoint)] as const]),
      ["role", i === 0 ? "master" : "replica"],
      ["replication-offset", endpoint.member.match ?? 0],
      ["health", endpoint.member.isConnected ? "online" : "fail"],
    ])
  );
  return nodes.length === 0 ? [] : [new MapReply([["slots", [0, SLOTS - 1]], ["nodes", nodes]])];
}

function nodeLine({ node }: LocalContext, endpoint: Endpoint, master: Endpoint): string {
  const { id, host, port, peerPort, member, isThisNode } = endpoint;
  const isMaster = endpoint === master;
  const flags = [
    ...(isThisNode ? ["myself"] : []),
    isMaster ? "master" : "slave",
    ...(member.role === "replica" ? ["nofailover"] : []),
    ...(member.isConnected ? [] : ["fail"]),
  ].join();
  const hostname = hostnameOf(endpoint);
  const address = `${host}:${port}@${peerPort}${hostname === "" ? "" : `,${hostname}`}`;
  const link = member.isConnected ? "connected" : "disconnected";
  const range = isMaster ? ` 0-${SLOTS - 1}` : "";
  const { term } = node.cluster.status();
  return `${id} ${address} ${flags} ${isMaster ? "-" : master.id} 0 0 ${term} ${link}${range}`;
}

/** CLUSTER NODES: one line per member. */
function nodes(context: LocalContext): Reply {
  if (context.client.isProbingMode) return NO_CLUSTER;
  const endpoints = shard(context);
  return endpoints.map((endpoint) => `${nodeLine(context, endpoint, endpoints[0])}\n`).join("");
}

/** CLUSTER REPLICAS id: the lines of the other members. `id` must be the master's. */
function replicas(context: LocalContext, argv: readonly Bytes[]): Reply {
  const endpoints = shard(context);
  const asked = endpoints.find(({ id }) => id === argv[2]);
  if (asked === undefined) return errQuoting(`Unknown node ${quoted(argv[2], 128)}`);
  if (asked !== endpoints[0]) return err("The specified node is not a master");
  return endpoints.slice(1).map((endpoint) => nodeLine(context, endpoint, asked));
}

/** With `cluster-enabled no`, the commands that describe the cluster fail as in Redis. */
function ifEnabled(run: LocalRun): LocalRun {
  return (context, argv) =>
    parameter(context, "cluster-enabled") === "no" ? NO_CLUSTER : run(context, argv);
}

function info(context: LocalContext): Reply {
  const { term, members } = context.node.cluster.status();
  const assigned = shard(context)[0]?.member.isLeader ? SLOTS : 0;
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
  return idOf(node.cluster.status());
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
  return answer.ok ? OK : failureReply(answer);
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
    ["info", 2, ifEnabled(info)],
    ["keyslot", 3, (_context, argv) => keySlot(argv[2])],
    ["links", 2, () => []],
    ["myid", 2, myId],
    ["myshardid", 2, myShardId],
    ["nodes", 2, ifEnabled(nodes)],
    ["replicas", 3, ifEnabled(replicas)],
    ["saveconfig", 2, () => OK],
    ["shards", 2, ifEnabled(shards)],
    ["slaves", 3, ifEnabled(replicas)],
    ["slots", 2, ifEnabled(slots)],
    ...MANAGING.map(([name, arity]) => [name, arity, refuse] as const),
    ["help", 2, () => helpReply("CLUSTER", HELP)],
  ], [
    ["countkeysinslot", onKeys("cluster|countkeysinslot", 3, countKeys)],
    ["getkeysinslot", onKeys("cluster|getkeysinslot", 4, keysInSlot)],
  ]),
  // Reads are linearizable on every node, unless CLIENT CONSISTENCY says otherwise.
  localCommand("readonly", 1, markReadOnly(true), { noHttp: true }),
  localCommand("readwrite", 1, markReadOnly(false), { noHttp: true }),
  localCommand("asking", 1, () => OK, { noHttp: true }),
];

/** READONLY and READWRITE. They change only the flag that CLIENT LIST shows and filters by. */
function markReadOnly(isReadOnly: boolean): (context: LocalContext) => Reply {
  return ({ client }) => {
    client.isReadOnly = isReadOnly;
    return OK;
  };
}
