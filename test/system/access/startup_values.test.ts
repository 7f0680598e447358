// Which applies after a restart: the value of a command, or that of the configuration.
import { expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runBalsa } from "../../cli/run_balsa.ts";
import { type ClusterNode, TestCluster } from "../cluster/cluster.ts";
import { scratchDirectory, type Server, startBalsa, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";

const PASSWORDS = ["first", "leaked", "fresh", "later"];

/** The passwords of `PASSWORDS` that a node accepts. */
async function accepted({ port }: { readonly port: number }): Promise<string> {
  const client = await RespClient.open(port);
  const replies = await client.pipeline(PASSWORDS.map((password) => ["AUTH", password]));
  client.close();
  return PASSWORDS.filter((_, i) => replies[i] === "OK").join();
}

async function run({ port }: { readonly port: number }, password: string, line: string) {
  const client = await RespClient.open(port);
  const [, reply] = await client.pipeline([["AUTH", password], line.split(" ")]);
  client.close();
  return reply instanceof RespError ? reply.text : `${reply}`;
}

function start(flags: string, data?: string): Promise<Server> {
  return startBalsa({ http: false, data, args: flags.split(" ").filter(Boolean) });
}

async function restart(node: Server, flags: string): Promise<Server> {
  await node.stop();
  return await start(flags, node.data);
}

test("a value that was added, changed or removed replaces that of CONFIG SET", async () => {
  const get = "CONFIG GET maxmemory maxclients timeout slowlog-max-len lfu-decay-time";
  let node = await start("--password first --maxmemory 1gb --maxclients 50 --lfu-decay-time 3");
  const set =
    "CONFIG SET maxmemory 2gb maxclients 60 timeout 99 slowlog-max-len 7 lfu-decay-time 4";
  expect(await run(node, "first", set)).toBe("OK");
  expect(await run(node, "first", "ACL SETUSER default >leaked -keys")).toBe("OK");
  const flags = "--maxmemory 0 --maxclients 70 --timeout 0";
  const values = "maxmemory,0,maxclients,70,timeout,0,slowlog-max-len,7,lfu-decay-time,1";
  for (let starts = 0; starts < 2; starts++) {
    node = await restart(node, `--password fresh ${flags}`);
    expect(await accepted(node)).toBe("fresh");
    expect(await run(node, "fresh", get)).toBe(values);
    expect(await run(node, "fresh", "KEYS *")).toContain("NOPERM");
  }
  node = await restart(node, flags);
  expect(await accepted(node)).toBe("fresh");
  await node.kill9();
});

test("the values of CONFIG REWRITE are no change, but an edit that undoes them is", async () => {
  const file = join(scratchDirectory(), "redis.conf");
  const text = "requirepass first\nmaxmemory 100000000\n";
  writeFileSync(file, text);
  const [flags, get] = [`--config ${file} --timeout 50`, "CONFIG GET maxmemory timeout"];
  let node = await start(flags);
  await run(node, "first", "CONFIG SET requirepass leaked maxmemory 200000000 timeout 60");
  expect(await run(node, "leaked", "CONFIG REWRITE")).toBe("OK");
  await run(node, "leaked", "CONFIG SET requirepass later maxmemory 300000000");
  node = await restart(node, flags);
  expect(await run(node, "later", get)).toBe("maxmemory,300000000,timeout,60");
  writeFileSync(file, text);
  node = await restart(node, flags);
  expect(await accepted(node)).toBe("first");
  expect(await run(node, "first", get)).toBe("maxmemory,100000000,timeout,60");
  await node.kill9();
});

test("without a record, a restore applies all given values, and an upgrade none", async () => {
  const [file, data] = ["backup", "data"].map((name) => join(scratchDirectory(), name));
  const node = await start("--password first --timeout 50");
  await run(node, "first", "CONFIG SET requirepass leaked timeout 60 slowlog-max-len 7");
  await runBalsa(["backup", "-p", `${node.port}`, "-a", "leaked", file]);
  await runBalsa(["restore", "--data", data, file]);
  await node.stop();
  rmSync(join(node.data, "declared_users.json"));
  const rows = [[data, "fresh", 50], [node.data, "leaked", 60]] as const;
  for (const [directory, password, timeout] of rows) {
    const again = await start("--password fresh --timeout 50", directory);
    expect(await accepted(again)).toBe(password);
    expect(await run(again, password, "CONFIG GET timeout slowlog-max-len"))
      .toBe(`timeout,${timeout},slowlog-max-len,7`);
    await again.kill9();
  }
});

test("a rolling restart ends a leaked password, and other nodes undo no later change", async () => {
  const cluster = await TestCluster.start({ args: ["--cluster-secret=s"] });
  const [a, b, c] = cluster.nodes;
  const founding = a.args;
  const startWith = (node: ClusterNode, password: string) => {
    node.args = [...founding, `--password=${password}`];
    node.start();
  };
  const acceptsOnly = (node: ClusterNode, password: string) =>
    until(async () => await accepted(node).catch(() => "") === password, `only ${password}`);
  expect(await a.command("CONFIG", "SET", "requirepass", "leaked")).toBe("OK");
  for (const node of cluster.nodes) await acceptsOnly(node, "leaked");
  await cluster.kill();

  // Without a majority, the node cannot write its password to the log.
  startWith(a, "fresh");
  let first = "";
  await until(async () => (first = await accepted(a).catch(() => "")) !== "", "the port");
  expect(first).toBe("fresh");
  b.start();
  c.start();
  for (const node of [b, c]) await acceptsOnly(node, "fresh");
  await b.stop();
  startWith(b, "fresh");
  await b.ready();

  expect(await run(b, "fresh", "CONFIG SET requirepass later")).toBe("OK");
  await a.stop();
  startWith(a, "fresh");
  const added = await cluster.add(["--cluster-secret=s", "--password=first"]);
  await Promise.all([a.ready(), added.ready()]);
  await added.stop();
  added.start();
  await added.ready();
  for (const node of cluster.nodes) {
    expect(await run(node, "later", "SET key value")).toBe("OK");
    expect(await accepted(node)).toBe("later");
  }
  await cluster.kill();
});
