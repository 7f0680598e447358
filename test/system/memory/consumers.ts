/** Clients that make a node hold memory, each within the documented limits. */

import { connect, type Socket } from "node:net";
import { randomBytes, randomUUID } from "node:crypto";
import type { Prng } from "../../../src/base/prng.ts";
import { type Server, sleep } from "../harness.ts";
import { encodeCommand, RespClient } from "../resp_client.ts";
import { connect as connectTls } from "node:tls";
import { MAGIC, TO_NODE, WINDOW_BYTES } from "../../../src/listeners/proxied/wire.ts";

export const MIB: number = 2 ** 20;

export function times<T>(count: number, make: (at: number) => T): T[] {
  return Array.from({ length: count }, (_, at) => make(at));
}

/** A JSON text of 200 kB. */
export const DOCUMENT: string = JSON.stringify({
  views: 0,
  items: times(
    2500,
    (id) => ({ id, name: `item number ${id}`, tags: ["a", "b"], price: id * 1.5 }),
  ),
});

/** A request whose body is short, and never complete. */
export const SHORT_POST: string =
  `POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 64000\r\n\r\n${"x".repeat(60_000)}`;

function binaryText(bytes: number): string {
  return randomBytes(bytes).toString("latin1");
}

function uniqueText(bytes: number): string {
  return randomUUID().padEnd(bytes, "x");
}

export interface Ports extends Pick<Server, "port" | "httpPort"> {
  readonly hasTls?: boolean;
}

const ANY_CERTIFICATE = { rejectUnauthorized: false };

/** The connections of one consumer to one node. */
export class Visitor {
  readonly #node: Ports;
  readonly #ending = new AbortController();
  /** How many times larger than in 256 MB a command may be. */
  readonly scale: number;

  constructor(node: Ports, scale = 1) {
    this.#node = node;
    this.scale = scale;
  }

  async client(): Promise<RespClient> {
    const client = await RespClient.open(this.#node.port);
    this.#atEnd(() => client.close());
    return client;
  }

  /** Sends bytes on a new connection, which discards the replies or does not read them. */
  send(bytes: string | Uint8Array, reads = true, port: "port" | "httpPort" = "port"): Socket {
    const address = { host: "127.0.0.1", port: this.#node[port] };
    const socket = this.#node.hasTls
      ? connectTls({ ...address, ...ANY_CERTIFICATE })
      : connect(address);
    socket.on("error", () => {});
    socket.write(bytes);
    if (reads) socket.resume();
    else socket.pause();
    this.#atEnd(() => socket.destroy());
    return socket;
  }

  /** Runs commands on several connections at once, and discards their replies. */
  async run(commands: readonly (readonly string[])[], connections = 1): Promise<void> {
    const bytes = encoded([...commands, ["QUIT"]]);
    await Promise.all(
      times(connections, () => new Promise((done) => this.send(bytes).on("close", done))),
    );
  }

  async post(path: string, body: string): Promise<void> {
    const url = `${this.#node.hasTls ? "https" : "http"}://127.0.0.1:${this.#node.httpPort}${path}`;
    const options = { method: "POST", body, signal: this.#ending.signal, tls: ANY_CERTIFICATE };
    await (await fetch(url, options)).arrayBuffer();
  }

  leave(): void {
    this.#ending.abort();
  }

  #atEnd(close: () => void): void {
    if (this.#ending.signal.aborted) close();
    else this.#ending.signal.addEventListener("abort", close);
  }
}

export function encoded(commands: readonly (readonly string[])[]): Buffer {
  return Buffer.from(commands.map(encodeCommand).join(""), "latin1");
}

/** Commands with a thousand new names each. */
export function withNames(command: string, thousands: number): string[][] {
  const prefix = randomUUID().slice(0, 6);
  return times(thousands, (i) => [command, ...times(1000, (j) => `${prefix}:${i * 1000 + j}`)]);
}

/** Sends the same on several connections, and keeps them open for a while. */
async function hold(
  visitor: Visitor,
  connections: number,
  bytes: Buffer,
  reads = true,
): Promise<void> {
  times(connections, () => visitor.send(bytes, reads));
  await sleep(2000);
}

/** Opens connections in rounds, and keeps them for a while. */
async function gradually(rounds: number, count: number, open: () => void): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    times(count, open);
    await sleep(50);
  }
  await sleep(1000);
}

async function publish(visitor: Visitor, prng: Prng): Promise<void> {
  await sleep(300);
  const bytes = [20_000, 100_000, 300_000, 4 * MIB][prng.below(4)];
  await visitor.run(
    times(Math.ceil(5 * MIB / bytes), () => ["PUBLISH", "news", "m".repeat(bytes)]),
  );
}

export const CONSUMERS: Readonly<
  Record<string, (visitor: Visitor, prng: Prng) => Promise<unknown>>
> = {
  "small writes": (visitor, prng) =>
    visitor.run(times(20_000, () => ["SET", `page:${prng.below(200_000)}`, "v".repeat(300)])),
  "idempotency keys": (visitor) =>
    visitor.run(times(15_000, () => ["IDEMPOTENT", randomUUID(), "120000", "INCR", "orders"])),
  "large values": (visitor, prng) => {
    const mib = [1, 4, 15][prng.below(3)];
    const commands = [["SET", `large:${mib}`, "x".repeat(mib * MIB * visitor.scale)], [
      "GET",
      `large:${mib}`,
    ]];
    return visitor.run(commands, Math.floor(48 / mib));
  },
  "binary replies": (visitor, prng) => {
    const mib = [1, 3, 7][prng.below(3)];
    const swap = ["GETSET", `bitmap:${mib}`, "\0".repeat(mib * MIB * visitor.scale)];
    return visitor.run([swap, swap], Math.floor(16 / mib));
  },
  "incomplete requests": (visitor) =>
    hold(
      visitor,
      40,
      encoded([["SET", "never", "x".repeat(8 * MIB * visitor.scale)]]).subarray(0, -10),
    ),
  "incomplete frames": (visitor) => {
    const frame = Buffer.alloc(WINDOW_BYTES, TO_NODE.hello);
    frame.writeUInt32BE(WINDOW_BYTES, 2);
    const bytes = Buffer.concat([Buffer.from(MAGIC), frame]);
    return gradually(30, 30, () => visitor.send(bytes));
  },
  "long replies": async (visitor) => {
    const push = ["RPUSH", "queue", ...times(200, () => "v".repeat(1000 * visitor.scale))];
    await visitor.run([...times(100, () => push), ["LTRIM", "queue", "0", "69999"]]);
    await visitor.run([["LRANGE", "queue", "0", "-1"], ["LRANGE", "queue", "0", "40000"]], 2);
  },
  "unread replies": async (visitor) => {
    await visitor.run([["SET", "medium", "x".repeat(100_000)]]);
    await hold(visitor, 150, encoded(times(100, () => ["GET", "medium"])), false);
  },
  "unread HTTP replies": async (visitor) => {
    await visitor.run([["SET", "page", "x".repeat(400_000)]]);
    const requests = "GET /get/page HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(30);
    await gradually(10, 15, () => visitor.send(requests, false, "httpPort"));
  },
  documents: (visitor, prng) =>
    visitor.run([
      ...times(40, () => ["JSON.SET", `catalog:${prng.below(200)}`, "$", DOCUMENT]),
      ["JSON.MGET", ...times(200, (at) => `catalog:${at}`), "$.views"],
    ]),
  "long names": (visitor) =>
    visitor.run([...times(200, () => ["SET", uniqueText(100_000), "v", "EX", "3"]), [
      "SCAN",
      "0",
      "COUNT",
      "1000",
    ]]),
  tracking: (visitor) =>
    visitor.run([
      ["HELLO", "3"],
      ["CLIENT", "TRACKING", "ON"],
      ...withNames("EXISTS", 250 * visitor.scale),
    ]),
  subscribers: (visitor, prng) => {
    times(100, (at) => visitor.send("SUBSCRIBE news\r\n", at < 5));
    return publish(visitor, prng);
  },
  "event streams": (visitor, prng) => {
    const request = "GET /subscribe/news HTTP/1.1\r\nHost: localhost\r\n\r\n";
    times(70, (at) => visitor.send(request, at < 5, "httpPort"));
    return publish(visitor, prng);
  },
  "change feeds": async (visitor, prng) => {
    const request = "GET /changes HTTP/1.1\r\nHost: localhost\r\n\r\n";
    times(20, (at) => visitor.send(request, at < 3, "httpPort"));
    const [count, bytes] = [[30_000, 20], [70, 100_000], [140, 100_000]][prng.below(3)];
    const names = times(count * visitor.scale, () => binaryText(bytes));
    await visitor.run([["MSET", ...names.flatMap((name) => [name, "v"])], ["DEL", ...names]]);
    await sleep(1000);
  },
  monitors: async (visitor) => {
    times(30, (at) => visitor.send("MONITOR\r\n", at === 0));
    await sleep(300);
    await visitor.run([["SET", "binary", binaryText(8 * MIB * visitor.scale)]]);
  },
  "binary events": async (visitor) => {
    visitor.send("GET /subscribe/binary HTTP/1.1\r\nHost: localhost\r\n\r\n", true, "httpPort");
    await sleep(300);
    await visitor.run([["PUBLISH", "binary", binaryText(15 * MIB * visitor.scale)]]);
  },
  "tracked prefixes": async (visitor) => {
    times(
      500,
      (at) => visitor.send("HELLO 3\r\nCLIENT TRACKING ON BCAST PREFIX shop:\r\n", at < 5),
    );
    await sleep(500);
    await visitor.run([["MSET", ...times(1000, (at) => [`shop:${at}`.padEnd(1000), "v"]).flat()]]);
  },
  "escapes in JSON": (visitor) =>
    visitor.run([
      ["JSON.SET", "lines", "$", JSON.stringify("\n".repeat(2_000_000 * visitor.scale))],
      [
        "JSON.GET",
        "lines",
      ],
    ]),
  names: (visitor, prng) =>
    Promise.all(
      times(
        4,
        () =>
          hold(
            visitor,
            1,
            encoded(withNames(prng.below(2) ? "WATCH" : "SUBSCRIBE", 70 * visitor.scale)),
          ),
      ),
    ),
  transactions: (visitor) =>
    hold(visitor, 20, encoded([["MULTI"], ...times(1000, () => ["SET", "k", "v".repeat(10_000)])])),
  scripts: (visitor) =>
    visitor.run(
      times(
        150,
        (
          at,
        ) => [
          at % 2 ? "EVAL" : "EVAL_RO",
          `return #'${randomUUID().repeat(3000 * visitor.scale)}'`,
          "0",
        ],
      ),
    ),
  connections: (visitor) => gradually(40, 100, () => visitor.send("PING\r\n")),
  "short HTTP bodies": (visitor) =>
    gradually(30, 100, () => visitor.send(SHORT_POST, true, "httpPort")),
  "blocked commands": (visitor, prng) =>
    gradually(20, 10, () => {
      const key = uniqueText(500_000);
      visitor.send(
        encoded([
          prng.below(2) ? ["BLPOP", key, "0"] : ["XREAD", "BLOCK", "0", "STREAMS", key, "$"],
        ]),
      );
    }),
  "stream readers": async (visitor, prng) => {
    const [key, inGroups] = [randomUUID(), prng.below(2) === 0];
    const groups = times(500, (at) => `${at}`);
    await visitor.run(groups.map((group) => ["XGROUP", "CREATE", key, group, "$", "MKSTREAM"]));
    for (const group of groups) {
      visitor.send(
        inGroups
          ? `XREADGROUP GROUP ${group} c BLOCK 0 STREAMS ${key} >\r\n`
          : `XREAD BLOCK 0 STREAMS ${key} $\r\n`,
      );
    }
    await sleep(1000);
    await visitor.run([["XADD", key, "*", "f", uniqueText(prng.below(2) ? 200_000 : 400_000)], [
      "DEL",
      key,
    ]]);
    await sleep(500);
  },
  definitions: (visitor) =>
    visitor.run(
      times(100, () => [
        ["ACL", "SETUSER", randomUUID(), `~${uniqueText(200_000)}`],
        ["FT.CREATE", randomUUID(), "PREFIX", "1", uniqueText(200_000), "SCHEMA", "f", "TAG"],
      ]).flat(),
    ),
  "dumps and verifications": async (visitor, prng) => {
    await visitor.run([prng.below(2) ? ["BGSAVE"] : ["RAFT.CLUSTER", "VERIFY"]]);
    await sleep(2000);
  },
  "failed logins": (visitor) =>
    visitor.run(times(40, () => ["AUTH", uniqueText(2 * MIB), "wrong"])),
  "HTTP values": (visitor) => {
    const body = JSON.stringify([
      "SET",
      "posted",
      `${"x".repeat(15 * MIB * visitor.scale)}€`,
      "EX",
      1000,
    ]);
    return Promise.all(times(2, () => visitor.post("/", body)));
  },
  "HTTP pipelines": (visitor) => {
    const body = JSON.stringify(times(50_000, (at) => ["SET", `k${at}`, "v"]));
    return Promise.all(times(2, () => visitor.post("/pipeline", body)));
  },
};
