// A subscriber behind the proxy gets each answered PUBLISH once and in order, or is closed.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, freePort, type Server, sleep, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { metricOf, Network, startProxy } from "./harness.ts";

let cluster: TestCluster;
let proxy: Server;

const allServe = () =>
  until(async () => await metricOf(proxy, "serving_nodes") === 3, "three nodes");

beforeAll(async () => {
  cluster = await TestCluster.start({ args: ["--request-timeout=60s"] });
  proxy = await startProxy(cluster.nodes.map(({ port }) => port), ["--request-timeout=60s"]);
  await allServe();
}, 300_000);
afterAll(cleanupAll);

/** What a subscriber or an event stream has received. */
interface Listener {
  readonly payloads: string[];
  hasEnded: boolean;
}

async function subscribe(port: number, ...commands: string[][]): Promise<Listener> {
  const client = await RespClient.open(port);
  await client.pipeline(commands);
  const listener: Listener = { payloads: [], hasEnded: false };
  (async () => {
    for (;;) listener.payloads.push((await client.read() as string[]).at(-1)!);
  })().catch(() => listener.hasEnded = true);
  return listener;
}

/** Collects the data of an event stream. It has ended only if its last chunk has arrived. */
async function readEvents({ httpPort }: Server, path: string): Promise<Listener> {
  const { body } = await fetch(`http://127.0.0.1:${httpPort}${path}`, {
    headers: { accept: "text/event-stream" },
  });
  const listener: Listener = { payloads: [], hasEnded: false };
  (async () => {
    let text = "";
    for await (const chunk of body!.pipeThrough(new TextDecoderStream())) {
      const events = (text + chunk).split("\n\n");
      text = events.pop()!;
      for (const event of events) listener.payloads.push(.../(?<=^data: ).*/m.exec(event) ?? []);
    }
    listener.hasEnded = true;
  })().catch(() => {});
  return listener;
}

const numbersTo = (count: number) => Array.from({ length: count }, (_, at) => at + 1);

test("a kill, a freeze and a planned stop lose, repeat and reorder no message", async () => {
  const stream = await readEvents(proxy, "/subscribe/news");
  const changes = await readEvents(proxy, "/changes?prefix=n");
  const listeners = [
    await subscribe(proxy.port, ["SUBSCRIBE", "news"]),
    await subscribe(proxy.port, ["HELLO", "3"], ["PSUBSCRIBE", "n*"]),
    stream,
  ];
  const idle = await subscribe(proxy.port, ["SSUBSCRIBE", "quiet"]);
  const [single, piped, mixed] = await Promise.all(
    [0, 1, 2].map(() => RespClient.open(proxy.port)),
  );
  const counts: Record<string, number> = {};
  const next = (name: string) => ["PUBLISH", "news", `${name}-${counts[name] = -~counts[name]}`];
  for (const fault of ["kill", "freeze", "stop"] as const) {
    const infos = await Promise.all(cluster.nodes.map((each) => each.info("clients")));
    const victim = cluster.nodes[infos.findIndex((each) => each!.pubsub_clients !== "0")];
    const direct = await cluster.nodes.find((each) => each !== victim)!.connect();
    const steps: Record<string, () => Promise<unknown>> = {
      single: () => single.command(...next("single")),
      piped: () => piped.pipeline(numbersTo(5).map(() => next("piped"))),
      mixed: () =>
        mixed.pipeline([next("mixed"), ["MULTI"], ["SET", `n${counts.mixed}`, "v"], next("mixed"), [
          "EXEC",
        ], next("mixed")]),
      direct: () => direct.command(...next("direct")),
      http: async () => {
        const url = `http://127.0.0.1:${proxy.httpPort}/${next("http").join("/")}`;
        expect((await fetch(url, { method: "POST" })).status).toBe(200);
      },
    };
    let isOver = false;
    const publishing = Promise.all(
      Object.values(steps).map(async (step) => {
        for (; !isOver; await sleep(2)) await step();
      }),
    );
    const flow = async () => {
      const wanted = Object.keys(steps).map((name) => `${name}-${(counts[name] ?? 0) + 5}`);
      const hasAll = ({ payloads, hasEnded }: Listener) =>
        hasEnded || wanted.every((text) => payloads.findLast((each) => each.endsWith(text)));
      await until(() => listeners.every(hasAll), `messages around a ${fault}`);
    };
    await flow();
    if (fault === "freeze") victim.signal("SIGSTOP");
    else await (fault === "kill" ? victim.kill9() : victim.stop());
    await flow();
    if (fault === "freeze") victim.signal("SIGCONT");
    else victim.start();
    await allServe();
    await flow();
    isOver = true;
    await publishing;
    direct.close();
  }
  await single.command("SPUBLISH", "quiet", "end");
  await until(() => idle.hasEnded || idle.payloads.length > 0, "the last message");
  expect([...listeners, idle, changes].map(({ hasEnded }) => hasEnded)).not.toContain(true);
  expect(stream.payloads.shift()).toBe("subscribe,news,1");
  const total = Object.values(counts).reduce((sum, count) => sum + count);
  for (const { payloads } of listeners) {
    await until(() => payloads.length >= total, "all messages");
    for (const [name, count] of Object.entries(counts)) {
      const numbers = payloads.flatMap((each) => each.split(`${name}-`).slice(1).map(Number));
      expect(numbers).toEqual(numbersTo(count));
    }
  }
  await until(() => changes.payloads.length >= counts.mixed / 3, "all changes");
  expect(changes.payloads.map((each) => JSON.parse(each).key))
    .toEqual(numbersTo(counts.mixed / 3).map((number) => `n${3 * number - 2}`));
}, 300_000);

test("no client learns of a message before a majority has it", async () => {
  const [leader, ...followers] = await cluster.leaderFirst();
  const listener = await subscribe(proxy.port, ["SUBSCRIBE", "held"]);
  const publisher = await leader.connect();
  for (const each of followers) each.signal("SIGSTOP");
  const reply = publisher.command("PUBLISH", "held", "m");
  const early = await Promise.race([reply, sleep(150)]);
  const earlyPayloads = [...listener.payloads];
  for (const each of followers) each.signal("SIGCONT");
  expect([early, earlyPayloads, await reply]).toEqual([undefined, [], 1]);
  await until(() => listener.payloads.length > 0, "the message");
});

test("a subscriber is closed only if what it has missed is no longer kept", async () => {
  const node = await startBalsa();
  const network = await Network.to(node.port);
  const front = await startProxy([network.port]);
  const admin = await RespClient.open(node.port);
  const listener = await subscribe(front.port, ["SUBSCRIBE", "rare"]);
  const stream = await readEvents(front, "/subscribe/rare");
  const flood = async () => {
    const script = "redis.call('PUBLISH', 'other', string.rep('x', 1e6))";
    for (let left = 20; left > 0; left--) await admin.command("EVAL", script, "0");
  };
  // The cursors of idle subscribers keep up with the messages of other channels.
  await flood();
  await network.probed();
  network.break();
  await admin.command("PUBLISH", "rare", "1");
  await until(() => listener.payloads.length + stream.payloads.length === 3, "the replay");

  network.isDown = true;
  network.break();
  await admin.command("EVAL", "redis.call('PUBLISH', 'rare', '2')", "0");
  await flood();
  network.isDown = false;
  await until(() => listener.hasEnded && stream.hasEnded, "the ends");
  expect(listener.payloads).toEqual(["1"]);
  expect(stream.payloads[2]).toBe("error,rare,messages may have been lost");
});

test("a single node resumes its subscribers after a stop, and closes them after a crash", async () => {
  const args = ["--port", `${await freePort()}`, "--notify-keyspace-events", "Ex"];
  const node = await startBalsa({ args });
  const network = await Network.to(node.port);
  const front = await startProxy([network.port], ["--request-timeout=200ms"]);
  const listener = await subscribe(front.port, ["SUBSCRIBE", "__keyevent@0__:expired"]);
  const stream = await readEvents(front, "/subscribe/__keyevent@0__:expired");
  const earlyChanges = await readEvents(front, "/changes");
  await until(() => stream.payloads.shift() !== undefined, "the subscription");
  await (await RespClient.open(node.port)).command("SET", "timer", "v", "PX", "1500");
  network.isDown = true;
  await node.stop();
  // The request of an EventSource outlasts the request timeout, because an error would end it.
  const changes = readEvents(front, "/changes");
  await sleep(1500);
  const restarted = await startBalsa({ data: node.data, args });
  const admin = await RespClient.open(node.port);
  await until(async () => await admin.command("DBSIZE") === 0, "the expiry");
  await admin.command("PUBLISH", "__keyevent@0__:expired", "early");
  network.isDown = false;
  for (const each of [listener, stream]) {
    await until(() => each.hasEnded || each.payloads.length === 2, "the events");
    expect(each.payloads.map((text) => text.split(",").at(-1))).toEqual(["timer", "early"]);
  }
  const { payloads } = await changes;
  await admin.command("SET", "later", "v");
  await until(() => payloads.some((each) => each.includes("later")), "the change");
  await until(() => earlyChanges.hasEnded || earlyChanges.payloads.length === 3, "all changes");
  expect(earlyChanges.payloads.map((each) => JSON.parse(each).kind))
    .toEqual(["set", "expired", "set"]);

  await restarted.kill9();
  await startBalsa({ data: node.data, args });
  await until(() => listener.hasEnded && stream.hasEnded, "the ends");
  expect(stream.payloads[2]).toStartWith("error,__keyevent@0__:expired,");
});

test("a stopping proxy ends a subscription over HTTP with an error", async () => {
  const stream = await readEvents(proxy, "/subscribe/news");
  await proxy.stop();
  await until(() => stream.hasEnded, "the end");
  expect(stream.payloads[1]).toStartWith("error,news,");
});
