/** Tenants of a cluster follow real servers through failovers, restores and an upgrade. */

import { startProxy } from "../proxy/harness.ts";
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { runBalsa } from "../../cli/run_balsa.ts";
import { programOf, testWithRelease } from "../../released/release.ts";
import { releaseWith } from "../../released/table.ts";
import { SINCE } from "../../../src/state_versions.ts";
import { backedUp, FAST } from "../backups/backed_up.ts";
import { type ClusterNode, equalStates, TestCluster } from "../cluster/cluster.ts";
import {
  cleanupAll,
  scratchDirectory,
  type Server,
  sleep,
  startBalsa,
  startRedis,
  until,
} from "../harness.ts";
import type { Decoded } from "../resp_client.ts";
import { balsa, succeeds } from "../tenants/cli_support.ts";
import { expectReplies, issue, login, run } from "../tenants/logins.ts";
import { caughtUp, connect, contentsOf, infoOf } from "./contents.ts";
import { REDIS_7, REDIS_8, VALKEY } from "./peers.ts";
import { write } from "./writer.ts";

setDefaultTimeout(240_000);
afterEach(cleanupAll);

const BACKLOG = ["--repl-backlog-size", "100mb"];

/** Runs a command in a tenant, as an administrator. */
async function inTenant({ port }: ClusterNode, name: string, line: string): Promise<Decoded> {
  const client = await connect(port);
  expect(await run(client, `tenant use ${name}`)).toBe("OK");
  return await run(client, line).finally(() => client.close());
}

function follow(node: ClusterNode, name: string, { port }: Server): Promise<Decoded> {
  return inTenant(node, name, `replicaof 127.0.0.1 ${port}`);
}

async function restart(node: ClusterNode): Promise<void> {
  node.start();
  await node.ready();
}

REDIS_8.describe("Redis 8", () =>
  VALKEY.describe("and Valkey", () => {
    test("two tenants move in while a third writes, through a kill and a restart", async () => {
      const folder = scratchDirectory();
      const [cluster, ...sources] = await Promise.all([
        TestCluster.start({ args: ["--backup-to", `file://${folder}`, ...FAST] }),
        REDIS_8.start(BACKLOG),
        VALKEY.start(BACKLOG),
      ]);
      const [first, steady, third] = await cluster.leaderFirst();
      const admin = await steady.client();
      const names = ["a", "b", "working"];
      const passwords: string[] = [];
      for (const name of names) passwords.push(await issue(admin, `add ${name}`));
      const tenant = (at: number, { port } = steady) => ({ port, password: passwords[at] });
      let isStopped = false;
      const writers = [sources[0].port, sources[1].port, tenant(2)]
        .map((endpoint, at) => write(endpoint, at, () => isStopped));
      const replica = await REDIS_8.start([
        "--replicaof",
        `127.0.0.1 ${first.port}`,
        "--masterauth",
        passwords[2],
      ]);
      for (const at of [0, 1]) expect(await follow(steady, names[at], sources[at])).toBe("OK");
      for (const endpoint of [tenant(0), tenant(1), replica.port]) {
        await until(
          async () => (await infoOf(endpoint)).master_link_status === "up",
          "the full sync",
        );
      }
      await sleep(1000);
      await first.kill9();
      await cluster.leader();
      await run(await connect(replica.port), `replicaof 127.0.0.1 ${steady.port}`);
      await restart(first);
      await third.stop();
      await restart(third);
      await sleep(1000);
      isStopped = true;
      const counts = await Promise.all(writers);
      for (const at of [0, 1]) {
        await caughtUp(sources[at].port, tenant(at));
        expect(await contentsOf(tenant(at), 1)).toEqual(await contentsOf(sources[at].port, 1));
        expect(await infoOf(sources[at].port, "stats")).toMatchObject({ sync_full: "1" });
      }
      await cluster.lead(steady);
      await caughtUp(tenant(2), replica.port);
      expect(await contentsOf(replica.port, 1)).toEqual(await contentsOf(tenant(2), 1));
      expect(await infoOf(steady.port, "stats")).toMatchObject({
        sync_full: "0",
        sync_partial_ok: "1",
      });

      // A restored cluster, like a restored tenant, has the data and follows nothing.
      await cluster.converged();
      const point = await backedUp(steady);
      const data = join(scratchDirectory(), "data");
      await succeeds(runBalsa(["restore", folder, "--data", data]));
      const restored = await startBalsa({ data, http: false });
      await succeeds(balsa(steady, `restore ${folder} --tenant b --at ${point} --yes`, ""));
      expect(await inTenant(steady, "a", "replicaof no one")).toBe("OK");
      for (const at of [0, 1]) {
        for (const { port } of [restored, steady]) {
          const client = await connect({ port, password: passwords[at] });
          expect(await client.command("INCR", `counter ${at}`)).toBe(counts[at] + 1);
        }
        await until(
          async () => (await infoOf(sources[at].port)).connected_slaves === "0",
          "the end",
        );
      }
      await replica.stop();
      await cluster.converged();
      await cluster.stop();
      equalStates(cluster.nodes);
    });
  }));

REDIS_7.describe("an upgrade", () => {
  const program = () => programOf(releaseWith(SINCE.tenantReplication - 1));

  async function upgrade(node: ClusterNode): Promise<void> {
    await node.kill9();
    node.program = undefined;
    await restart(node);
  }

  testWithRelease("continues both directions of the default tenant", async () => {
    const [cluster, source] = await Promise.all([
      TestCluster.start({ program: program() }),
      REDIS_7.start(BACKLOG),
    ]);
    const [first, second, last] = await cluster.leaderFirst();
    await until(
      async () => await first.command("REPLICAOF", "127.0.0.1", `${source.port}`) === "OK",
      "REPLICAOF",
    );
    await caughtUp(source.port, first.port);
    const replica = await REDIS_7.start(["--replicaof", `127.0.0.1 ${last.port}`]);
    await caughtUp(first.port, replica.port);
    let isStopped = false;
    const writer = write(source.port, 1, () => isStopped);
    for (const node of [first, second]) await upgrade(node);
    expect(await run(await first.client(), "tenant add early")).toMatch(/REPLICAOF NO ONE/);
    await upgrade(last);
    await until(
      async () => Array.isArray(await first.command("TENANT", "ADD", "late")),
      "version 14",
    );
    isStopped = true;
    await writer;
    const leader = await cluster.leader();
    await caughtUp(source.port, leader.port);
    await caughtUp(leader.port, replica.port);
    expect(await contentsOf(replica.port, 1)).toEqual(await contentsOf(source.port, 1));
    expect(await infoOf(source.port, "stats")).toMatchObject({ sync_full: "1" });
    await cluster.converged();
  });

  testWithRelease("must be complete before a named tenant replicates", async () => {
    const [cluster, source] = await Promise.all([
      TestCluster.start({ program: program() }),
      REDIS_7.start(),
    ]);
    const [first, ...others] = await cluster.leaderFirst();
    await until(
      async () => Array.isArray(await first.command("TENANT", "ADD", "shop")),
      "a tenant",
    );
    await first.command("SET", "own", "1");
    await upgrade(first);
    await cluster.leader();
    for (const line of [`replicaof 127.0.0.1 ${source.port}`, "replicaof no one", "psync ? -1"]) {
      expect(await inTenant(first, "shop", line)).toMatch(/upgrade all nodes/);
    }
    for (const node of others) await upgrade(node);
    await until(async () => await follow(first, "shop", source) === "OK", "version 14");
    await expectReplies(await first.client(), [["incr own", 2]]);
    await cluster.converged();
  });
});

test("a proxy shows a tenant's Redis replica", async () => {
  const [node] = (await TestCluster.start({ nodes: 1 })).nodes;
  const password = await issue(await node.client(), "ADD shop");
  await startRedis(["--replicaof", "127.0.0.1", `${node.port}`, "--masterauth", password]);
  const shop = await login((await startProxy([node.port])).port, password);
  const info = async () => String(await run(shop, "INFO replication"));
  await until(
    async () => /connected_slaves:1\r\nslave0:/.test(await info()),
    "the replica",
    20_000,
  );
});
