// A client gives up on a delayed write, and writes the same key again on another connection. The
// first write must run, and must not overwrite the second (protocol.md, K1 to K4).

import { afterAll, beforeAll, expect, test } from "bun:test";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describeWhere } from "../../machine.ts";
import { cleanupAll, hasProgram, sleep, startBalsa, until } from "../harness.ts";
import { type Decoded, encodeCommand, RespClient, RespError } from "../resp_client.ts";
import { Listeners, WAYS_IN } from "../ways_in.ts";
import { type ClusterNode, TestCluster } from "./cluster.ts";
import { popUnread, untilField } from "./pops.ts";
import { release, stallable, stallAppends } from "./stalled_log.ts";

afterAll(cleanupAll);

const LARGE = "x".repeat(2 << 20);
const STREAM_WAYS = WAYS_IN.filter(({ proxy }) => proxy === undefined || proxy === "balsa");

describeWhere(hasProgram("cc"), "cc")("a write whose client has left", () => {
  let cluster: TestCluster;
  let leader: ClusterNode;
  let follower: ClusterNode;
  let listeners: Listeners;

  beforeAll(async () => {
    const env = await stallable();
    cluster = await TestCluster.start({
      env,
      runtimes: ["bun", "deno"],
      args: ["--log-writer=worker"],
    });
    [leader, follower] = cluster.nodes;
    listeners = await Listeners.make(leader.port);
    leader.args = [...leader.args, ...listeners.args];
    await leader.stop();
    leader.start();
    await leader.ready();
    await cluster.lead(leader);
  });

  /** The bytes that a node's clients have sent so far. */
  async function receivedBytes(node: ClusterNode): Promise<number> {
    if (node !== leader) return Number((await node.info("stats"))!.total_net_input_bytes);
    const metrics = await (await fetch(`http://127.0.0.1:${listeners.ports.http}/metrics`)).text();
    const counts = metrics.match(/(?<=^balsa_(http_)?received_bytes_total )\d+/gm)!;
    return counts.reduce((sum, count) => sum + Number(count), 0);
  }

  /**
   * Lets no entry commit until the result is called. The stall also ends by itself, because a node
   * that purges its log meanwhile does not respond.
   */
  function stallLogs(): () => void {
    for (const { data } of cluster.nodes) writeFileSync(join(data, "stall"), "");
    const resume = () => {
      clearTimeout(timer);
      release(cluster.nodes);
    };
    const timer = setTimeout(resume, 600);
    return resume;
  }

  /**
   * While no entry can commit, runs `abandon`, which sends `bytes` to `node`, and then sends `later`
   * to `other`. Returns its reply, once all earlier large commands have ended.
   */
  async function overtake(
    { node, bytes, other }: { node: ClusterNode; bytes: number; other: ClusterNode },
    abandon: () => Promise<unknown>,
    ...later: string[]
  ): Promise<Decoded> {
    const [client, before] = [await other.connect(), await receivedBytes(node)];
    const resume = stallLogs();
    await abandon();
    await until(async () => await receivedBytes(node) >= before + bytes, "the first write");
    await sleep(50);
    const reply = client.command(...later);
    await sleep(50);
    resume();
    await reply;
    expect(await node.command("SET", "marker", LARGE.slice(0, 600_000))).toBe("OK");
    client.close();
    return reply;
  }

  function sendAndClose(node: ClusterNode, ...commands: string[][]): () => Promise<void> {
    return async () => {
      const client = await node.connect();
      await client.send(commands.map(encodeCommand).join(""));
      client.half();
    };
  }

  for (const way of STREAM_WAYS) {
    test(`runs before a later write at another node: ${way.name}`, async () => {
      const client = await listeners.connect(way);
      expect(await client.command("DEL", "page", "none")).toBeNumber();
      const abandon = async () => {
        await client.send("RPUSH", "page", LARGE);
        void client.end("half-close");
      };
      const places = { node: leader, bytes: LARGE.length, other: follower };
      expect(await overtake(places, abandon, "RPUSH", "page", "newer")).toBe(2);
    });
  }

  for (const way of WAYS_IN.filter(({ name }) => name === "TCP" || name === "HTTP")) {
    test(`runs first although its node has read only its beginning: ${way.name}`, async () => {
      const [first, later] = [await listeners.connect(way), await listeners.connect(way)];
      for (const each of [first, later]) expect(await each.command("DEL", "part")).toBeNumber();
      leader.signal("SIGSTOP");
      void first.send("RPUSH", "part", LARGE).then(() => first.end("half-close"));
      await sleep(100);
      const reply = later.command("RPUSH", "part", "newer");
      await sleep(10);
      leader.signal("SIGCONT");
      expect(await reply).toBe(2);
    });
  }

  test("delays no write of its key for long if its client stops sending", async () => {
    const [client, before] = [await follower.connect(), await receivedBytes(follower)];
    const request = encodeCommand(["RPUSH", "upload", LARGE]);
    await client.send(request.slice(0, 300_000));
    await until(async () => await receivedBytes(follower) >= before + 300_000, "its beginning");
    expect(await leader.command("RPUSH", "upload", "short")).toBe(1);
    expect(await follower.command("RPUSH", "upload", "short")).toBe(2);
    await client.send(request.slice(300_000));
    expect(await client.command("LLEN", "upload")).toBe(3);
  });

  const CASES: [name: string, first: string[][], later: string[], value: string | null][] = [
    ["a short value", [["SET", "k", LARGE]], ["SET", "k", "newer"], "newer"],
    ["a deletion that finds nothing yet", [["SET", "k", LARGE]], ["DEL", "k"], null],
    ["a flush", [["SET", "k", LARGE]], ["FLUSHDB"], null],
    ["a script", [["SET", "k", LARGE]], ["EVAL", "redis.call('SET', 'k', 1)", "1", "j"], "1"],
    ["a write of the second key", [["MSET", "j", LARGE, "k", "old"]], ["SET", "k", "1"], "1"],
    [
      "a write that follows a transaction",
      [["MULTI"], ["SET", "j", LARGE], ["SET", "k", "old"], ["EXEC"]],
      ["SET", "k", "1"],
      "1",
    ],
    [
      "a write that follows a pipeline",
      [["SET", "j", LARGE], ["EXPIRE", "j", "99"], ["SET", "k", "old"]],
      ["SET", "k", "1"],
      "1",
    ],
  ];
  for (const [name, first, later, value] of CASES) {
    test(`does not overwrite ${name}`, async () => {
      for (const [node, other] of [[leader, leader], [follower, leader]]) {
        await leader.command("DEL", "k");
        const places = { node, bytes: LARGE.length, other };
        const reply = await overtake(places, sendAndClose(node, ...first), ...later);
        expect(reply).not.toBeInstanceOf(RespError);
        expect(await leader.command("GETRANGE", "k", "0", "9")).toBe(value ?? "");
      }
    });
  }

  test("does not overwrite a later write after it has waited for a pause", async () => {
    await follower.command("CLIENT", "PAUSE", "60000", "WRITE");
    await sendAndClose(follower, ["RPUSH", "paused", "first"])();
    await until(async () => (await follower.info("clients"))!.blocked_clients === "1", "the wait");
    await sleep(50);
    const later = (await leader.connect()).command("RPUSH", "paused", "second");
    expect(await leader.command("SET", "other", "1")).toBe("OK");
    await follower.command("CLIENT", "UNPAUSE");
    expect(await later).toBe(2);
  });

  test("delays neither reads nor writes of other keys", async () => {
    const [writer, other] = [await follower.connect(), await leader.connect()];
    await other.command("DEL", "long");
    const reply = writer.command("SET", "long", LARGE.repeat(4));
    let [isDone, rounds] = [false, 0];
    void reply.then(() => isDone = true);
    for (; !isDone; rounds++) {
      await other.command("INCR", "visits");
      await other.command("STRLEN", "long");
    }
    // Each of the 32 chunks lets about one other write pass.
    expect(rounds).toBeGreaterThan(5);
  });

  test("runs although it takes seconds", async () => {
    const before = await receivedBytes(follower);
    await follower.command("DEL", "slow");
    await sendAndClose(follower, ["SET", "slow", LARGE.repeat(4)])();
    await until(async () => await receivedBytes(follower) > before + 4 * LARGE.length, "its end");
    for (let round = 0; round < 5; round++) {
      const resume = stallLogs();
      await sleep(400);
      resume();
      await sleep(10);
    }
    expect(await leader.command("APPEND", "slow", "!")).toBe(4 * LARGE.length + 1);
  });

  test("frees its keys when it blocks after its connection was reset", async () => {
    const args = ["--log-writer=worker"];
    const server = await startBalsa({ args, env: await stallable() });
    const other = await RespClient.open(server.port);
    await other.command("SET", "started", "1");
    await stallAppends(server);
    const reset = await popUnread(server.port, ["BLPOP", "jobs", LARGE, "0"]);
    await until(() => existsSync(join(server.data, "stalled")), "the first chunk");
    reset();
    // `other`, and the connection that asks.
    await untilField(server.port, "connected_clients", 2);
    release([server]);
    const pushed = other.command("RPUSH", "jobs", "first");
    expect(await Promise.race([pushed, sleep(20_000).then(() => "still waiting")])).toBe(1);
  });

  test("frees its keys when its node freezes, and is then withdrawn", async () => {
    const client = await leader.connect();
    const places = { node: follower, bytes: LARGE.length, other: leader };
    const before = await receivedBytes(follower);
    const resume = stallLogs();
    await sendAndClose(follower, ["SET", "frozen", LARGE])();
    await until(async () => await receivedBytes(follower) >= before + places.bytes, "the write");
    follower.signal("SIGSTOP");
    resume();
    expect(await client.command("SET", "frozen", "newer")).toBe("OK");
    follower.signal("SIGCONT");
    await until(async () => await follower.command("SET", "marker", LARGE) === "OK", "its return");
    expect(await client.command("GETRANGE", "frozen", "0", "9")).toBe("newer");
  });
});

test("a write whose client has left is refused if it waits for the request timeout", async () => {
  const { port } = await startBalsa({ args: ["--request-timeout=300ms"] });
  const [first, other] = [await RespClient.open(port), await RespClient.open(port)];
  await other.command("CLIENT", "PAUSE", "60000", "WRITE");
  await first.send(encodeCommand(["SET", "k", "old"]));
  first.half();
  expect(await first.read()).toMatchObject({ text: expect.stringMatching(/^TRYAGAIN/) });
  await other.command("CLIENT", "UNPAUSE");
  expect(await other.command("SETNX", "k", "newer")).toBe(1);
});

test.each(["RESP", "HTTP"])(
  "an upload that its user may not write delays nobody: %s",
  async (way) => {
    const { port, httpPort } = await startBalsa();
    const other = await RespClient.open(port);
    await other.command("ACL", "SETUSER", "guest", "on", ">pw", "~guest:*", "+@all");
    const [step, steps] = ["x".repeat(256 * 1024), 40];
    const upload = await RespClient.open(way === "RESP" ? port : httpPort);
    if (way === "RESP") {
      await upload.command("AUTH", "guest", "pw");
      await upload.send(`*3\r\n$3\r\nSET\r\n$4\r\nlock\r\n$${step.length * steps}\r\n`);
    } else {
      const token = await other.command("ACL", "RESTTOKEN", "guest", "pw");
      const headers = `Host: localhost\r\nAuthorization: Bearer ${token}`;
      const length = `Content-Length: ${step.length * steps}`;
      await upload.send(`POST /set/lock HTTP/1.1\r\n${headers}\r\n${length}\r\n\r\n`);
    }
    let [sent, reply] = [0, undefined as Decoded | undefined];
    for (; sent < steps - 1 && reply === undefined; sent++) {
      await upload.send(step);
      await sleep(50);
      if (sent === 2) void other.command("SET", "lock", "1").then((value) => reply = value);
    }
    expect(reply).toBe("OK");
  },
);
