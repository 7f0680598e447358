import { afterAll, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { pathToFileURL } from "node:url";
import type { EarlierValuesState, KeyVersion } from "../../../src/listeners/console/api_types.ts";
import { VERSIONS_MAX } from "../../../src/node/restores/key_versions.ts";
import { cleanupAll, scratchDirectory, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

test("the earlier values of a key are read from the backup", async () => {
  const server = await startBalsa({
    args: ["--backup-to", pathToFileURL(scratchDirectory()).href, "--backup-every", "1s"],
  });
  const client = await RespClient.open(server.port);
  const url = `http://127.0.0.1:${server.httpPort}`;
  const run = (line: string) => client.command(...line.split(" "));
  const backedUp = async () => {
    const { applied } = await (await fetch(`${url}/cluster`)).json();
    await until(async () => {
      const { backups } = await (await fetch(`${url}/backups`)).json();
      return backups[0]?.to.index >= applied;
    }, "the backup");
  };
  const versionsOf = async (key: string, spanMs = 3_600_000): Promise<readonly KeyVersion[]> => {
    const body = JSON.stringify({ client: "test", search: `${key}${spanMs}`, key, spanMs });
    let state = { phase: "reading", share: 0 } as EarlierValuesState;
    await until(async () => {
      const response = await fetch(`${url}/console/api/earlier-values`, { method: "POST", body });
      state = await response.json();
      return state.phase !== "reading";
    }, "the versions");
    if (state.phase !== "done") throw new Error(JSON.stringify(state));
    return state.versions;
  };
  await backedUp();
  const steps: [command: string, type: string, preview: string[][]][] = [
    ["SET k* \xfe\x80", "string", [["\xfe\x80"]]],
    ["SWAPDB 0 1", "none", []],
    ["RPUSH k* a b", "list", [["a"], ["b"]]],
    ["FLUSHALL", "none", []],
    ["ZADD k* 1.5 m", "zset", [["m", "1.5"]]],
    ["RENAME k* away", "none", []],
    ["XADD k* 1-1 f v", "stream", [["1-1", "f", "v"]]],
    ["DEL k*", "none", []],
    ["JSON.SET k* $ [1]", "ReJSON-RL", [["[1]"]]],
    ["DEL k*", "none", []],
    ["BF.ADD k* m", "MBbloom--", [[
      "Capacity: 100\nSize: 240\nNumber of filters: 1\nNumber of items inserted: 1\n" +
      "Expansion rate: 2",
    ]]],
    ["DEL k*", "none", []],
    ["SADD k* m", "set", [["m"]]],
  ];
  for (const [command] of steps) {
    await run(command);
    await run("INCR kept");
  }
  await run("SET counter rare");
  await Bun.sleep(1100);
  for (let i = 1; i <= 3 * VERSIONS_MAX; i++) await run(`SET counter ${i}`);
  await client.command("SET", "large", "x".repeat(1_000_000));
  await backedUp();
  // The search must begin at a snapshot before these changes, not at the newest one.
  await until(async () => {
    const { backups } = await (await fetch(`${url}/backups`)).json();
    return backups[0].snapshots.at(-1).index > 3 * VERSIONS_MAX;
  }, "a later snapshot");

  expect((await versionsOf("k*")).map(({ type, preview }) => [type, preview]))
    .toEqual([["none", []], ...steps.map(([, type, preview]) => [type, preview])]);
  expect((await versionsOf("k*", 0)).map(({ type }) => type)).toEqual(["set"]);

  const counted = await versionsOf("counter");
  expect(counted.length).toBeLessThanOrEqual(VERSIONS_MAX);
  expect([counted[1].preview, counted.at(-1)!.preview])
    .toEqual([[["rare"]], [[`${3 * VERSIONS_MAX}`]]]);
  expect(counted.reduce((sum, { changes }) => sum + changes, 0)).toBe(3 * VERSIONS_MAX + 1);

  const large = (await versionsOf("large")).at(-1)!;
  expect([large.length, large.preview[0][0].length, large.payload])
    .toEqual([1_000_000, 8192, undefined]);
  await until(() => !readdirSync(server.data).join().includes("restored-keys"), "the cleanup");
  client.close();
  await server.stop();
});
