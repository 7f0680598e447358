import { readFileSync } from "node:fs";
import { TestCluster } from "../system/cluster/cluster.ts";
import { sleep } from "../system/harness.ts";
import { Connection, request } from "./driver.ts";
import { table } from "./report.ts";

type Words = readonly (string | number)[];

/** Something that a node keeps. */
interface Kept {
  readonly usual: number;
  /** The commands that add number `n`. */
  readonly add: (n: number) => Words[];
  /** Set if each has a connection of its own. "blocked": its last command gets no reply. */
  readonly client?: "open" | "blocked";
  /** Commands that use the table. `n` is new each time. */
  readonly use: (n: number) => Words[];
  readonly prepare?: Words[];
  /** Set if they are added at another node. */
  readonly isRemote?: true;
  /** The error with which a full table refuses more. */
  readonly refusal?: RegExp;
}

const ROUNDS = 4;
const REQUESTS = 30;
const PIPELINE = 200;
/** Without a warm-up, the compiler's work would hide a growth. */
const WARM_UP_REQUESTS = 300;
/** After this time, INFO no longer counts a client as active. */
const INACTIVE_MS = 600;

const library = (name: string) =>
  `#!lua name=${name}\nredis.register_function('${name}', function() return 1 end)`;
const index = (name: string) => ["FT.CREATE", name, "PREFIX", 1, `${name}:`, "SCHEMA", "f", "TAG"];

/** A bounded table to which each use adds. The tenfold number exceeds its bound. */
function bounded(usual: number, add: (n: number) => Words, ...prepare: Words[]): Kept {
  return { usual, prepare, add: (n) => [add(n)], use: (n) => [add(-n)] };
}

const KEPT: Readonly<Record<string, Kept>> = {
  clients: { usual: 300, client: "open", add: () => [["PING"]], use: () => [["CLIENT", "INFO"]] },
  "blocked-clients": {
    usual: 300,
    client: "blocked",
    add: (n) => [["BRPOP", `queue${n}`, 0]],
    use: () => [["LPUSH", "own", 1], ["BRPOP", "own", 0]],
  },
  "stream-readers": {
    usual: 300,
    client: "blocked",
    add: (n) => [["XREAD", "BLOCK", 0, "STREAMS", `stream${n}`, "$"]],
    use: () => [["XADD", "own", "*", "f", 1]],
  },
  "blocked-consumers": {
    usual: 600,
    client: "blocked",
    prepare: [["XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"]],
    add: (n) => [["XREADGROUP", "GROUP", "g", n, "BLOCK", 0, "STREAMS", "s", ">"]],
    use: () => [["XADD", "s", "*", "f", 1]],
  },
  "watched-keys": {
    usual: 100,
    client: "open",
    add: (n) => [["WATCH", ...Array.from({ length: 20 }, (_, at) => `${n}:${at}`)]],
    use: () => [["WATCH", "own"], ["MULTI"], ["INCR", "own"], ["EXEC"]],
  },
  channels: { usual: 2000, add: (n) => [["SUBSCRIBE", n]], use: () => [["PUBLISH", "own", 1]] },
  patterns: {
    usual: 300,
    add: (n) => [["PSUBSCRIBE", `${n}:*`]],
    use: () => [["PUBLISH", "own", 1]],
  },
  "remote-subscriptions": {
    usual: 500,
    isRemote: true,
    add: (n) => [["SUBSCRIBE", n], ["PSUBSCRIBE", `${n}:*`]],
    use: () => [["PUBLISH", "own", 1], ["PUBSUB", "NUMPAT"]],
  },
  "tracked-prefixes": {
    usual: 100,
    client: "open",
    add: (n) => [["CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", `${n}:`]],
    use: () => [["INCR", "own"]],
  },
  "drawn-keys": { usual: 3000, add: (n) => [["SET", n, 1]], use: () => [["RANDOMKEY"]] },
  "scanned-keys": {
    usual: 3000,
    add: (n) => [["SET", n, 1]],
    use: () => [["SCAN", 0, "MATCH", "own:*"]],
  },
  documents: {
    usual: 1000,
    prepare: [index("i")],
    add: (n) => [["HSET", `i:${n}`, "f", n < 200 ? "few" : "many"]],
    use: () => [["FT.SEARCH", "i", "@f:{few}"]],
  },
  "expiring-keys": {
    usual: 3000,
    add: (n) => [["SET", n, 1, "EX", 3600 + n]],
    use: (n) => [["SET", "own", n, "EX", 600]],
  },
  "consumer-groups": {
    usual: 300,
    add: (n) => [["XGROUP", "CREATE", "s", n, "$", "MKSTREAM"]],
    use: () => [["XADD", "s", "*", "f", 1], ["XREADGROUP", "GROUP", 0, "c", "STREAMS", "s", ">"]],
  },
  "pending-entries": {
    usual: 1000,
    prepare: [["XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"]],
    add: (n) => [["XADD", "s", "*", "f", 1], ["XREADGROUP", "GROUP", "g", n, "STREAMS", "s", ">"]],
    use: () => [["XADD", "s", "*", "f", 1], ["XREADGROUP", "GROUP", "g", 0, "STREAMS", "s", ">"]],
  },
  users: {
    usual: 300,
    add: (n) => [["ACL", "SETUSER", n, "on", ">secret", "~*", "+@all"]],
    use: () => [["ACL", "SETUSER", 1, "on"], ["AUTH", 0, "secret"]],
  },
  tenants: {
    usual: 30,
    add: (
      n,
    ) => [["TENANT", "ADD", `t${n}`], ["TENANT", "USE", `t${n}`], ["SET", "k", 1, "EX", 3600], [
      "RESET",
    ]],
    use: () => [["TENANT", "USE", "t0"], ["INCR", "own"], ["RESET"]],
  },
  "new-tenants": {
    usual: 400,
    add: (n) => [["TENANT", "ADD", `t${n}`]],
    use: (n) => [["TENANT", "ADD", `own${n}`]],
  },
  libraries: {
    usual: 100,
    add: (n) => [["FUNCTION", "LOAD", library(`f${n}`)]],
    use: (n) => [["FCALL", `f${n % 100}`, 0]],
  },
  indexes: { usual: 25, add: (n) => [index(`i${n}`)], use: (n) => [["HSET", "i0:own", "f", n]] },
  "idempotency-keys": {
    usual: 3000,
    add: (n) => [["IDEMPOTENT", n, 3_600_000, "INCR", "own"]],
    use: (n) => [["IDEMPOTENT", -n, 3_600_000, "INCR", "own"]],
  },
  // Only a tenant has a limit. Its 8 MiB hold about 7,000 of these replies.
  "full-idempotency": {
    ...bounded(1000, (n) => ["IDEMPOTENT", n, 3_600_000, "GETSET", "own", "x".repeat(1000)], [
      "TENANT",
      "ADD",
      "t",
    ], ["TENANT", "USE", "t"]),
    refusal: /BUSY .* idempotency keys/,
  },
  "full-scripts": bounded(1000, (n) => ["EVAL", `return ${n} -- ${"x".repeat(4000)}`, 0]),
  "full-tracking": bounded(5000, (n) => ["GET", n], [
    "CONFIG",
    "SET",
    "tracking-table-max-keys",
    40_000,
  ], ["CLIENT", "TRACKING", "ON"]),
  "full-slow-log": bounded(3000, (n) => ["GET", n], [
    "CONFIG",
    "SET",
    "slowlog-log-slower-than",
    0,
    "slowlog-max-len",
    25_000,
  ]),
  "full-maxmemory": bounded(3000, (n) => ["SET", n, "x".repeat(500)], [
    "CONFIG",
    "SET",
    "maxmemory",
    "10mb",
    "maxmemory-policy",
    "allkeys-lru",
  ]),
};

/** Measures requests beside a usual and a tenfold number of each thing. Resolves to the table. */
export async function benchKept(names: readonly string[]): Promise<string> {
  const rows: string[][] = [];
  for (const name of names.length > 0 ? names : Object.keys(KEPT)) {
    if (!Object.hasOwn(KEPT, name)) throw new Error(`Choose among ${Object.keys(KEPT).join(", ")}`);
    rows.push([name, String(KEPT[name].usual), ...await measure(KEPT[name])]);
    console.log(`  ${rows.at(-1)!.join("  ")}`);
  }
  return table(["µs, usual / tenfold", "usual", "its commands", "SET", "INFO"], rows);
}

async function measure(kept: Kept): Promise<string[]> {
  const nodes = kept.isRemote ? 3 : 1;
  const cluster = await TestCluster.start({ nodes, args: ["--durability", "memory"] });
  const server = await cluster.leader();
  const other = cluster.nodes.find((node) => node !== server) ?? server;
  const clients = [await Connection.open(other.port), await Connection.open(server.port)];
  const [adder, user] = clients;
  for (const words of kept.prepare ?? []) {
    await send(adder, [words]);
    if (words[0] === "CLIENT" || words[1] === "USE") await send(user, [words]);
  }
  const addClient = async (commands: Words[]) => {
    const client = await Connection.open(server.port);
    clients.push(client);
    const sent = send(client, commands);
    if (kept.client === "open") await sent;
    else sent.catch(() => {});
  };
  const requests = [kept.use, (n: number) => [["SET", "other", n]], () => [["INFO"]]];
  const cells: number[][] = requests.map(() => []);
  let added = 0;
  let used = 0;
  for (const count of [kept.usual, 10 * kept.usual]) {
    while (added < count) {
      const length = Math.min(PIPELINE, count - added);
      const additions = Array.from({ length }, () => kept.add(added++));
      if (kept.client === undefined) await send(adder, additions.flat(), kept.refusal);
      else await Promise.all(additions.map(addClient));
    }
    await sleep(INACTIVE_MS);
    for (const [at, next] of requests.entries()) {
      const run = () => send(user, next(++used), kept.refusal);
      for (let i = 0; i < WARM_UP_REQUESTS && count === kept.usual; i++) await run();
      cells[at].push(await leastUs(server.pid, run));
    }
  }
  for (const client of clients) client.close();
  await cluster.stop();
  return cells.map((both) => both.map(Math.round).join(" / "));
}

async function send(
  client: Connection,
  commands: readonly Words[],
  refusal?: RegExp,
): Promise<void> {
  const text = commands.map((words) => request(...words)).join("");
  const { error } = await client.send(text, commands.length);
  if (error !== "" && !refusal?.test(error)) throw new Error(error);
}

/** The processor time of the main thread for one call, in the best round. */
async function leastUs(pid: number, run: () => Promise<void>): Promise<number> {
  const usedUs = () => parseInt(readFileSync(`/proc/${pid}/schedstat`, "latin1")) / 1000;
  let least = Infinity;
  for (let round = 0; round < ROUNDS; round++) {
    const before = usedUs();
    for (let i = 0; i < REQUESTS; i++) await run();
    least = Math.min(least, (usedUs() - before) / REQUESTS);
  }
  return least;
}
