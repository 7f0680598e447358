/** What `balsa export` says about the servers that load its file is what these servers do. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { cleanupAll, scratchDirectory, type Server, startBalsa } from "../../system/harness.ts";
import { contentsOf } from "../../system/replication/contents.ts";
import { PEERS } from "../../system/replication/peers.ts";
import { RespClient } from "../../system/resp_client.ts";
import { runBalsa } from "../run_balsa.ts";

let balsa: Server;
beforeAll(async () => {
  balsa = await startBalsa({ http: false });
});
afterAll(cleanupAll);

const EXPIRING = "HSETEX h EX 5000 FIELDS 1 f v";
const RELEASED = "XADD s 1-1 f v; XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >; " +
  "XNACK s g FAIL IDS 1 1-1";

/** The data, the flags, what the command says, and the servers that load the file. */
const CASES: readonly (readonly [string, readonly string[], string, RegExp])[] = [
  ["SET k v", [], "Balsa, Redis 7.0 and newer, Valkey 7.2 and newer", /./],
  [EXPIRING, [], "Balsa, Redis 7.4 and newer", /redis-8/],
  [EXPIRING, ["--for", "valkey-9.1"], "Balsa, Valkey 9.0 and newer", /valkey/],
  ["XADD s IDMP p 1 * f v", [], "Balsa, Redis 8.6 and newer", /redis-8/],
  [RELEASED, [], "Balsa, Redis 8.8 and newer", /redis-8/],
];

for (const peer of PEERS) {
  peer.describe(peer.name, () => {
    test.each(CASES)("%s %j", async (commands, flags, servers, loads) => {
      const client = await RespClient.open(balsa.port);
      await client.pipeline([["FLUSHALL"], ...commands.split("; ").map((row) => row.split(" "))]);
      client.close();
      const dir = scratchDirectory();
      const { stdout } = await runBalsa([
        "export",
        join(dir, "dump.rdb"),
        "-p",
        `${balsa.port}`,
        ...flags,
      ]);
      expect(stdout).toEndWith(`The file can be loaded by: ${servers}\n`);
      const starting = peer.start(["--dir", dir]);
      if (!loads.test(peer.name)) return await expect(starting).rejects.toThrow(/ended/);
      const loaded = await starting;
      expect(await contentsOf(loaded.port, 1)).toEqual(await contentsOf(balsa.port, 1));
      await loaded.kill9();
    });
  });
}
