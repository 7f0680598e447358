/** Each type, small and large, through each feature that must know all types. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { MODULE_TYPES } from "../../../src/commands/module_types.ts";
import { KEY_TYPES } from "../../../src/storage/types.ts";
import { backedUp, call, FAST } from "../backups/backed_up.ts";
import { cleanupAll, scratchDirectory, type Server, startBalsa, until } from "../harness.ts";
import { ask } from "../http_client.ts";
import { caughtUp } from "../replication/contents.ts";
import { type Decoded, RespClient, RespError, textOf } from "../resp_client.ts";
import { succeeds } from "../shards/command_line.ts";
import { TestShards } from "../shards/sharded.ts";
import { runBalsa } from "../../cli/run_balsa.ts";
import { KEYS, LIMIT, READS, SAMPLES, WRITES } from "./type_samples.ts";

const TIMEOUT_MS = 600_000;
const folder = scratchDirectory();
const [location, backup] = [`file://${join(folder, "backups")}`, join(folder, "copy.backup")];
/** It has all values in the default tenant, and in the tenant `shop`. */
let source: Server;
let expected: Decoded[];
let keyCount: Decoded;

/** Fails for any error. */
async function askAll(
  { port }: { readonly port: number },
  requests: readonly string[][],
  tenant?: string,
): Promise<Decoded[]> {
  const client = await RespClient.open(port);
  if (tenant !== undefined) expect(await client.command("TENANT", "USE", tenant)).toBe("OK");
  const replies: Decoded[] = [];
  // The commands of one log entry share the memory limit.
  for (let at = 0, end = 0; at < requests.length; at = end) {
    for (let bytes = 0; end < requests.length && bytes < 30_000; end++) {
      bytes += requests[end][0] === "XADD" || requests[end][0] === "VADD" ? 600 : Infinity;
    }
    replies.push(...await client.pipeline(requests.slice(at, end)));
  }
  client.close();
  const errors = replies.flatMap((reply, at) =>
    reply instanceof RespError ? [`${requests[at].slice(0, 2)}: ${reply.text}`] : []
  );
  expect(errors).toEqual([]);
  return replies;
}

async function expectAll(node: { readonly port: number }, tenant?: string): Promise<void> {
  const replies = await askAll(node, [...READS, ["DBSIZE"]], tenant);
  expect(READS.filter((_, at) => !Bun.deepEquals(replies[at], expected[at]))).toEqual([]);
  expect(replies.at(-1)).toBe(keyCount);
}

beforeAll(async () => {
  source = await startBalsa({ http: true, args: [...LIMIT, "--backup-to", location, ...FAST] });
  await call(source, "TENANT", "ADD", "shop");
  await askAll(source, WRITES);
  await askAll(source, WRITES, "shop");
  expected = await askAll(source, READS);
  keyCount = await call(source, "DBSIZE");
  await succeeds(source, `backup ${backup}`);
}, TIMEOUT_MS);
afterAll(cleanupAll);

test("each type has a row, and its large value exceeds the limit", async () => {
  expect(Object.keys(SAMPLES).sort()).toEqual([...KEY_TYPES].sort());
  for (const type of KEY_TYPES.filter((type) => type !== "ReJSON-RL")) {
    const reply = await call(source, "COPY", `{${type}}large`, "copy");
    expect([type, textOf(reply)]).toEqual([type, expect.stringMatching(/^OOM command needs/)]);
  }
}, TIMEOUT_MS);

test("a tenant reads them, and may run each command of their types", async () => {
  await expectAll(source, "shop");
  const client = await RespClient.open(source.port);
  await client.command("TENANT", "USE", "shop");
  for (const { name: type, commands } of MODULE_TYPES) {
    for (const { name, arity } of commands.filter(({ path }) => path !== "write")) {
      const argv = [name, `{${type}}large`, "0", "0", "0", "0"].slice(0, Math.abs(arity));
      expect([name, `${textOf(await client.command(...argv))}`.slice(0, 6)]).not.toContain(
        "NOPERM",
      );
    }
  }
  client.close();
}, TIMEOUT_MS);

test("HTTP returns them", async () => {
  const { json } = await ask(source.httpPort, "/pipeline", {
    method: "POST",
    body: JSON.stringify(READS),
  });
  const results = json as { result: unknown }[];
  // HTTP has numbers for some texts of RESP2.
  expect(READS.filter((_, at) => `${results[at].result}` !== `${expected[at]}`)).toEqual([]);
}, TIMEOUT_MS);

test("a restore of the cluster has them", async () => {
  const data = join(folder, "restored");
  expect(await runBalsa(["restore", backup, "--data", data])).toMatchObject({ code: 0 });
  const node = await startBalsa({ data });
  await expectAll(node);
  await expectAll(node, "shop");
  await node.kill9();
}, TIMEOUT_MS);

test("restores of a tenant and of keys have them", async () => {
  const node = await startBalsa({ args: LIMIT });
  await succeeds(node, `restore ${backup} --tenant shop --yes`);
  await expectAll(node, "shop");
  await succeeds(node, `restore ${backup} --key * --yes`);
  await expectAll(node);
  await node.kill9();
}, TIMEOUT_MS);

test("a replica gets a value that is restored in parts", async () => {
  const [node, replica] = await Promise.all([startBalsa({ args: LIMIT }), startBalsa()]);
  await call(replica, "REPLICAOF", "127.0.0.1", `${node.port}`);
  await caughtUp(node.port, replica.port);
  const key = "{CMSk-TYPE}large";
  await succeeds(node, `restore ${backup} --key ${key} --yes`);
  await until(async () => await call(replica, "EXISTS", key) === 1, "the replica's key");
  expect(await call(replica, "CMS.QUERY", key, "399")).toEqual([400]);
  await Promise.all([node.kill9(), replica.kill9()]);
}, TIMEOUT_MS);

test("an export has them, and an import within the limit", async () => {
  const file = join(folder, "all.rdb");
  await succeeds(source, `export ${file}`);
  const node = await startBalsa({ args: LIMIT });
  await succeeds(node, `import ${file}`);
  await expectAll(node);
  await node.kill9();
}, TIMEOUT_MS);

test("a replica receives the commands, and eviction removes each type", async () => {
  const [node, replica] = await Promise.all([startBalsa(), startBalsa()]);
  await call(replica, "REPLICAOF", "127.0.0.1", `${node.port}`);
  await caughtUp(node.port, replica.port);
  await askAll(node, WRITES);
  await caughtUp(node.port, replica.port);
  await expectAll(replica);
  await call(node, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "1");
  await call(node, "SET", "more", "1");
  for (const each of [node, replica]) {
    await until(async () => await call(each, "EXISTS", ...KEYS) === 0, "the eviction of all keys");
  }
  await Promise.all([node.kill9(), replica.kill9()]);
}, TIMEOUT_MS);

test("they move to another shard", async () => {
  const shards = await TestShards.separate(2, { args: LIMIT });
  await askAll(shards.node(0), WRITES);
  await shards.join();
  await shards.move(0, 1, 0, 16_383);
  // A sharded cluster refuses queries by label.
  const reads = READS.filter(([name]) => name !== "TS.MGET");
  const replies = await askAll(shards.node(1), reads);
  const differs = (read: string[], at: number) =>
    !Bun.deepEquals(replies[at], expected[READS.indexOf(read)]);
  expect(reads.filter(differs)).toEqual([]);
  await shards.kill();
}, TIMEOUT_MS);

test("a restore of keys over HTTP has them", async () => {
  const post = async (path: string, body: string) =>
    (await ask(source.httpPort, `/backups/restore${path}`, { method: "POST", body })).json;
  const after = async (phase: string) => {
    let state = { phase };
    await until(async () => {
      state = (await ask(source.httpPort, "/backups/restore")).json as typeof state;
      return state.phase !== phase;
    }, `the end of ${phase}`);
    return state;
  };
  await backedUp(source);
  const { id } = await post("", "key=*") as { id: string };
  expect(await after("reading")).toMatchObject({ phase: "found" });
  await call(source, "DEL", ...KEYS.filter((key) => key !== "{array}large"));
  await post("/write", `id=${id}`);
  // The destinations of the two rules exist too.
  expect(await after("writing")).toMatchObject({
    phase: "done",
    written: { keys: KEYS.length - 1, kept: 3, refused: 0 },
  });
  await expectAll(source);
}, TIMEOUT_MS);
