// Workers and subscribers, through restarts and outages.

import { afterEach, expect, test } from "bun:test";
import { TestCluster } from "../cluster/cluster.ts";
import { untilField } from "../cluster/pops.ts";
import { cleanupAll, freePort, sleep, startBalsa, until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { metricOf, Network, startProxy } from "./harness.ts";

afterEach(cleanupAll);

const words = (text: string) => text.split("; ").map((line) => line.split(" "));
const run = async (at: RespClient, text: string) => (await at.pipeline(words(text))).map(textOf);

test("a timeout counts from the first attempt", async () => {
  const network = await Network.to((await startBalsa()).port);
  const { port } = await startProxy([network.port]);
  const startMs = performance.now();
  let left = 4;
  const waits = ["BLPOP q 4", "BZMPOP 4 1 z MIN", "XREAD BLOCK 4000 STREAMS s $", "WAIT 1 4000"]
    .map(async (text) => {
      const [reply] = await run(await RespClient.open(port), text);
      left--;
      return [reply, performance.now() - startMs > 3900];
    });
  // A timeout that began again at each move would never end.
  for (let moves = 0; moves < 10 && left > 0; moves++) {
    await sleep(2500).then(() => network.break());
  }
  expect(left).toBe(0);
  expect(await Promise.all(waits)).toEqual([[null, true], [null, true], [null, true], [0, true]]);
});

test("in an outage, waits and subscriptions get no error", async () => {
  const node = await startBalsa();
  const network = await Network.to(node.port);
  const { port } = await startProxy([network.port], ["--request-timeout=500ms"]);
  const open = async () => {
    const client = await RespClient.open(port);
    await until(async () => await client.command("PING") === "PONG", "the node");
    return client;
  };
  const [before, during, reader, listener, late, other] = await Promise.all(
    Array.from({ length: 6 }, open),
  );
  const replies = [run(before, "BRPOP a 0")];
  await run(listener, "SUBSCRIBE news");
  await untilField(node.port, "blocked_clients", 1);
  network.isDown = true;
  network.break();
  expect(`${await run(other, "GET k")}`).toMatch(/^(CLUSTERDOWN|UNKNOWN) /);
  replies.push(
    run(during, "INCR n; BLMOVE b c LEFT LEFT 100"),
    run(reader, "XREAD BLOCK 0 STREAMS s 0"),
    run(listener, "PING"),
    run(late, "PSUBSCRIBE n*"),
  );
  for (let left = 3; left > 0; left--) {
    expect(`${await run(other, "GET k")}`).toStartWith("CLUSTERDOWN ");
  }
  await run(await RespClient.open(node.port), "RPUSH a 1; RPUSH b 2; XADD s 1-1 f v");
  network.isDown = false;
  expect((await Promise.all(replies)).map(String)).toEqual([
    "a,1",
    expect.stringMatching(/^CLUSTERDOWN .*,2$/),
    "s,1-1,f,v",
    "pong,",
    "psubscribe,n*,1",
  ]);
});

test("in an outage, logins, transactions and overdue waits end with a close alone", async () => {
  const node = await startBalsa();
  const proxy = await startProxy([node.port], ["--request-timeout=500ms"]);
  await until(async () => await metricOf(proxy, "serving_nodes") === 1, "the node");
  await node.kill9();
  const ends = ["AUTH pw", "MULTI; INCR n; EXEC", "BLMOVE a b LEFT LEFT 10.1"].map(async (text) => {
    const client = await RespClient.open(proxy.port);
    await client.send(`${text}; `.replaceAll("; ", "\r\n"));
    await client.whenClosed();
    return client.unread;
  });
  expect(await Promise.all(ends)).toEqual(["", "", ""]);
});

/** Publishes numbers, by PUBLISH and by a script, while `faults` run. Returns the missed ones. */
async function missedDuring(ports: number[], faults: () => Promise<void>): Promise<number[][]> {
  const received = await Promise.all(
    ["PING; SUBSCRIBE news", "HELLO 3; PSUBSCRIBE n*"].map(async (text) => {
      const [client, numbers] = [await RespClient.open(ports[0]), new Set<number>()];
      await run(client, text);
      void (async () => {
        for (;;) numbers.add(Number((await client.read() as string[]).at(-1)));
      })().catch(() => {});
      return numbers;
    }),
  );
  const publisher = await RespClient.open(ports[1]);
  const script = ["EVAL", "return redis.call('publish', 'news', ARGV[1])", "0"];
  let [count, isOver] = [0, false];
  const done = faults().finally(() => isOver = true);
  for (; !isOver; count++) {
    expect(await publisher.command(...count % 4 ? ["PUBLISH", "news"] : script, `${count}`))
      .toBeNumber();
    await sleep(1);
  }
  await done;
  await publisher.command(...script, "-1");
  await publisher.command("PUBLISH", "news", "-2");
  await until(() => received.every((each) => each.has(-1) && each.has(-2)), "the last messages");
  return received.map((each) => [...Array(count).keys()].filter((n) => !each.has(n)));
}

test("planned stops and transfers lose no message", async () => {
  const cluster = await TestCluster.start();
  const proxies = await Promise.all(
    [0, 1].map(() => startProxy(cluster.nodes.map(({ port }) => port))),
  );
  const allServe = () =>
    until(async () => await metricOf(proxies[0], "serving_nodes") === 3, "three nodes");
  await allServe();
  const missed = await missedDuring(proxies.map(({ port }) => port), async () => {
    for (const node of await cluster.leaderFirst()) {
      await cluster.lead(node);
      expect(await node.stop()).toBe(0);
      node.start();
      await node.ready();
      await allServe();
    }
  });
  expect(missed).toEqual([[], []]);
  expect(await metricOf(proxies[0], "moved_subscribers_total")).toBe(0);
});

test("after the restart of a single node, subscribers return before publishers", async () => {
  const args = ["--port", `${await freePort()}`];
  const node = await startBalsa({ args });
  const { port } = await startProxy([node.port], ["--request-timeout=60s"]);
  const missed = await missedDuring([port, port], async () => {
    await node.stop();
    await startBalsa({ data: node.data, args });
    await sleep(500);
  });
  expect(missed).toEqual([[], []]);
});

test("the limits of a tenant do not refuse the state of its connections", async () => {
  const node = await startBalsa({ args: ["--password", "admin"] });
  const admin = await RespClient.open(node.port);
  const [, fields] = await run(admin, "AUTH admin; TENANT ADD shop") as string[][];
  const network = await Network.to(node.port);
  const { port } = await startProxy([network.port]);
  const clients = await Promise.all([0, 1, 2].map(() => RespClient.open(port)));
  const login = `HELLO 3 AUTH shop ${fields[fields.indexOf("password") + 1]}`;
  for (const client of clients) {
    await run(
      client,
      `${login}; CLIENT SETINFO LIB-NAME a; CLIENT SETINFO LIB-VER 1; SUBSCRIBE news; MULTI; INCR n`,
    );
  }
  expect(await run(admin, "TENANT SET shop max-rate 2 maxclients 2")).toEqual(["OK"]);
  network.break();
  for (const [at, client] of clients.entries()) {
    expect(await client.command("EXEC")).toEqual([at + 1]);
  }
});

test("with --drain it serves after SIGTERM, but is not ready", async () => {
  const proxy = await startProxy([(await startBalsa()).port], ["--drain", "10m"]);
  const worker = await RespClient.open(proxy.port);
  expect(await worker.command("INCR", "n")).toBe(1);
  const stopped = proxy.stop();
  await until(
    async () => (await fetch(`http://127.0.0.1:${proxy.httpPort}/ready`)).status === 503,
    "/ready",
  );
  expect(await worker.command("INCR", "n")).toBe(2);
  const late = await RespClient.open(proxy.port);
  expect(await late.command("INCR", "n")).toBe(3);
  for (const each of [worker, late]) each.close();
  expect((await stopped).code).toBe(0);
});
