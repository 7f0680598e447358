import { afterEach, expect, test } from "bun:test";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import {
  closeSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { decodeCopyHeader, encodeCopyHeader } from "../../../src/node/backups/copy_file.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, scratchDirectory, startBalsa, until } from "../harness.ts";
import { commandIn, remedyOf, runAt } from "../remedies.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { balsa, edit, flipIn, problemsAt } from "./support.ts";

afterEach(cleanupAll);

async function start() {
  const [node] = (await TestCluster.start({ nodes: 1 })).nodes;
  await node.command("MSET", "a", "1", "b", "2");
  await node.command("RPUSH", "list", ...Array.from({ length: 2000 }, (_, n) => `item${n}`));
  await node.command("RAFT.SNAPSHOT");
  return node;
}

async function salvage(data: string) {
  const to = join(scratchDirectory(), "new");
  const { code, output } = await balsa("salvage", "--data", data, "--to", to);
  const isWhole = !/^(lost|check):/m.test(output);
  expect([code, output]).toEqual([isWhole ? 0 : 1, expect.stringContaining("salvaged")]);
  expect(output.includes("--allow-loss")).toBe(!isWhole);
  expect(await balsa("verify", "--data", to)).toMatchObject({ code: 0 });
  const { port } = await startBalsa({ data: to, http: false });
  return { output, client: await RespClient.open(port) };
}

test("damaged rows are reported, never propagated, and listed by salvage", async () => {
  const node = await start();
  expect((await balsa("verify", "--data", node.data)).output).toContain("is in use");
  const FROM = join(scratchDirectory(), "backup");
  await runAt(node, ["backup", FROM]);
  await node.command("DEBUG", "RELOAD");
  edit(node.data, "state.db", "UPDATE keys SET value = '9' WHERE key = 'a'");
  edit(node.data, "state.db", "UPDATE page SET checksum = checksum + 1 WHERE id = 2");
  expect(await node.command("SAVE")).toBeInstanceOf(RespError);
  expect(await node.command("RAFT.BACKUP")).toBeInstanceOf(RespError);
  const remedy = await remedyOf(node, "data_damaged");
  expect(await balsa(...commandIn(remedy, "balsa verify"), "-p", node.port)).toMatchObject({
    code: 1,
  });
  expect(await node.command("INCR", "b")).toBe(3);
  await expect(node.command("GET", "a")).rejects.toThrow();
  await until(() => !node.isRunning, "the stop");
  expect(node.lastExit?.code).toBe(1);
  expect(node.output).toMatch(/state\.db is damaged.*balsa restore.*balsa salvage/);
  const before = readFileSync(join(node.data, "state.db"));
  expect(await balsa("verify", "--data", node.data)).toMatchObject({ code: 1 });

  const ways = [["salvage", "no loss was found", "3"], ["restore", "new cluster", "2"]];
  for (const [command, said, b] of ways) {
    const NEW = join(scratchDirectory(), "new");
    const words = commandIn(remedy, `balsa ${command}`, { FROM, DIR: node.data, NEW });
    expect(await runAt(node, words)).toContain(said);
    const server = await startBalsa({ data: NEW, http: false });
    expect(await (await RespClient.open(server.port)).command("MGET", "a", "b")).toEqual(["1", b]);
    expect(await problemsAt(server)).toEqual([]);
  }

  // The compacted entries are gone, as they are once their database is reused.
  edit(node.data, "log.db", "DELETE FROM log WHERE first = 1");
  const { output, client } = await salvage(node.data);
  expect(output.match(/^lost: .*/gm)).toEqual([
    'lost: key "a" of database 0',
    'lost: key "list" of database 0',
  ]);
  expect(await client.pipeline([["DBSIZE"], ["INCR", "b"]])).toEqual([1, 4]);
  expect(readFileSync(join(node.data, "state.db"))).toEqual(before);
});

test("damage in the last commit of the log stops the start, and salvage names the entry", async () => {
  const node = await start();
  // A snapshot may leave a flush due, which would put the last write into state.db too.
  await node.stop();
  node.start();
  await node.ready();
  await node.command("SET", "a", "before");
  await node.command("SET", "b", "the last write");
  await node.kill9();
  const wal = join(node.data, "log.db-wal");
  flipIn(wal, "the last write");
  const before = readFileSync(wal);
  for (let start = 0; start < 2; start++) {
    node.start();
    await until(() => !node.isRunning, "the refusal");
  }
  expect(node.output.match(/log\.db: entries \d+.*balsa salvage/g)).toHaveLength(2);
  const { output, client } = await salvage(node.data);
  expect(output).toMatch(/^lost: .*writes after/m);
  expect(await client.pipeline([["GET", "a"], ["LLEN", "list"]])).toEqual(["before", 2000]);
  expect(readFileSync(wal)).toEqual(before);
});

test.each([["-wal"], ["-wal -shm"]])("the loss of the log's %s stops the start", async (files) => {
  const node = await start();
  await node.stop();
  node.start();
  await node.ready();
  // A checkpoint then has the record of this start.
  if (files === "-wal") { for (let n = 0; n < 300; n++) await node.command("INCR", "a"); }
  await node.command("INCR", "a");
  await node.kill9();
  for (const suffix of files.split(" ")) rmSync(join(node.data, `log.db${suffix}`));
  expect(await balsa("verify", "--data", node.data)).toMatchObject({ code: 1 });
  node.start();
  await until(() => !node.isRunning, "the refusal");
  expect(node.output).toMatch(/log\.db.*balsa salvage/);
  expect((await salvage(node.data)).output).toMatch(/^lost: entries \d+ to \d+: all writes after/m);
});

test("verify finds damage in a -wal file that would stop the next start", async () => {
  const node = await start();
  await node.command("SET", "a", "an early write");
  for (let n = 0; n < 5; n++) await node.command("INCR", "b");
  expect(await balsa("verify", "-p", node.port)).toMatchObject({ code: 0 });
  // SQLite reads only the last version of the page.
  const wal = join(node.data, "log.db-wal");
  const file = openSync(wal, "r+");
  writeSync(file, "X", readFileSync(wal).indexOf("an early write"));
  closeSync(file);
  const { code, output } = await balsa("verify", "-p", node.port);
  expect([code, output]).toEqual([1, expect.stringContaining("log.db-wal")]);
  expect(await node.command("GET", "a")).toBe("an early write");
});

test("a killed node starts after verify has checked its files", async () => {
  const node = await start();
  await node.command("INCR", "a");
  await node.kill9();
  expect(await balsa("verify", "--data", node.data)).toMatchObject({ code: 0 });
  node.start();
  await node.ready();
  expect(await node.command("GET", "a")).toBe("2");
});

test("salvage reads a truncated file, and rebuilds the indexes of lost keys", async () => {
  const node = await start();
  await node.command("FT.CREATE", "i", "SCHEMA", "t", "TEXT");
  for (const key of ["d1", "d2"]) await node.command("HSET", key, "t", "hello");
  await node.command("RAFT.SNAPSHOT");
  await node.command("SET", "last", "x".repeat(50_000));
  await node.command("RAFT.SNAPSHOT");
  await node.stop();
  edit(node.data, "log.db", "DELETE FROM log WHERE first = 1");
  edit(node.data, "state.db", "UPDATE keys SET version = 0 WHERE key = 'd2'");
  const state = join(node.data, "state.db");
  truncateSync(state, statSync(state).size - 4096);
  const { output, client } = await salvage(node.data);
  expect(output.match(/(?<=^lost: key )\S+/gm)).toEqual(['"d2"', '"last"']);
  expect(await client.command("FT.SEARCH", "i", "hello")).toEqual([1, "d1", ["t", "hello"]]);
});

test("backup-check finds a damaged row in a backup whose hash is right", async () => {
  const node = await start();
  const file = join(scratchDirectory(), "backup");
  expect(await balsa("backup", "-p", node.port, file)).toMatchObject({ code: 0 });
  const whole = readFileSync(file);
  const { info, bytes } = decodeCopyHeader(whole)!;
  const state = Buffer.from(
    whole.subarray(bytes).toString("latin1").replaceAll("item100", "item999"),
    "latin1",
  );
  const sha256 = createHash("sha256").update(state).digest("hex");
  writeFileSync(file, Buffer.concat([encodeCopyHeader({ ...info, sha256 }), state]));
  const { code, output } = await balsa("backup-check", file);
  expect([code, output]).toEqual([1, expect.stringContaining("wrong checksum")]);
});

test("salvage builds a lost index of labels again", async () => {
  const node = await start();
  await node.command("TS.CREATE", "series", "LABELS", "room", "1");
  await node.command("RAFT.SNAPSHOT");
  await node.stop();
  edit(node.data, "state.db", "UPDATE keys SET checksum = checksum + 1 WHERE key = 'labels 0'");
  edit(node.data, "log.db", "DELETE FROM log WHERE first = 1");
  const { output, client } = await salvage(node.data);
  expect(output).toInclude("search indexes");
  expect(await client.command("TS.QUERYINDEX", "room=1")).toEqual(["series"]);
  client.close();
});
