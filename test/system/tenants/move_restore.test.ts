import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync } from "node:fs";
import { startBalsa as startCommand } from "../../cli/run_balsa.ts";
import { backedUp, FAST } from "../backups/backed_up.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, scratchDirectory, sleep, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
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
  tenantNames,
} from "./cli_support.ts";

setDefaultTimeout(300_000);
afterEach(cleanupAll);

test("replaces a tenant as of a restore point, while another one writes", async () => {
  const folder = scratchDirectory();
  const cluster = await TestCluster.start({ args: ["--backup-to", `file://${folder}`, ...FAST] });
  const [leader, node] = await cluster.leaderFirst();
  const run = (line: string, password = "") => balsa(node, line, password);
  const passwordIn = ({ stdout }: { stdout: string }) => /balsa_\w+/.exec(stdout)![0];
  // The leader may apply a write after the follower that has replied.
  const restorePoint = () => cluster.converged().then(() => backedUp(leader));
  const before = await restorePoint();
  const shop = passwordIn(await run("tenant add shop --maxmemory 5mb"));
  const blog = await RespClient.open(node.port);
  await blog.command("AUTH", passwordIn(await run("tenant add blog")));
  await node.command("SET", "a", "default");
  await send(
    node,
    shop,
    ["FUNCTION", "LOAD", LIBRARY],
    "SET a 1",
    "SELECT 2",
    "FT.CREATE idx SCHEMA t TEXT",
    "FT.ALIASADD alias idx",
    "HSET doc t hello",
  );
  const first = await restorePoint();
  const expectFirst = async (password: string) =>
    expect(
      await send(
        node,
        password,
        "MGET a later",
        "FCALL f 0",
        "SELECT 2",
        "FT.SEARCH alias hello NOCONTENT",
      ),
    )
      .toEqual([["1", null], 7, "OK", [1, "doc"]]);
  let isWriting = true;
  const writer = (async () => {
    for (let count = 1; isWriting; count++) {
      expect(await blog.command("INCR", "n")).toBe(count);
      await sleep(10);
    }
  })();

  await fails(run(`restore ${folder} --tenant shop --at ${before} --yes`), "no tenant 'shop'");
  await fails(run(`restore ${folder} --tenant shop --data ${folder}/d`), "--tenant", 2);
  await fails(run(`restore ${folder} --tenant shop`, shop), "administrator's password");
  await fails(run(`restore ${folder} --tenant shop --at ${first}`), "add --yes");
  for (let round = 0; round < 2; round++) {
    await send(node, shop, "FLUSHALL", "FUNCTION FLUSH", "SET later 1");
    const { stdout } = await succeeds(run(`restore ${folder} --tenant shop --at ${first} --yes`));
    expect(stdout).toMatch(/^tenant shop restored: 2 keys/);
    await expectFirst(shop);
  }
  // The tenant has another id by now.
  const second = await restorePoint();
  await send(node, shop, "SET a 2", "SELECT 2", "FT.DROPINDEX idx DD");
  await succeeds(run(`restore ${folder} --tenant shop --at ${second} --key * --db 2 --yes`));
  expect(await send(node, shop, "GET a")).toEqual(["2"]);
  expect(await run(`restore ${folder} --at ${first} --key a`, shop))
    .toMatchObject({ code: 1, stdout: expect.stringContaining("--yes overwrites them") });
  expect(await send(node, shop, "GET a")).toEqual(["2"]);
  await succeeds(run(`restore ${folder} --at ${first} --key a --yes`, shop));
  await expectFirst(shop);

  await succeeds(run("tenant remove shop --yes"));
  const renewed = passwordIn(await succeeds(run(`restore ${folder} --tenant shop --at ${second}`)));
  isWriting = false;
  await writer;
  blog.close();
  await node.kill9();
  node.start();
  await node.ready();
  await expectFirst(renewed);
  expect(await send(node, renewed, "CONFIG GET maxmemory")).toEqual([["maxmemory", "5242880"]]);
  expect(await tenantNames(node)).toEqual(["blog", "shop"]);
  expect(await node.command("GET", "a")).toBe("default");
  await succeeds(run("verify"));
});

test("an interrupted restore changes nothing, and can be repeated", async () => {
  const node = await startBalsa({ args: PROTECTED });
  const [shop, file] = [await issue(node, "add shop"), `${scratchDirectory()}/b`];
  for (let n = 0; n < 10; n++) await send(node, shop, mset(5000, `${n}:`));
  await succeeds(balsa(node, `backup ${file}`));
  await send(node, shop, "FLUSHALL", "SET later 1");
  const line = `restore ${file} --tenant shop --yes`;
  for (const [signal, left] of [["SIGINT", 0], ["SIGKILL", 1]] as const) {
    const TMPDIR = scratchDirectory();
    const running = startCommand(`${line} -p ${node.port} -a ${ADMIN}`.split(" "), { TMPDIR });
    await until(async () => (await tenantNames(node)).length === 2, "the temporary tenant", 30_000);
    running.kill(signal);
    expect((await running.ended).code).not.toBe(0);
    expect(await send(node, shop, "KEYS *")).toEqual([["later"]]);
    expect(await tenantNames(node)).toHaveLength(1 + left);
    expect(readdirSync(TMPDIR).filter((name) => name.startsWith("balsa-"))).toHaveLength(left);
  }
  await send(node, ADMIN, "TENANT SET shop maxmemory 100kb");
  expect((await succeeds(balsa(node, line))).stderr).toContain("exceed its maxmemory");
  expect(await send(node, shop, "DBSIZE")).toEqual([50_000]);
  expect(await tenantNames(node)).toEqual(["shop"]);
});

test("loads a large collection in parts, and changes nothing if a key is refused", async () => {
  const node = await startBalsa({ args: PROTECTED });
  const [shop, folder] = [await issue(node, "add shop"), scratchDirectory()];
  const items = Array.from(
    { length: 1000 },
    () => crypto.getRandomValues(Buffer.alloc(1000)).toString("latin1"),
  );
  for (let n = 0; n < 20; n++) await send(node, shop, ["RPUSH", "list", ...items]);
  await succeeds(balsa(node, `backup ${folder}/list`));
  await succeeds(balsa(node, `export ${folder}/list.rdb --tenant shop`));
  await send(node, shop, "DEL list", ["RPUSH", "large", items.join("").repeat(20)]);
  await succeeds(balsa(node, `backup ${folder}/element`));
  await send(node, shop, "FLUSHALL");
  expect(await send(node, ADMIN, "CONFIG SET command-memory-limit 16mb")).toEqual(["OK"]);
  await succeeds(balsa(node, `import ${folder}/list.rdb`, shop));
  await succeeds(balsa(node, `restore ${folder}/list --tenant shop --yes`));
  await fails(
    balsa(node, `restore ${folder}/element --tenant shop --yes`),
    "tenant shop was not changed",
  );
  expect(await send(node, shop, "LLEN list")).toEqual([20_000]);
  expect(await tenantNames(node)).toEqual(["shop"]);
});
