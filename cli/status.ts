import { messageOf } from "../src/base/errors.ts";
import type { ClusterStatus } from "../src/commands/server/cluster_view.ts";
import { CONNECTION_HELP, STATUS_FLAGS } from "./admin/flags.ts";
import { ClusterClient, isNodeError, nodeAddress } from "./admin/cluster_client.ts";
import { answerWithin } from "./client/resp_client.ts";
import { listenerName, type ServerAddress } from "./client/server_address.ts";
import { reportOf, reportText } from "./admin/status_report.ts";
import { clientHost, parseAddress, PEER_PORT_OFFSET } from "./peer_address.ts";
import { UsageError } from "./usage_error.ts";
import type { ShardStatus } from "../src/commands/shards_view.ts";
import { shardedReport, shardedText } from "./shards/report.ts";
import { ShardAdmin } from "./shards/shard_admin.ts";
import { parseClientCommandLine } from "./client_command_line.ts";

const GUESS_MS = 1000;

const HELP = `Usage: balsa status [FLAGS] [HOST:PORT…]

Shows the members, the leader and the replication lag, as one node sees them. For each
additional RESP address, it shows the applied index and a digest of the data, which is equal
at equal indexes. Without a password, all members are queried automatically.
With several shards, it shows all of them, their slots and the running moves.
The last lines are the cluster's problems, each with its code and a remedy.`;

/**
 * `balsa status`. Returns the exit code: 1 without a leader or without an answer, and with --check
 * for any problem.
 */
export async function status(args: readonly string[]): Promise<number> {
  const { settings, positionals } = await parseClientCommandLine(STATUS_FLAGS, {
    args,
    mixed: true,
    helpText: HELP,
    helpFooter: CONNECTION_HELP,
  });
  const node = nodeAddress(settings);
  const others = positionals.map((text) => {
    const address = parseAddress(text);
    if (address !== undefined) {
      return { ...node, host: clientHost(address.host), port: address.port, socket: undefined };
    }
    throw new UsageError(`${JSON.stringify(text)} is not a HOST:PORT of a node`);
  });
  try {
    const firstStatus = await fetchStatus(node);
    const shardedStatus = await ShardAdmin.ifSharded(node, (admin) => admin.status());
    const shards = shardedStatus?.shards ?? [];
    const otherStatuses = await fetchOtherStatuses(node, firstStatus, others, shards);
    const ownReport = reportOf([firstStatus, ...otherStatuses]);
    const sharded = shardedStatus && shardedReport(ownReport, shardedStatus);
    const report = sharded ?? ownReport;
    const askedAt = listenerName(node);
    if (settings.json) console.log(JSON.stringify(report, null, 2));
    else console.log(sharded ? shardedText(sharded, askedAt) : reportText(ownReport, askedAt));
    const isLeaderless = ownReport.leader === 0 || shards.some(({ status }) => !status?.leader);
    return isLeaderless || (settings.check && report.problems.length > 0) ? 1 : 0;
  } catch (error) {
    if (!isNodeError(error)) throw error;
    console.error(error.message);
    return 1;
  }
}

async function fetchStatus(address: ServerAddress): Promise<ClusterStatus> {
  const client = await ClusterClient.connect(address);
  try {
    return await client.status();
  } finally {
    client.close();
  }
}

/** Returns the status of other nodes of the same cluster. Nodes that do not answer are left out. */
async function fetchOtherStatuses(
  node: ServerAddress,
  firstStatus: ClusterStatus,
  namedAddresses: readonly ServerAddress[],
  shards: readonly ShardStatus[],
): Promise<ClusterStatus[]> {
  // The password is only sent to nodes that the user has named.
  const guessed = node.password ? [] : guessAddresses(node, firstStatus);
  const answers = await Promise.all([
    ...namedAddresses.map((address) =>
      fetchStatus(address).catch((error) => {
        console.error(messageOf(error));
        return undefined;
      })
    ),
    ...guessed.map((each) => answerWithin(GUESS_MS, fetchStatus(each)).catch(() => undefined)),
  ]);
  const found = new Map<number, ClusterStatus>();
  for (const answer of answers) {
    if (answer === undefined || answer.nodeId === firstStatus.nodeId) continue;
    if (answer.clusterId === firstStatus.clusterId) found.set(answer.nodeId, answer);
    else if (!shards.some(({ id }) => id === answer.clusterId)) {
      console.error(`node ${answer.nodeId} belongs to another cluster: ${answer.clusterId}`);
    }
  }
  return [...found.values()];
}

/** The addresses of the other members, from their reported ports or else the default offset. */
function guessAddresses(node: ServerAddress, status: ClusterStatus): ServerAddress[] {
  const { members, nodeId } = status;
  return members.flatMap(({ id, address, clientPort, clientTlsPort }) => {
    const peer = parseAddress(address);
    if (peer === undefined || id === nodeId) return [];
    // A node with a Unix socket may have no RESP port, and another server may use the usual one.
    const usualPort = node.socket === undefined ? peer.port - PEER_PORT_OFFSET : 0;
    const port = (node.tls ? clientTlsPort : clientPort) || usualPort;
    return port > 0 ? [{ ...node, host: peer.host, port, socket: undefined }] : [];
  });
}
