// The event streams of whole tenants, at every node and behind the proxy, while the cluster grows,
// moves its tenants, loses its leaders and shrinks.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { cleanupAll, type Server, until } from "../harness.ts";
import { ask, command, SseReader } from "../http_client.ts";
import { startProxy, StrictClients } from "../proxy/harness.ts";
import { RespClient } from "../resp_client.ts";
import { issue } from "../tenants/logins.ts";
import { succeeds } from "./command_line.ts";
import { bearer, portOf, postTo, WITH_HTTP } from "./http_support.ts";
import { TestShards } from "./sharded.ts";

let all: TestShards;
let proxy: Server;
let admin: RespClient;
const applications: Application[] = [];

/** A tenant that writes numbered keys and publishes numbered messages through the proxy. */
class Application {
  readonly name: string;
  readonly headers: Record<string, string>;
  /** The position before its first write. */
  start = "";
  readonly #clients = new StrictClients(20);
  readonly #feeds: SseReader[] = [];
  readonly #subscribers: SseReader[] = [];
  #count = 0;

  constructor(name: string, headers: Record<string, string>) {
    this.name = name;
    this.headers = headers;
  }

  async begin(): Promise<void> {
    const { headers } = await ask(proxy.httpPort, "/get/none", { headers: this.headers });
    this.start = headers.get("balsa-index")!;
    for (const path of ["/subscribe/news", "/psubscribe/new*"]) {
      this.#subscribers.push(await opened(proxy.httpPort, path, this.headers));
    }
    this.readFeedAt(proxy.httpPort);
    this.#clients.repeat(async () => {
      const n = `${this.#count}`;
      const writes = [["PING"], ["MSET", `a${n}`, n, `b${n}`, n], ["INCR", "count"]];
      const path = this.#count % 2 === 0 ? "/pipeline" : "/multi-exec";
      expect((await postTo(proxy.httpPort, path, writes, this.headers)).json)
        .toEqual([{ result: "PONG" }, { result: "OK" }, { result: this.#count + 1 }]);
      expect(await command(proxy.httpPort, ["PUBLISH", "news", n], this.headers)).toBeNumber();
      this.#count++;
    });
  }

  /** Adds a reader that must get all changes since the start. */
  readFeedAt(port: number): void {
    this.#feeds.push(new SseReader(port, `/changes?since=${this.start}`, this.headers));
  }

  /** Closes all readers of the feed but the first, which is behind the proxy. */
  closeDirectFeeds(): void {
    for (const feed of this.#feeds.splice(1)) feed.close();
  }

  /** Each reader has each change and message once, in order, and all feeds have the same ids. */
  async check(): Promise<void> {
    await this.#clients.goOn();
    const numbers = Array.from({ length: this.#count }, (_, n) => `${n}`);
    const keys = numbers.flatMap((n) => [`a${n}`, `b${n}`, "count"]);
    const ids = new Set<string>();
    for (const feed of this.#feeds) {
      const events = await firstEvents(feed, keys.length);
      expect(events.map(({ type, data }) => type === "message" ? JSON.parse(data).key : data))
        .toEqual(keys);
      const positions = events.map(({ id }) => parseInt(id));
      expect(positions).toEqual(positions.toSorted((a, b) => a - b));
      ids.add(`${events.map(({ id }) => id)}`);
    }
    expect(ids.size).toBe(1);
    for (const subscriber of this.#subscribers) {
      const [, ...messages] = await firstEvents(subscriber, numbers.length + 1);
      expect(messages.map(({ data }) => data.replace(/^p?message,.*news,/, ""))).toEqual(numbers);
    }
  }

  stop(): void {
    this.#clients.stop();
  }
}

async function firstEvents(reader: SseReader, count: number): Promise<SseReader["events"]> {
  await until(() => reader.events.length >= count || reader.isClosed, `${count} events`);
  return reader.events.slice(0, count);
}

/** Opens a subscription or a monitor, and waits for its first event. */
async function opened(port: number, path: string, headers: Record<string, string>) {
  const reader = new SseReader(port, path, headers);
  expect(await firstEvents(reader, 1)).toMatchObject([{ type: "message" }]);
  return reader;
}

async function checkAll(): Promise<void> {
  await Promise.all(applications.map((each) => each.check()));
}

function moveTo(shard: number, name: string): Promise<void> {
  return all.moveTenant(name, 1 - shard, shard);
}

beforeAll(async () => {
  all = await TestShards.separate(2, { nodes: 3, args: WITH_HTTP });
  proxy = await startProxy(all.shards[0].nodes.map(({ port }) => port));
  admin = await RespClient.open(proxy.port);
  applications.push(new Application("shop", bearer(await issue(admin, "ADD shop"))));
  applications.push(new Application("default", {}));
  for (const each of applications) {
    await each.begin();
    each.readFeedAt(portOf(all.node(0)));
  }
}, 300_000);
afterAll(() => {
  for (const each of applications) each.stop();
  cleanupAll();
});

test("adding a shard disturbs no reader, and the new shard's nodes serve the feed", async () => {
  await checkAll();
  await all.join();
  await all.settled();
  for (const each of applications) each.readFeedAt(portOf(all.node(1)));
  await checkAll();
});

test("feeds and the proxy's subscribers follow their tenants, there and back and there", async () => {
  for (const shard of [1, 0, 1]) {
    for (const { name } of applications) await moveTo(shard, name);
    await checkAll();
  }
});

test("a reader that is behind gets the changes of each former home", async () => {
  for (const each of applications) {
    for (const port of [portOf(all.node(0)), portOf(all.node(1)), proxy.httpPort]) {
      each.readFeedAt(port);
    }
  }
  await checkAll();
});

test("a response's position is that of the feed, wherever the request was sent", async () => {
  const [{ headers }] = applications;
  for (const port of [portOf(all.node(0)), portOf(all.node(1)), proxy.httpPort]) {
    const read = await ask(port, "/get/count", { headers });
    const position = read.headers.get("balsa-index");
    const feed = new SseReader(port, `/changes?since=${position}&prefix=a`, headers);
    const [{ data }] = await firstEvents(feed, 1);
    feed.close();
    // A read may fall between the two writes of a pipeline.
    const count = Number((read.json as { result: string }).result);
    expect(JSON.parse(data).key).toBeOneOf([`a${count}`, `a${count + 1}`]);
    expect((await ask(port, "/changes?since=99999999", { headers })).status).toBe(410);
  }
});

test("subscribers and monitors work at any node, and are told when their tenant moves", async () => {
  const headers = bearer(await issue(admin, "ADD blog"));
  const ports = [portOf(all.node(0)), portOf(all.node(1))];
  const subscribers = await Promise.all(ports.map((port) => opened(port, "/subscribe/c", headers)));
  const monitor = await opened(ports[1], "/monitor", headers);
  const large = "é".repeat(300_000);
  for (const payload of ["one", large]) {
    expect(await command(ports[1], ["PUBLISH", "c", payload], headers)).toBe(2);
  }
  expect((await firstEvents(monitor, 2))[1].data).toEndWith('"PUBLISH" "c" "one"');
  await moveTo(1, "blog");
  for (const { events } of subscribers) {
    await until(() => events.at(-1)!.type === "end", "the end of a subscription");
    expect(events.slice(1).map(({ data }) => data.replace(large, "large"))).toEqual([
      "message,c,one",
      "message,c,large",
      "error,c,the tenant has moved to another shard",
      "the tenant has moved to another shard",
    ]);
  }
  await until(() => monitor.events.at(-1)!.type === "end", "the end of the monitor");
  const again = await opened(ports[0], "/subscribe/c", headers);
  const receivers = () => command(ports[0], ["PUBLISH", "c", "two"], headers);
  expect(await receivers()).toBe(1);
  expect((await firstEvents(again, 2))[1].data).toBe("message,c,two");
  again.close();
  await until(async () => await receivers() === 0, "the end of a relayed subscription");
});

test("a failure of the home's leader ends no feed, and no relayed subscription silently", async () => {
  const [{ headers }] = applications;
  for (const each of applications) {
    each.closeDirectFeeds();
    each.readFeedAt(portOf(all.node(0)));
  }
  const relayed = await opened(portOf(all.node(0)), "/subscribe/other", headers);
  await checkAll();
  const leader = await all.shards[1].leader();
  await leader.kill9();
  await checkAll();
  // The subscription goes on if a follower has hosted it.
  await command(proxy.httpPort, ["PUBLISH", "other", "last"], headers);
  const types = () => `${relayed.events.slice(1).map(({ type }) => type)}`;
  await until(() => types() === "error,end" || types() === "message", "the end or the message");
  leader.start();
  await leader.ready();
});

test("a spread tenant's feed is dropped, and so are the positions of a replaced one", async () => {
  const headers = bearer(await issue(admin, "ADD wide"));
  await issue(admin, "ADD next");
  await moveTo(1, "next");
  const port = portOf(all.node(0));
  const before = (await ask(port, "/set/a/1", { headers })).headers.get("balsa-index");
  expect(await admin.command("TENANT", "REPLACE", "wide", "next")).toBe("OK");
  await all.settled();
  await until(async () => await command(port, ["GET", "a"], headers) === null, "the replacement");
  expect((await ask(port, `/changes?since=${before}`, { headers })).status).toBe(410);
  const feed = new SseReader(port, "/changes", headers);
  await until(() => feed.lastId !== "", "the start of the feed");
  await command(port, ["SET", "b", "1"], headers);
  await firstEvents(feed, 1);
  expect(await admin.command("RAFT.SHARD", "SPREAD", "wide")).toBe("OK");
  expect(await firstEvents(feed, 2)).toMatchObject([
    { data: expect.stringContaining('"key":"b"') },
    { type: "dropped", id: "0", data: expect.stringContaining("spread") },
  ]);
  expect((await ask(port, "/changes", { headers })).status).toBe(409);
});

test("readers go on when the shard is removed, and earlier positions get 410", async () => {
  await succeeds(all.node(0), `shard remove ${await all.idOf(1)} --yes`);
  await checkAll();
  for (const { start, headers } of applications) {
    const feed = new SseReader(portOf(all.node(0)), `/changes?since=${start}`, headers);
    await until(() => feed.events.at(-1)?.type === "dropped", "the gap");
  }
});
