import { utf8Decode, utf8Encode } from "../../src/base/bytes.ts";
import { idOf, splitAddress } from "../../src/commands/discovery/endpoints.ts";
import type { ClusterStatus } from "../../src/commands/server/cluster_view.ts";
import type { ShardStatus } from "../../src/commands/shards_view.ts";
import { shortShardId } from "../../src/base/placement.ts";
import { ErrorReply } from "../../src/resp/reply.ts";
import { hostPort } from "../../src/runtime/addresses.ts";
import { AnswerError, statusOf } from "../admin/cluster_client.ts";
import { answerWithin, ConnectionError, RespClient } from "../client/resp_client.ts";
import type { ServerAddress } from "../client/server_address.ts";
import { isLoopback, parseAddress, type PeerAddress } from "../peer_address.ts";

const PROBE_TIMEOUT_MS = 3000;
/** A shorter prefix could be meant as the number of a node or of a shard. */
const PREFIX_LENGTH_MIN = 4;

/**
 * The shard with this id or id prefix, or with a node that has this id or address. Throws
 * AnswerError unless there is exactly one.
 */
export async function findShard(
  shards: readonly ShardStatus[],
  operand: string,
  credentials: ServerAddress,
): Promise<ShardStatus> {
  const address = parseAddress(operand);
  let matches = shards.filter((shard) =>
    address ? hasAddress(shard, address) : hasId(shard, operand.toLowerCase())
  );
  if (matches.length === 0 && address !== undefined) {
    const status = await probe({ ...credentials, ...address });
    matches = shards.filter(({ id }) => id === status?.clusterId);
  }
  if (matches.length === 1) return matches[0];
  const shardList = shards.map(({ id, members }) => `${shortShardId(id)} (${members[0]?.address})`);
  const what = matches.length === 0 ? "no shard" : "several shards";
  throw new AnswerError(
    `ERR ${JSON.stringify(operand)} names ${what}. Shards: ${shardList.join(", ")}`,
  );
}

function hasId({ id, members }: ShardStatus, text: string): boolean {
  // CLUSTER MYSHARDID pads the id with zeros.
  return (text.length >= PREFIX_LENGTH_MIN && id.padEnd(40, "0").startsWith(text)) ||
    members.some((member) => idOf({ clusterId: id, nodeId: member.id }) === text);
}

/** Whether a node of the shard has this peer or client address. */
export function hasAddress({ members }: ShardStatus, { host, port }: PeerAddress): boolean {
  return members.some(({ address, clientPort, clientTlsPort }) => {
    const peer = splitAddress(address);
    return (peer.host === host || (host === "localhost" && isLoopback(peer.host))) &&
      [peer.port, clientPort, clientTlsPort].includes(port);
  });
}

/**
 * The status of the node with this client address; undefined if nothing speaks RESP there. The
 * password is sent only if the node asks for one. Throws AnswerError.
 */
export async function probe(
  { host, port, tls, user, password }: ServerAddress,
): Promise<ClusterStatus | undefined> {
  const request = ["RAFT.CLUSTER", "STATUS"];
  let client: RespClient | undefined;
  try {
    client = await RespClient.connect(host, port, tls);
    let [reply] = await answerWithin(PROBE_TIMEOUT_MS, client.callAll([request]));
    // A new cluster may have the password, but not the user yet.
    for (const name of new Set([user || "default", "default"])) {
      if (!(reply instanceof ErrorReply && /^(NOAUTH|NOPERM) /.test(reply.text))) break;
      if (password === "") break;
      const login = ["AUTH", utf8Encode(name), utf8Encode(password)];
      [, reply] = await answerWithin(PROBE_TIMEOUT_MS, client.callAll([login, request]));
    }
    if (!(reply instanceof ErrorReply)) return statusOf(reply);
    throw new AnswerError(
      `ERR ${hostPort(host, port)} refuses (${utf8Decode(reply.text).trim()}): ` +
        "name the peer port of a Balsa node, which needs no password",
    );
  } catch (error) {
    if (error instanceof ConnectionError) return undefined;
    throw error;
  } finally {
    client?.close();
  }
}
