// What clients assume of several nodes: counts that add up, and no silent loss of messages.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { allConnected } from "../conversation.ts";
import { problemsAt } from "../damage/support.ts";
import { freePort, sleep, until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { issue, login } from "../tenants/logins.ts";
import { type ClusterNode, TestCluster } from "./cluster.ts";

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await TestCluster.start({ args: ["--always-master"] });
  await allConnected(cluster.nodes.map(({ port }) => port));
});
afterAll(() => cluster.kill());

async function connect({ port }: ClusterNode, ...lines: string[]): Promise<RespClient> {
  const client = await RespClient.open(port);
  for (const line of lines) await client.command(...line.split(" "));
  return client;
}

test("a plain client gets all subscribers from any node, and a cluster client's sum is right", async () => {
  const [leader, ...followers] = await cluster.leaderFirst();
  const subscribers = await Promise.all(followers.map((node) => connect(node, "SUBSCRIBE sum")));
  const counts = (...lines: string[]) =>
    Promise.all([leader, ...followers].map(async (node) => {
      const client = await connect(node, ...lines);
      const reply = await client.command("PUBSUB", "NUMSUB", "sum");
      client.close();
      return (reply as number[])[1];
    }));
  expect(await counts()).toEqual([2, 2, 2]);
  // The leader counts for cluster clients, so only an answer without an election is compared.
  const termOf = async () => (await leader.info())!.raft_term;
  let perNode: number[] = [];
  await until(async () => {
    const term = await termOf();
    await cluster.lead(leader);
    perNode = await counts("READONLY");
    return await termOf() === term;
  }, "a whole term");
  expect(perNode).toEqual([2, 0, 0]);
  for (const subscriber of subscribers) subscriber.close();
});

test("CLUSTER LINKS has both directions for each other member", async () => {
  const links = await cluster.nodes[0].command("CLUSTER", "LINKS") as string[][];
  expect(links.map(([, direction]) => direction)).toEqual(["to", "from", "to", "from"]);
  expect(links.map((link) => link[3])).toContain(
    `${await cluster.nodes[1].command("CLUSTER", "MYID")}`,
  );
});

test("CLIENT LIST and KILL reach the clients of all nodes, for a tenant only its own", async () => {
  const [here, there] = cluster.nodes;
  const password = await issue(await here.client(), "ADD shop");
  const [worker, own] = [
    await connect(there, "CLIENT SETNAME worker"),
    await login(there.port, password),
  ];
  await own.command("CLIENT", "SETNAME", "shop-worker");
  const all = String(await here.command("CLIENT", "LIST"));
  expect(all.match(/name=\S+/g)).toEqual(["name=worker", "name=shop-worker"]);
  const id = /id=(\d+).*name=worker/.exec(all)![1];
  expect(await here.command("CLIENT", "LIST", "ID", id)).toMatch(
    /^[^\n]*name=worker .* node=\d+\n$/,
  );
  const tenant = await login(here.port, password);
  expect(String(await tenant.command("CLIENT", "LIST")).match(/name=\S+/g))
    .toEqual(["name=shop-worker"]);
  const popped = worker.command("BLPOP", "none", "0");
  await until(async () => (await there.info("clients"))?.blocked_clients === "1", "BLPOP");
  const requests = [["CLIENT", "UNBLOCK", id], ["CLIENT", "KILL", "ID", id]];
  expect(await tenant.pipeline(requests)).toEqual([0, 0]);
  expect([await here.command("CLIENT", "UNBLOCK", id), await popped]).toEqual([1, null]);
  expect(await tenant.command("CLIENT", "KILL", "USER", "default")).toBe(1);
  await own.whenClosed();
  expect(await here.command("CLIENT", "KILL", "ID", id)).toBe(1);
  await worker.whenClosed();
  tenant.close();
});

test("CLIENT PAUSE and KILL USER reach all nodes, or say that they do not", async () => {
  const [here, there, third] = await cluster.leaderFirst();
  await here.command("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all");
  await cluster.converged();
  const clients = await Promise.all(cluster.nodes.map((node) => connect(node, "AUTH app pw")));
  expect(await there.command("CLIENT", "PAUSE", "60000", "WRITE")).toBe("OK");
  const writes = Promise.all(clients.map((client) => client.command("INCR", "paused")));
  await sleep(200);
  expect(await here.command("GET", "paused")).toBe(null);
  expect(await third.command("CLIENT", "UNPAUSE")).toBe("OK");
  expect((await writes).sort()).toEqual([1, 2, 3]);
  expect(await there.command("CLIENT", "KILL", "USER", "app")).toBe(3);
  await Promise.all(clients.map((client) => client.whenClosed()));

  third.signal("SIGSTOP");
  const lines = ["CLIENT KILL USER app", "CLIENT UNPAUSE", "OBJECT IDLETIME paused"];
  const script = [
    "EVAL",
    "return ARGV[1] or redis.call('OBJECT', 'IDLETIME', KEYS[1])",
    "1",
    "paused",
  ];
  const requests = [...lines.map((line) => line.split(" ")), script, [...script, "unasked"]];
  const replies = await Promise.all(requests.map(async (argv) => {
    const client = await connect(here);
    return textOf(await client.command(...argv).finally(() => client.close()));
  }));
  third.signal("SIGCONT");
  expect(replies).toEqual([
    expect.stringMatching(/^UNKNOWN Node \d+ does not answer/),
    expect.stringMatching(/^UNKNOWN Node \d+ does not answer/),
    expect.stringMatching(/^ERR .* node \d+ does not answer/),
    expect.stringMatching(/^ERR OBJECT IDLETIME is unknown/),
    "unasked",
  ]);
  await cluster.converged();
});

test("a key that is read at one node is in use at all", async () => {
  const [leader, reader, other] = await cluster.leaderFirst();
  const client = await connect(other, "MSET read 1 idle 1");
  const script = "return redis.call('OBJECT', 'IDLETIME', KEYS[1])";
  const idleTimesOf = async (key: string) => {
    const ways = [["OBJECT", "IDLETIME", key], ["EVAL", script, "1", key], [
      "EVAL_RO",
      script,
      "1",
      key,
    ]];
    const replies = await client.pipeline([...ways, ["MULTI"], ...ways, ["EXEC"]]);
    const debugged = String(await client.command("DEBUG", "OBJECT", key)).split("idle:")[1];
    return [...replies.slice(0, 3), ...replies.at(-1) as number[], debugged]
      .map((each) => Number(each) >= 2);
  };
  await sleep(4100);
  expect(await idleTimesOf("read")).toEqual(Array(7).fill(true));
  await reader.command("GET", "read");
  expect(await idleTimesOf("read")).toEqual(Array(7).fill(false));
  expect(await idleTimesOf("idle")).toEqual(Array(7).fill(true));
  expect(textOf(await client.command("EVAL_RO", script.replace("KEYS", "ARGV"), "0", "idle")))
    .toMatch(/^ERR The key's use at the other nodes is unknown/);

  for (const node of cluster.nodes) await node.command("CONFIG", "SET", "lfu-log-factor", "0");
  await leader.command("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu");
  await cluster.converged();
  for (let left = 50; left > 0; left--) await reader.command("GET", "read");
  expect(await client.command("OBJECT", "FREQ", "read")).toBeGreaterThan(50);
  await leader.command("CONFIG", "SET", "maxmemory-policy", "noeviction");
  client.close();
});

test("a stalled node leaves connected_slaves, and its subscribers learn of lost messages", async () => {
  const [leader, stalled, third] = await cluster.leaderFirst();
  // After an election, the third node may lead.
  const listed = async (count: string) => {
    const infos = await Promise.all([leader, third].map((node) => node.info("replication")));
    return infos.some((info) => info?.connected_slaves === count);
  };
  await until(() => cluster.lead(leader).then(() => listed("2")), "two replicas");
  const exact = await connect(stalled, "SUBSCRIBE news");
  const byPattern = await connect(stalled, "PSUBSCRIBE n*");
  const other = await connect(stalled, "SUBSCRIBE other");
  stalled.signal("SIGSTOP");
  await until(() => listed("1"), "one replica");
  await leader.command("SET", "lock", "1");
  expect(await leader.command("WAIT", "1", "0")).toBe(1);
  // The publisher waits until the node counts as gone.
  const publisher = await connect(leader);
  const replies = await publisher.pipeline(Array(8).fill(["PUBLISH", "news", "x".repeat(2 ** 20)]));
  expect([replies[0], replies[7]]).toEqual([expect.any(Number), 0]);
  stalled.signal("SIGCONT");
  await Promise.all([exact.whenClosed(), byPattern.whenClosed()]);
  expect((await stalled.info("stats"))?.pubsub_missed_message_disconnections).toBe("2");
  expect(await other.command("PING")).toEqual(["pong", ""]);
  for (const client of [publisher, other]) client.close();
});

const ROLES = [["node", []], ["read replica", ["--replica"]]] as const;

test.each(ROLES)("a removed %s sends its waiting clients elsewhere", async (_, args) => {
  const httpPort = await freePort();
  const gone = await cluster.add(["--http-port", `${httpPort}`, ...args]);
  await gone.ready();
  await until(async () => (await gone.info())?.raft_learners === "0", "its promotion");
  await cluster.converged();
  const [leader] = cluster.nodes;
  const lines = ["SUBSCRIBE news", "MONITOR", "CLIENT TRACKING ON"];
  const listeners = await Promise.all(lines.map((line) => connect(gone, line)));
  const blocked = await connect(gone);
  const popped = blocked.command("BLPOP", "jobs", "0").catch(() => "closed");
  await until(async () => (await gone.info("clients"))?.blocked_clients === "1", "BLPOP");
  const url = `http://127.0.0.1:${httpPort}/changes`;
  const feed = await fetch(url);
  expect(await leader.command("RAFT.NODE", "REMOVE", (await gone.info())!.raft_node_id)).toBe("OK");
  await Promise.all(listeners.map((client) => client.whenClosed()));
  expect(await popped).toBe("closed");
  expect(await feed.text()).toContain("event: end\ndata: This node was removed");
  expect((await fetch(url)).status).toBe(503);
  for (const line of ["SUBSCRIBE news", "PUBLISH news x", "XREAD BLOCK 0 STREAMS s $"]) {
    expect(textOf(await gone.command(...line.split(" ")))).toMatch(/^CLUSTERDOWN .* removed/);
  }
  await until(async () => (await problemsAt(gone)).includes("not_a_member"), "the problem", 30_000);
  await gone.kill9();
});
