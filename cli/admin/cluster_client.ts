import { type Bytes, utf8Decode } from "../../src/base/bytes.ts";
import type {
  BackupStatus,
  ClusterStatus,
  DurabilityStatus,
  MemberView,
  Problem,
} from "../../src/commands/server/cluster_view.ts";
import type { Verification, VerifiedMember } from "../../src/commands/server/verification.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import { ConnectionError, type RespClient } from "../client/resp_client.ts";
import {
  authRequest,
  openClient,
  type ServerAddress,
  serverAddress,
  type ServerSettings,
} from "../client/server_address.ts";
import { type Fields, fieldsOf } from "../client/reply_fields.ts";
import { NOT_STARTED } from "../../src/server/errors.ts";

export const PASSWORD_REMEDY = "Pass the password with -a, or set BALSA_PASSWORD.";

/** An error reply of the node; the message is its text. */
export class AnswerError extends Error {
  override name = "AnswerError";
}

/** Whether a node could not be reached, or answered with an error. */
export function isNodeError(error: unknown): error is Error {
  return error instanceof ConnectionError || error instanceof AnswerError;
}

/** Prints why a command has failed, and returns its exit code. */
export function reportFailure(message: string, { json }: { readonly json: boolean }): number {
  if (json) console.log(JSON.stringify({ ok: false, error: message }));
  else console.error(message);
  return 1;
}

/** Like `serverAddress`, but ignores the password variables of Redis. Throws UsageError. */
export function nodeAddress(settings: ServerSettings): ServerAddress {
  return serverAddress({ ...settings, password: settings.password ?? "" });
}

/** A RESP connection to one node of a cluster. */
export class ClusterClient {
  readonly connection: RespClient;

  private constructor(client: RespClient) {
    this.connection = client;
  }

  /** Throws ConnectionError or AnswerError. */
  static async connect(address: ServerAddress): Promise<ClusterClient> {
    const { password, user } = address;
    const client = new ClusterClient(await openClient(address));
    try {
      if (password) await client.call(...authRequest(user, password));
      return client;
    } catch (error) {
      client.close();
      throw error;
    }
  }

  /** Returns the reply. Throws ConnectionError or AnswerError. */
  async call(...argv: readonly Bytes[]): Promise<Reply> {
    const reply = await this.connection.call(...argv);
    if (!(reply instanceof ErrorReply)) return reply;
    const text = utf8Decode(reply.text);
    if (text === NOT_STARTED.text) {
      throw new AnswerError(`${text}: start the other nodes. If they run, its log has the reason`);
    }
    throw new AnswerError(text.startsWith("NOAUTH ") ? `${text} ${PASSWORD_REMEDY}` : text);
  }

  async status(): Promise<ClusterStatus> {
    return statusOf(await this.call("RAFT.CLUSTER", "STATUS"));
  }

  close(): void {
    this.connection.close();
  }
}

/** Parses the reply of RAFT.CLUSTER STATUS, from RESP2 or RESP3. */
export function statusOf(reply: Reply): ClusterStatus {
  const map = fieldsOf(reply);
  const members = map.get("members");
  const problems = map.get("problems");
  return {
    clusterId: textField(map, "cluster_id"),
    nodeId: numberField(map, "node_id"),
    role: textField(map, "role"),
    term: numberField(map, "term"),
    leader: numberField(map, "leader"),
    commit: numberField(map, "commit"),
    applied: numberField(map, "applied"),
    lastIndex: numberField(map, "last_index"),
    snapshotIndex: numberField(map, "snapshot_index"),
    digest: textField(map, "digest"),
    version: numberField(map, "version"),
    members: Array.isArray(members) ? members.map(memberOf) : [],
    ...(map.get("backup") === undefined ? {} : { backup: backupOf(map.get("backup")!) }),
    ...(map.has("durability") && { durability: durabilityOf(map.get("durability")!) }),
    ...(map.has("verification") && { verification: verificationOf(map.get("verification")!) }),
    ...(map.has("verifying") && { verifying: verificationOf(map.get("verifying")!) }),
    ...(Array.isArray(problems) ? { problems: problems.map(problemOf) } : {}),
  };
}

function verificationOf(reply: Reply): Verification {
  const map = fieldsOf(reply);
  return {
    index: numberField(map, "index"),
    timeMs: numberField(map, "time_ms"),
    result: textField(map, "result") as Verification["result"],
    members: (map.get("members") as Reply[]).map(fieldsOf).map((member) => ({
      id: numberField(member, "id"),
      result: textField(member, "result") as VerifiedMember["result"],
      percent: numberField(member, "percent"),
      detail: textField(member, "detail"),
    })),
  };
}

function durabilityOf(reply: Reply): DurabilityStatus {
  const map = fieldsOf(reply);
  const unsyncedMs = numberField(map, "unsynced_ms");
  return { level: textField(map, "level"), path: textField(map, "path"), unsyncedMs };
}

function problemOf(reply: Reply): Problem {
  const map = fieldsOf(reply);
  return {
    code: textField(map, "code"),
    severity: textField(map, "severity") === "critical" ? "critical" : "warning",
    ...(numberField(map, "node") === 0 ? {} : { node: numberField(map, "node") }),
    message: textField(map, "message"),
    remedy: textField(map, "remedy"),
  };
}

function backupOf(reply: Reply): BackupStatus {
  const map = fieldsOf(reply);
  const place = textField(map, "place");
  // The node has no report from the leader.
  if (map.get("index") === null) return { place };
  return {
    place,
    index: numberField(map, "index"),
    ageMs: numberField(map, "age_ms"),
    snapshotIndex: numberField(map, "snapshot_index"),
    snapshotTimeMs: numberField(map, "snapshot_time_ms"),
    failures: numberField(map, "failures"),
    error: textField(map, "error"),
  };
}

function memberOf(reply: Reply): MemberView {
  const map = fieldsOf(reply);
  const isKnown = (name: string) => map.has(name) && map.get(name) !== null;
  return {
    id: numberField(map, "id"),
    address: textField(map, "address"),
    role: ROLES.find((role) => role === textField(map, "role")) ?? "voter",
    isLeader: numberField(map, "leader") === 1,
    isConnected: numberField(map, "connected") === 1,
    ...(isKnown("match") && { match: numberField(map, "match") }),
    ...(isKnown("lag") && { lag: numberField(map, "lag") }),
    ...(isKnown("state") && { state: textField(map, "state") }),
    ...(numberField(map, "knows") === 0 ? {} : { knows: numberField(map, "knows") }),
    ...(numberField(map, "port") === 0 ? {} : { clientPort: numberField(map, "port") }),
    ...(numberField(map, "tls_port") === 0 ? {} : { clientTlsPort: numberField(map, "tls_port") }),
    ...(numberField(map, "tls") === 0 ? {} : { isSecure: true }),
    ...(numberField(map, "disk_full") === 0 ? {} : { isDiskFull: true }),
  };
}

const ROLES = ["voter", "learner", "replica"] as const;

/** A missing field counts as "". */
function textField(fields: Fields, name: string): string {
  const value = fields.get(name);
  return typeof value === "string" ? utf8Decode(value) : "";
}

/** A missing field counts as 0. */
function numberField(fields: Fields, name: string): number {
  const value = fields.get(name);
  return typeof value === "number" || typeof value === "bigint" ? Number(value) : 0;
}
