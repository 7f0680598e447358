import { expect, spyOn, test } from "bun:test";
import { existsSync } from "node:fs";
import { Redis as Upstash } from "@upstash/redis";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { CLUSTER_PORTS, reserveBlock } from "../../../cli/library/cluster.ts";
import { type BalsaAddress, startBalsa, startCluster } from "../../../cli/library/index.ts";
import { SCRIPT_TURNS } from "../../machine.ts";
import { runToEnd } from "../../system/harness.ts";

const rest = ({ httpUrl, token }: BalsaAddress) => new Upstash({ url: httpUrl, token });

test("startBalsa takes the server's settings, and warns of others", async () => {
  using warn = spyOn(console, "warn").mockImplementation(() => {});
  await using balsa = await startBalsa({
    durability: "memory",
    maxmemoryPolicy: "allkeys-lru",
    requirepass: "secret",
    user: ["app on >x ~* +get"],
    console: false,
    maxMemory: "1gb",
  });
  expect(warn.mock.calls).toEqual([[expect.stringContaining("did you mean maxmemory?")]]);
  const client = new Redis(balsa.url);
  expect(await client.config("GET", "durability")).toContain("memory");
  expect(await client.config("GET", "maxmemory-policy")).toContain("allkeys-lru");
  expect(await client.acl("USERS")).toContain("app");
  client.disconnect();
  await expect(startBalsa({ cacheMb: "much" })).rejects.toThrow('cacheMb: "much"');
});

test("a paused node answers when it resumes, and can be closed", async () => {
  await using balsa = await startBalsa();
  await balsa.pause();
  const reply = rest(balsa).ping();
  expect(await Promise.race([reply, Bun.sleep(200)])).toBeUndefined();
  await balsa.resume();
  expect(await reply).toBe("PONG");
  await balsa.pause();
});

test("startBalsa runs a node in this process for each client", async () => {
  const signals = process.listenerCount("SIGTERM");
  const lines: string[] = [];
  await using balsa = await startBalsa({ password: "a b", log: (line) => lines.push(line) });
  const ioredis = new Redis(balsa.url);
  expect(await ioredis.set("key", "value")).toBe("OK");
  ioredis.disconnect();
  const redis = createClient({ url: balsa.url });
  await redis.connect();
  expect(await redis.get("key")).toBe("value");
  await redis.quit();
  const upstash = new Upstash({ url: balsa.httpUrl, token: balsa.token });
  expect(await upstash.get("key")).toBe("value");
  expect(lines.join("\n")).toContain("role changed role=leader");
  expect(process.listenerCount("SIGTERM")).toBe(signals);
});

test("startBalsa keeps data where it is asked to, and nodes do not see each other's", async () => {
  const data = `${process.env.TMPDIR ?? "/tmp"}/balsa-library-${process.pid}`;
  const [one, two] = await Promise.all([startBalsa({ data }), startBalsa()]);
  const client = new Redis(one.url);
  await client.set("key", "value");
  client.disconnect();
  const other = new Redis(two.url);
  expect(await other.get("key")).toBeNull();
  other.disconnect();
  await expect(startBalsa({ data })).rejects.toThrow("is in use by another Balsa process");
  await Promise.all([one.close(), two.close()]);
  const again = await startBalsa({ data });
  const reader = new Redis(again.url);
  expect(await reader.get("key")).toBe("value");
  reader.disconnect();
  await again.close();
  expect(existsSync(data)).toBe(true);
  await Bun.$`rm -r ${data}`;
});

test("startBalsa takes 0 for a free port, and says which port is taken", async () => {
  await using balsa = await startBalsa({ port: 0, httpPort: 0 });
  const headers = { Authorization: `Bearer ${balsa.token}` };
  const response = await fetch(`${balsa.httpUrl}/set/key/value`, { headers });
  expect(await response.json()).toEqual({ result: "OK" });
  for (const taken of [{ port: balsa.port }, { httpPort: balsa.port }]) {
    await expect(startBalsa(taken)).rejects.toThrow(
      `Cannot listen on 127.0.0.1:${balsa.port}: the address is in use by another program`,
    );
  }
});

test("startCluster refuses numbers of nodes that make no cluster", async () => {
  for (const nodes of [0, -1, 2.5, 10, NaN]) {
    await expect(startCluster({ nodes })).rejects.toThrow(
      `nodes: ${nodes} is not a whole number from 1 to 9`,
    );
  }
});

test("no other cluster or connection takes the ports of a stopped node", async () => {
  await using cluster = await startCluster({ nodes: 1 });
  const { port } = cluster.nodes[0];
  // From here on, systems assign ports to outgoing connections and to listeners on port 0.
  expect(port).toBeLessThan(32_768);
  await cluster.kill(0);
  const range = { first: port - port % CLUSTER_PORTS.size, size: CLUSTER_PORTS.size, blocks: 1 };
  await expect(reserveBlock(range)).rejects.toThrow("Cannot find free ports");
  await cluster.restart(0);
});

test("startCluster serves through the loss of its leader", async () => {
  await using cluster = await startCluster({ maxmemory: "1gb" });
  const leader = await cluster.leader();
  const other = new Redis(cluster.nodes[(leader + 1) % 3].url);
  expect(await other.incr("counter")).toBe(1);
  await cluster.kill(leader);
  expect(await other.incr("counter")).toBe(2);
  expect(await cluster.leader()).not.toBe(leader);
  await cluster.restart(leader);
  const back = new Redis(cluster.nodes[leader].url);
  expect(await back.get("counter")).toBe("2");
  expect(await back.config("GET", "maxmemory")).toEqual(["maxmemory", `${2 ** 30}`]);
  back.disconnect();
  other.disconnect();

  const frozen = await cluster.leader();
  await cluster.pause(frozen);
  expect(await cluster.leader()).not.toBe(frozen);
  await cluster.resume(frozen);
  expect(await rest(cluster.nodes[frozen]).get("counter")).toBe(2);

  for (const node of [0, 1, 2]) await cluster.kill(node);
  for (const node of [0, 1]) await cluster.restart(node);
  expect(await rest(cluster.nodes[1]).get("counter")).toBe(2);
  await expect(cluster.pause(2)).rejects.toThrow("not running");
  await cluster.pause(0);
  await expect(cluster.kill(3)).rejects.toThrow("There is no node 3");
  await cluster.close();
  await expect(cluster.restart(0)).rejects.toThrow("The cluster is closed");
});

for (const { script, isMissing, title } of SCRIPT_TURNS) {
  test.skipIf(isMissing)(`a paused process resumes, and can be killed, on ${title}`, async () => {
    expect(await runToEnd([...script, "test/cli/library/pause_run.ts"]))
      .toMatchObject({ code: 0, output: expect.stringContaining("leader 0") });
  });
}
