/** A followed Redis 8.8 may send any write to the types that Balsa has, to any tenant. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { commands } from "../../../src/commands/table.ts";
import { argvOf, parseRows, ROW_FILES } from "../../commands/recorded/rows.ts";
import { cleanupAll, type Server, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { issue } from "../tenants/logins.ts";
import { caughtUp, contentsOf, type Endpoint, infoOf } from "./contents.ts";
import { REDIS_8 } from "./peers.ts";
import { makeCommands } from "../../compat/differential.ts";
import { GROUPS } from "../../compat/generator.ts";

const ROWS = fileURLToPath(new URL("../../commands/compared/", import.meta.url).href);
const FILES = [...ROW_FILES, ...readdirSync(ROWS).map((name) => join(ROWS, name))];
const REQUESTS: readonly (readonly [name: string, requests: string[][]])[] = [
  ...FILES.map((path) => {
    const rows = parseRows(readFileSync(path, "latin1"));
    return [`the commands of ${basename(path)}`, rows.map((row) => [...argvOf(row)])] as [
      string,
      string[][],
    ];
  }),
  ...GROUPS.filter((group) => group !== "connection").map((group) => {
    const requests = makeCommands({ seed: 1, commands: 1000, group, protocol: 2 });
    return [`random commands on ${group}`, requests.map((argv) => [...argv])] as [
      string,
      string[][],
    ];
  }),
];
/** Balsa keeps expiries up to 2^53 ms. */
const EXPIRY_MS_MAX = 2 ** 53 - 1;
/** Deletes the keys that may expire while they are compared. */
const DELETE_EXPIRING = `for db = 0, 15 do
  redis.call('SELECT', db)
  for _, key in ipairs(redis.call('KEYS', '*')) do
    local ttl = redis.call('PTTL', key)
    if ttl >= 0 and ttl < 60000 then redis.call('DEL', key) end
  end
end`;
/** The writes of Redis 8.8 to vector sets, and to the slots of its cluster. */
const NOT_OFFERED = /^v[a-z]+$|^trimslots$/i;

REDIS_8.describe("following Redis 8.8", () => {
  let balsa: Server;
  let source: Server;
  let from: RespClient;
  let replicas: Endpoint[];
  beforeAll(async () => {
    [balsa, source] = await Promise.all([startBalsa({ http: false }), REDIS_8.start()]);
    from = await RespClient.open(source.port);
    const to = await RespClient.open(balsa.port);
    await to.command("REPLICAOF", "127.0.0.1", `${source.port}`);
    const tenant = { port: balsa.port, password: await issue(to, "add shop") };
    await to.pipeline([["TENANT", "USE", "shop"], ["REPLICAOF", "127.0.0.1", `${source.port}`]]);
    to.close();
    replicas = [balsa.port, tenant];
    for (const replica of replicas) await caughtUp(source.port, replica);
  });
  afterAll(cleanupAll);

  test("each write command is known", async () => {
    const all = await from.command("COMMAND") as [name: string, arity: number, flags: unknown[]][];
    const writes = all.filter(([, , flags]) => JSON.stringify(flags).includes('"write"'));
    expect(writes.length).toBeGreaterThan(100);
    const unknown = writes.map(([name]) => name).filter((name) => !commands.has(name));
    expect(unknown.filter((name) => !NOT_OFFERED.test(name))).toEqual([]);
  });

  for (const [name, requests] of REQUESTS) {
    test(`${name} leave the same data`, async () => {
      await from.pipeline([["SELECT", "0"], ["FLUSHALL"], ...requests]);
      await from.command("EVAL", DELETE_EXPIRING, "0");
      const { master_repl_offset: offset } = await infoOf(source.port);
      const expected = await dataOf(source.port);
      for (const replica of replicas) {
        await until(async () => {
          const info = await infoOf(replica);
          return info.master_link_state === "stopped" || +info.slave_repl_offset >= +offset;
        }, "the end of the stream");
        expect((await infoOf(replica)).master_link_problem).toBeUndefined();
        expect(await dataOf(replica)).toEqual(expected);
      }
      expect((await infoOf(source.port, "stats")).sync_full).toBe("2");
    });
  }
});

async function dataOf(endpoint: Endpoint): Promise<unknown> {
  return [...await contentsOf(endpoint)].map(([name, facts]) => {
    const [type, expiryMs, value] = facts as [string, number, unknown];
    return [name, type, Math.min(expiryMs, EXPIRY_MS_MAX), value];
  });
}
