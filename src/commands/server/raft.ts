import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import { encodeRdbCopy } from "../rdb/copy_reply.ts";
import { isWildcard } from "../../base/wildcard.ts";
import {
  err,
  mapOf,
  MapReply,
  OK,
  type Reply,
  Status,
  SYNTAX_ERROR,
  wrongArity,
} from "../../resp/reply.ts";
import type { Command } from "../command.ts";
import { localCommand, localContainer, type LocalRun } from "../define_local.ts";
import { errQuoting, helpReply, quotedStart } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import { optionName, parseOffset } from "../parse.ts";
import { DEFAULT_TARGET, RDB_TARGETS } from "../rdb/value.ts";
import {
  type BackupStatus,
  type ClusterRequest,
  type ClusterStatus,
  type DurabilityStatus,
  failureReply,
  type MemberView,
  type Problem,
} from "./cluster_view.ts";
import { verificationReply } from "./verification.ts";

const INVALID_NODE_ID = err("invalid node id");

/**
 * RAFT.CLUSTER INIT: replies "OK <cluster id>", as in RedisRaft. A node creates its cluster when it
 * starts, so this only returns the ID. It is an error if the cluster has other members.
 */
function clusterInit({ node }: LocalContext): Reply {
  const { clusterId, members } = node.cluster.status();
  if (members.length > 1) return err("Already cluster member");
  return new Status(`OK ${clusterId}`);
}

/**
 * RAFT.CLUSTER JOIN host:port [host:port …]: restarts the node as with --join, and closes its
 * connections. The node must be alone and must never have been written to.
 */
async function clusterJoin({ node }: LocalContext, argv: readonly Bytes[]): Promise<Reply> {
  const addresses = argv.slice(2);
  const invalid = addresses.find((address) => !isAddress(address));
  if (invalid !== undefined) return errQuoting(`invalid node address '${quotedStart(invalid)}'`);
  const answer = await node.cluster.join(addresses);
  return answer.ok ? OK : failureReply(answer);
}

/** RAFT.CLUSTER STATUS: the state of the cluster as this node knows it, as a map. */
function clusterStatus({ node }: LocalContext): Reply {
  return statusReply(node.cluster.status());
}

/** RAFT.CLUSTER VERIFY: begins a verification, and returns its index. STATUS shows the result. */
async function clusterVerify({ node }: LocalContext): Promise<Reply> {
  const answer = await node.cluster.request({ kind: "verify" });
  return answer.ok ? answer.id : failureReply(answer);
}

/** RAFT.CLUSTER CLEAR: clears the problems that report lost writes. Returns their number. */
function clusterClear({ node }: LocalContext): Promise<Reply> {
  return node.cluster.clearLostWrites();
}

/**
 * RAFT.CLUSTER RESUME: lets this cluster serve again after it has stopped because it met another
 * one (docs/cluster.md, "A second cluster"). Returns the other cluster's ID.
 */
function clusterResume({ node }: LocalContext): Reply {
  return node.cluster.resume() ?? err("this cluster has not stopped as a second cluster");
}

function statusReply(status: ClusterStatus): Reply {
  return mapOf({
    cluster_id: status.clusterId,
    node_id: status.nodeId,
    role: status.role,
    term: status.term,
    leader: status.leader,
    commit: status.commit,
    applied: status.applied,
    last_index: status.lastIndex,
    snapshot_index: status.snapshotIndex,
    digest: status.digest,
    version: status.version,
    members: status.members.map(memberReply),
    durability: status.durability && durabilityReply(status.durability),
    backup: status.backup && backupReply(status.backup),
    verification: status.verification && verificationReply(status.verification),
    verifying: status.verifying && verificationReply(status.verifying),
    problems: status.problems?.map(problemReply),
  });
}

function durabilityReply({ level, path, unsyncedMs }: DurabilityStatus): Reply {
  return mapOf({ level, path, unsynced_ms: unsyncedMs });
}

function problemReply({ code, severity, node, message, remedy }: Problem): Reply {
  return new MapReply([
    ["code", code],
    ["severity", severity],
    ["node", node ?? null],
    ["message", utf8Encode(message)],
    ["remedy", utf8Encode(remedy)],
  ]);
}

function backupReply(backup: BackupStatus): Reply {
  return new MapReply([
    ["place", utf8Encode(backup.place)],
    ["index", backup.index ?? null],
    ["age_ms", backup.ageMs ?? null],
    ["snapshot_index", backup.snapshotIndex ?? null],
    ["snapshot_time_ms", backup.snapshotTimeMs ?? null],
    ["failures", backup.failures ?? null],
    ["error", utf8Encode(backup.error ?? "")],
  ]);
}

function memberReply(member: MemberView): Reply {
  return new MapReply([
    ["id", member.id],
    ["address", utf8Encode(member.address)],
    ["role", member.role],
    ["leader", member.isLeader ? 1 : 0],
    ["connected", member.isConnected ? 1 : 0],
    ["match", member.match ?? null],
    ["lag", member.lag ?? null],
    ["state", member.state ?? null],
    ["knows", member.knows ?? null],
    ["port", member.clientPort ?? null],
    ["tls_port", member.clientTlsPort ?? null],
    ["disk_full", member.isDiskFull ? 1 : 0],
    ["tls", member.isSecure ? 1 : 0],
  ]);
}

/** RAFT.NODE LIST: returns a map for each member. */
function nodeList({ node }: LocalContext): Reply {
  return node.cluster.status().members.map(memberReply);
}

/**
 * RAFT.NODE ADD id host:port: adds a learner. Returns its ID and the cluster ID, as in RedisRaft.
 * For ID 0 the leader chooses one.
 */
async function nodeAdd({ node }: LocalContext, argv: readonly Bytes[]): Promise<Reply> {
  const id = parseId(argv[2], /* min */ 0);
  if (id === undefined) return INVALID_NODE_ID;
  const address = argv[3];
  if (!isAddress(address)) return errQuoting(`invalid node address '${quotedStart(address)}'`);
  const request: ClusterRequest = id === 0
    ? { kind: "join", address }
    : { kind: "add", id, address };
  const answer = await node.cluster.request(request);
  if (!answer.ok) return failureReply(answer);
  return [answer.id, node.cluster.status().clusterId];
}

/**
 * RAFT.NODE PROMOTE id [FORCE] makes a learner a voter, and RAFT.NODE REMOVE id [FORCE] removes a
 * member. Without FORCE, a change that would leave no reachable majority is refused.
 */
function nodeChange(kind: "promote" | "remove"): LocalRun {
  return (context, argv) => {
    const id = parseId(argv[2], /* min */ 1);
    if (id === undefined) return INVALID_NODE_ID;
    if (argv.length === 3) return requestChange(context, { kind, id });
    if (argv.length > 4 || optionName(argv[3]) !== "force") return SYNTAX_ERROR;
    return requestChange(context, { kind, id, force: true });
  };
}

/**
 * RAFT.TRANSFER_LEADER [id]: transfers the leadership to this voter, or to the most up-to-date one.
 */
function transferLeader(context: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  if (argv.length > 2) return wrongArity("raft.transfer_leader");
  const id = argv.length === 1 ? 0 : parseId(argv[1], /* min */ 1);
  if (id === undefined) return INVALID_NODE_ID;
  if (id !== 0 && context.node.cluster.status().leader === id) return OK;
  return requestChange(context, { kind: "transfer", id });
}

/** RAFT.SNAPSHOT: takes a snapshot on this node and returns its log index. */
async function snapshot({ node }: LocalContext): Promise<Reply> {
  const answer = await node.cluster.snapshot();
  return answer.ok ? answer.index : failureReply(answer);
}

/**
 * RAFT.BACKUP: makes a copy of this node's data. Replies its id, its size and its log index.
 * RAFT.BACKUP RDB [target [tenant]]: one tenant as an RDB file. Adds the numbers of WrittenCounts.
 * RAFT.BACKUP id offset: replies the next bytes of the copy from there, "" at the end.
 */
async function backup({ node }: LocalContext, argv: readonly Bytes[]): Promise<Reply> {
  const { copies } = node.cluster;
  const isRdb = argv.length >= 2 && argv.length <= 4 && optionName(argv[1]) === "rdb";
  if (argv.length === 1 || isRdb) {
    const target = RDB_TARGETS.find((name) => name === optionName(argv[2] ?? DEFAULT_TARGET));
    if (target === undefined) {
      return errQuoting(`the target must be one of ${RDB_TARGETS.join(", ")}`);
    }
    const copy = await copies.open(isRdb ? "rdb" : "backup", target, argv[3]);
    if (!copy.ok) return failureReply(copy);
    const { id, bytes, index, counts } = copy;
    if (counts === undefined) return [id, bytes, index];
    return encodeRdbCopy({ id, bytes, index, counts });
  }
  if (argv.length !== 3) return wrongArity("raft.backup");
  const offset = parseOffset(argv[2]);
  if (offset === undefined || offset < 0) return err("invalid offset");
  const data = copies.read(argv[1], offset);
  if (data === "") copies.close(argv[1]);
  return data ?? err(
    "no such backup: it was not read for a minute, is damaged, or was abandoned for lack of disk " +
      "space; see the log of the node, and try again",
  );
}

async function requestChange({ node }: LocalContext, request: ClusterRequest): Promise<Reply> {
  const answer = await node.cluster.request(request);
  return answer.ok ? OK : failureReply(answer);
}

function parseId(text: Bytes, min: number): number | undefined {
  const id = parseOffset(text);
  return id === undefined || id < min ? undefined : id;
}

/** Whether the text is "host:port" with a host that other nodes can connect to. */
function isAddress(text: Bytes): boolean {
  const match = /^(?:\[([0-9A-Za-z:.%_-]+)\]|([!-9;-Z^-~]+)):(\d{1,5})$/.exec(text);
  if (match === null || text.length > 300) return false;
  const [, hostInBrackets, host, port] = match;
  return !isWildcard(hostInBrackets ?? host) && Number(port) >= 1 && Number(port) <= 65_535;
}

const CLUSTER_HELP = [
  "CLEAR",
  "    Clear the problems that report lost writes.",
  "INIT",
  "    Return the id of the cluster that this node has founded.",
  "JOIN <host:port> [<host:port> ...]",
  "    Join their cluster with this node, which is alone and was never written to.",
  "RESUME",
  "    Serve again after a stop as a second cluster, beside the other cluster.",
  "STATUS",
  "    Return what this node knows of the cluster.",
  "VERIFY",
  "    Begin to compare the data of all members. STATUS shows the progress and the result.",
];

const NODE_HELP = [
  "ADD <id> <host:port>",
  "    Admit a node as a learner; id 0 has the leader choose one.",
  "LIST",
  "    Return the members of the cluster.",
  "PROMOTE <id> [FORCE]",
  "    Make a learner a voter.",
  "REMOVE <id> [FORCE]",
  "    Remove a member. Without FORCE, both are refused if no reachable majority would be left.",
];

/** The commands for cluster management, named as in RedisRaft. */
export const raftCommands: readonly Command[] = [
  localContainer("raft.cluster", [
    ["clear", 2, clusterClear],
    ["init", -2, clusterInit],
    ["join", -3, clusterJoin],
    ["resume", 2, clusterResume],
    ["status", 2, clusterStatus],
    ["verify", 2, clusterVerify],
    ["help", 2, () => helpReply("RAFT.CLUSTER", CLUSTER_HELP)],
  ]),
  localContainer("raft.node", [
    ["add", 4, nodeAdd],
    ["list", 2, nodeList],
    ["promote", -3, nodeChange("promote")],
    ["remove", -3, nodeChange("remove")],
    ["help", 2, () => helpReply("RAFT.NODE", NODE_HELP)],
  ]),
  localCommand("raft.transfer_leader", -1, transferLeader),
  localCommand("raft.snapshot", 1, snapshot),
  localCommand("raft.backup", -1, backup),
];
