import { DEFAULT_TENANT, tenantOf } from "../../storage/databases.ts";
import type { Bytes } from "../../base/bytes.ts";
import { Prng } from "../../base/prng.ts";
import type { DataCommand } from "../../commands/command.ts";
import { DataContext } from "../../commands/data_context.ts";
import { resolve } from "../../commands/table.ts";
import { encodeReply } from "../../resp/encoder.ts";
import { ErrorReply, type Reply, TransactionReply } from "../../resp/reply.ts";
import { isTransient } from "../../server/features/shards/calls.ts";
import { STATE_VERSION_NEWEST } from "../../state_versions.ts";
import { SqlRedisOperations } from "../../storage/keys/sql_operations.ts";
import type { ShardId } from "../../storage/metadata/shard_state.ts";
import { DEFECT_KEY } from "../workload/commands.ts";
import type { ShardMachine } from "./shard_machine.ts";
import type { ShardWorld } from "./shard_world.ts";

/** The hash tags of all keys. Writing the key that is named like the last tag throws. */
export const TAGS: readonly Bytes[] = ["a", "b", "c", DEFECT_KEY];
const LIFE_MS = 3_600_000;
/**
 * An expiry may be late by the transit time of all its moves, and slightly early because log time
 * is uncertain after an election.
 */
const LATE_MS = 60_000;
const EARLY_MS = 100;
/** Returns a 1 for each tag whose keys it has deleted. */
const FLUSH_SCRIPT = `redis.call('flushdb') local own = {}
for i, tag in ipairs(ARGV) do own[i] = redis.pcall('exists', tag) == 0 and 1 or 0 end return own`;
/** Reads of whole values, by the last letter of the key. */
const READS: Readonly<Record<string, readonly string[]>> = {
  s: ["GET $"],
  h: ["HGETALL $", "HLEN $"],
  l: ["LRANGE $ 0 -1"],
  z: ["ZRANGE $ 0 -1 WITHSCORES"],
  x: ["XRANGE $ - +", "XPENDING $ g", "XINFO GROUPS $"],
  j: ["JSON.GET $"],
};

/** The increments of a counter that all clients share. */
export interface SharedCounter {
  sent: number;
  /** The highest value that a client has seen. */
  seen: number;
  readonly results: Set<number>;
}

export interface ShardClientOptions {
  readonly name: string;
  /** The client's own database. Only the counters in database 0 are shared. */
  readonly db: number;
  readonly flushes: boolean;
  readonly counters: ReadonlyMap<Bytes, SharedCounter>;
  /** The groups that are shards, or were. */
  readonly groups: readonly (readonly ShardMachine[])[];
}

/**
 * A cluster client. It repeats each write with an idempotency key until it has the reply, which
 * must be that of a single store without shards.
 */
export class ShardClient {
  readonly #world: ShardWorld;
  readonly #options: ShardClientOptions;
  /** The single store without shards. It keeps this client's keys in its database 0. */
  readonly #store: SqlRedisOperations;
  readonly #reference: DataContext;
  /** By database and hash tag: the shard that is believed to own it. The tag "" is for a flush. */
  readonly #owners = new Map<string, readonly ShardMachine[]>();
  /** By the command that reads a TTL: when that TTL was set. */
  readonly #ttlSetAtMs = new Map<string, number>();
  #lastId = 0;
  /** What the latest function and the latest script return. */
  #definedResult = 0;
  #scriptHash: Bytes | undefined;

  constructor(world: ShardWorld, options: ShardClientOptions) {
    this.#world = world;
    this.#options = options;
    const sql = world.realDriver.open("memory", { synchronous: "normal", memory: true });
    this.#store = new SqlRedisOperations(sql, { cacheBytes: 64 * 1024 * 1024, now: () => 0 });
    this.#store.setApplied({ ...this.#store.applied, version: STATE_VERSION_NEWEST });
    this.#reference = new DataContext(this.#store, new Prng(1));
  }

  close(): void {
    void this.#store.close(/* flushes */ false);
  }

  /** Sends one random request, and checks its reply. */
  async step(): Promise<void> {
    const world = this.#world;
    const tag = world.random.pick(TAGS);
    // The thresholds for `draw` are cumulative.
    const draw = world.random.next();
    const moving = this.#options.flushes && draw < 0.5 ? this.#movingShards() : [];
    if (moving.length > 0) return this.#flush(world.random.pick(moving));
    if (draw < 0.2) return this.#useCounter(tag, draw < 0.1 ? "read" : "increment");
    if (draw < 0.3) return this.#sendUnchecked(tag);
    if (draw < 0.33 && !this.#options.flushes) return this.#setOrCheckTtl(tag);
    if (draw < 0.45 && this.#isWhole) return this.#useWholeRedis(tag);
    const type = world.random.pick([..."sshhlzxxj"]);
    const key = `{${tag}}${type === "s" ? world.random.below(12) : 0}${type}`;
    await this.#compare(
      tag,
      key,
      draw < 0.5 ? world.random.pick(READS[type]) : this.#drawWrite(type, key),
    );
  }

  get #isWhole(): boolean {
    return tenantOf(this.#options.db) !== DEFAULT_TENANT;
  }

  /** What only a whole tenant has: commands on several slots, and definitions that move with it. */
  async #useWholeRedis(tag: Bytes): Promise<void> {
    const { random } = this.#world;
    const draw = random.next();
    if (draw < 0.3) {
      const other = `{${random.pick(TAGS)}}0s`;
      return this.#compare(
        tag,
        `{${tag}}1s`,
        random.pick([`MGET $ ${other}`, `COPY $ ${other} REPLACE`]),
      );
    }
    if (draw > 0.6) return this.#checkDefinitions();
    const { db } = this.#options;
    const result = this.#definedResult = ++this.#lastId;
    const library = `#!lua name=l\nredis.register_function('f', function() return ${result} end)`;
    await this.#request(tag, db, ["FUNCTION", "LOAD", "REPLACE", library]);
    this.#scriptHash = String(await this.#request(tag, db, ["SCRIPT", "LOAD", `return ${result}`]));
  }

  async #checkDefinitions(): Promise<void> {
    if (this.#scriptHash === undefined) return;
    for (const call of [["FCALL", "f", "0"], ["EVALSHA", this.#scriptHash, "0"]]) {
      const reply = await this.#request(TAGS[0], this.#options.db, call);
      if (reply === this.#definedResult) continue;
      const detail = `${call[0]}: ${JSON.stringify(reply)}, not ${this.#definedResult}`;
      this.#world.violate("functions and scripts move with their tenant", detail);
    }
  }

  /** A write to a string, hash, list, zset, stream (x) or JSON key. "$" stands for the key. */
  #drawWrite(type: string, key: Bytes): string {
    const { random } = this.#world;
    const value = () => `${++this.#lastId}`.padEnd(random.below(700), "v");
    const name = () => random.below(60);
    const several = (make: () => string) =>
      Array.from({ length: 1 + random.below(12) }, make).join(" ");
    const rareWrites = random.next() < 0.1 ? ["DEL $", `RENAME $ ${key.replace("}", "}r")}`] : [];
    const id = ++this.#lastId;
    const writes: Record<string, () => string[]> = {
      s: () => [`SET $ ${id}`, `APPEND $ ${id}`, "GETDEL $", `PEXPIRE $ ${LIFE_MS}`, "PERSIST $"],
      h: () => [
        `HSET $ ${several(() => `${name()} ${value()}`)}`,
        `HDEL $ ${name()} ${name()}`,
        `HPEXPIRE $ ${LIFE_MS} FIELDS 2 ${name()} ${name()}`,
      ],
      l: () => [`RPUSH $ ${several(value)}`, "LPOP $ 2", "LTRIM $ -40 -1", `LSET $ 3 ${id}`],
      z: () => [
        `ZADD $ ${several(() => `${name()} ${`${name()}`.padEnd(200, "m")}`)}`,
        "ZPOPMIN $ 2",
      ],
      x: () => [
        `XADD $ MAXLEN 20 ${id} f ${value()} g ${value()} h ${value()}`,
        "XGROUP CREATE $ g 0 MKSTREAM",
        `XREADGROUP GROUP g c${id % 2} COUNT 2 STREAMS $ >`,
        `XAUTOCLAIM $ g c${id % 2} 0 0 JUSTID`,
      ],
      j: () => ["JSON.SET $ . {} NX", `JSON.SET $ .f${id % 9} "${value()}${value()}${value()}"`],
    };
    return this.#world.random.pick([...writes[type](), ...rareWrites]);
  }

  /** Sends a command, and compares its reply with that of the store without shards. */
  async #compare(tag: Bytes, key: Bytes, line: string): Promise<void> {
    const argv = line.replace("$", key).split(" ");
    const reply = await this.#request(tag, this.#options.db, argv);
    const referenceReply = (resolve(argv) as DataCommand).run(this.#reference, argv);
    const [got, expected] = [reply, referenceReply].map((each) => encodeReply(each, 3));
    if (got === expected) return;
    const detail = JSON.stringify([this.#options.name, argv.slice(0, 3), got, expected]);
    this.#world.violate("replies are those of a single store", detail.replace(/(v|m){4,}/g, "…"));
  }

  /** A shared counter is at least what any client has seen, and no increment repeats a value. */
  async #useCounter(tag: Bytes, access: "read" | "increment"): Promise<void> {
    const isRead = access === "read";
    const counter = this.#options.counters.get(tag)!;
    const least = isRead ? counter.seen : counter.seen + 1;
    if (!isRead) counter.sent++;
    const value = Number(await this.#request(tag, 0, [isRead ? "GET" : "INCR", `{${tag}}counter`]));
    if (!(value >= least && value <= counter.sent) || (!isRead && counter.results.has(value))) {
      this.#world.violate(
        "a key is linearizable",
        `{${tag}}counter is ${value}, not ${least} to ${counter.sent}`,
      );
    }
    if (!isRead) counter.results.add(value);
    counter.seen = Math.max(counter.seen, value);
  }

  /** Requests that only exercise the invariants: short TTLs, a blocked client, and an undo. */
  async #sendUnchecked(tag: Bytes): Promise<void> {
    const world = this.#world;
    const key = `{${tag}}e${world.random.below(9)}`;
    const lifeMs = 1 + world.random.below(600);
    const line = world.random.pick([
      `SET ${key} v PX ${lifeMs}`,
      `HSETEX ${key}h PX ${lifeMs} FIELDS 1 f v`,
      `BLPOP ${key}l 0.5`,
      ...(tag === DEFECT_KEY ? [`MSET {${tag}}0s undone ${DEFECT_KEY} v`] : []),
    ]);
    const reply = this.#machineFor(this.#options.db, tag).send(this.#options.db, line.split(" "));
    if (!line.startsWith("BLPOP")) await reply;
  }

  async #setOrCheckTtl(tag: Bytes): Promise<void> {
    const [write, read] = this.#world.random.pick([
      [`SET {${tag}}life v PX ${LIFE_MS}`, `PTTL {${tag}}life`],
      [`HSETEX {${tag}}lives PX ${LIFE_MS} FIELDS 1 f v`, `HPTTL {${tag}}lives FIELDS 1 f`],
    ]);
    if (this.#ttlSetAtMs.has(read)) return this.#checkTtl(read);
    this.#ttlSetAtMs.set(read, this.#world.scheduler.nowMs);
    await this.#request(tag, this.#options.db, write.split(" "));
  }

  async #checkTtl(read: string): Promise<void> {
    const leftMs = Number(await this.#request(tagOf(read), this.#options.db, read.split(" ")));
    const lateMs = this.#world.scheduler.nowMs + leftMs - this.#ttlSetAtMs.get(read)! - LIFE_MS;
    if (lateMs >= -EARLY_MS && lateMs < LATE_MS) return;
    this.#world.violate("an expiry moves with its key", `${read}: off by ${lateMs} ms`);
  }

  /** The sources and targets of the moves that have copied some keys of this client. */
  #movingShards(): ShardId[] {
    return this.#options.groups.flat().flatMap(({ core, shardId }) =>
      (core?.shards?.table.state.hidden ?? [])
        .filter(({ phase, counts }) => phase !== "discarded" && this.#options.db in counts)
        .flatMap(({ source }) => [source, shardId])
    );
  }

  /** Flushes the database of the client on one shard, and then reads all its former keys. */
  async #flush(shard: ShardId): Promise<void> {
    const { db, groups } = this.#options;
    const keys = [...this.#store.keys(0)];
    this.#owners.set(`${db} `, groups.find(([{ shardId }]) => shardId === shard)!);
    const deletedByTag = await this.#request("", db, ["EVAL", FLUSH_SCRIPT, "0", ...TAGS]);
    if (!Array.isArray(deletedByTag)) return;
    this.#world.count("flushes");
    for (const key of keys) if (deletedByTag[TAGS.indexOf(tagOf(key))]) this.#store.del(0, key);
    await this.#world.sleep(this.#world.random.below(1000));
    await this.#readKeys(keys);
  }

  async #readKeys(keys: readonly Bytes[]): Promise<void> {
    for (const key of keys) {
      for (const read of READS[key.at(-1)!]) await this.#compare(tagOf(key), key, read);
    }
  }

  /** Reads all that the client has written. */
  async readAll(): Promise<void> {
    await this.#readKeys([...this.#store.keys(0)]);
    for (const read of this.#ttlSetAtMs.keys()) await this.#checkTtl(read);
    for (const tag of TAGS) await this.#useCounter(tag, "read");
    await this.#checkDefinitions();
  }

  /** Usually a machine of the owner, and sometimes of any shard, as with an outdated slot table. */
  #machineFor(db: number, tag: Bytes): ShardMachine {
    const world = this.#world;
    const known = tag !== "" && world.random.next() < 0.1
      ? undefined
      : this.#owners.get(`${db} ${tag}`);
    return world.random.pick(known ?? world.random.pick(this.#options.groups));
  }

  /** Sends a command, alone or in a transaction, and repeats it until it has a final reply. */
  async #request(tag: Bytes, db: number, argv: readonly Bytes[]): Promise<Reply> {
    const world = this.#world;
    const isWrite = (resolve(argv) as DataCommand).path === "write";
    const idempotentPrefix = isWrite
      ? ["IDEMPOTENT", `${this.#options.name}-${++this.#lastId}`, "600000"]
      : [];
    const command = [...idempotentPrefix, ...argv];
    const commands = world.random.next() < 0.2 ? [["MULTI"], command, ["EXEC"]] : [command];
    for (;; await world.sleep(1 + world.random.below(30))) {
      const reply = await this.#machineFor(db, tag).send(db, ...commands);
      const error = reply instanceof ErrorReply ? reply.text : "";
      const [, shard] = /^MOVED \d+ s(\d+)n/.exec(error) ?? [];
      if (shard !== undefined) {
        this.#owners.set(`${db} ${tag}`, world.groups[Number(shard)]);
        world.count("redirections");
        continue;
      }
      // Some replies are lost on the way, and the request is repeated much later.
      if (isWrite && world.random.next() < 0.02) await world.sleep(world.random.below(600));
      else if (!isTransient(reply) && !error.startsWith("EXECABORT")) {
        world.count(isWrite ? "acknowledged" : "reads");
        return reply instanceof TransactionReply ? reply.replies[0] : reply;
      }
      world.count("repeated requests");
    }
  }
}

function tagOf(text: string): Bytes {
  return text.slice(text.indexOf("{") + 1, text.indexOf("}"));
}
