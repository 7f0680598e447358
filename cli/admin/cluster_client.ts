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
export function reportFailure(text: string, { json }: { readonly json: boolean }): number {
  if (json) console.log(JSON.stringify({ ok: false, error: text }));
  else console.error(text);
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
    clusterId: text(map, "cluster_id"),
    nodeId: number(map, "node_id"),
    role: text(map, "role"),
    term: number(map, "term"),
    leader: number(map, "leader"),
    commit: number(map, "commit"),
    applied: number(map, "applied"),
    lastIndex: number(map, "last_index"),
    snapshotIndex: number(map, "snapshot_index"),
    digest: text(map, "digest"),
    version: number(map, "version"),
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
    index: number(map, "index"),
    timeMs: number(map, "time_ms"),
    result: text(map, "result") as Verification["result"],
    members: (map.get("members") as Reply[]).map(fieldsOf).map((member) => ({
      id: number(member, "id"),
      result: text(member, "result") as VerifiedMember["result"],
      percent: number(member, "percent"),
      detail: text(member, "detail"),
    })),
  };
}

function durabilityOf(reply: Reply): DurabilityStatus {
  const map = fieldsOf(reply);
  const unsyncedMs = number(map, "unsynced_ms");
  return { level: text(map, "level"), path: text(map, "path"), unsyncedMs };
}

function problemOf(reply: Reply): Problem {
  const map = fieldsOf(reply);
  return {
    code: text(map, "code"),
    severity: text(map, "severity") === "critical" ? "critical" : "warning",
    ...(number(map, "node") === 0 ? {} : { node: number(map, "node") }),
    message: text(map, "message"),
    remedy: text(map, "remedy"),
  };
}

function backupOf(reply: Reply): BackupStatus {
  const map = fieldsOf(reply);
  const place = text(map, "place");
  // The node has no report from the leader.
  if (map.get("index") === null) return { place };
  return {
    place,
    index: number(map, "index"),
    ageMs: number(map, "age_ms"),
    snapshotIndex: number(map, "snapshot_index"),
    snapshotTimeMs: number(map, "snapshot_time_ms"),
    failures: number(map, "failures"),
    error: text(map, "error"),
  };
}

function memberOf(reply: Reply): MemberView {
  const map = fieldsOf(reply);
  const isKnown = (name: string) => map.has(name) && map.get(name) !== null;
  return {
    id: number(map, "id"),
    address: text(map, "address"),
    role: ROLES.find((role) => role === text(map, "role")) ?? "voter",
    isLeader: number(map, "leader") === 1,
    isConnected: number(map, "connected") === 1,
    ...(isKnown("match") && { match: number(map, "match") }),
    ...(isKnown("lag") && { lag: number(map, "lag") }),
    ...(isKnown("state") && { state: text(map, "state") }),
    ...(number(map, "knows") === 0 ? {} : { knows: number(map, "knows") }),
    ...(number(map, "port") === 0 ? {} : { clientPort: number(map, "port") }),
    ...(number(map, "tls_port") === 0 ? {} : { clientTlsPort: number(map, "tls_port") }),
    ...(number(map, "tls") === 0 ? {} : { isSecure: true }),
    ...(number(map, "disk_full") === 0 ? {} : { isDiskFull: true }),
  };
}

const ROLES = ["voter", "learner", "replica"] as const;

function text(fields: Fields, name: string): string {
  const value = fields.get(name);
  return typeof value === "string" ? utf8Decode(value) : "";
}

function number(fields: Fields, name: string): number {
  const value = fields.get(name);
  return typeof value === "number" || typeof value === "bigint" ? Number(value) : 0;
}
