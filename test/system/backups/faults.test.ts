import { afterAll, expect, test } from "bun:test";
import { cpSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { openBackups } from "../../../src/node/backups/open_store.ts";
import { runBalsa } from "../../cli/run_balsa.ts";
import { TestCluster } from "../cluster/cluster.ts";
import { cleanupAll, scratchDirectory, startBalsa, until } from "../harness.ts";
import { backedUp, call, FAST, field, restoredKeys } from "./backed_up.ts";

const LONG = 300_000;

afterAll(cleanupAll);

function location() {
  const path = join(scratchDirectory(), "backups");
  const url = `file://${path}`;
  const serve = (data?: string, ...more: string[]) =>
    startBalsa({ data, args: ["--backup-to", url, ...FAST, ...more] });
  const objects = (pattern: string) =>
    [...new Bun.Glob(pattern).scanSync({ cwd: path, absolute: true })].sort();
  return { path, url, serve, objects };
}

test("clusters in one location never affect each other", async () => {
  const { url, serve } = location();
  const production = await serve();
  await call(production, "SET", "v", "old");
  await backedUp(production);
  const data = join(scratchDirectory(), "drill");
  expect(await runBalsa(["restore", url, "--data", data])).toMatchObject({ code: 0 });
  await call(production, "SET", "v", "new");
  const at = String(await backedUp(production));
  await call(production, "DEL", "v");
  await backedUp(production);
  const drill = await serve(data);
  for (let i = 0; i < 9; i++) await call(drill, "SET", "v", "drill");
  await backedUp(drill);

  const keys = await runBalsa([
    "restore",
    url,
    "--at",
    at,
    "--key",
    "v",
    "--yes",
    "-p",
    `${production.port}`,
  ]);
  expect(keys).toMatchObject({ code: 0, stderr: "" });
  expect(await call(production, "GET", "v")).toBe("new");

  const route = `http://127.0.0.1:${production.httpPort}/backups/restore`;
  await fetch(route, { method: "POST", body: new URLSearchParams({ key: "*", at: `${+at + 1}` }) });
  const state = async () => await (await fetch(route)).json();
  await until(async () => (await state()).phase !== "reading", "the end of the search");
  expect(await state()).toMatchObject({ phase: "done", found: { keys: 0 } });

  const into = ["restore", url, "--data", join(scratchDirectory(), "restored")];
  const refused = await runBalsa(into);
  expect(refused.code).toBe(1);
  expect(refused.stderr).toContain("there are backups of 2 clusters: name one with --cluster");
  const id = await field(production, "raft_cluster_id");
  expect(await runBalsa([...into, "--cluster", id.slice(0, 8)])).toMatchObject({ code: 0 });
  const checked = await runBalsa(["backup-check", url]);
  expect([checked.code, checked.stdout.match(/can be restored/g)?.length]).toEqual([0, 2]);
}, LONG);

test("a restore has all keys although one listing of the log is empty", async () => {
  const { url, serve } = location();
  const node = await serve();
  await backedUp(node);
  await call(node, "SET", "last", "1");
  await node.stop();
  const objects = await openBackups({ url });
  const list = objects.store.list.bind(objects.store);
  let logListings = 0;
  objects.store.list = (directory, after) =>
    list(directory.endsWith("/log/") && logListings++ === 0 ? "none/" : directory, after);
  expect(await restoredKeys(url, { until: "latest" }, objects)).toEqual(["last"]);
}, LONG);

test("an emptied location and a rolled-back directory each get a new chain", async () => {
  const { path, url, serve } = location();
  let node = await serve();
  await call(node, "SET", "first", "1");
  await backedUp(node);
  for (const name of readdirSync(path)) rmSync(join(path, name), { recursive: true });
  await until(() => /starting a new chain.*chain=2/.test(node.output()), "a second chain");
  await backedUp(node);
  expect(await restoredKeys(url)).toEqual(["first"]);

  await node.stop();
  const copy = join(scratchDirectory(), "copy");
  cpSync(node.data, copy, { recursive: true });
  node = await serve(node.data);
  await call(node, "SET", "abandoned", "1");
  await node.stop();
  node = await serve(copy);
  await call(node, "SET", "current", "1");
  await backedUp(node);
  expect(await restoredKeys(url)).toEqual(["current", "first"]);
  expect(await restoredKeys(url, { until: "latest", chain: 2 })).toEqual(["abandoned", "first"]);
}, LONG);

test("a damaged snapshot is passed over by a restore, and found by the check", async () => {
  const { url, serve, objects } = location();
  const node = await serve(undefined, "--backup-every", "1s");
  await backedUp(node);
  await call(node, "SET", "a", "1");
  const index = await backedUp(node);
  await until(async () => +await field(node, "backup_snapshot_index") >= index, "a snapshot");
  await node.stop();
  const parts = objects("*/snapshots/*/part-*");
  const damages = [(path: string) => writeFileSync(path, "other"), (path: string) => rmSync(path)];
  for (const part of [parts[0], parts.at(-1)!]) {
    for (const damage of damages) {
      const saved = await Bun.file(part).bytes();
      damage(part);
      expect(await restoredKeys(url)).toEqual(["a"]);
      const { code, stderr } = await runBalsa(["backup-check", url]);
      expect(code).toBe(1);
      expect(stderr).toMatch(/part-000001-\w+ is (damaged|missing)/);
      writeFileSync(part, saved);
    }
  }
  expect(await runBalsa(["backup-check", url])).toMatchObject({ code: 0, stderr: "" });
}, LONG);

test("the printed times can be restored, and no others; a lost segment is named", async () => {
  const { url, serve, objects } = location();
  const node = await serve();
  for (const key of ["a", "b", "c"]) {
    await backedUp(node);
    await call(node, "SET", key, "1");
  }
  await node.stop();
  const listed = async () =>
    /from (.*) \(index \d+\) to (.*) \(index (\d+)/.exec(
      (await runBalsa(["backups", url])).stdout,
    )!;
  const check = (at: string) => runBalsa(["backup-check", url, "--at", at]);
  const [, from, to] = await listed();
  expect((await check(from)).stdout).toContain("0 keys");
  expect((await check(to)).stdout).toContain("3 keys");
  const shifted = (time: string, ms: number) => new Date(Date.parse(time) + ms).toISOString();
  expect((await check(shifted(from, -1))).stderr).toContain("the backup begins later");
  expect(await check(shifted(to, 1))).toMatchObject({ code: 1, stdout: "" });

  rmSync(objects("*/log/*/*").at(-2)!);
  const [, , , end] = await listed();
  await expect(restoredKeys(url)).rejects.toThrow(`restore with --at ${end} `);
  expect(await restoredKeys(url, { until: { index: Number(end) } })).toEqual(["a"]);
}, LONG);

test("a key is rotated by a new first line, and each chain opens with its own", async () => {
  const { url, serve } = location();
  const [older, newer] = ["1a".repeat(32), "2b".repeat(32)];
  const keyFile = (content: string | Uint8Array) => {
    const path = join(scratchDirectory(), "key");
    writeFileSync(path, content);
    return ["--backup-key-file", path];
  };
  const both = keyFile(Buffer.from(`\ufeff${newer}\r\n# until June\r\n${older}\r\n`, "utf16le"));
  let node = await serve(undefined, ...keyFile(older));
  await call(node, "SET", "a", "1");
  const at = String(await backedUp(node));
  await node.stop();
  node = await serve(node.data, ...both);
  await call(node, "SET", "b", "1");
  await backedUp(node);
  await node.stop();
  const check = (...flags: string[]) => runBalsa(["backup-check", url, ...flags]);
  expect((await check(...keyFile(newer))).stdout).toContain("2 keys");
  expect((await check(...keyFile(older))).code).toBe(1);
  expect((await check(...keyFile(older), "--at", at)).stdout).toContain("1 key ");
  expect(await check(...both)).toMatchObject({ code: 0, stderr: "" });
  const listed = await runBalsa(["backups", url, "--json", ...keyFile(newer)]);
  expect(JSON.parse(listed.stdout)).toMatchObject([{ chain: 2 }]);
  expect(listed.stderr).toContain("cannot read chain 1");
}, LONG);

test(
  "an outage with a change of leader loses no moment, nor does a stop of all nodes",
  async () => {
    const { path, url } = location();
    const cluster = await TestCluster.start({
      args: ["--backup-to", url, "--backup-log-every", "2s"],
      // The log is compacted from this size on, and kept for the backup up to four times as much.
      env: { BALSA_TEST_LOG_BYTES: String(2 ** 20) },
    });
    for (const node of cluster.nodes) await backedUp(node);
    renameSync(path, `${path}-away`);
    const first = await cluster.leader();
    await call(first, "SET", "during", "1");
    const writtenMs = Date.now();
    const index = Number(await field(first, "raft_applied"));
    for (let i = 0; i < 20; i++) await call(first, "SET", "filler", "x".repeat(100_000));
    for (const node of cluster.nodes) await call(node, "RAFT.SNAPSHOT");
    await until(async () => await field(first, "backup_last_status") === "err", "the failure");
    await first.kill9();
    const second = await cluster.leader();
    await until(async () => await field(second, "backup_last_status") === "err", "the failure");
    const seconds = Math.floor((Date.now() - writtenMs) / 1000);
    expect(Number(await field(second, "backup_age_seconds"))).toBeGreaterThanOrEqual(seconds - 1);

    renameSync(`${path}-away`, path);
    first.start();
    await first.ready();
    for (const node of cluster.nodes) await backedUp(node);
    expect(await restoredKeys(url, { until: { index } })).toEqual(["during"]);
    await call(await cluster.leader(), "SET", "last", "1");
    await Promise.all(cluster.nodes.map((node) => node.stop()));
    expect(await restoredKeys(url)).toEqual(["during", "filler", "last"]);
  },
  LONG,
);
