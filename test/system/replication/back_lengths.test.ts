/** Elements of the lengths that servers store differently: see src/commands/rdb/back_length.ts. */

import { afterAll, afterEach, expect, test } from "bun:test";
import { join } from "node:path";
import { runBalsa } from "../../cli/run_balsa.ts";
import { cleanupAll, scratchDirectory, type Server, startBalsa } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { caughtUp, contentsOf } from "./contents.ts";
import { PEERS, REDIS_8 } from "./peers.ts";

afterAll(cleanupAll);

const started: Server[] = [];
afterEach(() => Promise.all(started.splice(0).map((server) => server.kill9())));

async function kept(starting: Promise<Server>): Promise<Server> {
  started.push(await starting);
  return await starting;
}

const WORDS = [16_377, 16_378, 16_379, 2_097_146].map((length) => "x".repeat(length));
const LISTS = [["RPUSH", "list", "a", ...WORDS, "1"], ["RPUSH", "short", WORDS[1], "", "b"]];
const STREAMS = WORDS.map((word, i) => ["XADD", "stream", `${i + 1}-1`, WORDS[1], word, "f", "v"]);

async function write(server: Server, commands: readonly string[][]): Promise<RespClient> {
  const client = await RespClient.open(server.port);
  expect((await client.pipeline(commands)).filter((each) => each instanceof RespError)).toEqual([]);
  return client;
}

async function expectSame(found: Server, expected: Server): Promise<void> {
  const [a, b] = await Promise.all([contentsOf(found.port, 1), contentsOf(expected.port, 1)]);
  // A difference of megabytes is not printed.
  expect(Bun.deepEquals(a, b)).toBe(true);
}

for (const peer of PEERS) {
  peer.describe(peer.name, () => {
    test("is followed, and its dump is imported", async () => {
      const large = [
        "--hash-max-listpack-value",
        "3000000",
        "--zset-max-listpack-value",
        "3000000",
      ];
      const source = await kept(peer.start(large));
      const others = [["HSET", "hash", "f", WORDS[1], "g", "v"], ["ZADD", "zset", "1", WORDS[1]]];
      await write(source, [...LISTS, ...STREAMS, ...others, ["SAVE"]]);
      const data = join(scratchDirectory(), "data");
      expect(await runBalsa(["import", source.data, "--data", data])).toMatchObject({ code: 0 });
      const balsa = await kept(startBalsa({ data, http: false }));
      await expectSame(balsa, source);
      await write(balsa, [["FLUSHALL"], ["REPLICAOF", "127.0.0.1", `${source.port}`]]);
      await caughtUp(source.port, balsa.port);
      await expectSame(balsa, source);
    });

    test("reads exports and DUMP, and follows", async () => {
      const balsa = await kept(startBalsa({ http: false }));
      const dir = scratchDirectory();
      const exported = (flags: readonly string[] = []) =>
        runBalsa(["export", join(dir, "dump.rdb"), "-p", `${balsa.port}`, ...flags]);
      const load = () => kept(peer.start(["--dir", dir]));

      const client = await write(balsa, LISTS);
      expect((await exported()).stdout).toContain("Redis 7.0 and newer, Valkey 7.2 and newer");
      const loaded = await load();
      await expectSame(loaded, balsa);
      await write(loaded, [[
        "RESTORE",
        "list",
        "0",
        await client.command("DUMP", "list") as string,
        "REPLACE",
      ]]);
      await expectSame(loaded, balsa);

      // No form of such a stream is read by all. A server that does not read it must refuse it.
      await write(balsa, STREAMS);
      const { stdout, stderr } = await exported();
      expect(stdout).toEndWith("loaded by: Balsa, Redis 8.8 and newer\n");
      expect(stderr).toContain("--for");
      if (peer !== REDIS_8) await expect(load()).rejects.toThrow(/ended \(1\)/);
      expect(await exported(["--for", peer.name])).toMatchObject({ code: 0 });
      await expectSame(await load(), balsa);

      const replica = await kept(peer.start(["--replicaof", `127.0.0.1 ${balsa.port}`]));
      await caughtUp(balsa.port, replica.port);
      await expectSame(replica, balsa);
    });
  });
}
