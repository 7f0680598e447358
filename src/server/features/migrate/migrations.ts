import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import type { DataCommand } from "../../../commands/command.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { errQuoting, oneLine, quotedStart } from "../../../commands/help.ts";
import type { MigrateRequest } from "../../../commands/local_context.ts";
import { ErrorReply, OK, type Reply, Status, unknownOutcome } from "../../../resp/reply.ts";
import { NO_EXPIRY } from "../../../storage/redis_operations.ts";
import { STOPPING } from "../../errors.ts";
import { type InnerCall, InnerSession, type Submit } from "../../clients/inner_session.ts";
import { DELETE_MOVED, type DumpedKey, dumpKey, encodeMoved } from "../../writes/moved_key.ts";
import { encodeTransaction } from "../../writes/transaction_entry.ts";
import { type Exchange, type MigrationConnection, MigrationConnections } from "./connection.ts";

/** The most MIGRATEs that run concurrently. Others wait in a queue. */
const RUNNING_MAX = 32;
/** Keys are dumped and sent in batches of about this size. */
const BATCH_BYTES = 8 * 1024 * 1024;

const NO_KEY = new Status("NOKEY");
const CANNOT_CONNECT = new ErrorReply("IOERR error or timeout connecting to the client");

export interface MigrationsOptions {
  readonly clock: Clock;
  readonly submit: Submit;
}

/** The MIGRATEs of this node's clients. */
export class Migrations {
  readonly connections = new MigrationConnections();
  readonly #options: MigrationsOptions;
  #runningCount = 0;
  #isStopped = false;
  readonly #waiting: (() => void)[] = [];

  constructor(options: MigrationsOptions) {
    this.#options = options;
  }

  /** Moves keys of a database to another server. */
  async run(db: number, request: MigrateRequest): Promise<Reply> {
    if (this.#runningCount < RUNNING_MAX) this.#runningCount++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      const isStopped = () => this.#isStopped;
      return await new Migration(this.#options, this.connections, isStopped, db, request).run();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#runningCount--;
      else next();
    }
  }

  /** The node stops: MIGRATEs in progress go no further. */
  stop(): void {
    this.#isStopped = true;
    this.connections.closeAll();
  }
}

/**
 * One MIGRATE. A key is deleted once the target has confirmed it, and only if the key is unchanged
 * since its dump, because other clients may write it in the meantime.
 */
class Migration {
  readonly #connections: MigrationConnections;
  readonly #isStopped: () => boolean;
  readonly #session: InnerSession;
  readonly #request: MigrateRequest;
  /** The index of the first key that was not looked up yet. */
  #nextKeyIndex = 0;
  #error: ErrorReply | undefined;

  constructor(
    { clock, submit }: MigrationsOptions,
    connections: MigrationConnections,
    isStopped: () => boolean,
    db: number,
    request: MigrateRequest,
  ) {
    this.#connections = connections;
    this.#isStopped = isStopped;
    this.#session = new InnerSession(submit, db, clock.monotonicMs());
    this.#request = request;
  }

  async run(): Promise<Reply> {
    let hasFound = false;
    while (this.#nextKeyIndex < this.#request.keys.length) {
      const dumped = this.#isStopped() ? STOPPING : await this.#dumpBatch();
      if (dumped instanceof ErrorReply) {
        return hasFound ? unknownOutcome(`Only some keys were sent: ${dumped.text}`) : dumped;
      }
      if (dumped.length === 0) continue;
      hasFound = true;
      if (!await this.#move(dumped)) break;
    }
    return this.#error ?? (hasFound ? OK : NO_KEY);
  }

  /** Dumps the next keys that exist, by a linearizable read. */
  async #dumpBatch(): Promise<readonly DumpedKey[] | ErrorReply> {
    const { keys } = this.#request;
    let dumped: DumpedKey[] = [];
    let end = this.#nextKeyIndex;
    const run = (context: DataContext) => {
      // Reset the result, because the read runs again if a key has expired by the clock, but not
      // yet by log time.
      dumped = [];
      let bytes = 0;
      for (end = this.#nextKeyIndex; end < keys.length && bytes < BATCH_BYTES; end++) {
        const record = context.find(keys[end]);
        if (record === undefined) continue;
        const each = dumpKey(context, keys[end], record);
        dumped.push(each);
        bytes += each.payload.length;
      }
      return OK;
    };
    const command: DataCommand = { name: "dump", arity: -1, path: "read", run };
    const [reply] = await this.#session.run([[command, encodeTransaction("read", [], [])]]);
    if (reply instanceof ErrorReply) return reply;
    this.#nextKeyIndex = end;
    return dumped;
  }

  /**
   * Sends keys, and deletes those that the target has. Returns false if the migration must stop.
   */
  async #move(dumped: readonly DumpedKey[]): Promise<boolean> {
    const { replies, failed } = await this.#restore(dumped) ?? { replies: [] };
    const restoredKeys = dumped.filter((_, i) => i < replies.length && isOk(replies[i]));
    const refusal = replies.find((reply) => !isOk(reply));
    if (refusal !== undefined) this.#recordError(refusedBy(refusal));
    if (failed !== undefined) this.#recordError(ioError(failed));
    if (!this.#request.copy && restoredKeys.length > 0) await this.#delete(restoredKeys);
    return failed === undefined && replies.length > 0;
  }

  /** The replies to RESTORE; undefined if it failed before the first was sent. */
  async #restore(dumped: readonly DumpedKey[]): Promise<Exchange | undefined> {
    const idle = this.#connections.takeIdle(this.#request);
    if (idle !== undefined) {
      const exchange = await this.#restoreOver(idle, dumped);
      // The target may have closed a connection that was idle.
      if (exchange !== "gone") return exchange;
    }
    const fresh = await this.#connections.open(this.#request);
    if (fresh === undefined) {
      this.#recordError(CANNOT_CONNECT);
      return undefined;
    }
    const last = await this.#restoreOver(fresh, dumped);
    if (last !== "gone") return last;
    return { replies: [], failed: "reading", isTimeout: false };
  }

  /** Restores keys over a connection. Returns "gone" if the target closed it before any reply. */
  async #restoreOver(
    connection: MigrationConnection,
    dumped: readonly DumpedKey[],
  ): Promise<Exchange | undefined | "gone"> {
    const { timeoutMs } = this.#request;
    const prelude = this.#preludeOf(connection);
    const preludeExchange = await connection.exchange(prelude, timeoutMs);
    if (isGone(preludeExchange)) return "gone";
    if (preludeExchange.failed !== undefined) {
      this.#recordError(ioError(preludeExchange.failed));
      return undefined;
    }
    const refusal = preludeExchange.replies.find((reply) => !isOk(reply));
    if (refusal !== undefined) {
      connection.close();
      this.#recordError(refusedBy(refusal));
      return undefined;
    }
    connection.db = this.#request.targetDb;
    const restores = dumped.map((each) => this.#restoreCommand(each));
    const restoreExchange = await connection.exchange(restores, timeoutMs);
    this.#connections.keepIdle(this.#request, connection);
    return isGone(restoreExchange) && prelude.length === 0 ? "gone" : restoreExchange;
  }

  /** The commands that must precede the RESTOREs on a connection. */
  #preludeOf(connection: MigrationConnection): Bytes[][] {
    const { credentials, targetDb } = this.#request;
    const prelude: Bytes[][] = [];
    // AUTH is sent each time, as in Redis: the password may have changed.
    if (credentials.length > 0) prelude.push(["AUTH", ...credentials]);
    if (connection.db !== targetDb) prelude.push(["SELECT", targetDb]);
    return prelude;
  }

  #restoreCommand({ key, expiresInMs, payload }: DumpedKey): Bytes[] {
    const ttl = expiresInMs === NO_EXPIRY ? "0" : String(Math.max(1, expiresInMs));
    return ["RESTORE", key, ttl, payload, ...this.#request.replace ? ["REPLACE"] : []];
  }

  /** Deletes the keys that have not changed, with one command for each. */
  async #delete(restoredKeys: readonly DumpedKey[]): Promise<void> {
    const calls = restoredKeys.map((each): InnerCall => [DELETE_MOVED, encodeMoved(each)]);
    const replies = await this.#session.run(calls);
    const at = replies.findIndex((reply) => reply !== 1);
    if (at >= 0) this.#error = notDeleted(restoredKeys[at].key, replies[at]);
  }

  /** Notes an error. The first one is the reply. */
  #recordError(error: ErrorReply): void {
    this.#error ??= error;
  }
}

function isOk(reply: Reply): boolean {
  return reply instanceof Status && reply.text === "OK";
}

/** Whether the target closed the connection before any reply, as opposed to a local timeout. */
function isGone({ replies, failed, isTimeout }: Exchange): boolean {
  return failed !== undefined && replies.length === 0 && !isTimeout;
}

function refusedBy(reply: Reply): ErrorReply {
  const text = reply instanceof ErrorReply ? reply.text : "the reply is not OK";
  return errQuoting(`Target instance replied with error: ${text}`);
}

function ioError(failed: "writing" | "reading"): ErrorReply {
  return new ErrorReply(`IOERR error or timeout ${failed} to target instance`);
}

/** The error for a key that the target has, and this node still has as well. */
function notDeleted(key: Bytes, reply: Reply): ErrorReply {
  const name = quotedStart(key);
  const reason = reply instanceof ErrorReply
    ? `deleting it here failed: ${reply.text}`
    : "it has changed here meanwhile and was not deleted";
  return unknownOutcome(oneLine(`The target instance has key '${name}' as it was sent, ${reason}`));
}
