import { afterEach, expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { SYSTEM_DISK } from "../../../src/storage/disk.ts";
import { MEMBERSHIP } from "../../../src/storage/repair_records.ts";
import { spreadTurns } from "../../machine.ts";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, sleep, until } from "../harness.ts";
import { balsa, edit, makeStale, problemsAt, repairsOf, whole } from "./support.ts";
import { sample } from "../../sample.ts";

afterEach(cleanupAll);

async function start(options: Parameters<typeof TestCluster.start>[0] = {}) {
  const cluster = await TestCluster.start(options);
  for (
    const line of ["SET counter 1000", "FT.CREATE i SCHEMA t TAG", "HSET h t a", "JSON.SET j $ [1]"]
  ) {
    await cluster.nodes[0].command(...line.split(" "));
  }
  await whole(cluster);
  return { cluster, leader: await cluster.leader(), followers: await cluster.followers() };
}

const DAMAGE = {
  state: ({ data }: ClusterNode) =>
    edit(data, "state.db", "UPDATE keys SET value = '9000' WHERE key = 'counter'"),
  log: ({ data }: ClusterNode) =>
    edit(data, "log.db", "UPDATE meta SET key = 'hard_statf' WHERE key = 'hard_state'"),
};
const idOf = async (node: ClusterNode) => (await node.info())?.raft_node_id;

async function repaired(cluster: TestCluster, node: ClusterNode, count = 1): Promise<void> {
  await until(() => repairsOf(node) >= count || !node.isRunning, "a repair");
  await whole(cluster);
  expect(cluster.nodes.map(repairsOf)).toEqual(
    cluster.nodes.map((each) => each === node ? count : 0),
  );
}

for (const { runtime, isMissing, title } of spreadTurns(import.meta.file)) {
  test.skipIf(isMissing)(`a leader that reads a damaged row repairs itself, ${title}`, async () => {
    const { cluster, leader, followers } = await start({ runtimes: [runtime, runtime, runtime] });
    const id = await idOf(leader);
    await leader.command("DEBUG", "RELOAD");
    DAMAGE.state(leader);
    await expect(leader.command("GET", "counter")).rejects.toThrow();
    await repaired(cluster, leader);
    expect([await idOf(leader), await leader.command("GET", "counter")]).toEqual([id, "1000"]);
    expect(existsSync(join(leader.data, "damaged/state.db"))).toBe(true);
    expect(await problemsAt(leader)).not.toContain("repeated_damage");

    await leader.command("DEBUG", "RELOAD");
    DAMAGE.state(leader);
    expect(await followers[0].command("EVAL", "return redis.pcall('INCR', 'counter')", "0")).toBe(
      1001,
    );
    await repaired(cluster, leader, 2);
    expect(await leader.command("GET", "counter")).toBe("1001");
    await until(
      async () => (await problemsAt(followers[0])).includes("repeated_damage"),
      "a warning",
    );
    expect(await balsa("verify", "-p", leader.port)).toMatchObject({ code: 0 });
  });
}

test("a damaged state is repaired from the only other node that runs", async () => {
  const { leader, followers: [down, node] } = await start();
  await down.stop();
  await leader.command("DEBUG", "RELOAD");
  await node.command("DEBUG", "RELOAD");
  DAMAGE.state(node);
  await expect(node.command("GET", "counter")).rejects.toThrow();
  await until(() => repairsOf(node) === 1, "a repair");
  expect(await leader.command("INCR", "counter")).toBe(1001);
});

test("verify outvotes a leader that has lost a write", async () => {
  const { cluster, leader } = await start();
  // The repaired node would ask for a verification, whose result replaces that of this one.
  await leader.command("CONFIG", "SET", "verify-interval", "0");
  await leader.command("DEBUG", "RELOAD");
  await makeStale(leader.data, "counter", "999");
  const id = await idOf(leader);
  const { code, output } = await balsa("verify", "-p", leader.port);
  expect([code, output]).toEqual([1, expect.stringContaining(`node ${id}: differs`)]);
  await repaired(cluster, leader);
  expect(await leader.command("GET", "counter")).toBe("1000");
  expect((await balsa("status", "-p", leader.port)).output).toContain("last verification: failed");
  expect(await balsa("verify", "-p", leader.port)).toMatchObject({ code: 0 });
});

test("the leader verifies by itself, and healthy nodes agree while clients write", async () => {
  const { cluster, leader, followers: [node] } = await start();
  let isWriting = true;
  const writer = (async () => {
    for (let n = 0; isWriting; n++) {
      await leader.command("HSET", `h${n % 50}`, `f${n}`, "v".repeat(300));
    }
  })();
  expect(await balsa("verify", "-p", node.port)).toMatchObject({ code: 0 });
  isWriting = false;
  await writer;
  await node.command("DEBUG", "RELOAD");
  DAMAGE.state(node);
  await leader.command("CONFIG", "SET", "verify-interval", "1");
  await repaired(cluster, node);
});

test("without a majority nobody is outvoted, until the third voter is back", async () => {
  const { cluster, leader, followers: [down, other] } = await start();
  await down.stop();
  await leader.command("DEBUG", "RELOAD");
  await makeStale(leader.data, "counter", "999");
  const { code, output } = await balsa("verify", "-p", other.port);
  expect([code, output.match(/undecided/g)?.length]).toEqual([1, 2]);
  expect(await other.command("INCR", "counter")).toBe(1001);
  await until(async () => (await problemsAt(other)).includes("digest_mismatch"), "a problem");
  expect(cluster.nodes.map(repairsOf)).toEqual([0, 0, 0]);
  down.start();
  await repaired(cluster, leader);
  expect(await leader.command("GET", "counter")).toBe("1001");
});

test("a node with a damaged log waits for a majority, and then joins with a new id", async () => {
  const { cluster, followers: [down, node] } = await start();
  const id = await idOf(node);
  await Promise.all([down.stop(), node.stop()]);
  DAMAGE.log(node);
  const files = () => ["log.db", "state.db"].map((name) => readFileSync(join(node.data, name)));
  const before = files();
  node.args = [];
  node.start();
  await until(() => /log\.db.*The repair waits/.test(node.output), "a notice");
  expect(await node.stop()).toBe(0);
  expect(files()).toEqual(before);
  node.start();
  down.start();
  await repaired(cluster, node);
  expect(await idOf(node)).not.toBe(id);
  expect(await node.command("GET", "counter")).toBe("1000");
});

test("a node with a damaged log needs only a follower's address", async () => {
  const { cluster, followers: [node, other] } = await start();
  await node.stop();
  DAMAGE.log(node);
  const known = MEMBERSHIP.read(SYSTEM_DISK, node.data)!;
  MEMBERSHIP.write(SYSTEM_DISK, node.data, { ...known, others: [other.address] });
  node.args = [];
  node.start();
  await repaired(cluster, node);
});

/** Leaves a node without the address of any other member, as if they had all moved. */
function forgetAddresses({ data, address }: ClusterNode): void {
  const known = MEMBERSHIP.read(SYSTEM_DISK, data)!;
  MEMBERSHIP.write(SYSTEM_DISK, data, { ...known, others: [address] });
}

test("a repair finds members that have all moved, because they dial the node", async () => {
  const { cluster, followers: [node] } = await start();
  await node.stop();
  DAMAGE.log(node);
  forgetAddresses(node);
  node.args = [];
  node.start();
  await repaired(cluster, node);

  await node.command("DEBUG", "RELOAD");
  DAMAGE.state(node);
  forgetAddresses(node);
  await expect(node.command("GET", "counter")).rejects.toThrow();
  await repaired(cluster, node, 2);
  expect(await node.command("GET", "counter")).toBe("1000");
});

test("a replica repairs what a stale read meets, and never answers from an empty state", async () => {
  const { cluster } = await start();
  const replica = await cluster.add(["--replica"]);
  const firstValue = async () => {
    for (;; await sleep(1)) {
      const reply = await replica.command("GET", "counter").catch(() => undefined);
      if (reply === null || typeof reply === "string" || !replica.isRunning) return reply;
    }
  };
  expect(await firstValue()).toBe("1000");
  for (const [before, damage] of [DAMAGE.state, DAMAGE.log].entries()) {
    await replica.stop();
    damage(replica);
    replica.start();
    expect([await firstValue(), repairsOf(replica)]).toEqual(["1000", before + 1]);
  }
});

test.each(sample(["state", "log"] as const, 2))(
  "the repair of the %s survives crashes",
  async (part) => {
    const { cluster, followers: [node, other] } = await start();
    for (const point of ["repair_decided", "repair_set_aside"]) {
      await node.stop();
      DAMAGE[part](node);
      const value = await other.command("INCR", "counter");
      node.start({ BALSA_TEST_CRASH: point });
      await until(() => !node.isRunning, point);
      node.start();
      await whole(cluster);
      expect(await node.command("GET", "counter")).toBe(`${value}`);
    }
  },
);
