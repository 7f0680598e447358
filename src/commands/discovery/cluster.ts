import { clusterModeOf } from "../cluster_mode.ts";
import type { Bytes } from "../../base/bytes.ts";
import { countSlots, formatRanges, keySlot, merged, SLOTS } from "../../base/slots.ts";
import {
  err,
  ErrorReply,
  mapOf,
  MapReply,
  NOT_INTEGER,
  OK,
  type Reply,
  Status,
  SYNTAX_ERROR,
  VerbatimReply,
} from "../../resp/reply.ts";
import { tenantOf } from "../../storage/databases.ts";
import { hashSlotsIn } from "../../base/placement.ts";
import { hasEnded } from "../../storage/metadata/shard_state.ts";
import type { Command, LocalCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { type DataRun, readCommand } from "../define.ts";
import { localCommand, localContainer, type LocalRun, type Subcommand } from "../define_local.ts";
import { errQuoting, helpReply, quotedStart, unknownSubcommandOrArity } from "../help.ts";
import { INVALID_SLOT, parseRanges } from "../keys/flush_slots.ts";
import type { LocalContext } from "../local_context.ts";
import { OptionParser } from "../option_parser.ts";
import { optionName, parseOffset } from "../parse.ts";
import { failureReply } from "../server/cluster_view.ts";
import { type MoveRequest, TOOLS_LIBRARY_NAME } from "../shards_view.ts";
import { type Endpoint, idOf } from "./endpoints.ts";
import { hostnameOf, type ListedShard, listShards, ownEpoch, preferredHost } from "./topology.ts";

/**
 * CLUSTER MIGRATESLOTS SLOTSRANGE start end [start end ...] NODE id [SLOTSRANGE ...]
 *
 * Moves slots of the default tenant. Moving only some of them spreads that tenant.
 */
async function migrateSlots(context: LocalContext, argv: readonly Bytes[]): Promise<Reply> {
  const shards = listShards(context);
  const [ownShard] = shards;
  const requests: MoveRequest[] = [];
  for (let at = 2; at < argv.length;) {
    const nodeAt = argv.findIndex((arg, i) => i > at && optionName(arg) === "node");
    if (optionName(argv[at]) !== "slotsrange" || nodeAt < 0 || nodeAt + 1 === argv.length) {
      return SYNTAX_ERROR;
    }
    const args = argv.slice(at + 1, nodeAt);
    if (args.length === 0) return err("No slot ranges specified");
    if (args.length % 2 !== 0) return err("No end slot for final slot range");
    const ranges = parseRanges(args);
    if (ranges instanceof ErrorReply) return ranges;
    const slots = merged(ranges);
    if (countSlots(slots) !== countSlots(ranges)) return err("Slot ranges in migrations overlap");
    const targetId = argv[nodeAt + 1];
    const target = shards.find(({ endpoints }) => endpoints.some(({ id }) => id === targetId));
    if (target === undefined) return errQuoting(`Unknown node name: ${quotedStart(targetId)}`);
    if (target === ownShard) return err("Target node can not be this node, or one of its shard");
    requests.push({ target: target.id, slots });
    at = nodeAt + 2;
  }
  const { node, client } = context;
  const isDividing = requests.some(({ slots }) => countSlots(slots) < SLOTS);
  const spread = isDividing
    ? await node.shards.spread(tenantOf(client.db), /* isForced */ false)
    : OK;
  return spread instanceof ErrorReply ? spread : node.shards.migrate(requests);
}

/** CLUSTER GETSLOTMIGRATIONS: newest first. */
function getSlotMigrations(context: LocalContext): Reply {
  const { self, moves } = context.node.shards.table.state;
  const masters = new Map(listShards(context).map(({ id, endpoints }) => [id, endpoints[0].id]));
  const block = context.node.shards.table.baseOf(tenantOf(context.client.db)) / SLOTS;
  const ofTenant = moves.map((move) => ({ ...move, slots: hashSlotsIn(move.slots, block) }));
  return ofTenant.filter(({ slots }) => slots.length > 0).reverse().map((move) =>
    new MapReply([
      ["name", move.name],
      ["operation", move.source === self ? "EXPORT" : "IMPORT"],
      ["slot_ranges", move.slots.map((range) => range.join("-")).join(" ")],
      ["target_node", masters.get(move.target) ?? ""],
      ["source_node", masters.get(move.source) ?? ""],
      ["create_time", Math.floor(move.createdMs / 1000)],
      ["last_update_time", Math.floor(move.updatedMs / 1000)],
      ["last_ack_time", Math.floor(move.updatedMs / 1000)],
      ["state", move.phase],
      ["message", move.message],
      ["cow_size", 0],
    ])
  );
}

/** Valkey's subcommands of CLUSTER that move slots. Any node of the source shard accepts them. */
const slotMigrationCommands: readonly Subcommand[] = [
  ["migrateslots", -4, migrateSlots],
  ["getslotmigrations", 2, getSlotMigrations],
  ["cancelslotmigrations", 2, ({ node }) => node.shards.cancelMigrations()],
];

const SELF_MANAGED = err(
  "the cluster manages its slots and members itself: see RAFT.NODE and RAFT.SHARD",
);
const NO_CLUSTER = err("This instance has cluster support disabled");
const NO_SETSLOT = err(
  "slots move in one step: use CLUSTER MIGRATESLOTS SLOTSRANGE start end NODE id, or balsa shard rebalance",
);
/** These libraries switch to Cluster mode if CLUSTER SLOTS succeeds, and then refuse more commands. */
const DETECTING_LIBRARIES = /^(rueidis|valkey)$/;
const NO_SLOT = err("Invalid slot");
const INVALID_COUNT = err("Invalid slot or number of keys");
const LEADS_ALREADY = err("You should send CLUSTER FAILOVER to a replica");

function configValue({ node }: LocalContext, name: Bytes): Bytes | undefined {
  return node.configGet(name)[0]?.[1];
}

function endpointTypeOf(context: LocalContext): Bytes | undefined {
  return context.client.isProxied ? "ip" : configValue(context, "cluster-preferred-endpoint-type");
}

function healthOf({ isConnected, isLoading }: Endpoint["member"]): "online" | "loading" | "fail" {
  if (!isConnected) return "fail";
  return isLoading ? "loading" : "online";
}

/** CLUSTER SLOTS: each range with the nodes of its shard. The leader is the master. */
function slots(context: LocalContext): Reply {
  const endpointType = endpointTypeOf(context);
  return listShards(context).flatMap(({ slots, endpoints }) => {
    if (endpoints[0].port === 0) return [];
    const listed = endpoints.filter(({ member }, i) => i === 0 || healthOf(member) === "online");
    const nodes = listed.map((endpoint) => {
      const host = preferredHost(endpointType, endpoint);
      const otherAddresses = ([["ip", endpoint.host], ["hostname", hostnameOf(endpoint)]] as const)
        .filter(([, name]) => name !== "" && name !== host);
      return [host, endpoint.port, endpoint.id, new MapReply(otherAddresses)];
    });
    return slots.map((range) => [...range, ...nodes] as const);
  }).sort(([a], [b]) => a - b);
}

/** CLUSTER SHARDS */
function shards(context: LocalContext): Reply {
  const endpointType = endpointTypeOf(context);
  const describe = (endpoint: Endpoint, i: number, applied: number) =>
    mapOf({
      id: endpoint.id,
      port: endpoint.port,
      "tls-port": context.client.isSecure ? endpoint.port : undefined,
      ip: endpoint.host,
      endpoint: preferredHost(endpointType, endpoint) ?? "",
      hostname: hostnameOf(endpoint) || undefined,
      role: i === 0 ? "master" : "replica",
      // Only a leader knows each member's offset. Clients treat 0 as a replica that is still
      // loading.
      "replication-offset": endpoint.member.isLoading ? 0 : endpoint.member.match || applied,
      health: healthOf(endpoint.member),
    });
  return listShards(context).map(({ slots, endpoints, applied }) =>
    new MapReply([
      ["slots", slots.flat()],
      ["nodes", endpoints.map((endpoint, i) => describe(endpoint, i, applied))],
    ])
  );
}

/** The lines of a shard in CLUSTER NODES. */
function nodeLines({ endpoints, slots, epoch }: ListedShard): string[] {
  const [master] = endpoints;
  return endpoints.map((endpoint) => {
    const { id, host, port, peerPort, member, isThisNode } = endpoint;
    const isMaster = endpoint === master;
    const flags = [
      ...(isThisNode ? ["myself"] : []),
      isMaster ? "master" : "slave",
      ...(member.role === "replica" ? ["nofailover"] : []),
      ...(member.isConnected ? [] : ["fail"]),
      ...(port === 0 ? ["noaddr"] : []),
    ].join();
    const hostname = hostnameOf(endpoint);
    const address = `${host}:${port}@${peerPort}${hostname === "" ? "" : `,${hostname}`}`;
    const link = member.isConnected ? "connected" : "disconnected";
    const ranges = isMaster && slots.length > 0 ? ` ${formatRanges(slots)}` : "";
    return `${id} ${address} ${flags} ${isMaster ? "-" : master.id} 0 0 ${epoch} ${link}${ranges}`;
  });
}

/** CLUSTER NODES: one line per node. */
function nodes(context: LocalContext): Reply {
  // A client that probes the server's mode would take a reply for Redis Cluster, and then refuse
  // commands on several keys.
  if (context.client.isProbingMode && !clusterModeOf(context).isSpread) return NO_CLUSTER;
  const lines = listShards(context).flatMap(nodeLines);
  return new VerbatimReply("txt", lines.map((line) => `${line}\n`).join(""));
}

/** CLUSTER REPLICAS id: the lines of a shard's other members. `id` must be the master's. */
function replicas(context: LocalContext, [, , wantedId]: readonly Bytes[]): Reply {
  const shard = listShards(context).find(({ endpoints }) =>
    endpoints.some(({ id }) => id === wantedId)
  );
  if (shard === undefined) return errQuoting(`Unknown node ${quotedStart(wantedId)}`);
  if (wantedId !== shard.endpoints[0].id) return err("The specified node is not a master");
  return nodeLines(shard).slice(1);
}

/** CLUSTER LINKS: one connection to each member of this shard serves both directions. */
function links({ node }: LocalContext): Reply {
  const status = node.cluster.status();
  const peers = status.members.filter(({ id, isConnected }) => isConnected && id !== status.nodeId);
  return peers.flatMap(({ id }) =>
    ["to", "from"].map((direction) =>
      new MapReply([
        ["direction", direction],
        ["node", idOf(status, id)],
        ["create-time", 0],
        ["events", "r"],
        ["send-buffer-allocated", 0],
        ["send-buffer-used", 0],
      ])
    )
  );
}

/** CLUSTER COUNT-FAILURE-REPORTS id: this node's own report is the only one. */
function failureReports(context: LocalContext, [, , wantedId]: readonly Bytes[]): Reply {
  const all = listShards(context).flatMap(({ endpoints }) => endpoints);
  const found = all.find(({ id }) => id === wantedId);
  if (found === undefined) return errQuoting(`Unknown node ${quotedStart(wantedId)}`);
  return Number(!found.member.isConnected);
}

/** Reports "cluster support disabled" to a client that sees a standalone Redis. */
function ifEnabled(run: LocalRun): LocalRun {
  return (context, argv) => clusterModeOf(context).isEnabled ? run(context, argv) : NO_CLUSTER;
}

/**
 * Like `ifEnabled`, for the commands by which a Cluster client finds the shards. With several shards,
 * they also work at the ordinary port of a proxy, and for the tools of an administrator.
 */
function listing(run: LocalRun): LocalRun {
  return (context, argv) => {
    const { client, node } = context;
    const isWanted = client.isProxied
      ? client.proxyFront !== undefined && configValue(context, "cluster-enabled") !== "no" &&
        !DETECTING_LIBRARIES.test(client.libName)
      : client.libName === TOOLS_LIBRARY_NAME;
    const isListed = clusterModeOf(context).isEnabled || (node.shards.table.isSharded && isWanted);
    client.knowsSlots ||= isListed;
    return isListed ? run(context, argv) : NO_CLUSTER;
  };
}

/** CLUSTER INFO. The state is that of this shard, as with `cluster-require-full-coverage no`. */
function info(context: LocalContext): Reply {
  const { members } = context.node.cluster.status();
  const epoch = ownEpoch(context);
  const { moves } = context.node.shards.table.state;
  const shards = listShards(context);
  const servedSlots = countSlots(shards.flatMap(({ isUp, slots }) => isUp ? slots : []));
  const otherNodes = shards.slice(1).flatMap(({ endpoints }) => endpoints);
  const lines = [
    `cluster_state:${shards[0]?.isUp ? "ok" : "fail"}`,
    `cluster_slots_assigned:${SLOTS}`,
    `cluster_slots_ok:${servedSlots}`,
    "cluster_slots_pfail:0",
    `cluster_slots_fail:${SLOTS - servedSlots}`,
    `cluster_known_nodes:${members.length + otherNodes.length}`,
    `cluster_size:${Math.max(1, shards.filter(({ slots }) => slots.length > 0).length)}`,
    `cluster_current_epoch:${shards.reduce((max, each) => Math.max(max, each.epoch), epoch)}`,
    `cluster_my_epoch:${epoch}`,
    // There is no cluster bus.
    "cluster_stats_messages_sent:0",
    "cluster_stats_messages_received:0",
    "total_cluster_links_buffer_limit_exceeded:0",
    `cluster_slot_migration_active_tasks:${moves.filter((move) => !hasEnded(move)).length}`,
    "",
  ];
  return new VerbatimReply("txt", lines.join("\r\n"));
}

function myId({ node }: LocalContext): Reply {
  return idOf(node.cluster.status());
}

/** CLUSTER MYSHARDID: derived from the cluster ID of this Raft group. */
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

function ownsHashSlot({ ops: { shards }, tenantId }: DataContext, slot: number): boolean {
  return shards.owns(shards.baseOf(tenantId) + slot);
}

/** CLUSTER COUNTKEYSINSLOT slot: reads all keys. */
function countKeys(context: DataContext, argv: readonly Bytes[]): Reply {
  const slot = parseSlot(argv[2]);
  if (slot === undefined) return parseOffset(argv[2]) === undefined ? NOT_INTEGER : NO_SLOT;
  if (!ownsHashSlot(context, slot)) return 0;
  let count = 0;
  for (const key of context.ops.keys(context.db)) if (keySlot(key) === slot) count++;
  return count;
}

/** CLUSTER GETKEYSINSLOT slot count: reads all keys until `count` are found. */
function keysInSlot(context: DataContext, argv: readonly Bytes[]): Reply {
  const slot = parseSlot(argv[2]);
  const count = parseOffset(argv[3]);
  if (parseOffset(argv[2]) === undefined || count === undefined) return NOT_INTEGER;
  if (slot === undefined || count < 0) return INVALID_COUNT;
  const found: Bytes[] = [];
  if (count === 0 || !ownsHashSlot(context, slot)) return found;
  for (const key of context.ops.keys(context.db)) {
    if (keySlot(key) !== slot || context.findSilently(key) === undefined) continue;
    context.chargeReply(key.length);
    found.push(key);
    if (found.length === count) break;
  }
  return found;
}

/** Defines a subcommand of CLUSTER that reads data. */
function dataSubcommand(name: string, arity: number, run: DataRun): LocalCommand {
  const read = readCommand(name, arity, run, { readOnlyToken: false });
  return localCommand(name, arity, () => OK, { onData: () => read });
}

const HELP = [
  "CANCELSLOTMIGRATIONS",
  "    Cancel the moves of slots from this shard.",
  "COUNTKEYSINSLOT <slot>",
  "    Return the number of keys in <slot>.",
  "FAILOVER [FORCE|TAKEOVER]",
  "    Have this node lead.",
  "GETKEYSINSLOT <slot> <count>",
  "    Return key names stored by current node in a slot.",
  "GETSLOTMIGRATIONS",
  "    Return the running and recent moves of slots.",
  "INFO",
  "    Return information about the cluster.",
  "KEYSLOT <key>",
  "    Return the hash slot for <key>.",
  "MIGRATESLOTS SLOTSRANGE <start> <end> [<start> <end> ...] NODE <node-id> [SLOTSRANGE ...]",
  "    Move slots from this shard to the shard of <node-id>.",
  "MYID",
  "    Return the node id.",
  "NODES",
  "    Return cluster configuration seen by node.",
  "REPLICAS <node-id>",
  "    Return <node-id> replicas.",
  "SHARDS",
  "    Return the shards with their slots and nodes.",
  "SLOT-STATS SLOTSRANGE <start> <end> | ORDERBY KEY-COUNT [LIMIT <limit>] [ASC|DESC]",
  "    Return the number of keys in slots of this shard.",
  "SLOTS",
  "    Return the ranges of slots with their nodes.",
];

const refuse: LocalRun = () => SELF_MANAGED;
const REFUSED_SUBCOMMANDS = [
  ["addslots", -3],
  ["addslotsrange", -4],
  ["delslots", -3],
  ["delslotsrange", -4],
  ["flushslots", 2],
  ["forget", 3],
  ["meet", -4],
  ["replicate", 3],
  ["reset", -2],
  ["set-config-epoch", 3],
] as const;

/** The commands of Redis Cluster. Each Raft group is a shard, and its leader is the master. */
export const clusterCommands: readonly Command[] = [
  localContainer("cluster", [
    // Redis gives this reply when it does not need a new epoch.
    ["bumpepoch", 2, (context) => new Status(`STILL ${ownEpoch(context)}`)],
    ["count-failure-reports", 3, failureReports],
    ["failover", -2, failover],
    ["info", 2, ifEnabled(info)],
    ["keyslot", 3, (_context, argv) => keySlot(argv[2])],
    ["links", 2, links],
    ["myid", 2, myId],
    ["myshardid", 2, myShardId],
    ["nodes", 2, ifEnabled(nodes)],
    ["replicas", 3, ifEnabled(replicas)],
    ["saveconfig", 2, () => OK],
    ["shards", 2, listing(shards)],
    ["slaves", 3, ifEnabled(replicas)],
    ["slots", 2, listing(slots)],
    ["setslot", -4, () => NO_SETSLOT],
    ...slotMigrationCommands,
    ...REFUSED_SUBCOMMANDS.map(([name, arity]) => [name, arity, refuse] as const),
    ["help", 2, () => helpReply("CLUSTER", HELP)],
  ], [
    dataSubcommand("cluster|countkeysinslot", 3, countKeys),
    dataSubcommand("cluster|getkeysinslot", 4, keysInSlot),
    dataSubcommand("cluster|slot-stats", -4, slotStats),
  ]),
  // Reads are linearizable on every node, unless CLIENT CONSISTENCY says otherwise.
  localCommand("readonly", 1, markReadOnly(/* isReadOnly */ true), { noHttp: true }),
  localCommand("readwrite", 1, markReadOnly(/* isReadOnly */ false), { noHttp: true }),
  localCommand("asking", 1, () => OK, { noHttp: true }),
];

/** READONLY and READWRITE. They change only CLIENT LIST, and what PUBSUB counts. */
function markReadOnly(isReadOnly: boolean): (context: LocalContext) => Reply {
  return ({ client }) => {
    client.isReadOnly = isReadOnly;
    return OK;
  };
}

const NO_METRIC = err("Unrecognized sort metric for ORDERBY.");
const BAD_LIMIT = err("Limit has to lie in between 1 and 16384 (maximum number of slots).");
const REPEATED_OPTION = err("Multiple filters of the same type are disallowed.");
const LIMIT_DEFAULT = 16;

/** Chooses among the slots of this shard, which are in order. */
type SlotSelector = (slots: number[], counts: Uint32Array) => number[];

/**
 * CLUSTER SLOT-STATS SLOTSRANGE start end | ORDERBY KEY-COUNT [LIMIT limit] [ASC|DESC]
 *
 * It reads the names of all keys of the client's tenant. As in Redis without
 * `cluster-slot-stats-enabled`, the only metric is `key-count`.
 */
function slotStats(context: DataContext, argv: readonly Bytes[]): Reply {
  const form = optionName(argv[2]);
  const isRange = form === "slotsrange" && argv.length === 5;
  if (!isRange && form !== "orderby") return unknownSubcommandOrArity("cluster", argv[1]);
  const choose = isRange ? parseRange(argv) : parseOrder(argv);
  if (choose instanceof ErrorReply) return choose;
  const { ops, tenantId } = context;
  const counts = new Uint32Array(SLOTS);
  for (const db of ops.databases(tenantId)) {
    ops.work.listedKeys = 0; // So that each database gets the lower charge of a first listing.
    for (const key of ops.keys(db)) counts[keySlot(key)]++;
  }
  const owned = [...counts.keys()].filter((slot) => ownsHashSlot(context, slot));
  return choose(owned, counts).map((slot) => [slot, new MapReply([["key-count", counts[slot]]])]);
}

function parseRange(argv: readonly Bytes[]): SlotSelector | ErrorReply {
  const [first = -1, last = -1] = argv.slice(3).map(parseOffset);
  if (first < 0 || last < 0 || first >= SLOTS || last >= SLOTS) return INVALID_SLOT;
  if (first > last) {
    return errQuoting(`Start slot number ${first} is greater than end slot number ${last}`);
  }
  return (slots) => slots.filter((slot) => slot >= first && slot <= last);
}

function parseOrder(argv: readonly Bytes[]): SlotSelector | ErrorReply {
  if (optionName(argv[3]) !== "key-count") return NO_METRIC;
  let limit: number | undefined;
  let sign: 1 | -1 | undefined;
  for (const parser = new OptionParser(argv, 4); !parser.isDone;) {
    const { name } = parser;
    if (parser.accept("limit", 1)) {
      const value = parseOffset(parser.take()) ?? 0;
      if (value < 1 || value > SLOTS) return BAD_LIMIT;
      if (limit !== undefined) return REPEATED_OPTION;
      limit = value;
    } else if (parser.accept("asc") || parser.accept("desc")) {
      if (sign !== undefined) return REPEATED_OPTION;
      sign = name === "asc" ? 1 : -1;
    } else return SYNTAX_ERROR;
  }
  return (slots, counts) =>
    slots.sort((a, b) => (sign ?? -1) * (counts[a] - counts[b]) || a - b)
      .slice(0, limit ?? LIMIT_DEFAULT);
}
