// With `memory` durability: requests that ask for disks, and what a node does before its fsync.
import { afterEach, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { existsSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { slowDisk } from "../../bench/overview/deployments.ts";
import { testWith } from "../../machine.ts";
import { balsa } from "../damage/support.ts";
import { smallDisk, takeAll, testWithMount, unmountAll } from "../disks/small_disk.ts";
import { cleanupAll, freePort, scratchDirectory, sleep, startBalsa, until } from "../harness.ts";
import { encodeCommand, RespClient } from "../resp_client.ts";
import { TestShards } from "../shards/sharded.ts";
import { TestCluster } from "./cluster.ts";
import { ask, field } from "./pops.ts";
import { fileURLToPath } from "node:url";
import { capture } from "../../bench/load.ts";

afterEach(() => {
  cleanupAll();
  unmountAll();
});

const MEMORY = ["--durability", "memory"];

/** Whether the last write of a node was answered before its fsync, on a disk that takes long. */
async function isUnsynced(port: number): Promise<boolean> {
  const info = String(await ask(port, "INFO", "raft"));
  const value = (name: string) => Number(new RegExp(`^raft_${name}:(\\d+)`, "m").exec(info)![1]);
  return value("durable_commit") < value("applied");
}

async function untilUnsynced(port: number): Promise<void> {
  await until(
    async () => await ask(port, "INCR", "n") !== null && await isUnsynced(port),
    "memory",
  );
}

async function post(port: number, path: string, body: unknown, headers = {}): Promise<unknown> {
  const init = { method: "POST", body: JSON.stringify(body), headers };
  const response = await fetch(`http://127.0.0.1:${port}${path}`, init);
  expect(response.status).toBe(200);
  return await response.json();
}

test("a request for disks is honoured in transactions and wrappers, and over HTTP", async () => {
  const { port, httpPort } = await startBalsa({ args: MEMORY, env: await slowDisk(150) });
  const client = await RespClient.open(port);
  const resp = (text: string) => async () => {
    const replies = await client.pipeline(text.split("; ").map((line) => line.split(" ")));
    expect(JSON.stringify(replies)).not.toContain('"text"');
  };
  const disk = { "Balsa-Durability": "disk" };
  const requests: Record<string, () => Promise<unknown>> = {
    "a level": resp("MULTI; CLIENT DURABILITY DISK; SET k 1; CLIENT DURABILITY MEMORY; EXEC"),
    "WAITAOF": resp("MULTI; SET k 2; WAITAOF 1 0 0; EXEC"),
    "a new user": resp("MULTI; ACL SETUSER u on; EXEC"),
    "a wrapped user": resp("IDEMPOTENT a 9999 ACL SETUSER u off"),
    "both wrappers": resp("MULTI; IDEMPOTENT b 9999 ACL DELUSER u; EXEC"),
    "a key": () => post(httpPort, "/", ["ACL", "SETUSER", "v"], { "Idempotency-Key": "c" }),
    "a transaction": () => post(httpPort, "/multi-exec", [["SET", "k", "3"]], disk),
    "a pipeline": () =>
      post(httpPort, "/pipeline", [["CLIENT", "DURABILITY", "DISK"], ["SET", "k", "4"]]),
  };
  for (const [name, request] of Object.entries(requests)) {
    await untilUnsynced(port);
    await request();
    expect([name, await isUnsynced(port)]).toEqual([name, false]);
  }
  // A script cannot wait, and so claims nothing.
  const script = "redis.call('set', 'k', 5) return redis.call('waitaof', 1, 0, 0)";
  expect(await client.command("EVAL", script, "0")).toEqual([0, 0]);
});

test("a request for disks reaches the other shards of an HTTP request", async () => {
  const shards = await TestShards.start(2, { args: MEMORY, env: await slowDisk(100) });
  const [first, second] = [shards.node(0), shards.node(1)];
  const httpPort = await freePort();
  await first.stop();
  first.args = [...first.args, "--http-port", String(httpPort)];
  first.start();
  await first.ready();
  const key = shards.keyOn(1);
  const library = "#!lua name=l\nredis.register_function('f', function() return 1 end)";
  const requests: [string[][], object][] = [
    [[["CLIENT", "DURABILITY", "DISK"], ["SET", key, "1"]], {}],
    [[["SET", key, "2"], ["WAITAOF", "1", "0", "0"]], {}],
    [[["FUNCTION", "LOAD", library]], { "Balsa-Durability": "disk" }],
  ];
  for (const [commands, headers] of requests) {
    await until(async () => {
      await post(httpPort, "/", ["SET", key, "0"]);
      return await isUnsynced(second.port);
    }, "a reply before the fsync");
    const replies = await post(httpPort, "/pipeline", commands, headers);
    expect(JSON.stringify(replies)).not.toContain('"error"');
    expect([commands, await isUnsynced(second.port)]).toEqual([commands, false]);
  }
  await shards.kill();
});

test.each([
  ["a script", ["EVAL_RO", "while true do end", "0"]],
  ["DEBUG SLEEP", ["DEBUG", "SLEEP", "100"]],
])("the fsync of an acknowledged write does not wait for %s", async (_name, argv) => {
  const args = [...MEMORY, "--enable-debug-command", "yes"];
  const first = await startBalsa({ args });
  await ask(first.port, "EVAL_RO", "return 1", "0");
  await untilUnsynced(first.port);
  const client = await RespClient.open(first.port);
  expect(await client.command("SET", "k", "in the log")).toBe("OK");
  await client.send(encodeCommand(argv));
  const isLogged = () => spawnSync("grep", ["-rqa", "in the log", first.data]).status === 0;
  // The script ends by itself after some seconds, and the node then answers it.
  await until(() => isLogged() || client.unread !== "", "the write in the log's files");
  expect(client.unread).toBe("");
  await first.kill9();
});

/**
 * Starts a node on a small disk, which acknowledges `count` writes amid an fsync that does not end.
 * It does so for one second only. Returns undefined if this machine was too slow for that.
 */
async function startWithUnstoredWrites(library: string, count: number) {
  const disk = smallDisk();
  const data = join(disk, "data");
  const first = await startBalsa({ data, args: MEMORY, env: { LD_PRELOAD: library } });
  const reserveBytes = () => statSync(join(data, "reserve"), { throwIfNoEntry: false })?.size;
  await until(() => (reserveBytes() ?? 0) >= 3.2 * 2 ** 20, "the whole reserve of this disk");
  const client = await RespClient.open(first.port);
  const sets = Array.from({ length: count }, (_, at) => ["SET", `k${at}`, "x".repeat(100_000)]);
  // The log's thread has started once a write is answered amid an fsync. Until then writes are
  // small, as the log would reuse the space of large ones.
  await until(async () => {
    rmSync(join(data, "stalled"), { force: true });
    writeFileSync(join(data, "stall"), "");
    await client.command("INCR", "n");
    await until(() => existsSync(join(data, "stalled")), "the fsync");
    const reply = client.command("INCR", "n");
    if (await Promise.race([reply, sleep(500)]) !== undefined) return true;
    rmSync(join(data, "stall"));
    await reply;
    await client.command("WAITAOF", "1", "0", "0");
    return false;
  }, "the log's thread");
  const replies = await Promise.race([client.pipeline(sets).catch(() => undefined), sleep(3000)]);
  if (replies === undefined) return void await first.kill9();
  expect(replies).toEqual(sets.map(() => "OK"));
  return { disk, data, first };
}

testWithMount("a stop on a full disk stores acknowledged writes, or fails", async () => {
  const library = join(scratchDirectory(), "stalled_log.so");
  const source = fileURLToPath(import.meta.resolve("./stalled_log.c"));
  await capture("cc", ["-shared", "-fPIC", "-o", library, source]);
  for (const [count, code] of [[12, 0], [60, 1]]) {
    let started: Awaited<ReturnType<typeof startWithUnstoredWrites>>;
    await until(
      async () => (started = await startWithUnstoredWrites(library, count)) !== undefined,
      "writes that are acknowledged before their append",
    );
    const { disk, data, first } = started!;
    const filler = takeAll(disk);
    rmSync(join(data, "stall"));
    expect(await first.stop()).toMatchObject({ code });
    expect(first.output().includes("are not stored on this node")).toBe(code === 1);
    rmSync(filler);
    const second = await startBalsa({ data });
    if (code === 0) expect(await ask(second.port, "DBSIZE")).toBe(count + 1);
    const problems = await (await fetch(`http://127.0.0.1:${second.httpPort}/cluster`)).text();
    expect(problems.includes("writes_possibly_lost")).toBe(code === 1);
    await second.kill9();
  }
});

test("a node that is cut off makes a backup of what is synced, and reports the disk path", async () => {
  const cluster = await TestCluster.start({ args: MEMORY, env: await slowDisk(100) });
  const [survivor, other] = await cluster.followers();
  const path = async () => (await survivor.info())?.raft_write_path;
  await survivor.command("SET", "synced", "1");
  await survivor.command("WAITAOF", "1", "1", "0");
  await until(async () => await path() === "memory", "the memory path");
  // No write shows the follower that another voter is silent.
  other.signal("SIGSTOP");
  await until(async () => await path() === "disk", "the disk path");
  other.signal("SIGCONT");
  await until(async () => await path() === "memory", "the memory path");

  const others = cluster.nodes.filter((node) => node !== survivor);
  await until(async () => {
    await untilUnsynced(survivor.port);
    for (const node of others) node.signal("SIGSTOP");
    await sleep(20);
    if (await isUnsynced(survivor.port)) return true;
    for (const node of others) node.signal("SIGCONT");
    return false;
  }, "an entry that no majority has synced");
  const [file, data] = ["backup", "data"].map((name) => join(scratchDirectory(), name));
  expect(await balsa("backup", file, "-p", survivor.port))
    .toMatchObject({ code: 1, output: expect.stringContaining("--allow-stale") });
  const saved = await balsa("backup", file, "--allow-stale", "-p", survivor.port);
  expect(saved).toMatchObject({ code: 0 });
  expect(survivor.output).toContain("a backup leaves out entries");
  expect(await path()).toBe("disk");
  expect(await balsa("restore", file, "--data", data)).toMatchObject({ code: 0 });
  expect(await ask((await startBalsa({ data })).port, "GET", "synced")).toBe("1");
  await cluster.kill();
});

/** Returns the first line of the answer. Empty lines come before it while the server prepares it. */
async function psync(client: RespClient, id: string, offset: string): Promise<string> {
  await client.send(encodeCommand(["PSYNC", id, offset]));
  await until(() => client.unread.includes("\r\n"), "the answer");
  return client.unread.trimStart().split("\r\n")[0];
}

testWith("redis-cli")("writes wait for disks only while a Redis replica is there", async () => {
  const { port } = await startBalsa({ args: [...MEMORY, "--repl-ping-replica-period", "1"] });
  const isPath = (path: string) => async () =>
    String(await ask(port, "INFO", "raft")).includes(`raft_write_path:${path}`);
  await ask(port, "SET", "k", "1");
  const file = join(scratchDirectory(), "dump.rdb");
  const download = Bun.spawn(["redis-cli", "-p", String(port), "--rdb", file], {
    stderr: "ignore",
    stdout: "ignore",
  });
  expect(await download.exited).toBe(0);
  expect(await isPath("memory")()).toBe(true);

  const replica = await RespClient.open(port);
  const [, id, offset] = (await psync(replica, "?", "-1")).split(" ");
  expect(await isPath("disk")()).toBe(true);
  replica.close();
  await until(isPath("memory"), "the memory path");
  await ask(port, "SET", "k", "while away");
  const again = await RespClient.open(port);
  expect(await psync(again, id, String(Number(offset) + 1))).toBe(`+CONTINUE ${id}`);
  expect(await isPath("disk")()).toBe(true);
  await until(() => again.unread.includes("while away"), "the missed write");
  expect(await field(port, "sync_partial_ok")).toBe(1);
});
