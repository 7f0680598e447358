import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { runBalsa } from "../../cli/run_balsa.ts";
import { edit } from "../damage/support.ts";
import { cleanupAll, scratchDirectory, type Server, startBalsa } from "../harness.ts";
import {
  ADMIN,
  balsa,
  fails,
  issue,
  LIBRARY,
  mset,
  PROTECTED,
  send,
  succeeds,
} from "./cli_support.ts";

setDefaultTimeout(300_000);
afterEach(cleanupAll);

async function start(): Promise<{ node: Server; shop: string; folder: string }> {
  const node = await startBalsa({ args: [...PROTECTED, "--databases", "40"] });
  const shop = await issue(node, "add shop");
  await send(node, ADMIN, "SET a default", "SELECT 30", "SET high 1");
  await send(
    node,
    shop,
    ["FUNCTION", "LOAD", LIBRARY],
    "FT.CREATE idx SCHEMA t TEXT",
    "SET a shop",
    "SELECT 3",
    "SET cart 3 EX 9000",
  );
  return { node, shop, folder: scratchDirectory() };
}

async function expectShop(node: Server, password: string): Promise<void> {
  expect(await send(node, password, "GET a", "FCALL f 0", "SELECT 3", "PERSIST cart"))
    .toEqual(["shop", 7, "OK", 1]);
}

test("exports and imports one tenant, as an administrator", async () => {
  const { node, shop, folder } = await start();
  const [file, copy] = [`${folder}/shop.rdb`, await issue(node, "add copy")];
  await fails(balsa(node, `export ${file} --tenant shpo`), "No such tenant");
  await fails(balsa(node, `export ${file} --tenant shop`, copy), "belongs to tenant 'copy'");
  expect(existsSync(file)).toBe(false);
  expect(await balsa(node, `export ${file} --tenant shop`))
    .toEqual({ code: 0, stdout: expect.stringMatching(/^2 keys/), stderr: "" });
  await fails(balsa(node, `import ${file} --replace --tenant shpo`), "No such tenant");
  await fails(balsa(node, `import ${file} --tenant copy`, shop), "belongs to tenant 'shop'");
  await fails(balsa(node, `import ${file} --tenant copy --data ${folder}/d`), "--tenant", 2);
  await succeeds(balsa(node, `import ${file} --tenant copy`));
  await fails(balsa(node, `import ${file} --tenant copy`), "exists already");
  await succeeds(balsa(node, `import ${file} --tenant copy --replace`));
  await expectShop(node, copy);
  expect(await send(node, ADMIN, "GET a", "FUNCTION LIST")).toEqual(["default", []]);
});

test("a collection that exceeds max-work is imported and restored in parts", async () => {
  const { node, shop, folder } = await start();
  const fill = "for i=1,20000 do redis.call('zadd','big:z',i,i) redis.call('rpush','big:l',i) end";
  await send(node, shop, ["EVAL", fill, "0"], "EXPIRE big:l 9000");
  await succeeds(balsa(node, `export ${folder}/f.rdb --tenant shop`));
  await succeeds(balsa(node, `backup ${folder}/f.bak`));
  await send(node, ADMIN, "TENANT SET shop max-work 10");
  for (const line of [`import ${folder}/f.rdb --replace`, `restore ${folder}/f.bak --key big:*`]) {
    await send(node, shop, "FLUSHALL");
    await succeeds(balsa(node, `${line} --tenant shop`));
    expect(await send(node, shop, "ZCARD big:z", "LINDEX big:l 19999", "PERSIST big:l"))
      .toEqual([20_000, "20000", 1]);
  }
});

test("exports and imports with a tenant's password, within its limits", async () => {
  const { node, shop, folder } = await start();
  await send(node, shop, mset(150));
  await send(node, ADMIN, "TENANT SET shop max-rate 100");
  const reader = await issue(node, "rotate shop --readonly");
  await fails(balsa(node, `export ${folder}/f.rdb`, reader), "--allow-non-atomic");
  expect(existsSync(`${folder}/f.rdb`)).toBe(false);
  const { stderr } = await succeeds(
    balsa(node, `export ${folder}/f.rdb --allow-non-atomic`, reader),
  );
  expect(stderr).toContain("a consistent copy needs --tenant shop");
  const copy = await issue(node, "add copy --max-rate 100");
  expect((await succeeds(balsa(node, `import ${folder}/f.rdb`, copy))).stdout).toMatch(/^152 keys/);
  await send(node, ADMIN, "TENANT SET copy max-rate 0");
  await expectShop(node, copy);
  const small = await issue(node, "add small --maxmemory 1kb");
  await fails(balsa(node, `import ${folder}/f.rdb`, small), "--maxmemory");
});

test("an export and a restore of keys leave tenants out, and say so", async () => {
  const { node, folder } = await start();
  expect((await balsa(node, `export ${folder}/f.rdb`)).stderr).toContain("leaves out 1 tenant");
  expect(readFileSync(`${folder}/f.rdb`, "latin1")).not.toMatch(/shop|cart|lua/);
  await succeeds(balsa(node, `backup ${folder}/b`));
  await send(node, ADMIN, "FLUSHALL");
  const { stdout, stderr } = await succeeds(balsa(node, `restore ${folder}/b --key *`));
  expect(stdout).toMatch(/^2 keys/);
  expect(stderr).toContain("leaves out 1 tenant");
  expect(await send(node, ADMIN, "GET a", "FT._LIST")).toEqual(["default", []]);
});

test("backup, backup-check, restore and verify cover tenants", async () => {
  const { node, shop, folder } = await start();
  await succeeds(balsa(node, "verify"));
  await succeeds(balsa(node, `backup ${folder}/b`));
  expect((await runBalsa(["backup-check", `${folder}/b`])).stdout).toContain("4 keys and 1 tenant");
  await succeeds(runBalsa(["restore", `${folder}/b`, "--data", `${folder}/d`]));
  const restored = await startBalsa({ data: `${folder}/d`, args: PROTECTED });
  await expectShop(restored, shop);
  expect(await send(restored, shop, "FT._LIST")).toEqual([["idx"]]);
  expect(await send(restored, ADMIN, "SELECT 30", "GET high")).toEqual(["OK", "1"]);
  edit(node.data, "state.db", "UPDATE keys SET value = '9' WHERE key = 'cart'");
  expect(await balsa(node, "verify")).toMatchObject({ code: 1 });
});

test.each([
  ["UPDATE keys SET value = '9' WHERE key = 'cart'", '"cart" of database 3 of tenant shop', "shop"],
  ["UPDATE tenant SET checksum = 1", "which is now salvaged-1", "salvaged-1"],
  ["UPDATE setting SET checksum = 1", "one or more settings", "shop"],
])("salvage keeps the other keys reachable after %s", async (damage, loss, name) => {
  const { node, folder } = await start();
  await send(node, ADMIN, "RAFT.SNAPSHOT");
  await node.stop();
  edit(node.data, "state.db", damage);
  expect(await runBalsa(["verify", "--data", node.data])).toMatchObject({ code: 1 });
  edit(node.data, "log.db", "DELETE FROM log WHERE first = 1");
  const { stdout } = await succeeds(
    runBalsa(["salvage", "--data", node.data, "--to", folder, "--allow-loss"]),
  );
  expect(stdout).toContain(loss);
  const next = await startBalsa({ data: folder, args: PROTECTED });
  expect(await send(next, await issue(next, "add blog"), "DBSIZE")).toEqual([0]);
  expect(await send(next, await issue(next, `rotate ${name}`), "GET a", "FCALL f 0", "FT._LIST"))
    .toEqual(["shop", 7, ["idx"]]);
  expect(await send(next, ADMIN, "SELECT 30", "GET high")).toEqual(["OK", "1"]);
});
