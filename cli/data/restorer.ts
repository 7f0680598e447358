import { setTimeout as sleep } from "node:timers/promises";
import type { Bytes } from "../../src/base/bytes.ts";
import { rebuild } from "../../src/commands/keys/rebuild.ts";
import {
  isTooMuchMemory,
  tooLargeToCopy,
  WHOLE_VALUE_SHARE,
} from "../../src/commands/memory_limit.ts";
import type { RdbItem, RdbKey } from "../../src/commands/rdb/file_reader.ts";
import { VALKEY_VERSION_MIN, withFooter } from "../../src/commands/rdb/footer.ts";
import { commandToAdd } from "../../src/commands/rdb/parts.ts";
import { PARTS_SUFFIX } from "../../src/commands/rdb/runs.ts";
import type { LargeKey } from "../../src/node/restores/saved_keys.ts";
import { readValue } from "../../src/commands/rdb/read.ts";
import type { DumpedValue } from "../../src/commands/rdb/value.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import { ConnectionError, type Pipeline } from "../client/resp_client.ts";
import { keyName, LIBRARY_TYPE, type Tally } from "./tally.ts";
import { missingDatabaseText, OUT_OF_RANGE } from "../client/missing_database.ts";
import { readInfo, RETRIES_MAX, RETRY_MS } from "../client/retry.ts";

/** A library of functions, or a key with its value. */
export type Restorable = RdbKey | Extract<RdbItem, { kind: "function" }>;

export interface RestorePipeline extends Pipeline {
  /** With several shards: a variant of `name` that can be renamed to `key`. */
  inSlotOf?(key: Bytes, name: Bytes): Bytes;
}

/** Receives the items of a file. */
export interface Destination {
  /** Collections above this size are passed in parts. */
  readonly wholeBytesMax?: number;
  put(item: Restorable): Promise<void> | undefined;
  /** Resolves when all items are stored and counted. */
  finish(): Promise<void>;
}

/** The maximum number of requests in a batch. Large requests make smaller batches. */
const BATCH_REQUESTS = 500;
const BATCH_BYTES = 2 ** 20;
/** Batches sent before the first is answered. */
const BATCHES_IN_FLIGHT_MAX = 4;
/** The bytes of a collection that can safely be stored within one unit of a tenant's max-work. */
const BYTES_PER_WORK = 4096;

/** Transient errors during an election or startup. The command had no effect. */
const TRANSIENT_ERROR = /^(BUSY|CLUSTERDOWN|TRYAGAIN|LOADING)\b/;
/** Errors that every other key would get too. */
const FATAL_ERROR = /^(NOAUTH|NOPERM|READONLY)\b/;
/** The refusal of a command that exceeds a tenant's max-work. */
const TOO_LONG_ERROR = /^ERR The command takes too long/;

const DAMAGED = new ErrorReply("the value is damaged");
const EXISTS = new ErrorReply("BUSYKEY");

interface Task {
  readonly request: readonly Bytes[];
  /** A description of the item, for messages. */
  readonly name: string;
  readonly type: string;
  /** The item, kept so that it can be sent again in parts if the server finds it too large. */
  readonly whole?: RdbKey;
}

/** Sends RESTORE and FUNCTION RESTORE in pipelines. */
export class Restorer implements Destination {
  readonly wholeBytesMax: number;
  /** The server's memory limit for one command. */
  readonly #limitBytes: number;
  /** The temporary key of the collection whose parts are being sent. */
  #temporaryKey: Bytes | undefined;
  readonly #client: RestorePipeline;
  readonly #tally: Tally;
  readonly #replaces: boolean;
  #batch: Task[] = [];
  #batchBytes = 0;
  /** Keys that were refused for their size. */
  #oversizedKeys: RdbKey[] = [];
  #batchesInFlight: Promise<void>[] = [];
  #db = 0;
  /** Why the server has no such database. */
  #dbRefusal: string | undefined;

  /** Reads the limits of the server, and of the tenant that the client has entered. */
  static async open(client: RestorePipeline, tally: Tally, replaces: boolean): Promise<Restorer> {
    return new Restorer(client, tally, replaces, await readInfo(client, "memory"));
  }

  private constructor(
    client: RestorePipeline,
    tally: Tally,
    replaces: boolean,
    info: Readonly<Record<string, string | undefined>>,
  ) {
    this.#limitBytes = Number(info.command_memory_limit) || Infinity;
    this.wholeBytesMax = Math.min(
      this.#limitBytes * WHOLE_VALUE_SHARE,
      (Number(info.max_work) || Infinity) * BYTES_PER_WORK,
    );
    this.#client = client;
    this.#tally = tally;
    this.#replaces = replaces;
  }

  async put(item: Restorable | LargeKey): Promise<void> {
    if (item.kind !== "function" && item.db !== this.#db) await this.#select(item.db);
    if (item.kind === "large key") {
      await this.finish();
      return await this.#putLarge(item);
    }
    if (item.kind === "key" && item.part !== undefined) return await this.#putPart(item);
    const task = taskOf(item, this.#replaces);
    if (item.kind === "key" && this.#dbRefusal !== undefined) {
      this.#tally.omit("refused", task.name, this.#dbRefusal);
      return;
    }
    if (item.content.length > this.#limitBytes) {
      if (item.kind === "function") {
        return this.#tally.omit("refused", task.name, this.#tooLargeText);
      }
      this.#oversizedKeys.push(item);
    } else {
      this.#batch.push(task);
      this.#batchBytes += item.content.length;
    }
    if (this.#oversizedKeys.length > 0) return await this.finish();
    const isFull = this.#batch.length >= BATCH_REQUESTS || this.#batchBytes >= BATCH_BYTES;
    if (isFull) await this.#sendBatch();
  }

  async finish(): Promise<void> {
    await this.#sendBatch();
    await Promise.all(this.#batchesInFlight.splice(0));
    await this.#deleteTemporaryKey();
    for (const item of this.#oversizedKeys.splice(0)) {
      const value = decodeValue(item);
      if (value !== undefined) await this.#putLarge({ ...item, kind: "large key", value });
      else this.#tally.omit("refused", keyName(item.key, item.db), DAMAGED.text);
    }
  }

  get #tooLargeText(): string {
    return tooLargeToCopy("the value", this.#limitBytes);
  }

  /** Sends a part of a collection. After a refusal, the remaining parts are skipped. */
  async #putPart(item: RdbKey): Promise<void> {
    const { content, part } = item;
    if (part === "first") {
      await this.finish();
      await this.#beginParts(item);
    }
    if (this.#temporaryKey === undefined) return;
    const add = commandToAdd(this.#temporaryKey, readValue(content));
    let reply: Reply;
    if (content.length > this.#limitBytes) reply = new ErrorReply(this.#tooLargeText);
    else reply = add === undefined ? DAMAGED : await this.#call(add);
    if (part === "last" || reply instanceof ErrorReply) await this.#endParts(item, reply);
  }

  async #putLarge(item: LargeKey): Promise<void> {
    await this.#beginParts(item);
    if (this.#temporaryKey === undefined) return;
    let reply: Reply = null;
    for (const request of rebuild(this.#temporaryKey, item.value, this.wholeBytesMax)) {
      const isTooLarge = request.some(({ length }) => length > this.#limitBytes);
      reply = isTooLarge ? new ErrorReply(this.#tooLargeText) : await this.#call(request);
      if (reply instanceof ErrorReply) break;
    }
    await this.#endParts(item, reply);
  }

  /** Chooses the temporary key for the parts of a value, unless the value is left out. */
  async #beginParts({ key, db }: RdbKey | LargeKey): Promise<void> {
    const name = keyName(key, db);
    if (this.#dbRefusal !== undefined) return this.#tally.omit("refused", name, this.#dbRefusal);
    if (!this.#replaces && await this.#call(["EXISTS", key]) === 1) {
      return this.#tally.omit("exists", name, "exists already");
    }
    const temporary = this.#client.inSlotOf?.(key, key + PARTS_SUFFIX) ?? key + PARTS_SUFFIX;
    // An interrupted import may have left the temporary key behind.
    const reply = await this.#call(["DEL", temporary]);
    if (reply instanceof ErrorReply) this.#record({ name, type: "" }, reply, /* mayRetry */ false);
    else this.#temporaryKey = temporary;
  }

  /** Renames the temporary key to the real one, unless `reply`, the last part's, is an error. */
  async #endParts({ key, db, type, expireAtMs }: RdbKey | LargeKey, reply: Reply): Promise<void> {
    const temporary = this.#temporaryKey!;
    if (!(reply instanceof ErrorReply) && expireAtMs !== undefined) {
      reply = await this.#call(["PEXPIREAT", temporary, String(expireAtMs)]);
    }
    if (!(reply instanceof ErrorReply)) {
      reply = await this.#call([this.#replaces ? "RENAME" : "RENAMENX", temporary, key]);
    }
    // If the temporary key has expired, the rename fails. RENAMENX returns 0 for an existing key.
    const isExpired = reply instanceof ErrorReply && (expireAtMs ?? Infinity) <= Date.now();
    const outcome = reply === 0 ? EXISTS : reply;
    if (isExpired) this.#tally.expired++;
    else this.#record({ name: keyName(key, db), type }, outcome, /* mayRetry */ false);
    await this.#deleteTemporaryKey();
  }

  async #deleteTemporaryKey(): Promise<void> {
    if (this.#temporaryKey !== undefined) await this.#call(["DEL", this.#temporaryKey]);
    this.#temporaryKey = undefined;
  }

  /** Sends one request, and retries it after transient errors. */
  async #call(request: readonly Bytes[]): Promise<Reply> {
    for (let retry = 0;; retry++) {
      const [reply] = await this.#client.callAll([request]);
      const isTransient = reply instanceof ErrorReply && TRANSIENT_ERROR.test(reply.text);
      if (!isTransient || retry === RETRIES_MAX) return reply;
      await sleep(RETRY_MS);
    }
  }

  /** Selects a database, after all earlier requests and their retries have finished. */
  async #select(db: number): Promise<void> {
    await this.finish();
    const [reply] = await this.#client.callAll([["SELECT", String(db)]]);
    this.#db = db;
    this.#dbRefusal = reply instanceof ErrorReply ? reply.text : undefined;
    if (this.#dbRefusal !== OUT_OF_RANGE) return;
    const { tenant } = await readInfo(this.#client, "server");
    this.#dbRefusal = missingDatabaseText(db, tenant !== undefined);
  }

  async #sendBatch(): Promise<void> {
    if (this.#batch.length === 0) return;
    const sent = this.#sendUntilAnswered(this.#batch);
    // The error is thrown where the promise is awaited.
    sent.catch(() => {});
    this.#batchesInFlight.push(sent);
    this.#batch = [];
    this.#batchBytes = 0;
    if (this.#batchesInFlight.length >= BATCHES_IN_FLIGHT_MAX) await this.#batchesInFlight.shift();
  }

  /** Sends requests, and retries those with transient errors until all are answered. */
  async #sendUntilAnswered(tasks: readonly Task[]): Promise<void> {
    let pending = tasks;
    let storedKeys = this.#tally.keys;
    for (let retry = 0; pending.length > 0; retry++) {
      if (retry > 0) await sleep(RETRY_MS);
      const replies = await this.#client.callAll(pending.map(({ request }) => request));
      const mayRetry = retry < RETRIES_MAX;
      pending = pending.filter((task, i) => !this.#record(task, replies[i], mayRetry));
      // Progress resets the retries, because under max-rate each attempt stores only some keys.
      if (this.#tally.keys > storedKeys) {
        retry = 0;
        storedKeys = this.#tally.keys;
      }
    }
  }

  /** Counts a reply in the tally. Returns false, and counts nothing, if it calls for a retry. */
  #record({ name, type, whole }: Omit<Task, "request">, reply: Reply, mayRetry: boolean): boolean {
    if (!(reply instanceof ErrorReply)) {
      this.#tally.add(type);
      return true;
    }
    const { text } = reply;
    if (mayRetry && TRANSIENT_ERROR.test(text)) return false;
    if (FATAL_ERROR.test(text)) throw new ConnectionError(`The server refuses: ${text}`);
    const library = type === LIBRARY_TYPE ? /Library '?(.+?)'? already exists$/.exec(text) : null;
    const existing = library !== null ? `library "${library[1]}"` : name;
    const exists = library !== null || text.startsWith("BUSYKEY");
    if (exists) this.#tally.omit("exists", existing, "exists already");
    else if (whole !== undefined && (isTooMuchMemory(reply) || TOO_LONG_ERROR.test(text))) {
      this.#oversizedKeys.push(whole);
    } else if (isTooMuchMemory(reply) && this.#limitBytes < Infinity) {
      this.#tally.omit("refused", name, this.#tooLargeText);
    } else this.#tally.omit("refused", name, text);
    return true;
  }
}

function taskOf(item: Restorable, replaces: boolean): Task {
  if (item.kind === "function") {
    const policy = replaces ? "REPLACE" : "APPEND";
    const request = ["FUNCTION", "RESTORE", withFooter(item.content), policy];
    return { request, name: "a function library", type: LIBRARY_TYPE };
  }
  const { key, db, type, content, version, expireAtMs = 0 } = item;
  const request = ["RESTORE", key, String(expireAtMs), withFooter(content, version), "ABSTTL"];
  if (replaces) request.push("REPLACE");
  return { request, name: keyName(key, db), type, whole: item };
}

function decodeValue({ content, version }: RdbKey): DumpedValue | undefined {
  return readValue(content, version >= VALKEY_VERSION_MIN ? "valkey" : "redis");
}

/** Checks that values can be decoded, and counts them: for a dry run. */
export class DryRunDestination implements Destination {
  readonly #tally: Tally;

  constructor(tally: Tally) {
    this.#tally = tally;
  }

  put(item: Restorable): Promise<void> {
    if (item.kind === "function") this.#tally.add(LIBRARY_TYPE);
    else if (decodeValue(item) === undefined) {
      this.#tally.omit("refused", keyName(item.key, item.db), DAMAGED.text);
    } else this.#tally.add(item.type);
    return Promise.resolve();
  }

  finish(): Promise<void> {
    return Promise.resolve();
  }
}
