import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, MapReply, OK, type Reply, Status } from "../../resp/reply.ts";
import type { Command } from "../command.ts";
import { localContainer, type LocalRun, type Subcommand } from "../define_local.ts";
import { globMatches } from "../glob.ts";
import { helpReply, unknownCommand } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import { failureReply } from "../server/cluster_view.ts";
import { type Endpoint, endpointsFor, idOf } from "./endpoints.ts";
import { replicasAmong } from "./sentinel_port.ts";
import { tenantOf } from "../../storage/databases.ts";
import { endpointsOfShard } from "./topology.ts";
import { redactRange } from "../redact.ts";

const NO_SUCH_MASTER = err("No such master with that name");
const NO_GOOD_REPLICA = new ErrorReply("NOGOODSLAVE No suitable replica to promote");
const SELF_MANAGED = err("the cluster manages its members itself: see RAFT.NODE and --join");
/** The value of `down-after-milliseconds` in replies. It has no effect. */
const DOWN_AFTER_MS = 1000;

/**
 * Runs the command once this node is connected to a leader, or after a short timeout. A client that
 * got the address of a dead leader would retry it, and give up before the next leader is elected.
 */
function withLeader(run: LocalRun): LocalRun {
  return (context, argv) => {
    const waiting = context.node.cluster.waitForLeader();
    return waiting === undefined ? run(context, argv) : waiting.then(() => run(context, argv));
  };
}

/**
 * The members of the tenant's shard, with the leader first. An isolated node does not know who leads
 * now.
 */
function instances(context: LocalContext): readonly Endpoint[] {
  const { client, node: { shards: { table } } } = context;
  const home = table.homeOf(tenantOf(client.db)) ?? table.state.self;
  if (home !== table.state.self) return endpointsOfShard(table.state, home, client, "sentinel");
  const endpoints = endpointsFor(context, "sentinel");
  if (!context.node.cluster.isIsolated) return endpoints;
  return endpoints.map((each) => ({ ...each, member: { ...each.member, isLeader: false } }));
}

/** Runs the command if argv[2] is a name of this cluster, or else returns Sentinel's error. */
function forMaster(
  run: (context: LocalContext, endpoints: readonly Endpoint[]) => ReturnType<LocalRun>,
) {
  return (context: LocalContext, argv: readonly Bytes[]): ReturnType<LocalRun> => {
    if (!context.node.sentinel.isMaster(context.client, argv[2])) return NO_SUCH_MASTER;
    return run(context, instances(context));
  };
}

/**
 * SENTINEL GET-MASTER-ADDR-BY-NAME master: the leader's address for clients; nil without a leader.
 */
function masterAddress(context: LocalContext, argv: readonly Bytes[]): Reply {
  const [leader] = instances(context);
  const isKnown = leader?.member.isLeader === true &&
    context.node.sentinel.isMaster(context.client, argv[2]);
  return isKnown ? [leader.host, String(leader.port)] : null;
}

function masterReply(name: Bytes, context: LocalContext): Reply {
  const endpoints = instances(context);
  const [leader] = endpoints;
  const hasLeader = leader?.member.isLeader === true;
  return new MapReply([
    ["name", name],
    ["ip", hasLeader ? leader.host : ""],
    ["port", String(hasLeader ? leader.port : 0)],
    ["runid", hasLeader ? leader.id : ""],
    ["flags", hasLeader ? "master" : "master,o_down"],
    ...LINK_FIELDS,
    ["role-reported", "master"],
    ["config-epoch", String(context.node.cluster.status().term)],
    ["num-slaves", String(replicasAmong(endpoints, context.client).length)],
    ["num-other-sentinels", String(otherSentinels(context, endpoints).length)],
    ["quorum", String(majorityOf(endpoints))],
    ["failover-timeout", "180000"],
    ["parallel-syncs", "1"],
  ]);
}

/**
 * The fields about Sentinel's connection to an instance, with the values of a healthy connection.
 */
const LINK_FIELDS: readonly (readonly [string, string])[] = [
  ["link-pending-commands", "0"],
  ["link-refcount", "1"],
  ["last-ping-sent", "0"],
  ["last-ok-ping-reply", "0"],
  ["last-ping-reply", "0"],
  ["down-after-milliseconds", String(DOWN_AFTER_MS)],
  ["info-refresh", "0"],
];

function replicaReply(endpoint: Endpoint, leader: Endpoint | undefined): Reply {
  const isUp = endpoint.member.isConnected;
  return new MapReply([
    ["name", `${endpoint.host}:${endpoint.port}`],
    ["ip", endpoint.host],
    ["port", String(endpoint.port)],
    ["runid", endpoint.id],
    ["flags", isUp ? "slave" : "s_down,slave,disconnected"],
    ...LINK_FIELDS,
    ["role-reported", "slave"],
    ["master-link-down-time", "0"],
    ["master-link-status", leader === undefined ? "err" : "ok"],
    ["master-host", leader?.host ?? "?"],
    ["master-port", String(leader?.port ?? 0)],
    // Priority 0 means never promote, which is true for learners and replicas.
    ["slave-priority", endpoint.member.role === "voter" ? "100" : "0"],
    ["slave-repl-offset", String(endpoint.member.match ?? 0)],
    ["replica-announced", "1"],
  ]);
}

function sentinelReply(endpoint: Endpoint): Reply {
  return new MapReply([
    ["name", endpoint.id],
    ["ip", endpoint.host],
    ["port", String(endpoint.port)],
    ["runid", endpoint.id],
    ["flags", endpoint.member.isConnected ? "sentinel" : "s_down,sentinel,disconnected"],
    ...LINK_FIELDS,
    ["last-hello-message", "0"],
    ["voted-leader", "?"],
    ["voted-leader-epoch", "0"],
  ]);
}

const replicas = forMaster(({ client }, endpoints) => {
  const leader = endpoints.find(({ member }) => member.isLeader);
  return replicasAmong(endpoints, client).map((endpoint) => replicaReply(endpoint, leader));
});

/** The other nodes as Sentinels. A client of --sentinel-port is given their Sentinel ports. */
function otherSentinels(
  { client }: LocalContext,
  endpoints: readonly Endpoint[],
): readonly Endpoint[] {
  const others = endpoints.filter(({ isThisNode }) => !isThisNode);
  if (!client.isSentinel) return others;
  return others.map((each) => ({ ...each, port: each.member.announcement?.sentinelPort ?? 0 }))
    .filter(({ port }) => port !== 0);
}

const sentinels = forMaster((context, endpoints) =>
  otherSentinels(context, endpoints).map(sentinelReply)
);

/** SENTINEL CKQUORUM master: whether enough nodes are connected to elect a leader. */
const checkQuorum = forMaster((_context, endpoints) => {
  const usable = votersOf(endpoints).filter(({ member }) => member.isConnected).length;
  if (usable >= majorityOf(endpoints)) {
    const text = `OK ${usable} usable Sentinels. Quorum and failover authorization can be reached`;
    return new Status(text);
  }
  return new ErrorReply(
    `NOQUORUM ${usable} usable Sentinels. Not enough available Sentinels to reach the ` +
      "specified quorum for this master",
  );
});

/** SENTINEL FAILOVER master: transfers the leadership to the most up-to-date voter. */
const failover = forMaster(async ({ node }, endpoints) => {
  if (votersOf(endpoints).length < 2) return NO_GOOD_REPLICA;
  // The ID 0 leaves the choice of the voter to the leader.
  const answer = await node.cluster.request({ kind: "transfer", id: 0 });
  return answer.ok ? OK : failureReply(answer);
});

function votersOf(endpoints: readonly Endpoint[]): readonly Endpoint[] {
  return endpoints.filter(({ member }) => member.role === "voter");
}

function majorityOf(endpoints: readonly Endpoint[]): number {
  return Math.floor(votersOf(endpoints).length / 2) + 1;
}

function masters(context: LocalContext): Reply {
  return context.node.sentinel.names(context.client).map((name) => masterReply(name, context));
}

function master(context: LocalContext, argv: readonly Bytes[]): Reply {
  return context.node.sentinel.isMaster(context.client, argv[2])
    ? masterReply(argv[2], context)
    : NO_SUCH_MASTER;
}

function myId({ node }: LocalContext): Reply {
  return idOf(node.cluster.status());
}

/** SENTINEL RESET pattern: returns the number of matching masters. There is no state to reset. */
function reset({ node, client }: LocalContext, argv: readonly Bytes[]): Reply {
  return node.sentinel.names(client).filter((name) => globMatches(argv[2], name)).length;
}

const HELP = [
  "CKQUORUM <master-name>",
  "    Check if enough nodes are connected to elect a leader.",
  "FAILOVER <master-name>",
  "    Hand leadership to another node.",
  "GET-MASTER-ADDR-BY-NAME|GET-PRIMARY-ADDR-BY-NAME <master-name>",
  "    Return the address of the leader.",
  "MASTER|PRIMARY <master-name>",
  "    Show the state of the leader.",
  "MASTERS|PRIMARIES",
  "    Show the state of the leader under each known name.",
  "MYID",
  "    Return the id of this node.",
  "REPLICAS <master-name>",
  "    Show the other nodes.",
  "RESET <pattern>",
  "    Return the number of names that match: there is no state to reset.",
  "SENTINELS <master-name>",
  "    Show the other nodes, each of which answers as a Sentinel.",
];

const refuse: LocalRun = () => SELF_MANAGED;

const SUBCOMMANDS: readonly Subcommand[] = [
  ["get-master-addr-by-name", 3, withLeader(masterAddress)],
  ["masters", 2, withLeader(masters)],
  ["master", 3, withLeader(master)],
  ["get-primary-addr-by-name", 3, withLeader(masterAddress)],
  ["primaries", 2, withLeader(masters)],
  ["primary", 3, withLeader(master)],
  ["replicas", 3, replicas],
  ["slaves", 3, replicas],
  ["sentinels", 3, sentinels],
  ["ckquorum", 3, checkQuorum],
  ["failover", 3, failover],
  ["myid", 2, myId],
  ["reset", 3, reset],
  ["pending-scripts", 2, () => []],
  ["flushconfig", 2, () => OK],
  ["monitor", -2, refuse],
  ["remove", -2, refuse],
  ["set", -2, refuse],
  ["help", 2, () => helpReply("SENTINEL", HELP)],
];

/** Behind a proxy, answers as a standalone Redis: a client that found a Sentinel would bypass it. */
function unlessProxied(run: LocalRun): LocalRun {
  return (context, argv) => context.client.isProxied ? unknownCommand(argv) : run(context, argv);
}

/**
 * The commands of Redis Sentinel, answered from the members of this cluster. Every node acts as a
 * Sentinel on its own port, and the leader is the master.
 */
export const sentinelCommand: Command = {
  ...localContainer(
    "sentinel",
    SUBCOMMANDS.map(([name, arity, run]) => [name, arity, unlessProxied(run)]),
  ),
  redact: (argv) => argv[1]?.toLowerCase() === "set" ? redactRange(argv, 4) : argv,
};
