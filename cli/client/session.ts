import { setTimeout as sleep } from "node:timers/promises";
import type { Bytes } from "../../src/base/bytes.ts";
import { utf8Decode } from "../../src/base/bytes.ts";
import { isTenantPassword } from "../../src/commands/tenants/passwords.ts";
import { ErrorReply, type Reply, Status } from "../../src/resp/reply.ts";
import { csvReply, jsonReply } from "./data_formats.ts";
import { formatReply, rawReply } from "./format_reply.ts";
import { missingDatabaseText, OUT_OF_RANGE } from "./missing_database.ts";
import { ConnectionError, type RespClient } from "./resp_client.ts";
import { authRequest, type Listener, listenerName, openClient } from "./server_address.ts";
import { broadcast, coversOneShard, userChangeOf } from "./shards/broadcast.ts";
import { readEachShard, throwIfSpread } from "./shards/each_shard.ts";
import { type Dial, ShardClients } from "./shards/shard_clients.ts";
import {
  followsTenant,
  identifyAsTool,
  isSharded,
  isSpread,
  listShards,
  redirectOf,
} from "./shards/topology.ts";

const REDIRECTS_MAX = 16;
/** The commands that any shard answers, but only with its own part of a tenant. */
const DESCRIBES_TENANT = /^(client|info|pubsub|role|slowlog)$/i;

/** The output format of replies: formatted for a terminal, or as raw bytes, CSV or JSON. */
export type OutputFormat = "formatted" | "raw" | "csv" | "json";

export interface SessionOptions extends Listener {
  /** Whether to follow the redirections of a Redis Cluster. */
  readonly followsRedirects?: boolean;
  /** Whether changes of users and scans cover all shards. */
  readonly coversShards?: boolean;
  readonly password: string;
  /** "": the default user. */
  readonly user: string;
  /** The tenant that an administrator enters. */
  readonly tenant?: Bytes;
  readonly db: number;
  readonly resp3: boolean;
  readonly format: OutputFormat;
  /** The time between the runs of a repeated command. */
  readonly intervalMs: number;
  /** Writes output bytes. */
  readonly write: (bytes: Bytes) => void;
  /** Writes errors of the connection's setup; by default as output. */
  readonly warn?: (bytes: Bytes) => void;
}

/**
 * A session with one server. It connects when needed, and restores its state on a new connection.
 */
export class CliSession {
  #options: SessionOptions;
  #client: RespClient | undefined;
  #db: number;
  #resp3: boolean;
  #inTransaction = false;
  /** Whether the connection has watched keys or queued commands, which a redirection would lose. */
  #isPinned = false;
  /** The connection on which `prepareForShards` has nothing more to do. */
  #warnedClient: RespClient | undefined;
  /** The name in the latest TENANT USE, even if that failed. */
  #tenant: Bytes | undefined;

  constructor(options: SessionOptions) {
    this.#options = options;
    this.#tenant = options.tenant;
    this.#db = options.db;
    this.#resp3 = options.resp3;
  }

  /** The prompt as in redis-cli: `127.0.0.1:6379[1](TX)> `. */
  get promptText(): string {
    if (!this.#client?.isOpen) return "not connected> ";
    const db = this.#db === 0 ? "" : `[${this.#db}]`;
    const address = listenerName(this.#options);
    return `${address}${db}${this.#inTransaction ? "(TX)" : ""}> `;
  }

  /**
   * Connects if there is no connection. With `isLogin`, the next command chooses the tenant, so a
   * failure to enter the former tenant is only a warning. Throws ConnectionError.
   */
  async connect(isLogin = false): Promise<RespClient> {
    if (this.#client?.isOpen) return this.#client;
    this.#inTransaction = false;
    this.#isPinned = false;
    this.#client = await this.#open(isLogin);
    return this.#client;
  }

  async #open(isLogin = false, options = this.#options): Promise<RespClient> {
    const { password, user, write, warn = write } = options;
    const client = await openClient(options);
    client.onMessage = (reply) => write(this.#format(reply, /* isText */ false));
    const setupCommands: Bytes[][] = [];
    if (password !== "") setupCommands.push(authRequest(user, password));
    if (this.#resp3) setupCommands.push(["HELLO", "3"]);
    if (this.#tenant !== undefined) setupCommands.push(["TENANT", "USE", this.#tenant]);
    if (this.#db !== 0) setupCommands.push(["SELECT", String(this.#db)]);
    for (const command of setupCommands) {
      const reply = await client.call(...command);
      if (!(reply instanceof ErrorReply)) continue;
      const [name] = command;
      // Fail here, because the next commands would otherwise run in the default tenant.
      if (this.#isTenant && !isLogin && (name === "AUTH" || name === "TENANT")) {
        client.close();
        throw new ConnectionError(`${name} failed: ${reply.text}`);
      }
      const text = reply.text === OUT_OF_RANGE
        ? missingDatabaseText(this.#db, this.#isTenant)
        : reply.text;
      warn(`${name} failed: ${text}\n`);
    }
    return client;
  }

  get #isTenant(): boolean {
    return this.#tenant !== undefined || isTenantPassword(this.#options.password);
  }

  /** Disconnects, and uses another server from then on. */
  async reconnectTo(host: string, port: number, db = 0): Promise<void> {
    this.close();
    this.#options = { ...this.#options, host, port, socket: undefined };
    this.#db = db;
    await this.connect();
  }

  readonly #dialShard: Dial = async ({ host, port }) => {
    const options = { ...this.#options, host: host || this.#options.host, port, socket: undefined };
    const client = await this.#open(/* isLogin */ false, options);
    await identifyAsTool(client);
    return client;
  };

  /** Calls `read` for the server, or for each shard. Returns whether all calls returned true. */
  async readAllShards(read: (client: RespClient) => Promise<boolean>): Promise<boolean> {
    const client = await this.connect();
    if (!this.#options.coversShards) return await read(client);
    const shards = await ShardClients.ofTenant(client, this.#dialShard);
    let succeeded = true;
    const readShard = async (shard: RespClient): Promise<void> => {
      if (succeeded) succeeded = await read(shard);
    };
    if (shards !== undefined) await readEachShard(shards, readShard);
    else await readShard(client).then(() => throwIfSpread(client));
    return succeeded;
  }

  /**
   * Precedes a request that covers only one shard. If its `subject` is a whole tenant, connects to
   * the tenant's home. Otherwise notes, once per connection, that other shards have the data.
   */
  async prepareForShards(what: string, subject: "tenant" | "node"): Promise<void> {
    const client = await this.connect();
    const { coversShards, followsRedirects, host } = this.#options;
    if (!coversShards || this.#inTransaction || client === this.#warnedClient) return;
    if (!await isSharded(client) || await followsTenant(client)) {
      this.#warnedClient = client;
      return;
    }
    // The user may lack the permission to list the shards.
    const shards = await isSpread(client) ? [] : await listShards(client).catch(() => []);
    const home = shards.find(({ slots }) => slots.length > 0);
    if (home !== undefined && home === shards[0]) return;
    if (home !== undefined && subject === "tenant" && followsRedirects) {
      return await this.reconnectTo(home.nodes[0].host || host, home.nodes[0].port, this.#db);
    }
    this.#warnedClient = client;
    console.error(`note: ${what} covers only this node's shard; balsa shard list shows all`);
  }

  write(bytes: Bytes): void {
    this.#options.write(bytes);
  }

  /** Formats and writes a reply. */
  show(reply: Reply): void {
    this.write(this.#format(reply, /* isText */ false));
  }

  /** Runs a command `times` times. Returns whether there was no error reply. */
  async repeat(args: readonly Bytes[], times: number): Promise<boolean> {
    const { intervalMs } = this.#options;
    let succeeded = true;
    for (let run = 0; run < times; run++) {
      if (run > 0 && intervalMs > 0) await sleep(intervalMs);
      if (!await this.run(args)) succeeded = false;
    }
    return succeeded;
  }

  /** Sends one command and writes its reply. Returns whether it was not an error. */
  async run(args: readonly Bytes[]): Promise<boolean> {
    if (coversOneShard(args) || (this.#isTenant && DESCRIBES_TENANT.test(args[0]))) {
      await this.prepareForShards(
        args[0].toUpperCase(),
        /save$/i.test(args[0]) ? "node" : "tenant",
      );
    }
    let client = await this.connect(isLogin(args));
    const userChange = this.#inTransaction ? undefined : userChangeOf(args);
    const shards = userChange && this.#options.coversShards &&
      await ShardClients.of(client, this.#dialShard);
    const isShutdown = args[0].toLowerCase() === "shutdown" && !this.#inTransaction;
    const first = isShutdown ? await shutDown(client, args) : (await client.callAll([args]))[0];
    if (first === undefined) return true; // The server has shut down.
    let reply: Reply = first;
    for (let hops = 0; this.#options.followsRedirects && hops < REDIRECTS_MAX; hops++) {
      const redirect = redirectOf(reply);
      if (redirect === undefined || this.#isPinned) break;
      const wasInTransaction = this.#inTransaction;
      await this.reconnectTo(redirect.host || this.#options.host, redirect.port, this.#db);
      client = await this.connect();
      if (redirect.isAsk) await client.call("ASKING");
      if (wasInTransaction) {
        reply = await client.call("MULTI");
        this.#recordStateChange(["MULTI"], reply);
        if (reply instanceof ErrorReply) throw new ConnectionError(`MULTI failed: ${reply.text}`);
      }
      [reply] = await client.callAll([args]);
    }
    if (userChange && shards && !(reply instanceof ErrorReply)) {
      reply = await broadcast(shards, userChange) ?? reply;
      // Remember the new password, because the next redirection must log in again.
      const [command, , , password] = userChange; // As in CONFIG SET requirepass PASSWORD.
      const isDefaultUser = /^(default)?$/.test(this.#options.user);
      if (command === "CONFIG" && isDefaultUser) this.#rememberLogin("", password);
    }
    this.#recordStateChange(args, reply);
    this.write(this.#format(reply, hasTextReply(args)));
    if (reply instanceof ErrorReply) return false;
    if (!startsStream(args)) return true;
    // Messages arrive until the connection ends.
    await client.closed;
    if (this.#client === undefined) return true; // This side has closed it.
    throw new ConnectionError("Server closed the connection");
  }

  /**
   * Sends a command on a separate connection, which does not affect a transaction or subscription.
   */
  async callSeparately(...args: readonly Bytes[]): Promise<Reply> {
    const separateClient = await this.#open();
    try {
      return await separateClient.call(...args);
    } finally {
      separateClient.close();
    }
  }

  close(): void {
    this.#client?.close();
    this.#client = undefined;
  }

  #format(reply: Reply, isText: boolean): Bytes {
    if (isText && !(reply instanceof ErrorReply)) return rawReply(reply).replace(/\n?$/, "\n");
    switch (this.#options.format) {
      case "raw":
        return rawReply(reply) + "\n";
      case "csv":
        return csvReply(reply) + "\n";
      case "json":
        return jsonReply(reply) + "\n";
      case "formatted":
        return formatReply(reply);
    }
  }

  /** Stores the connection state that the command changed. */
  #recordStateChange(args: readonly Bytes[], reply: Reply): void {
    const name = args[0].toUpperCase();
    const unpinningCommands = this.#inTransaction ? /^(RESET|EXEC|DISCARD)$/ : /^(RESET|UNWATCH)$/;
    if (unpinningCommands.test(name)) {
      this.#isPinned = false;
    } else if (this.#inTransaction || (name === "WATCH" && reply instanceof Status)) {
      this.#isPinned = true;
    }
    if (name === "TENANT" && isLogin(args) && !this.#inTransaction) this.#tenant = args[2];
    if (reply instanceof ErrorReply) {
      if (name === "EXEC") this.#inTransaction = false;
      // After a failed login, the next command must not run in the connection's former tenant.
      if (isLogin(args) && this.#isTenant && !this.#inTransaction) this.close();
      return;
    }
    if (name === "AUTH" || name === "RESET") this.#tenant = undefined;
    if (name === "HELLO" && args.length > 1) this.#resp3 = args[1] === "3";
    if (name === "HELLO" && /^auth$/i.test(args[2])) {
      this.#tenant = undefined;
      this.#rememberLogin(args[3], args[4]);
    }
    if (name === "EXEC" || name === "DISCARD") this.#inTransaction = false;
    if (name === "RESET") {
      this.#inTransaction = false;
      this.#resp3 = false;
      this.#db = 0;
    }
    if (!(reply instanceof Status) || reply.text !== "OK") return;
    if (name === "SELECT") this.#db = Number(args[1]);
    if (name === "MULTI") this.#inTransaction = true;
    if (name === "AUTH") this.#rememberLogin(args.length === 3 ? args[1] : "", args.at(-1)!);
  }

  #rememberLogin(user: Bytes, password: Bytes): void {
    this.#options = { ...this.#options, user: utf8Decode(user), password: utf8Decode(password) };
  }
}

/** Whether the command chooses the tenant of its connection. */
function isLogin(args: readonly Bytes[]): boolean {
  return /^(auth|reset)$/i.test(args[0]) ||
    (args.length === 3 && /^tenant$/i.test(args[0]) && /^use$/i.test(args[1]));
}

const STREAMING_COMMANDS = new Set(["SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "MONITOR"]);

function startsStream(args: readonly Bytes[]): boolean {
  return STREAMING_COMMANDS.has(args[0].toUpperCase());
}

const TEXT_REPLIES = new Set([
  "INFO",
  "LOLWUT",
  "CLIENT LIST",
  "CLIENT INFO",
  "CLUSTER NODES",
  "CLUSTER INFO",
  "DEBUG HTSTATS",
  "MEMORY MALLOC-STATS",
  "MEMORY DOCTOR",
  "LATENCY GRAPH",
  "LATENCY DOCTOR",
]);

/** Whether the reply is a text that is shown without quotes. */
function hasTextReply(args: readonly Bytes[]): boolean {
  const name = args[0].toUpperCase();
  return TEXT_REPLIES.has(name) || TEXT_REPLIES.has(`${name} ${args[1]?.toUpperCase()}`);
}

/** Sends SHUTDOWN. Returns undefined if it succeeded: the server then closes without a reply. */
async function shutDown(client: RespClient, args: readonly Bytes[]): Promise<Reply | undefined> {
  // A TLS or peer port closes the connection too, but does not answer PING.
  await client.call("PING");
  try {
    return (await client.callAll([args]))[0];
  } catch (error) {
    if (error instanceof ConnectionError) return undefined;
    throw error;
  }
}
