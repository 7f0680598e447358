import { afterAll, expect, test } from "bun:test";
import { cleanupAll, startBalsa, startRedis, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

/** Commands on the key "k" that may count as a use of the key. */
const LOOKS = [
  ["GET", "k"],
  ["EXISTS", "k"],
  ["TYPE", "k"],
  ["TTL", "k"],
  ["PEXPIRETIME", "k"],
  ["OBJECT", "ENCODING", "k"],
  ["OBJECT", "FREQ", "k"],
  ["MEMORY", "USAGE", "k"],
  ["STRLEN", "k"],
  ["GETRANGE", "k", "0", "1"],
  ["SCAN", "0", "TYPE", "string"],
  ["KEYS", "*"],
  ["TOUCH", "k"],
  ["APPEND", "k", "x"],
  ["PERSIST", "k"],
] as const;

/** Returns for each command, on its own key, whether it resets OBJECT IDLETIME. */
async function usesOf(port: number, noTouch: boolean): Promise<boolean[]> {
  const client = await RespClient.open(port);
  const looker = await RespClient.open(port);
  if (noTouch) expect(await looker.command("CLIENT", "NO-TOUCH", "ON")).toBe("OK");
  const keyOf = (i: number) => `{${i}}k`;
  const idleOf = async (key: string) => Number(await client.command("OBJECT", "IDLETIME", key));
  await client.command("SET", "aging", "value");
  const dump = await client.command("DUMP", "aging") as string;
  for (const i of LOOKS.keys()) {
    expect(await client.command("RESTORE", keyOf(i), "0", dump, "IDLETIME", "100000")).toBe("OK");
  }
  await until(async () => await idleOf("aging") >= 2, "the idle time to grow");
  const uses: boolean[] = [];
  for (const [i, words] of LOOKS.entries()) {
    await looker.command(...words.map((word) => word === "k" ? keyOf(i) : word));
    uses.push(await idleOf(keyOf(i)) < 50_000);
  }
  expect(await client.command("OBJECT", "IDLETIME", "absent")).toBeNull();
  client.close();
  looker.close();
  return uses;
}

test("OBJECT IDLETIME counts, and what counts as a use is as in redis-server", async () => {
  const [balsa, redis] = await Promise.all([startBalsa({ http: false }), startRedis([])]);
  const [ours, theirs] = await Promise.all([
    usesOf(balsa.port, false),
    usesOf(redis.port, false),
  ]);
  expect(LOOKS.map(([name], i) => [name, ours[i]])).toEqual(
    LOOKS.map(([name], i) => [name, theirs[i]]),
  );
  expect(ours).toContain(true);
  expect(ours).toContain(false);
  await Promise.all([balsa.stop(), redis.stop()]);
});

test("CLIENT NO-TOUCH: only TOUCH and writes count as a use", async () => {
  const balsa = await startBalsa({ http: false });
  const uses = await usesOf(balsa.port, true);
  const used = LOOKS.filter((_, i) => uses[i]).map(([name]) => name);
  expect(used).toEqual(["TOUCH", "APPEND", "PERSIST"]);
  await balsa.stop();
});

test("a sample is a use of the destinations of its rules", async () => {
  const server = await startBalsa();
  const client = await RespClient.open(server.port);
  await client.command("TS.CREATE", "source");
  const dump = await client.command("DUMP", "source") as string;
  await client.command("TS.CREATE", "sums");
  await client.command("TS.CREATERULE", "source", "sums", "AGGREGATION", "sum", "10");
  const linked = await client.command("DUMP", "sums") as string;
  await client.command("RESTORE", "sums", "0", linked, "REPLACE", "IDLETIME", "100000");
  await client.command("RESTORE", "other", "0", dump, "IDLETIME", "100000");
  await client.command("TS.ADD", "source", "1", "1");
  expect(await client.command("OBJECT", "IDLETIME", "sums")).toBeLessThan(50_000);
  expect(await client.command("OBJECT", "IDLETIME", "other")).toBeGreaterThan(50_000);
  client.close();
  await server.stop();
}, 300_000);
