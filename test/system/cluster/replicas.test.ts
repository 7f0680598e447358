import { afterAll, beforeAll, expect, test } from "bun:test";
import { STATE_VERSION_NEWEST } from "../../../src/state_versions.ts";
import { type Decoded, RespError } from "../resp_client.ts";
import { cleanupAll, sleep, until } from "../harness.ts";
import { balsa } from "../damage/support.ts";
import { type ClusterNode, TestCluster } from "./cluster.ts";

const LONG = 300_000;

/** Three voters and two replicas. Each test leaves them running. */
let cluster: TestCluster;
let replicas: readonly ClusterNode[];

beforeAll(async () => {
  cluster = await TestCluster.start({ args: ["--request-timeout", "2s"] });
  await until(
    async () =>
      (await (await cluster.leader()).info())?.raft_state_version === `${STATE_VERSION_NEWEST}`,
    "a cluster that knows replicas",
  );
  replicas = [await cluster.add(["--replica"]), await cluster.add(["--replica"])];
  for (const replica of replicas) await replica.ready();
}, LONG);
afterAll(async () => {
  await cluster.stop();
  cleanupAll();
}, LONG);

async function expectReplicas(count: number): Promise<void> {
  const expected = { raft_voters: "3", raft_learners: "0", raft_replicas: String(count) };
  expect(await (await cluster.leader()).info()).toMatchObject(expected);
}

async function setKeys(value: string): Promise<void> {
  const client = await cluster.nodes[0].client();
  for (let i = 0; i < 100; i += 10) {
    await client.pipeline(Array.from({ length: 10 }, (_, j) => ["SET", `k${i + j}`, value]));
  }
}

test("replicas have all data, and neither vote nor count", async () => {
  const [replica, other] = replicas;
  expect(await replica.command("CLIENT", "CONSISTENCY")).toBe("stale");
  expect(await cluster.nodes[0].command("CLIENT", "CONSISTENCY")).toBe("linearizable");
  for (let i = 0; i < 50; i++) {
    expect(await replica.command("SET", `k${i}`, `${i}`)).toBe("OK");
    expect(await replica.command("GET", `k${i}`)).toBe(`${i}`);
  }
  await cluster.converged();
  const leader = await cluster.leader();
  expect(await leader.command("WAIT", "2", "0")).toBe(2);
  expect(await leader.command("WAIT", "4", "300")).toBe(2);
  await expectReplicas(2);

  // The log keeps it a replica, whatever the flags say.
  await replica.stop();
  replica.args = replica.args.filter((flag) => flag !== "--replica");
  replica.start();
  await replica.ready();
  expect(await replica.command("CLIENT", "CONSISTENCY")).toBe("stale");
  const id = (await replica.info())?.raft_node_id ?? "";
  const refusal = await cluster.nodes[0].command("RAFT.NODE", "PROMOTE", id);
  expect((refusal as RespError).text).toBe(`ERR node ${id} is a replica: it never votes`);
  await expectReplicas(2);

  // Without a majority of the voters nothing is written, however many replicas there are.
  const [, second, third] = cluster.nodes;
  await Promise.all([second.kill9(), third.kill9()]);
  expect(await replica.command("SET", "k0", "lost")).toBeInstanceOf(RespError);
  expect(await replica.command("GET", "k0")).toBe("0");
  expect(await replica.command("CLIENT", "CONSISTENCY", "linearizable")).toBe("OK");
  expect(await replica.command("GET", "k0")).toBeInstanceOf(RespError);
  second.start();
  third.start();
  await cluster.leader();
  await Promise.all([replica.kill9(), other.kill9()]);
  const write = () => cluster.nodes[0].command("SET", "k0", "kept");
  await until(async () => await write() === "OK", "a write without replicas");
  for (const each of replicas) each.start();
  for (const each of replicas) await each.ready();
}, LONG);

test("a read that limits the age of its data fails when the leader is out of reach", async () => {
  const [replica] = replicas;
  const set = (...level: string[]) => replica.command("CLIENT", "CONSISTENCY", ...level);
  for (const wrong of ["500", "-1ms", "0ms", "25h", "ms"]) {
    expect(await set("stale", wrong)).toBeInstanceOf(RespError);
  }
  expect(await set("lease", "500ms")).toBeInstanceOf(RespError);
  expect(await set("STALE", "0.5s")).toBe("OK");
  expect(await replica.command("CLIENT", "CONSISTENCY")).toBe("stale 500ms");
  for (let i = 0; i < 6; i++) {
    await cluster.nodes[i % 3].command("SET", "k", `${i}`);
    // A little more than the data may be old: timers are not exact.
    await sleep(550);
    // On a slow machine the data may be too old for a moment: then the read is refused.
    let found: Decoded = null;
    await until(async () => {
      found = await replica.command("GET", "k");
      return !(found instanceof RespError);
    }, "a read");
    expect(found as Decoded).toBe(`${i}`);
  }
  const voters = cluster.nodes.slice(0, 3);
  for (const voter of voters) voter.signal("SIGSTOP");
  await sleep(550);
  const refusal = await replica.command("GET", "k");
  expect((refusal as RespError).text).toMatch(/^STALE The data of this node may be \d+ ms old/);
  expect(await set("stale", "1h")).toBe("OK");
  expect(await replica.command("GET", "k")).toBe("5");
  for (const voter of voters) voter.signal("SIGCONT");
  await set("stale", "500ms");
  await until(async () => await replica.command("GET", "k") === "5", "a read after the pause");
}, LONG);

test("a replica is fed by another one, and by the leader when that is lost", async () => {
  const [first, second] = replicas;
  const fed = [
    await cluster.add(["--replica", "--feed-from", first.address]),
    await cluster.add(["--replica", "--feed-from", `127.0.0.1:${second.port}`]),
  ];
  for (const node of fed) {
    await node.ready();
    await until(() => node.output.includes("fed by another node"), "a feeder");
  }
  await setKeys("x".repeat(1000));
  await cluster.converged();
  await first.kill9();
  await until(() => fed[0].output.includes("fed by the leader"), "the leader's entries");
  expect(await fed[0].command("SET", "k0", "later")).toBe("OK");
  expect(await fed[0].command("GET", "k0")).toBe("later");
  first.start();
  await first.ready();
  await cluster.converged();
}, LONG);

test(
  "a replica gets its snapshot from the one that feeds it, and the leader sends none",
  async () => {
    const [first] = replicas;
    const write = async (value: string) => {
      await setKeys(value);
      await cluster.converged();
      // Without the log from its beginning, a node needs a snapshot.
      for (const node of cluster.nodes) if (node.isRunning) await node.command("RAFT.SNAPSHOT");
    };
    const sent = () =>
      cluster.nodes.slice(0, 3).map(({ output }) => output.split("snapshot sent").length);
    await write("x".repeat(1000));
    const before = sent();
    const fed = await cluster.add(["--replica", "--feed-from", first.address]);
    await fed.ready();
    await until(() => fed.output.includes("snapshot installed"), "the snapshot");
    await cluster.converged();
    expect(first.output).toContain("snapshot sent");
    expect(sent()).toEqual(before);
    const id = (await fed.info())?.raft_node_id;
    const { port } = await cluster.leader();
    const row = new RegExp(`^ *${id} .* replica +up +fed +\\d+ +0 `, "m");
    await until(async () => row.test((await balsa("status", "-p", port)).output), "its row");

    // It was away for long, and its feeder is lost: the leader serves it.
    await fed.kill9();
    await write("y".repeat(1000));
    await first.kill9();
    fed.start();
    await fed.ready();
    const isThere = async () => await fed.command("GET", "k99") === "y".repeat(1000);
    await until(isThere, "the leader's data");
    first.start();
    await first.ready();
  },
  LONG,
);

test("status, CLUSTER NODES, SENTINEL and INFO show a replica, and remove ends it", async () => {
  const [replica] = replicas;
  const [{ port }] = cluster.nodes;
  const id = (await replica.info())?.raft_node_id ?? "";
  const { output } = await balsa("status", "-p", port);
  expect(output).toMatch(new RegExp(`${id} +${replica.address} +replica +up`));
  await until(async () => {
    const nodes = String(await cluster.nodes[0].command("CLUSTER", "NODES"));
    return nodes.includes(`:${replica.port}@${replica.peerPort} slave,nofailover `);
  }, "the replica in CLUSTER NODES");
  const found = await cluster.nodes[0].command("SENTINEL", "REPLICAS", "any") as string[][];
  const described = found.find((each) => each.includes(`${replica.port}`))!;
  expect(described[described.indexOf("slave-priority") + 1]).toBe("0");
  expect(await replica.info("replication")).toMatchObject({ role: "slave", slave_priority: "0" });
  const leaderInfo = await (await cluster.leader()).info("replication");
  // Read replicas are listed, but not counted: WAIT does not wait for them.
  expect(leaderInfo?.connected_slaves).toBe("2");
  expect(leaderInfo?.[`slave${cluster.nodes.length - 2}`]).toContain("state=online");

  expect((await balsa("remove", replica.address, "-p", port)).code).toBe(0);
  await expectReplicas(cluster.nodes.length - 4);
}, LONG);

test("a preferred leader leads again when it is back, without an election", async () => {
  const trio = await TestCluster.start();
  const [preferred, second] = trio.nodes;
  await preferred.stop();
  preferred.args = [...preferred.args, "--prefer-leader"];
  await trio.leader();
  preferred.start();
  await until(async () => await trio.findLeader() === preferred, "the preferred leader");
  expect(await second.command("SET", "k", "v")).toBe("OK");
  await trio.stop();
}, LONG);
