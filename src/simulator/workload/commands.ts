import type { Bytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";
import { KEY_READS, keyCommand, metadataCommand } from "./keys.ts";

/** A script that calls the given command. */
const CALL_SCRIPT = "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))";
/** A script that adds elements that depend on time and randomness. */
const RANDOM_SCRIPT =
  "return redis.call('SADD', KEYS[1], math.random(1000), redis.call('TIME')[2])";
const SCRIPTABLE_COMMANDS = new Set(["SET", "APPEND", "RPUSH", "LPUSH", "HSET", "ZADD"]);

/** Longer than any run, even with jumps of clocks. */
const IDEMPOTENCY_TTL_MS = 86_400_000;
/** Lists that are mostly empty, with many clients blocked on them. */
export const WAITED_KEY = "q2";
const SECOND_WAITED_KEY = "q3";
const WATCHED_KEYS = [WAITED_KEY, SECOND_WAITED_KEY, "v0", "v1"];
/** Random elements are removed from this set, so the reference does not model it. */
export const CHANCE_KEY = "u0";
/** Every command that writes this key throws, on every node, like a bug in the program. */
export const DEFECT_KEY = "defect";
/** The first letter gives the kind: r is overwritten, v expires, c counts, and l is appended to. */
const STRING_KEYS = ["r0", "r1", "r2", "r3", "v0", "v1", "c0", "c1", "l0", "l1"];
/** Reads of whole collections. */
const COLLECTION_READS: readonly (readonly Bytes[])[] = [
  ["LRANGE", "q0", "0", "-1"],
  ["LRANGE", "q1", "0", "-1"],
  ["LRANGE", SECOND_WAITED_KEY, "0", "-1"],
  ["HGETALL", "h0"],
  ["SMEMBERS", "s0"],
  ["ZRANGE", "z0", "0", "-1", "WITHSCORES"],
  ["HGETALL", "hn"],
  ["ZRANGE", "zn", "0", "-1", "WITHSCORES"],
  ["SRANDMEMBER", CHANCE_KEY],
  ...KEY_READS,
];

/** A request that reads and changes nothing. */
export function readCommand(random: Prng): readonly Bytes[] {
  if (random.next() < 0.35) return random.pick(COLLECTION_READS);
  const key = random.pick(STRING_KEYS);
  const other = random.pick(STRING_KEYS);
  if (random.next() < 0.8) return ["GET", key];
  // Some reads are large, and go into the log in chunks if a key has expired.
  return random.next() < 0.5 ? ["MGET", key, other] : ["MGET", key, other, "v0", "v1", "r0"];
}

/** A CONFIG SET of a per-node and a cluster-wide value, a default level, or `pop-delivery`. */
export function settingCommand(random: Prng): readonly Bytes[] {
  if (random.next() < 0.15) {
    return [
      "CONFIG",
      "SET",
      "pop-delivery",
      random.next() < 0.5 ? "at-least-once" : "at-most-once",
    ];
  }
  if (random.next() < 0.6) return ["CONFIG", "SET", ...levelSetting(random)];
  const parameter = random.pick(["timeout", "slowlog-max-len", "requirepass"]);
  return ["CONFIG", "SET", "maxclients", "9", parameter, String(random.below(9))];
}

/** A default level, and its value. */
export function levelSetting(random: Prng): readonly Bytes[] {
  if (random.next() < 0.3) return ["consistency", random.next() < 0.5 ? "lease" : "linearizable"];
  return ["durability", random.next() < 0.6 ? "memory" : "disk"];
}

/** A request that waits until other nodes hold what this connection has written. */
export function replicaCommand(random: Prng): readonly Bytes[] {
  const wait = random.next() < 0.4 ? ["WAIT"] : ["WAITAOF", "1"];
  return [...wait, String(random.below(4)), String(1 + random.below(300))];
}

/** A write. `token` is a unique word such as "t42", by which the reference finds it in the log. */
export function writeCommand(random: Prng, token: string, db: number, bytesMax: number): Bytes[] {
  if (random.next() < 0.3) return keyCommand(random, token, db);
  if (random.next() < 0.06) return metadataCommand(random);
  if (random.next() < 0.01) {
    return ["MSET", `r${random.below(4)}`, token, DEFECT_KEY, token, `r${random.below(4)}`, token];
  }
  const argv = random.next() < 0.55
    ? stringCommand(random, token, db, bytesMax)
    : collectionCommand(random, token, db);
  return SCRIPTABLE_COMMANDS.has(argv[0]) && random.next() < 0.06 ? scriptCommand(argv) : argv;
}

/** The same command, called by a script. */
function scriptCommand([name, key, ...args]: readonly Bytes[]): Bytes[] {
  return ["EVAL", CALL_SCRIPT, "1", key, name, ...args];
}

/** The command that a script of `scriptCommand` calls; any other command as it is. */
export function unwrapScriptCall(argv: readonly Bytes[]): readonly Bytes[] {
  const isCall = argv[0] === "EVAL" && argv[1] === CALL_SCRIPT;
  return isCall ? [argv[4], argv[3], ...argv.slice(5)] : argv;
}

/** Watches keys that other clients write. */
export function watchCommand(random: Prng): Bytes[] {
  // Some of them are deleted and created again.
  const key = () => random.next() < 0.7 ? `r${random.below(4)}` : WATCHED_KEYS[random.below(4)];
  return random.next() < 0.3 ? ["WATCH", key(), key()] : ["WATCH", key()];
}

/** The keys that a transaction reads: one before it writes, or two and nothing else. */
export function transactionReads(random: Prng): Bytes[] {
  const count = random.pick([0, 0, 1, 1, 2]);
  return Array.from({ length: count }, () => `r${random.below(4)}`);
}

/** The writes of a transaction. */
export function transactionWrites(random: Prng, token: string): Bytes[][] {
  const writes = [["SET", `r${random.below(4)}`, token], ["SET", `r${random.below(4)}`, token]];
  if (random.next() < 0.5) writes.push(["RPUSH", `q${random.below(2)}`, token]);
  if (random.next() < 0.3) writes.push(["SADD", "s0", token]);
  if (random.next() < 0.03) writes.push(["SET", DEFECT_KEY, token]);
  return writes;
}

/** An idempotent write whose key expires soon. In another database it counts as another command. */
export function briefIdempotentCommand(random: Prng, token: string): Bytes[] {
  // A unique argument makes it differ from the previous command with this idempotency key.
  const element = random.next() < 0.2 ? `${token},` : "b,";
  const name = `brief-${random.below(2)}`;
  return ["IDEMPOTENT", name, String(50 + random.below(1000)), "APPEND", "l1", element];
}

/** An idempotent write that may be repeated. Its key lasts for the whole run, or expires soon. */
export function idempotentCommand(random: Prng, token: string): Bytes[] {
  if (random.next() < 0.5) return briefIdempotentCommand(random, token);
  const argv = random.next() < 0.5 ? ["RPUSH", "q1", token] : ["APPEND", "l0", `${token},`];
  return ["IDEMPOTENT", `once-${token}`, String(IDEMPOTENCY_TTL_MS), ...argv];
}

function stringCommand(random: Prng, token: string, db: number, bytesMax: number): Bytes[] {
  const register = `r${random.below(4)}`;
  const padding = random.next() < 0.1 ? "x".repeat(random.below(bytesMax)) : "";
  const value = padding === "" ? token : `${token}-${padding}`;
  switch (random.below(14)) {
    case 0:
      return ["SET", register, value, "NX"];
    case 1:
      return ["SET", register, value, "GET"];
    case 2:
      return ["DEL", register, `x:${token}`];
    case 3:
      return ["MSET", register, token, `r${random.below(4)}`, token];
    case 4:
    case 5:
      return ["SET", `v${random.below(2)}`, value, "PX", String(1 + random.below(400))];
    case 6:
    case 7:
    case 8:
      // Only database 1 is flushed. A counter there would start again, and repeat its replies.
      return db === 1 ? ["SET", register, value] : ["INCR", "c0"];
    case 9:
    case 10:
      return ["APPEND", `l${random.below(2)}`, `${token},`];
    case 11:
      if (db === 1 && random.next() < 0.3) return ["FLUSHDB"];
      return ["RENAME", random.next() < 0.3 ? `v${random.below(2)}` : register, "r0"];
    default:
      return ["SET", register, value];
  }
}

function collectionCommand(random: Prng, token: string, db: number): Bytes[] {
  const list = `q${random.below(2)}`;
  switch (random.below(14)) {
    case 0:
      return ["RPUSH", list, token];
    case 1:
      return ["RPUSH", db === 0 ? waitedKey(random) : list, token];
    case 2:
      return ["LPUSH", list, token];
    case 3:
      return ["LPOP", list];
    case 4:
      return ["RPOP", list];
    case 5:
    case 6:
      // Only in one database: elements that are flushed while a client is blocked do not matter.
      return db === 0 ? waitCommand(random, token, list, /* longShare */ 0.06) : ["RPOP", list];
    case 7:
      return ["HSET", "h0", `f${random.below(12)}`, token];
    case 8:
      return random.next() < 0.5 || db === 1
        ? ["HDEL", "h0", `f${random.below(12)}`]
        : ["HINCRBY", "hn", "n", "1"];
    case 9:
      return random.next() < 0.5 ? ["SADD", "s0", token] : chanceCommand(random, token);
    case 10:
      return random.next() < 0.2 ? ["DEL", "s0"] : ["SREM", "s0", `t${random.below(200)}`];
    case 11:
      return ["ZADD", "z0", String(random.below(9)), token];
    case 12:
      return random.next() < 0.2 ? ["DEL", "z0"] : ["ZREM", "z0", `t${random.below(200)}`];
    default:
      return db === 1 ? ["ZADD", "z0", "1", token] : ["ZINCRBY", "zn", "1", "n"];
  }
}

/** A pipelined read goes into the log. It must not consume the random numbers of the next write. */
export function chanceSequence(token: string): Bytes[][] {
  return [["SADD", CHANCE_KEY, token], ["SRANDMEMBER", CHANCE_KEY], ["SPOP", CHANCE_KEY]];
}

/** Commands with random results, which must be equal on every node. The digests check that. */
function chanceCommand(random: Prng, token: string): Bytes[] {
  if (random.next() < 0.2) return ["EVAL", RANDOM_SCRIPT, "1", CHANCE_KEY];
  return random.next() < 0.6 ? ["SADD", CHANCE_KEY, token] : ["SPOP", CHANCE_KEY];
}

/** One of the lists on which many clients are blocked. */
export function waitedKey(random: Prng): Bytes {
  return random.next() < 0.7 ? WAITED_KEY : SECOND_WAITED_KEY;
}

/** A blocking pop. Its timeout ends with the digits of `token`, and so identifies it. */
export function waitCommand(
  random: Prng,
  token: string,
  list: string,
  longShare: number,
): Bytes[] {
  const other = random.next() < 0.5 ? list : SECOND_WAITED_KEY;
  const both = random.next() < 0.7 ? [other, WAITED_KEY] : [WAITED_KEY, other];
  const waitsForBoth = random.next() < 0.3;
  // `longShare` of them get a timeout of over 90 s, and in effect wait until they are served.
  if (random.next() < longShare) {
    return ["BLPOP", ...(waitsForBoth ? both : [WAITED_KEY]), `9${token.slice(1)}`];
  }
  const keys = waitsForBoth ? both : [random.next() < 0.3 ? other : WAITED_KEY];
  const seconds = random.next() < 0.3 ? 1 + random.below(3) : 0;
  return ["BLPOP", ...keys, `${seconds}.${random.below(6)}${token.slice(1)}`];
}
