/** Copying values from a Redis that are larger than the memory of a command. */

import { afterAll, expect, test } from "bun:test";
import { runBalsa } from "../../cli/run_balsa.ts";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { caughtUp, contentsOf, infoOf } from "./contents.ts";
import { REDIS_7 } from "./peers.ts";

const LONG = 120_000;
const FILL = `for i = 1, 40000 do
  redis.call('RPUSH', 'list', i % 100) redis.call('SADD', 'set', 'm' .. i)
  redis.call('HSET', 'hash', 'f' .. i, i) redis.call('ZADD', 'zset', i / 7, 'm' .. i)
end
for i = 1, 10 do redis.call('SETBIT', 'bits' .. i, 4000000, 1) end
redis.call('ZADD', 'zset', '-inf', 'low', 'inf', 'high')
redis.call('PEXPIREAT', 'list', 4000000000000)`;

afterAll(cleanupAll);

async function startBoth() {
  const source = await REDIS_7.start();
  const balsa = await startBalsa({ http: false, args: ["--command-memory-limit", "2mb"] });
  const [from, to] = [await RespClient.open(source.port), await RespClient.open(balsa.port)];
  await from.command("EVAL", FILL, "0");
  return { source, balsa, from, to };
}

REDIS_7.describe("values beyond command-memory-limit", () => {
  test("a full sync loads collections in parts, and names a key that cannot fit", async () => {
    const { source, balsa, from, to } = await startBoth();
    const follow = () => to.command("REPLICAOF", "127.0.0.1", `${source.port}`);
    const problem = async () => {
      await until(async () => (await infoOf(balsa.port)).master_link_state === "stopped", "a stop");
      return (await infoOf(balsa.port)).master_link_problem;
    };
    await follow();
    await caughtUp(source.port, balsa.port);
    expect(await contentsOf(balsa.port)).toEqual(await contentsOf(source.port));

    // A sparse bitmap takes little memory, but its inverse does not.
    await from.command("SETBIT", "huge", "80000000", "1");
    await caughtUp(source.port, balsa.port);
    expect(await to.command("GETBIT", "huge", "80000000")).toBe(1);
    await from.command("BITOP", "NOT", "huge", "huge");
    expect(await problem()).toMatch(/BITOP of key 'huge'.*2097152 bytes.*import --data/);
    await follow();
    expect(await problem()).toMatch(/source's key 'huge'.*2097152 bytes.*import --data/);
    await from.command("FLUSHALL");
    await follow();
    await caughtUp(source.port, balsa.port);
    await from.command("SET", "long", "x".repeat(10_000_000));
    expect(await problem()).toMatch(/SET of key 'long'.*2097152 bytes/);
  }, LONG);

  test(
    "an import sends collections and strings in parts, and keeps a key that exists",
    async () => {
      const { source, balsa, from, to } = await startBoth();
      await from.pipeline([["SETBIT", "huge", "80000000", "1"], ["SAVE"]]);
      await to.pipeline([["SET", "hash", "own"], ["RPUSH", "list:balsa-import-incomplete", "old"]]);
      const args = ["import", source.data, "-p", `${balsa.port}`];
      const { code, stderr } = await runBalsa(args);
      expect(code).toBe(1);
      expect(stderr).toBe('key "hash": exists already\n');
      expect(await to.command("GETBIT", "huge", "80000000")).toBe(1);
      await Promise.all([from.command("DEL", "huge"), to.command("DEL", "huge")]);
      expect(await to.command("GET", "hash")).toBe("own");
      expect((await runBalsa([...args, "--replace", "--match", "hash"])).code).toBe(0);
      expect(await contentsOf(balsa.port)).toEqual(await contentsOf(source.port));
    },
    LONG,
  );
});
