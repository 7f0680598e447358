import { drive, request } from "../driver.ts";
import { capture, type Measured, parseCsv, SCRIPT, SCRIPT_SHA1 } from "../load.ts";

/** How many requests are sent, and how. */
export interface Sending {
  readonly requests: number;
  readonly clients: number;
  /** The requests that a client sends at once. */
  readonly pipeline: number;
}

/** A load by redis-benchmark, or by `next`, which returns one request after the other. */
export interface CommandLoad {
  readonly words?: readonly string[];
  /** Runs before each round, once for each of its requests. */
  readonly fill?: readonly string[];
  /** Run once before all rounds. */
  readonly first?: readonly (readonly string[])[];
  readonly next?: () => string;
  /** The replies to a request of `next`; 1 unless told otherwise. */
  readonly replies?: number;
  /** The share of the usual number of requests; for long ones. */
  readonly share?: number;
  /** The number of different names; 100,000 unless told otherwise. */
  readonly names?: number;
}

const KEYS = 100_000;
const NAME = "key:__rand_int__";
const VALUE = "x".repeat(64);
const LIST = "list";
const GROUP = ["XGROUP", "CREATE", "stream", "group", "0", "MKSTREAM"];

/** The loads by name. Those with a comma are special cases. */
export const LOADS: Readonly<Record<string, CommandLoad>> = {
  "PING": { words: ["PING"] },
  "SET": { words: ["SET", NAME, VALUE] },
  "GET": { words: ["GET", NAME] },
  "INCR": { words: ["INCR", "counter:__rand_int__"] },
  "LPUSH": { words: ["LPUSH", LIST, VALUE] },
  "RPUSH": { words: ["RPUSH", LIST, VALUE] },
  "LPOP": { words: ["LPOP", LIST], fill: ["RPUSH", LIST, VALUE] },
  "RPOP": { words: ["RPOP", LIST], fill: ["RPUSH", LIST, VALUE] },
  "SADD": { words: ["SADD", "set:__rand_int__", "element:__rand_int__"] },
  "HSET": { words: ["HSET", "hash", "element:__rand_int__", VALUE] },
  "SPOP": { words: ["SPOP", "set"], fill: ["SADD", "set", "element:__rand_int__"] },
  "ZADD": { words: ["ZADD", "zset", "__rand_int__", "element:__rand_int__"] },
  "ZPOPMIN": { words: ["ZPOPMIN", "zset"], fill: ["ZADD", "zset", "0", "element:__rand_int__"] },
  "LRANGE 100": { words: ["LRANGE", "range", "0", "99"], first: [rpush(600)], share: 0.5 },
  "LRANGE 300": { words: ["LRANGE", "range", "0", "299"], first: [rpush(600)], share: 0.2 },
  "MSET of 10": {
    words: ["MSET", ...Array.from({ length: 10 }, () => [NAME, VALUE]).flat()],
    share: 0.5,
  },
  "SET of 10 kB": { words: ["SET", NAME, "x".repeat(10_000)], share: 0.1, names: 2000 },
  "GET of 10 kB": { words: ["GET", NAME], share: 0.2, names: 2000 },
  "SET of 100 kB": { words: ["SET", NAME, "x".repeat(100_000)], share: 0.02, names: 200 },
  "GET of 100 kB": { words: ["GET", NAME], share: 0.05, names: 200 },
  "XADD": { words: ["XADD", "stream", "*", "field", VALUE] },
  "XREADGROUP": {
    words: ["XREADGROUP", "GROUP", "group", "me", "COUNT", "1", "STREAMS", "stream", ">"],
    first: [GROUP],
    fill: ["XADD", "stream", "*", "field", VALUE],
  },
  "EXPIRE": { words: ["EXPIRE", NAME, "1000"] },
  "EVALSHA": {
    words: ["EVALSHA", SCRIPT_SHA1, "1", "counter:__rand_int__"],
    first: [["SCRIPT", "LOAD", SCRIPT]],
    share: 0.5,
  },
  "MULTI of five": { next: transaction, replies: 7, share: 0.1 },
  "mix of ten": { next: mixed(), share: 0.3 },
  "LPOP, empty": { words: ["LPOP", "none"] },
  "SADD, known": { words: ["SADD", "small", "element"] },
  "SADD, half known": { words: ["SADD", "half", "element:__rand_int__"] },
  "SPOP, empty": { words: ["SPOP", "none"] },
  "ZADD, same": { words: ["ZADD", "same", "0", "element"] },
  "ZPOPMIN, empty": { words: ["ZPOPMIN", "none"] },
  "SET NX, held": { words: ["SET", "lock", "me", "NX", "PX", "30000"], fill: ["SET", "lock", "x"] },
  "PFADD, known": { words: ["PFADD", "visitors", "__rand_int__"], names: 10_000 },
  "PFCOUNT, unchanged": {
    words: ["PFCOUNT", "counted"],
    fill: ["PFADD", "counted", "__rand_int__"],
  },
  "ZRANGE, 20 with scores": {
    words: ["ZRANGE", "board", "0", "19", "WITHSCORES"],
    first: [[
      "ZADD",
      "board",
      ...Array.from({ length: 20 }, (_, n) => [`${n}.37`, `m${n}`]).flat(),
    ]],
    share: 0.5,
  },
};

/** What the whole table has. */
export const LISTED: readonly string[] = Object.keys(LOADS).filter((name) => !name.includes(","));

function rpush(length: number): string[] {
  return ["RPUSH", "range", ...Array.from({ length }, () => "xyz")];
}

/** Keys by Zipf's law: the n-th is asked for 1 / n as often as the first. */
function zipf(): string {
  return `mix:${Math.floor(KEYS ** Math.random())}`;
}

/** A transaction of five commands. */
function transaction(): string {
  const name = zipf();
  return [
    request("MULTI"),
    request("SET", name, VALUE),
    request("GET", name),
    request("INCR", `n:${name}`),
    request("HSET", `h:${name}`, "field", VALUE),
    request("EXPIRE", name, 1000),
    request("EXEC"),
  ].join("");
}

function mixed(): () => string {
  const kinds: readonly ((name: string) => string)[] = [
    (name) => request("GET", name),
    (name) => request("SET", name, VALUE),
    (name) => request("INCR", `n:${name}`),
    (name) => request("HSET", `h:${name}`, zipf(), VALUE),
    (name) => request("HGET", `h:${name}`, zipf()),
    (name) => request("LPUSH", `l:${name}`, VALUE),
    (name) => request("RPOP", `l:${name}`),
    (name) => request("SADD", `s:${name}`, zipf()),
    (name) => request("ZADD", `z:${name}`, 1, zipf()),
    (name) => request("EXPIRE", name, 1000),
  ];
  let at = 0;
  return () => kinds[at++ % kinds.length](zipf());
}

/** Sends one load to a server. */
export async function send(port: number, load: CommandLoad, sending: Sending): Promise<Measured> {
  const { clients, pipeline } = sending;
  const requests = Math.max(clients * pipeline, Math.round(sending.requests * (load.share ?? 1)));
  if (load.next !== undefined) {
    const { next, replies } = load;
    let left = requests;
    return await drive(port, clients, pipeline, () => left-- > 0 ? next() : undefined, replies);
  }
  const words = load.words ?? [];
  const options = { p: port, c: clients, P: pipeline, r: load.names ?? KEYS, n: requests };
  const text = await capture("redis-benchmark", [
    ...Object.entries(options).flatMap(([name, value]) => [`-${name}`, String(value)]),
    "--csv",
    ...words,
  ]);
  return parseCsv(text, words[0]);
}

/** Gives the server what the load needs: once, and before each round. */
export async function prepare(
  port: number,
  load: CommandLoad,
  sending: Sending,
  isFirst: boolean,
): Promise<void> {
  if (isFirst) {
    for (const words of load.first ?? []) {
      await capture("redis-cli", ["-p", String(port), ...words]);
    }
  }
  if (load.fill !== undefined) {
    await send(port, { words: load.fill, share: load.share }, { ...sending, pipeline: 16 });
  }
}
