// Which connections a node closes when it loses its majority or its role, and which it keeps.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { allConnected } from "../conversation.ts";
import { balsa } from "../damage/support.ts";
import { cleanupAll, freePort, until } from "../harness.ts";
import { type Decoded, RespClient, textOf } from "../resp_client.ts";
import { type ClusterNode, TestCluster } from "./cluster.ts";

const LONG = 120_000;
const ISOLATED = "This node cannot reach a majority: connect to another node";
const STALE = "CLIENT CONSISTENCY stale";
const LINEARIZABLE = { "Balsa-Consistency": "linearizable" };

let cluster: TestCluster;
const httpPorts = new Map<ClusterNode, number>();

/** Adds a node with HTTP and a Sentinel port. Only isolation ends its requests. */
async function add(...args: string[]): Promise<ClusterNode> {
  const [http, sentinel] = [await freePort(), await freePort()];
  const ports = ["--http-port", `${http}`, "--sentinel-port", `${sentinel}`];
  const node = await cluster.add([...ports, "--request-timeout", "10m", ...args]);
  httpPorts.set(node, http);
  return node;
}

let voter: ClusterNode;
let replica: ClusterNode;

beforeAll(async () => {
  cluster = await TestCluster.start({ nodes: 2 });
  [voter, replica] = [await add(), await add("--replica")];
  await Promise.all([voter.ready(), replica.ready()]);
  await until(async () => (await voter.info())?.raft_voters === "3", "three voters");
  await allConnected(cluster.nodes.map(({ port }) => port));
}, LONG);
afterAll(cleanupAll);

async function connect({ port }: ClusterNode, ...lines: string[]): Promise<RespClient> {
  const client = await RespClient.open(port);
  for (const line of lines) await client.command(...line.split(" "));
  return client;
}

async function makeLeader(node: ClusterNode): Promise<void> {
  await until(async () => {
    if (await cluster.leader() === node) return true;
    await node.command("CLUSTER", "FAILOVER");
    return false;
  }, "the transfer");
}

test("a change of role closes the connections that were given the former one", async () => {
  const [other] = cluster.nodes;
  for (const [before, after] of [[other, voter], [voter, other]]) {
    await makeLeader(before);
    const asking = ["ROLE", "INFO", "INFO replication", "HELLO 2"];
    const informed = await Promise.all(asking.map((line) => connect(voter, line)));
    const blocked = await connect(voter, "ROLE");
    // The second request waits behind the first.
    const popped = blocked.pipeline([["BLPOP", "none", "0"], ["PING"]]).catch(() => "closed");
    await until(async () => (await voter.info("clients"))?.blocked_clients === "1", "BLPOP");
    const kept = [
      await connect(voter, "INFO clients"),
      await connect(voter, STALE, "ROLE"),
      await connect(replica, "ROLE"),
      // This node has no Sentinel port.
      await connect(other, "ROLE"),
    ];
    await makeLeader(after);
    await Promise.all(informed.map((client) => client.whenClosed()));
    expect(await popped).toBe("closed");
    for (const client of kept) {
      expect(await client.command("PING")).toBe("PONG");
      client.close();
    }
  }
}, LONG);

/** Opens connections of each kind. Returns a function that checks them without a majority. */
async function clientsOf(node: ClusterNode): Promise<() => Promise<void>> {
  const url = `http://127.0.0.1:${httpPorts.get(node)}`;
  const headers = { "Balsa-Consistency": "stale" };
  const lines = ["SUBSCRIBE news", "PSUBSCRIBE n*", "CLIENT TRACKING ON"];
  const listeners = await Promise.all(lines.map((line) => connect(node, line)));
  const blocked = ["BLPOP jobs 0", "XREAD BLOCK 0 STREAMS s $"].map(async (line) =>
    (await connect(node)).command(...line.split(" ")).catch(() => "closed")
  );
  await until(async () => (await node.info("clients"))?.blocked_clients === "2", "both to block");
  const streams = await Promise.all(["changes", "subscribe/a"].map((at) => fetch(`${url}/${at}`)));
  const staleStream = await fetch(`${url}/subscribe/local`, { headers });
  const [operator, monitor] = [await connect(node), await connect(node, "MONITOR")];
  const [stale, staleSubscriber] = [
    await connect(node, STALE),
    await connect(node, STALE, "SUBSCRIBE local"),
  ];
  const [writer, popper] = [await connect(node), await connect(node)];
  return async () => {
    blocked.push(popper.command("BRPOP", "jobs", "1").catch(() => "closed"));
    // The last request waits for the others, and never begins.
    await writer.send("INCR n\r\nINCR n\r\nCLIENT ID\r\n");
    for (const _ of [1, 2]) expect(textOf(await writer.read())).toMatch(/^(CLUSTERDOWN|UNKNOWN) /);
    await Promise.all([writer, ...listeners].map((client) => client.whenClosed()));
    expect(await Promise.all(blocked)).toEqual(["closed", "closed", "closed"]);
    const texts = await Promise.all(streams.map((each) => each.text()));
    for (const text of texts) expect(text).toEndWith(`end\ndata: ${ISOLATED}\n\n`);
    // A reader that has had no event resumes from this ID.
    expect(texts[0]).toMatch(/^: changes\nid: \d+\n\n/);

    const refused = ["SUBSCRIBE news", "PUBLISH news x", "BLPOP jobs 0", "GET key"];
    await Promise.all(refused.map(async (line) => {
      const client = await connect(node, "CLIENT CONSISTENCY linearizable");
      expect(textOf(await client.command(...line.split(" ")))).toStartWith("CLUSTERDOWN ");
      await client.whenClosed();
    }));
    for (const path of ["changes", "get/key"]) {
      const response = await fetch(`${url}/${path}`, { headers: LINEARIZABLE });
      expect(response.status).toBe(503);
      expect(response.headers.get("connection")).toBe("close");
    }
    // An EventSource would not reconnect after an error status.
    const accept = "text/event-stream";
    const source = await fetch(`${url}/changes`, { headers: { ...LINEARIZABLE, accept } });
    expect([source.status, source.headers.get("content-type"), await source.text()])
      .toEqual([200, accept, `event: end\ndata: CLUSTERDOWN ${ISOLATED}\n\n`]);

    expect(textOf(await stale.command("SET", "key", "other"))).toMatch(/^(CLUSTERDOWN|UNKNOWN) /);
    expect(await stale.command("GET", "key")).toBe("value");
    expect(await stale.command("PUBLISH", "local", "x")).toBeGreaterThanOrEqual(2);
    const read = await fetch(`${url}/get/key`, { headers });
    expect([await read.json(), read.headers.get("connection")])
      .toEqual([{ result: "value" }, null]);
    expect(await operator.command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")).toBeNull();
    expect((await balsa("status", "-p", node.port)).output).toMatch(/majority|leader/);
    expect([staleSubscriber.closed, monitor.closed]).toEqual([false, false]);
    for (const client of [operator, monitor, stale, staleSubscriber]) client.close();
    await staleStream.body!.cancel();
  };
}

test("without a majority, a former leader and a read replica disconnect clients", async () => {
  await makeLeader(voter);
  expect(await voter.command("SET", "key", "value")).toBe("OK");
  await cluster.converged();
  const checks = [await clientsOf(voter), await clientsOf(replica)];
  const others = cluster.nodes.slice(0, 2);
  for (const node of others) node.signal("SIGSTOP");
  await Promise.all(checks.map((check) => check()));
  for (const node of others) node.signal("SIGCONT");

  for (const node of [voter, replica]) {
    await until(() => node.output.includes("the majority is reachable again"), "the majority");
    await until(async () => await node.command("SET", "again", "1") === "OK", "a write");
    const subscriber = await connect(node);
    expect(await subscriber.command("SUBSCRIBE", "news")).toEqual(["subscribe", "news", 1]);
    subscriber.close();
  }
  // The clients that were blocked take nothing.
  expect(await voter.command("RPUSH", "jobs", "first")).toBe(1);
  await until(async () => await voter.command("LLEN", "jobs") === 1, "the job");
}, LONG);

test("a replica is listed for clients once it has data", async () => {
  // It gets nothing for some seconds, in which it looks for this feeder.
  const joining = await add("--replica", "--feed-from", `127.0.0.1:${await freePort()}`);
  const has = (reply: Decoded) => String(reply).split(",").includes(`${joining.port}`);
  const listings = async (node: ClusterNode) => {
    const [[, , , members]] = await node.command("CLUSTER", "SHARDS") as Decoded[][][];
    return [
      has(await node.command("CLUSTER", "SLOTS")),
      (members as Decoded[][]).some((member) => has(member) && member.includes("online")),
      has(await node.command("SENTINEL", "REPLICAS", "mymaster")),
    ];
  };
  const leader = await cluster.leader();
  const [follower] = await cluster.followers();
  await until(async () => {
    const isOnline = String(await leader.command("INFO", "replication"))
      .includes(`port=${joining.port},state=online`);
    const listed = [isOnline, ...await listings(leader), ...await listings(follower)];
    if (listed.includes(true)) expect((await joining.info())?.raft_last_index).not.toBe("0");
    return !listed.includes(false);
  }, "the replica in all lists");
}, LONG);
