import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { countSlots } from "../../../src/base/slots.ts";
import type { ShardsStatus } from "../../../src/commands/shards_view.ts";
import { freeBase } from "../../cli/dev/run_dev.ts";
import { startBalsa } from "../../cli/run_balsa.ts";
import { call } from "../backups/backed_up.ts";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, freePort, scratchDirectory, until } from "../harness.ts";
import { commandIn, remedyOf, runAt } from "../remedies.ts";
import { balsa, fails, fill, keyCounts, succeeds } from "./command_line.ts";
import { TestShards } from "./sharded.ts";

async function slotCounts(node: { port: number }, flags = ""): Promise<number[]> {
  const { shards }: ShardsStatus = JSON.parse(await succeeds(node, `status --json${flags}`));
  return shards.map(({ slots }) => countSlots(slots));
}

describe("a cluster grows and shrinks", () => {
  let all: TestShards;
  let a: ClusterNode, b: ClusterNode, c: ClusterNode;
  beforeAll(async () => {
    [a, b, c] = (all = await TestShards.separate(3)).nodes;
    await fill(a, 3000);
  });
  afterAll(cleanupAll);

  test("bad input changes nothing", async () => {
    for (
      const line of ["add", "add nowhere", "list --dry-run", `add ${b.address} --replace abcd`]
    ) {
      expect((await balsa(a, `shard ${line}`)).code).toBe(2);
    }
    expect(await fails(b, `shard add ${a.address}`)).toContain("not empty");
    expect(await fails(a, `shard remove ${a.address}`)).toContain("only shard");
    expect(await fails(a, "shard remove 1")).toContain("names no shard");
  });

  test("add takes a client or a peer port, and can be repeated", async () => {
    expect(await succeeds(a, `shard add 127.0.0.1:${b.port}`)).toContain("was added");
    expect(await succeeds(b, `shard add ${c.address}`)).toContain("was added");
    expect(await succeeds(a, `shard add ${b.address}`)).toContain("already");
    expect(await succeeds(b, `healthcheck --data ${b.data}`)).toBe("healthy\n");
    expect(await succeeds(c, "shard rebalance --dry-run"))
      .toMatch(/would spread the default tenant.*would move 54\d\d slots/s);
    expect(await slotCounts(c, " --check")).toEqual([16384, 0, 0]);
  });

  test("a shard that was removed serves as soon as add returns", async () => {
    const subscribe = () => call(c, "SUBSCRIBE", "news");
    const subscriber = await c.connect();
    await subscriber.command("SUBSCRIBE", "news");
    await succeeds(a, `shard remove ${c.address}`);
    await subscriber.whenClosed();
    expect(await subscribe()).toMatchObject({ text: expect.stringContaining("was removed") });
    await succeeds(a, `shard add ${c.address}`);
    expect(await subscribe()).toEqual(["subscribe", "news", 1]);
  });

  test("rebalance reports why a move has failed", async () => {
    await all.move(0, 2, 16_300, 16_383);
    await c.command("CONFIG", "SET", "maxmemory", "1");
    expect(await fails(a, "shard rebalance")).toContain(
      "has failed: the target has reached maxmemory",
    );
    await c.command("CONFIG", "SET", "maxmemory", "0");
  });

  test("rebalance makes the data even, while check finds all shards linearizable", async () => {
    const check = startBalsa([
      "check",
      "--addr",
      `127.0.0.1:${c.port}`,
      "--seconds",
      "600",
      "--clients",
      "2",
    ]);
    try {
      await check.log("operations");
      await succeeds(b, "shard rebalance");
    } finally {
      check.kill("SIGINT");
    }
    const tables = await Promise.all(all.nodes.map((node) => node.command("CLUSTER", "SLOTS")));
    expect(new Set(tables.map(String)).size).toBe(1);
    expect((await check.ended).stdout).toMatch(/refused +0\nverdict +linearizable/);
    // The keys of the check have counted too.
    await succeeds(b, "shard rebalance");
    const counts = await keyCounts(all.nodes);
    expect(counts.reduce((sum, count) => sum + count)).toBe(3000);
    expect(Math.min(...counts)).toBeGreaterThan(950);
    expect(await succeeds(a, "shard rebalance")).toContain("nothing to move");
    expect(await succeeds(a, "verify")).toContain("3 of 3 shards are verified");
  });

  test("status shows different users, and sync repairs them", async () => {
    await b.command("ACL", "SETUSER", "ann");
    expect(await fails(a, "status --check")).toContain("[shards_differ]");
    const values = { HOST: b.host, PORT: `${b.port}` };
    await runAt(a, commandIn(await remedyOf(a, "shards_differ"), "balsa shard sync", values));
    expect(await succeeds(a, "status --check")).toContain(c.address);
    expect(await c.command("ACL", "USERS")).toContain("ann");
  });

  test("no command hides a shard that is down", async () => {
    await a.command("TENANT", "ADD", "shop");
    await succeeds(a, "tenant spread shop");
    await c.kill9();
    expect(await fails(a, "status")).toContain("[shard_down]");
    expect(await fails(a, "verify")).toContain("2 of 3 shards");
    expect(await fails(a, "cli ACL DELUSER ann")).toContain("UNKNOWN Not all shards");
    expect(await succeeds(a, "tenant list")).toMatch(/shop .*sum of 2 shards.*that are down/s);
    for (const line of ["cli --scan", `export ${scratchDirectory()}/dump.rdb --allow-non-atomic`]) {
      expect(await fails(a, line)).toContain("Cannot reach shard");
    }
    c.start();
    await c.ready();
  });

  test("remove empties the first and connected shard, and then all but one", async () => {
    const id = String(await a.command("CLUSTER", "MYID"));
    expect(await succeeds(a, `shard remove ${id} --dry-run`)).toContain("would remove");
    expect(await succeeds(a, `shard remove ${id.slice(0, 6)}`)).toContain("can be stopped");
    expect(await succeeds(a, "shard list")).toContain("was removed");
    expect(await succeeds(a, `shard remove localhost:${c.port}`)).toContain("work again");
    expect(await keyCounts(all.nodes)).toEqual([0, 3000, 0]);
    expect(await b.command("EXISTS", "key:1", "key:2")).toBe(2);
  });
});

describe("balsa", () => {
  afterEach(cleanupAll);

  test("shard rebalance continues after its own death, and after that of its leader", async () => {
    const all = new TestShards([await TestCluster.start(), await TestCluster.start({ nodes: 1 })]);
    const leader = await all.shards[0].leader();
    const value = "v".repeat(200_000);
    for (let i = 0; i < 200; i++) await leader.command("SET", `key:${i}`, value);
    await all.join();
    const args = ["shard", "rebalance", "--yes", "-p", `${leader.port}`];
    const first = startBalsa(args);
    await until(async () => (await all.lastMove(0)).state !== undefined, "a move");
    first.kill("SIGKILL");
    const second = startBalsa(args);
    await second.output("move");
    await leader.kill9();
    expect((await second.ended).code).toBe(0);
    expect(await keyCounts([all.node(0), all.node(1)])).toEqual([100, 100]);
  });

  test("shard works with TLS and passwords", async () => {
    const [a, b, c] = (await TestShards.separate(3)).nodes;
    const certs = scratchDirectory();
    await succeeds(a, `certs --out ${certs} --host 127.0.0.1`);
    const ports: number[] = [];
    for (const node of [a, b, c]) {
      await node.kill9();
      ports.push(await freePort());
      node.args = [
        ...node.args,
        "--tls-port",
        `${ports.at(-1)}`,
        "--tls-auth-clients",
        "no",
        "--tls-cert-file",
        `${certs}/127.0.0.1.pem`,
        "--tls-key-file",
        `${certs}/127.0.0.1.key`,
      ];
      node.start({ BALSA_CLUSTER_SECRET: "shared", ...node !== c && { BALSA_PASSWORD: "secret" } });
      await node.ready();
    }
    const flags = ` -p ${ports[0]} --tls --cacert ${certs}/ca.pem -a secret`;
    expect(await fails(a, "shard list")).toContain("Pass the password with -a");
    for (const port of ports.slice(1)) await succeeds(a, `shard add 127.0.0.1:${port}${flags}`);
    await succeeds(a, `shard rebalance${flags}`);
    expect(await slotCounts(a, flags)).toEqual([5462, 5461, 5461]);
    await succeeds(a, `verify${flags}`);
  });

  test("dev --shards is even when it is ready, and keeps its data", async () => {
    const node = { port: await freeBase() };
    const args = [
      "dev",
      "--data",
      scratchDirectory(),
      "--port",
      `${node.port}`,
      "--http-port",
      "0",
    ];
    for (const [flags, count] of [[["--shards", "3", "--nodes", "1"], 1], [[], 2]] as const) {
      const dev = startBalsa([...args, ...flags]);
      try {
        await dev.output("ready: redis-cli -c");
        expect(await slotCounts(node)).toEqual([5462, 5461, 5461]);
        expect(await succeeds(node, "cli INCR foo")).toBe(`${count}\n`);
      } finally {
        dev.kill("SIGTERM");
        await dev.ended;
      }
    }
    expect((await startBalsa([...args, "--shards", "2"]).ended).stderr).toContain("holds 3 shards");
  });
});
