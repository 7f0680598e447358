import { afterAll, afterEach, expect, test } from "bun:test";
import { join } from "node:path";
import { keySlot } from "../../../src/base/slots.ts";
import { ProxyNetwork } from "../../chaos/proxy_network.ts";
import { cleanupAll, DEFAULT_RUNTIME, freePort, scratchDirectory, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { TestShards } from "../shards/sharded.ts";
import { ClusterNode, orThrow, TestCluster } from "./cluster.ts";
import { ask, AT_MOST_ONCE, field, hold, untilField } from "./pops.ts";

let running: { kill(): Promise<void> } | undefined;
afterEach(() => running?.kill());
afterAll(cleanupAll);

/** Runs a command until the cluster has a leader that answers it. Only for what may be repeated. */
async function served(node: ClusterNode, ...argv: string[]): Promise<unknown> {
  let reply: unknown;
  await until(
    async () => !Object.hasOwn(Object(reply = await node.command(...argv)), "text"),
    argv[0],
  );
  return reply;
}

test("by default, jobs that are pushed while their workers' node is frozen are kept", async () => {
  const cluster = running = await TestCluster.start();
  const jobs = Array.from({ length: 5 }, (_, at) => `job${at}`);
  for (const role of ["leader", "follower"]) {
    const frozen = role === "leader" ? await cluster.leader() : (await cluster.followers())[0];
    const other = cluster.nodes.find((node) => node !== frozen)!;
    const popped = [];
    for (const _ of jobs) {
      const worker = await RespClient.open(frozen.port);
      popped.push(worker.command("BRPOP", role, "0"));
      await untilField(frozen.port, "blocked_clients", popped.length);
    }
    frozen.signal("SIGSTOP");
    await served(other, "SET", "barrier", "1");
    orThrow(await other.command("LPUSH", role, ...jobs));
    await until(async () => await other.command("LLEN", role) === jobs.length, "the jobs");
    // The workers wait on, in their order, and get each job once.
    frozen.signal("SIGCONT");
    expect(await Promise.all(popped)).toEqual(jobs.map((job) => [role, job]));
    expect(await other.command("LLEN", role)).toBe(0);
    await cluster.converged();
  }
});

test("a kill or a freeze repeats no job, and another node's clients get each command once", async () => {
  const cluster = running = await TestCluster.start();
  for (const role of ["leader", "follower"]) {
    for (const signal of ["SIGKILL", "SIGSTOP"] as const) {
      await cluster.converged();
      const [other, follower] = await cluster.followers();
      const node = role === "leader" ? await cluster.leader() : follower;
      const key = `${role} ${signal}`;
      let isCounting = true;
      const counter = await RespClient.open(other.port);
      const incr = ["INCR", `${key} count`];
      const counted = (async () => {
        for (let count = 0; isCounting;) {
          expect(await counter.pipeline([incr, incr])).toEqual([++count, ++count]);
        }
      })();
      orThrow(await node.command("RPUSH", key, ..."abcde"));
      await hold(node.port, ["RPOP", key]);
      const worker = await RespClient.open(node.port);
      const jobs = await worker.pipeline([["LPOP", key], ["BLPOP", key, "0"]]);
      expect(jobs).toEqual(["a", [key, "b"]]);
      // The fault comes before the releases, which are batched.
      await worker.command("PING");
      if (signal === "SIGKILL") await node.kill9();
      else node.signal(signal);
      await until(async () => await served(other, "LINDEX", key, "-1") === "e", "the held job");
      expect(await other.command("LRANGE", key, "0", "-1")).toEqual([..."cde"]);
      isCounting = false;
      await counted;
      if (signal === "SIGKILL") node.start();
      else {
        // The node closes the connection whose unsent reply has the job that was put back.
        node.signal("SIGCONT");
        const isSending = async () => /cmd=rpop /.test(`${await node.command("CLIENT", "LIST")}`);
        await until(async () => !await isSending(), "the closed connection");
      }
    }
  }
});

test.each(["disk", "memory"])(
  "at-least-once survives each fault with %s durability",
  async (level) => {
    const cluster = running = await TestCluster.start({
      args: ["--durability", level],
    });
    const faults: Record<string, (node: ClusterNode, other: ClusterNode) => Promise<unknown>> = {
      "a killed leader": (node) => node.kill9(),
      "a frozen follower": (node) => Promise.resolve(node.signal("SIGSTOP")),
      "a restart of all": async (node) => {
        orThrow(await node.command("RAFT.SNAPSHOT"));
        await cluster.kill();
        for (const each of cluster.nodes) each.start();
        await cluster.leader();
      },
      "a removed follower": async (node, other) => {
        orThrow(await other.command("RAFT.NODE", "REMOVE", (await node.info())!.raft_node_id));
      },
    };
    for (const [name, fault] of Object.entries(faults)) {
      await cluster.converged();
      const node = name.endsWith("leader")
        ? await cluster.leader()
        : (await cluster.followers())[0];
      const other = cluster.nodes.find((each) => each !== node)!;
      orThrow(await node.command("RPUSH", name, "a", "b", "c"));
      await hold(node.port, ["LPOP", name], ["LPOP", name]);
      await fault(node, other);
      await until(async () => await served(other, "LLEN", name) === 3, name);
      expect(await other.command("LRANGE", name, "0", "-1")).toEqual(["a", "b", "c"]);
      expect(await field(other.port, "held_elements")).toBe(0);
      if (name.includes("removed")) break;
      if (node.isRunning) node.signal("SIGCONT");
      else node.start();
    }
  },
);

test("a node that is cut off loses neither held elements nor its workers' jobs", async () => {
  const network = new ProxyNetwork();
  const numbers = [0, 1, 2];
  const places = numbers.map((n) => network.place(n));
  const options = [];
  for (const place of places) {
    const [port, peerPort] = [await freePort(), await freePort()];
    const data = join(scratchDirectory(), "data");
    options.push({
      port,
      peerPort,
      data,
      runtime: DEFAULT_RUNTIME,
      args: await place.args(peerPort),
    });
  }
  const peers = options.map(({ peerPort }, n) => places[n].address(peerPort)).join();
  const flags = ["--bootstrap-expect", "3", "--join", peers];
  const nodes = options.map((each) => new ClusterNode({ ...each, args: [...each.args, ...flags] }));
  const cluster = running = new TestCluster(nodes);
  for (const node of nodes) node.start();
  await until(async () => {
    return (await (await cluster.leader()).info("everything"))?.pop_delivery === "at-least-once";
  }, "the setting");
  for (const role of ["leader", "follower"]) {
    const node = role === "leader" ? await cluster.leader() : (await cluster.followers())[0];
    const other = nodes.find((each) => each !== node)!;
    orThrow(await node.command("RPUSH", role, "a", "b", "c"));
    await hold(node.port, ["LPOP", role], ["LPOP", role]);
    const worker = await RespClient.open(node.port);
    const popped = worker.command("BRPOP", `${role}'s jobs`, "0").catch(() => "closed");
    await untilField(node.port, "blocked_clients", 1);
    for (const n of numbers) {
      network.cut(nodes.indexOf(node), n);
      network.cut(n, nodes.indexOf(node));
    }
    await served(other, "SET", "barrier", "1");
    orThrow(await other.command("LPUSH", `${role}'s jobs`, "job"));
    await until(async () => await served(other, "LLEN", role) === 3, "the held elements");
    expect(await popped).toBe("closed");
    network.heal();
    await served(node, "SET", "barrier", "2");
    expect(await node.command("LRANGE", role, "0", "-1")).toEqual(["a", "b", "c"]);
    expect(await node.command("LRANGE", `${role}'s jobs`, "0", "-1")).toEqual(["job"]);
  }
  network.close();
});

test("a node whose --pop-delivery is not the leader's says so", async () => {
  const cluster = running = await TestCluster.start({ nodes: 1 });
  const added = await cluster.add(["--replica", ...AT_MOST_ONCE]);
  await added.ready();
  const info = await added.info("everything");
  expect(info).toMatchObject({ pop_delivery: "at-least-once" });
  expect(info!.no_effect_pop_delivery).toContain("the leader has at-least-once");
  orThrow(await added.command("CONFIG", "SET", "pop-delivery", "at-most-once"));
  expect(await added.info("everything")).not.toHaveProperty("no_effect_pop_delivery");
});

test("held elements move with their slot, and return from another shard's HTTP client", async () => {
  const shards = running = await TestShards.start(2);
  const key = shards.keyOn(0);
  const [queue, slot] = [`{${key}}q`, keySlot(key)];
  const [source, target] = [shards.node(0), shards.node(1)];
  orThrow(await source.command("RPUSH", queue, ..."abcd"));
  await hold(source.port, ["LPOP", queue]);
  await shards.move(0, 1, slot);
  await shards.settled();
  expect(await target.command("LRANGE", queue, "0", "-1")).toEqual([..."abcd"]);

  const httpPort = await freePort();
  await source.kill9();
  source.args = [...source.args, "--http-port", String(httpPort)];
  source.start();
  await source.ready();
  const url = `http://127.0.0.1:${httpPort}/lpop/${encodeURIComponent(queue)}`;
  expect(await (await fetch(url)).json()).toEqual({ result: "a" });
  await untilField(target.port, "held_elements", 0);
  // The response to HEAD has no body.
  await fetch(url, { method: "HEAD" });
  await untilField(target.port, "put_back_elements", 1);
  expect(await ask(target.port, "LRANGE", queue, "0", "-1")).toEqual([..."bcd"]);
});
