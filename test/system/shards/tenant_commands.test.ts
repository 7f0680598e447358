// The command line's tools for the data of whole tenants: at any node, and through the proxy.
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { connectTo } from "../../../cli/client/server_address.ts";
import { CliSession } from "../../../cli/client/session.ts";
import { enterTenant } from "../../../cli/client/tenant.ts";
import { routedPipeline } from "../../../cli/shards/key_router.ts";
import type { ClusterNode } from "../cluster/cluster.ts";
import { cleanupAll, scratchDirectory } from "../harness.ts";
import { startProxy } from "../proxy/harness.ts";
import { issue, run } from "../tenants/logins.ts";
import { balsa, fails, keysIn, succeeds } from "./command_line.ts";
import { asTenant, expectData, furnish, FURNISHED_KEYS } from "./furnished.ts";
import { TestShards } from "./sharded.ts";

// The default tenant and `wide` begin on the first shard, `shop` is on the second, and `copy` on
// the third. Then the default tenant moves to the third shard, and `wide` is spread.
let all: TestShards;
let proxy: Pick<ClusterNode, "port">;
const passwords: Record<string, string> = {};
const WIDE_KEYS = Array.from({ length: 20 }, (_, at) => `k${at}`);

async function move(name: string, shard: number): Promise<void> {
  await succeeds(all.node(0), `tenant move ${name} ${await all.idOf(shard)}`);
}

beforeAll(async () => {
  all = await TestShards.separate(3);
  const first = all.node(0);
  for (const name of ["shop", "copy", "wide"]) {
    passwords[name] = await asTenant(first, undefined, (admin) => issue(admin, `ADD ${name}`));
  }
  for (const password of [undefined, passwords.shop]) await asTenant(first, password, furnish);
  await asTenant(first, passwords.wide, (wide) => run(wide, `MSET ${WIDE_KEYS.join(" v ")} v`));
  await all.join();
  await move("shop", 1);
  await move("copy", 2);
  await move("default", 2);
  await succeeds(first, "tenant spread wide");
  proxy = await startProxy([first.port]);
}, 300_000);
afterAll(cleanupAll);

describe.each([
  ["at another shard", () => all.node(0)],
  ["through the proxy", () => proxy],
])("%s", (_, entry) => {
  test("export has all of one tenant, and only a spread one needs a flag", async () => {
    const path = join(scratchDirectory(), "dump.rdb");
    const byKey = `--allow-non-atomic -a ${passwords.shop}`;
    for (const flags of ["", " --tenant shop", ` ${byKey}`]) {
      await succeeds(entry(), `export ${path}${flags}`);
      expect([flags, keysIn([path])]).toEqual([flags, [...FURNISHED_KEYS]]);
    }
    expect(await fails(entry(), `export ${path} --tenant wide`)).toContain("different moments");
    await succeeds(entry(), `export ${path} --tenant wide --allow-non-atomic`);
    expect(keysIn([path])).toEqual(WIDE_KEYS.map((key) => `0 ${key}`).sort());
  });

  test("import sends keys and functions to the tenant's home", async () => {
    const path = join(scratchDirectory(), "dump.rdb");
    await succeeds(entry(), `export ${path} --tenant shop`);
    for (const flags of ["--tenant copy", `-a ${passwords.copy}`]) {
      await succeeds(entry(), `cli -a ${passwords.copy}`, "FLUSHALL\nFUNCTION FLUSH\n");
      expect(await succeeds(entry(), `import ${path} ${flags}`)).toMatch(/^4 keys/);
      await asTenant(all.node(2), passwords.copy, expectData);
    }
  });

  test("cli counts, scans and writes the keys of a whole tenant", async () => {
    for (const cli of ["cli", "cli --tenant shop", `cli -a ${passwords.shop}`]) {
      expect(await balsa(entry(), `${cli} DBSIZE`)).toMatchObject({ stdout: "3\n", stderr: "" });
      const keys = (await succeeds(entry(), `${cli} --scan`)).trim().split("\n");
      expect(keys.sort()).toEqual(["a", "b", "item:1"]);
      expect(await succeeds(entry(), `${cli} --pipe`, "SET a 1\nSET b 2\n")).toContain("errors: 0");
    }
    const transaction = "MULTI\nGET a\nGET b\nEXEC\nFT._LIST\n";
    expect(await succeeds(entry(), "cli --tenant shop", transaction))
      .toBe("OK\nQUEUED\nQUEUED\n1\n2\nitems\n");
    expect((await succeeds(entry(), "cli --tenant wide --scan")).trim().split("\n").sort())
      .toEqual(WIDE_KEYS.toSorted());
  });

  test("users, tenant list, verify and backup cover each shard once", async () => {
    const user = `user${entry().port}`;
    await succeeds(entry(), `cli ACL SETUSER ${user}`);
    for (const node of all.nodes) expect(await node.command("ACL", "USERS")).toContain(user);
    expect(JSON.parse(await succeeds(entry(), "tenant list --json")).tenants).toMatchObject([
      { name: "copy", shard: await all.idOf(2) },
      { name: "shop", shard: await all.idOf(1), keys: 4, indexes: 1 },
      { name: "wide", shard: "spread", keys: 20 },
    ]);
    const verified = () =>
      Promise.all(all.nodes.map(async (node) => {
        const status = String(await node.command("RAFT.CLUSTER", "STATUS"));
        return /verification,index,(\d+)/.exec(status)?.[1];
      }));
    const before = await verified();
    expect(await succeeds(entry(), "verify")).toMatch(/tenant shop[^]*3 of 3 shards are verified/);
    expect((await verified()).filter((index, at) => index === before[at])).toEqual([]);
    const file = join(scratchDirectory(), "all.backup");
    expect(await fails(entry(), `backup ${file}`)).toContain("--allow-non-atomic");
    await succeeds(entry(), `backup ${file} --allow-non-atomic`);
    expect(await succeeds(entry(), `backup-check ${file}`)).toMatch(/32 keys .* in 3 shards/);
  });
});

test("a shard refuses to export a tenant that lives elsewhere", async () => {
  expect(await all.node(0).command("RAFT.BACKUP", "RDB", "redis-8.8", "shop"))
    .toMatchObject({ text: expect.stringContaining("lives on another shard") });
});

test("an import follows its tenant through moves", async () => {
  const { host, port } = all.node(0);
  const address = { host, port, user: "", password: passwords.copy, db: undefined };
  const client = await connectTo(address);
  await enterTenant(client, address.password, "copy");
  const router = await routedPipeline(client, address, "copy");
  await router.callAll([["SELECT", "7"]]);
  const sums: unknown[] = [];
  for (const shard of [0, 1, 2]) {
    let isMoved = false;
    const moving = move("copy", shard).finally(() => isMoved = true);
    while (!isMoved) sums.push(...await router.callAll([["INCR", "counter"]]));
    await moving;
  }
  expect(sums).toEqual(sums.map((_, at) => at + 1));
  router.close();
  client.close();
});

test("a scan through the proxy fails if its tenant is spread meanwhile", async () => {
  const session = new CliSession({
    host: "127.0.0.1",
    port: proxy.port,
    user: "",
    password: passwords.copy,
    db: 0,
    coversShards: true,
    resp3: false,
    format: "raw",
    intervalMs: 0,
    write() {},
  });
  const reading = session.readAllShards(() => all.spreadTenant("copy").then(() => true));
  expect(await reading.catch(String)).toContain("Slots have moved");
  session.close();
});
