// Backups of whole and spread tenants, also of those that move between shards.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { programOf, testWithRelease } from "../../released/release.ts";
import { releaseWith } from "../../released/table.ts";
import { backedUp } from "../backups/backed_up.ts";
import { orThrow } from "../cluster/cluster.ts";
import { cleanupAll, runToEnd, scratchDirectory, until } from "../harness.ts";
import { startProxy } from "../proxy/harness.ts";
import { expectReplies, issue, library, run } from "../tenants/logins.ts";
import { succeeds } from "./command_line.ts";
import { asTenant, expectFurnished, furnish, SCRIPT_SHA } from "./furnished.ts";
import {
  backupFlags,
  balsa,
  expectWhole,
  fill,
  now,
  restored,
  startCopies,
  startCopy,
  statusOf,
} from "./restored.ts";
import { TestShards } from "./sharded.ts";

let location: string;
let all: TestShards;
/** The time when `shop` lived on the first shard, and a later one when it lived on the second. */
let beforeMove: string, afterMove: string;
const passwords: Record<string, string> = {};

async function move(name: string, shard: number): Promise<void> {
  await succeeds(all.node(0), `tenant move ${name} ${await all.idOf(shard)}`);
}

async function shardOf(name: string): Promise<unknown> {
  const { tenants } = JSON.parse(await succeeds(all.node(0), "tenant list --json"));
  return tenants.find((each: { name: string }) => each.name === name).shard;
}

function restore(flags: string, { port }: { port: number } = all.node(0)): Promise<string> {
  return balsa("restore", location, "--allow-stale", "--yes", "-p", `${port}`, ...flags.split(" "));
}

/** Expects a function and one key of a spread tenant on each shard. */
async function expectSpread(shards: TestShards, password: string): Promise<void> {
  for (const [at, node] of shards.nodes.entries()) {
    await asTenant(
      node,
      password,
      (wide) => expectReplies(wide, [["KEYS *", [shards.keyOn(at)]], ["FCALL f 0", "wide"]]),
    );
  }
}

async function fillSpread(shards: TestShards, password: string): Promise<void> {
  for (const [at, node] of shards.nodes.entries()) {
    await asTenant(node, password, async (wide) => {
      orThrow(await wide.command("SET", shards.keyOn(at), "saved"));
      orThrow(await wide.command("FUNCTION", "LOAD", library("wide")));
    });
  }
}

/** Starts a restored cluster, and expects `shop` on one of its shards. */
async function expectRestored(args: readonly string[], home: number): Promise<void> {
  const { data, output } = await restored(...args);
  expect(output).toMatch(new RegExp(`shard-${home + 1} .*shop`));
  const copies = await startCopies(data);
  await copies.join();
  await asTenant(copies.node(0), undefined, expectFurnished);
  await asTenant(copies.node(home), passwords.shop, async (shop) => {
    await expectFurnished(shop);
    expect(await run(shop, `EVALSHA ${SCRIPT_SHA} 0`)).toBe("12");
  });
  expect(await asTenant(copies.node(1 - home), passwords.shop, (shop) => run(shop, "FCALL f 0")))
    .toMatch(/^MOVED/);
  expect((await statusOf(copies.node(0))).problems).toEqual([]);
  await copies.kill();
}

beforeAll(async () => {
  location = scratchDirectory();
  all = await TestShards.separate(2, { args: backupFlags(location) });
  await Promise.all(all.nodes.map(backedUp));
  await all.join();
  passwords.shop = await asTenant(all.node(0), undefined, (admin) => issue(admin, "ADD shop"));
  for (const each of [undefined, passwords.shop]) await asTenant(all.node(0), each, furnish);
  beforeMove = await now();
  await move("shop", 1);
  afterMove = await now();
  await Promise.all(all.nodes.map(backedUp));
}, 300_000);
afterAll(cleanupAll);

test("a restored cluster has a tenant on the shard where it lived at that time", async () => {
  await expectRestored([location, "--at", beforeMove, "--allow-stale"], 0);
  await expectRestored([location], 1);
});

test("a file of whole tenants needs no flag, because each tenant's copy is atomic", async () => {
  const file = join(scratchDirectory(), "all.backup");
  await succeeds(all.node(0), `backup ${file}`);
  await expectRestored([file], 1);
});

test("restored keys and indexes go to the tenant's present home", async () => {
  await asTenant(all.node(1), passwords.shop, (shop) => run(shop, "FLUSHALL"));
  expect(await restore(`--tenant shop --key * --at ${beforeMove}`)).toContain(
    "items of database 0",
  );
  await asTenant(all.node(1), passwords.shop, expectFurnished);
});

test("a restored tenant stays at its home, with the functions and indexes that it had", async () => {
  const proxy = await startProxy([all.node(0).port]);
  for (const [at, entry] of [[beforeMove, all.node(0)], [afterMove, proxy]] as const) {
    await asTenant(
      all.node(1),
      passwords.shop,
      (shop) =>
        expectReplies(shop, [["FLUSHALL", "OK"], ["FUNCTION FLUSH", "OK"], [
          "SET mistake 1",
          "OK",
        ]]),
    );
    await expect(balsa("restore", location, "--tenant", "shop", "-p", `${entry.port}`))
      .rejects.toThrow("with its 1 key");
    await restore(`--tenant shop --at ${at}`, entry);
    await asTenant(all.node(1), passwords.shop, expectFurnished);
  }
  await proxy.stop();
});

test("a tenant that was spread since is restored whole, if it had indexes", async () => {
  await succeeds(all.node(0), "tenant spread shop --yes");
  expect(await restore(`--tenant shop --at ${afterMove}`)).toContain("becomes whole again");
  expect(await shardOf("shop")).toBe(await all.idOf(0));
  await asTenant(all.node(0), passwords.shop, expectFurnished);
});

test("a spread tenant stays spread, also if it was removed", async () => {
  const password = await asTenant(all.node(0), undefined, (admin) => issue(admin, "ADD wide"));
  await all.spreadTenant("wide");
  await fillSpread(all, password);
  const at = await now();
  await asTenant(all.node(1), password, (wide) => run(wide, "FLUSHALL"));
  await Promise.all(all.nodes.map(backedUp));
  await restore(`--tenant wide --at ${at}`);
  await expectSpread(all, password);
  orThrow(await all.command("TENANT", "REMOVE", "wide"));
  const [newPassword] = /\S+(?=@)/.exec(await restore(`--tenant wide --at ${at}`))!;
  await expectSpread(all, newPassword.split(":").at(-1)!);
});

test("the copy of a lost shard brings back its tenants, except those that had left", async () => {
  await move("shop", 1);
  await move("default", 1);
  await backedUp(all.node(1));
  const lost = await all.idOf(1);
  const { data } = await restored(location, "--shard", lost);
  await move("default", 0);
  await all.shards[1].kill();
  const [copy] = (await startCopy(data, backupFlags(location))).nodes;
  await succeeds(all.node(0), `shard add ${copy.address} --replace ${lost} --yes`);
  await asTenant(copy, passwords.shop, expectFurnished);
  await asTenant(all.node(0), undefined, expectFurnished);
  expect(await copy.command("DBSIZE")).toBe(0);
});

testWithRelease("the backups of a sharded 0.9.0 restore, with all tenants spread", async () => {
  const [place, file] = [scratchDirectory(), join(scratchDirectory(), "all.backup")];
  const program = programOf(releaseWith(13));
  const old = await TestShards.start(2, { args: backupFlags(place), program });
  await fill(old);
  const password = await asTenant(old.node(0), undefined, (admin) => issue(admin, "ADD old"));
  await fillSpread(old, password);
  const backup = ["backup", file, "-p", `${old.node(0).port}`];
  expect(await runToEnd([...program, ...backup])).toMatchObject({ code: 0 });
  await Promise.all(old.nodes.map(backedUp));
  await old.kill();
  for (const source of [place, file]) {
    const copies = await startCopies((await restored(source)).data);
    await copies.join();
    for (const node of copies.nodes) {
      await until(async () => "placement" in await statusOf(node), "the upgrade of the roster");
    }
    await expectWhole(copies);
    await expectSpread(copies, password);
    // The temporary tenant has a block of its own, which must get the slots of the shared one.
    await balsa("restore", source, "--tenant", "old", "--yes", "-p", `${copies.node(0).port}`);
    await expectSpread(copies, password);
    await copies.kill();
  }
});
