import { afterAll, beforeAll, expect, test } from "bun:test";
import { cpSync, existsSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { listParts } from "../../../src/node/backups/shards_file.ts";
import { runBalsa } from "../../cli/run_balsa.ts";
import { backedUp } from "../backups/backed_up.ts";
import { orThrow } from "../cluster/cluster.ts";
import { cleanupAll, scratchDirectory, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import {
  backupFlags,
  balsa,
  expectWhole,
  fill,
  idOf,
  KEYS,
  now,
  restored,
  startCopies,
  startCopy,
  statusOf,
} from "./restored.ts";
import { TestShards } from "./sharded.ts";

let location: string;
let all: TestShards;
let ids: string[];
let port: string;
let beforeShards: string;
let beforeMistake: string;

/** Runs a command on a shard, in the tenant. */
async function inShop(shard: number, ...argv: string[]): Promise<unknown> {
  const client = await RespClient.open(all.node(shard).port);
  orThrow(await client.command("TENANT", "USE", "shop"));
  return orThrow(await client.command(...argv).finally(() => client.close()));
}

beforeAll(async () => {
  location = scratchDirectory();
  all = await TestShards.separate(3, { args: [...backupFlags(location), "--http-port", "auto"] });
  ids = await Promise.all(all.nodes.map(idOf));
  port = String(all.node(0).port);
  await Promise.all(all.nodes.map(backedUp));
  await fill(all);
  beforeShards = await now();
  await all.join();
  await all.spread();
  orThrow(await all.command("TENANT", "ADD", "shop"));
  await all.spreadTenant("shop");
  for (const shard of [0, 1, 2]) await inShop(shard, "SET", all.keyOn(shard), "saved");
  await expectWhole(all);
  beforeMistake = await now();
  // The third shard stays idle, so its backup ends earlier.
  for (const shard of [0, 1]) orThrow(await all.node(shard).command("FLUSHDB"));
  await Promise.all(all.nodes.map(backedUp));
}, 300_000);
afterAll(cleanupAll);

test("a shard whose backup ends before the restore point needs a flag", async () => {
  await all.node(0).command("SET", all.keyOn(0, "late"), "1");
  const at = await now();
  await all.node(0).command("DEL", all.keyOn(0, "late"));
  await backedUp(all.node(0));
  await expect(restored(location, "--at", at)).rejects.toThrow("--allow-stale");
}, 300_000);

test("a location has all shards, and one without a backup is noticed", async () => {
  const listed = JSON.parse(await balsa("backups", location, "--json"));
  expect(listed).toMatchObject(ids.map(() => ({ shardOf: ids[0] })));
  expect(await balsa("backup-check", location)).toMatch(/keys and 1 tenant .* in 3 shards/);
  const partial = scratchDirectory();
  cpSync(location, partial, { recursive: true, filter: (path) => !path.includes(ids[1]) });
  const data = join(scratchDirectory(), "data");
  for (const args of [["backups"], ["backup-check"], ["restore", "--data", data]]) {
    const { code, stderr } = await runBalsa([...args, partial]);
    expect(stderr).toMatch(new RegExp(`shard ${ids[1].slice(0, 8)}.* no backup`));
    expect(code).toBe(1);
  }
  const refusals = {
    "5": "--shard",
    "2099-01-01T00:00:00Z": "not in the backup",
    "9d": "begins later",
  };
  for (const [at, reason] of Object.entries(refusals)) {
    await expect(balsa("restore", location, "--data", data, "--at", at)).rejects.toThrow(reason);
  }
  expect(existsSync(data)).toBe(false);
}, 300_000);

test("a restore of encrypted shards asks for their key", async () => {
  const [place, key] = [scratchDirectory(), join(scratchDirectory(), "key")];
  writeFileSync(key, "ab".repeat(32), { mode: 0o600 });
  const flags = ["--backup-key-file", key];
  const encrypted = await TestShards.start(2, { args: [...backupFlags(place), ...flags] });
  await Promise.all(encrypted.nodes.map(backedUp));
  await encrypted.kill();
  await expect(restored(place)).rejects.toThrow("--backup-key-file");
  expect((await restored(place, ...flags)).output).toContain("2 shards");
}, 300_000);

test("a time before the first add gives a cluster without shards", async () => {
  const copy = await startCopy((await restored(location, "--at", beforeShards)).data);
  expect(await copy.nodes[0].command("EXISTS", ...KEYS)).toBe(KEYS.length);
  await copy.kill();
}, 300_000);

test("a restored cluster runs beside the original, and shares its location", async () => {
  const { data, output } = await restored(location, "--at", beforeMistake, "--allow-stale");
  expect(output).toContain(`balsa serve --data ${join(data, "shard-3")}`);
  const copies = await startCopies(data, backupFlags(location));
  expect((await statusOf(copies.node(0))).problems[0].remedy).toContain("balsa shard add");
  for (const [from, to] of [[all, copies], [copies, all]]) {
    expect(await from.command("RAFT.SHARD", "ADD", to.node(1).address))
      .toMatchObject({ text: expect.stringContaining("a shard of a cluster already") });
  }
  for (const { address } of copies.nodes.slice(1)) {
    await balsa("shard", "add", address, "-p", String(copies.node(0).port));
  }
  await copies.join();
  await expectWhole(copies);
  await copies.shards[1].add(backupFlags(location)).then((node) => node.ready());
  await copies.move(1, 2, 6000, 9000);
  await expectWhole(copies);
  await copies.shards[1].converged();
  expect((await statusOf(all.node(0))).shards.map(({ id }) => id)).toEqual(ids);
  const id = await idOf(copies.node(2));
  await Promise.all(copies.nodes.map(backedUp));
  await copies.kill();
  await expect(restored(location)).rejects.toThrow("backups of 2 clusters");
  expect(await balsa("backup-check", location, "--cluster", id)).toContain("63 keys");
}, 300_000);

test("keys and a tenant return to the shards that own them now", async () => {
  await inShop(2, "SET", all.keyOn(2, "later"), "1");
  await inShop(1, "DEL", all.keyOn(1));
  await all.move(1, 0, 5461, 10_921);
  const args = ["restore", location, "--at", beforeMistake, "--allow-stale", "--yes", "-p", port];
  expect(await balsa(...args, "--key", "*")).toContain("60 keys");
  await expectWhole(all);
  await expect(balsa(...args, "--tenant", "shop", "--shard", ids[0])).rejects.toThrow("would lose");
  expect(await balsa(...args, "--tenant", "shop")).toContain("3 keys");
  expect(await inShop(1, "GET", all.keyOn(1))).toBe("saved");
  expect(await inShop(2, "KEYS", "*")).toEqual([all.keyOn(2)]);
}, 300_000);

test("the console restores keys of all shards, and lists their earlier values", async () => {
  const url = `http://${/HTTP on (?:http:..)?([\d.:]+)/.exec(all.node(0).output)![1]}`;
  const ask = async (path: string, body?: string) =>
    await (await fetch(url + path, { method: body === undefined ? "GET" : "POST", body })).json();
  const settled = async (path: string, body?: string) => {
    let state = await ask(path, body);
    await until(
      async () => !/reading|writing/.test((state = await ask(path, body)).phase),
      path,
      60_000,
    );
    return state;
  };
  await fill(all, "mistake");
  const { id } = await ask("/backups/restore", `key=*&at=${beforeMistake}`);
  expect(await settled("/backups/restore")).toMatchObject({ found: { keys: 60, existing: 60 } });
  await ask("/backups/restore/write", `id=${id}&existing=unchanged`);
  expect(await settled("/backups/restore")).toMatchObject({ written: { keys: 60 } });
  await expectWhole(all);
  await backedUp(all.node(2));
  const key = await all.node(2).command("RANDOMKEY");
  const search = JSON.stringify({ client: "test", search: "1", key, spanMs: 3_600_000 });
  const { versions } = await settled("/console/api/earlier-values", search);
  expect(versions.map(({ preview }: { preview: unknown }) => preview).join())
    .toMatch(/^(saved,)+mistake,saved$/);
}, 300_000);

test("balsa backup writes all shards to one file, or none", async () => {
  const file = join(scratchDirectory(), "all.backup");
  await fill(all);
  await expect(balsa("backup", file, "-p", port)).rejects.toThrow("--allow-non-atomic");
  const key = join(scratchDirectory(), "key");
  writeFileSync(key, "ab".repeat(32));
  const backup = ["backup", file, "--allow-non-atomic", "-p", port];
  await balsa(...backup, "--backup-key-file", key);
  const copies = await startCopies((await restored(file, "--backup-key-file", key)).data);
  await copies.join();
  await expectWhole(copies);
  await balsa(...backup);
  expect((await restored(file, "--shard", ids[2])).output).toContain(`--replace ${ids[2]}`);
  truncateSync(file, (await listParts({ file }))![1].start);
  await expect(restored(file)).rejects.toThrow("not in the file");
  await all.shards[2].kill();
  await expect(balsa(...backup)).rejects.toThrow("was not written");
}, 300_000);
