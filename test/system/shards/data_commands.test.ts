import { afterAll, beforeAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { connectTo, type ServerAddress } from "../../../cli/client/server_address.ts";
import { readEachShard } from "../../../cli/client/shards/each_shard.ts";
import { routedPipeline } from "../../../cli/shards/key_router.ts";
import { dialAs, ShardClients } from "../../../cli/client/shards/shard_clients.ts";
import { keySlot } from "../../../src/base/slots.ts";
import { RdbFileWriter } from "../../../src/commands/rdb/file_writer.ts";
import { withFooter } from "../../../src/commands/rdb/footer.ts";
import { writeLength, writeString } from "../../../src/commands/rdb/writer.ts";
import type { ClusterNode } from "../cluster/cluster.ts";
import { cleanupAll, scratchDirectory } from "../harness.ts";
import { balsa, fails, keysIn, succeeds } from "./command_line.ts";
import { TestShards } from "./sharded.ts";

const LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";

let all: TestShards;
let a: ClusterNode, b: ClusterNode;
let address: ServerAddress;
beforeAll(async () => {
  [a, b] = (all = await TestShards.start(2)).nodes;
  address = { host: a.host, port: a.port, user: "", password: "", db: undefined };
});
afterAll(cleanupAll);

/** A file with LIBRARY, and `count` keys in each of the databases 0 and 3. */
function dump(prefix: string, count: number, value = "\0\x01v"): string {
  const writer = new RdbFileWriter();
  let file = writer.header({}) + writer.functions(withFooter(`\xf5${writeString(LIBRARY)}`));
  for (const db of [0, 3]) {
    for (let i = 0; i < count; i++) file += writer.key(db, prefix + i, withFooter(value));
  }
  const path = join(scratchDirectory(), "dump.rdb");
  writeFileSync(path, file + writer.end(), "latin1");
  return path;
}

test("import routes several dumps, and export and scans cover all shards", async () => {
  const dumps = [dump("x", 600), dump("y", 100), dump("z", 100)];
  expect(await succeeds(a, `import ${dumps[0]} ${dumps[1]}`)).toMatch(
    /^1400 keys.*\n +1 +function/,
  );
  await succeeds(b, `import ${dumps[2]}`);
  expect(await fails(a, `import ${dumps[2]}`)).toContain("200  left out: exist already");
  for (const node of [a, b]) expect(await node.command("FCALL", "one", "0")).toBe(1);
  const path = join(scratchDirectory(), "all.rdb");
  expect(await fails(b, `export ${path}`)).toContain("--allow-non-atomic");
  const { stdout, stderr } = await balsa(b, `export ${path} --allow-non-atomic`);
  expect(stdout).toContain("1600 keys exported");
  expect(stderr).not.toContain("one by one");
  expect(keysIn([path])).toEqual(keysIn(dumps));
  expect((await succeeds(a, "cli -3 -n 3 --scan")).trim().split("\n").length).toBe(800);
  expect(await succeeds(a, "cli --bigkeys")).toContain("Sampled 800 keys");
  expect((await balsa(a, "cli DBSIZE")).stderr).toContain("only this node's shard");
});

test("a tenant's large collections are imported in parts, counted and exported", async () => {
  const { password } = JSON.parse(await succeeds(b, "tenant add shop --max-work 5 --json"));
  await all.spreadTenant("shop");
  const list = "\x01" + writeLength(500) + writeString("element").repeat(500);
  const dumps = [dump("list", 4, list), dump("{}list", 4, list)];
  await succeeds(a, `import ${dumps[0]} --tenant shop`);
  await succeeds(a, `import ${dumps[1]} -a ${password}`);
  expect((await b.info("commandstats"))!.cmdstat_renamenx).toBeDefined();
  expect(await succeeds(a, "tenant list")).toMatch(/shop +spread +16 /);
  for (const flags of ["--tenant shop", `-a ${password}`]) {
    const path = join(scratchDirectory(), "shop.rdb");
    await succeeds(a, `export ${path} --allow-non-atomic ${flags}`);
    expect(keysIn([path])).toEqual(keysIn(dumps));
  }
});

test("the router follows a move, and a reader notices slots that leave and return", async () => {
  const key = all.keyOn(0);
  const client = await connectTo(address);
  const router = await routedPipeline(client, address);
  await router.callAll([["SELECT", "5"], ["INCR", key]]);
  const reading = readEachShard((await ShardClients.of(client, dialAs(address)))!, async () => {
    await all.move(0, 1, keySlot(key));
    await router.callAll([["INCR", key]]);
    await all.move(1, 0, keySlot(key));
  });
  expect(await reading.catch(String)).toContain("Slots have moved");
  expect(await router.callAll([["GET", key]])).toEqual(["2"]);
  router.close();
  client.close();
});

test("cli follows MOVED in its database, but never out of a transaction", async () => {
  const [here, there] = [all.keyOn(0), all.keyOn(1)];
  await succeeds(a, `cli -n 2 SET ${there} 1`);
  expect(await succeeds(a, `redis-cli -n 2 GET ${there}`)).toStartWith("MOVED");
  expect(await succeeds(a, `redis-cli -c -n 2 GET ${there}`)).toBe("1\n");
  expect(await succeeds(a, "cli -n 2", `MULTI\nINCR ${there}\nEXEC\n`)).toBe("OK\nQUEUED\n2\n");
  expect(await fails(a, "cli -n 2", `MULTI\nINCR ${here}\nINCR ${there}\nEXEC\n`)).toContain(
    "EXECABORT",
  );
  expect(await fails(a, "cli -n 2", `WATCH ${here}\nINCR ${there}\n`)).toContain("MOVED");
  expect(await succeeds(b, `cli -n 2 GET ${there}`)).toBe("2\n");
  expect(await fails(a, "cli --pipe", `GET ${there}\n`)).toContain("only this node's shard");
});

test("cli changes users on all shards, and redis-cli on one", async () => {
  await succeeds(a, "cli acl setuser ann");
  await succeeds(a, "redis-cli -c acl setuser bob");
  expect(await b.command("ACL", "USERS")).toEqual(["ann", "default"]);
  await succeeds(a, "cli", `CONFIG SET requirepass sécret\nGET ${all.keyOn(1)}\n`);
  expect(await fails(b, "cli PING")).toContain("NOAUTH");
});
