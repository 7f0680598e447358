import { afterAll, beforeAll, expect, test } from "bun:test";
import { cleanupAll, startBalsa, startRedis } from "../system/harness.ts";
import { sameReply } from "./compare.ts";
import { type Ports, runGroup } from "./differential.ts";
import { GROUPS } from "./generator.ts";
import { testSeed } from "../seeds.ts";

const COMMANDS = Number(process.env.BALSA_COMPAT_COMMANDS ?? "1500");
/** Another seed than the usual one. `bun run compat differential` takes many. */
const SEED = testSeed();

let ports: Ports;
beforeAll(async () => {
  const [balsa, redis] = await Promise.all([
    startBalsa({ http: false }),
    startRedis(["--enable-debug-command", "yes"]),
  ]);
  ports = { balsa: balsa.port, redis: redis.port };
});
afterAll(cleanupAll);

for (const group of GROUPS) {
  for (const protocol of [2, 3] as const) {
    test(`${group}, RESP${protocol}, seed ${SEED}: as redis-server`, async () => {
      const found = await runGroup(ports, { seed: SEED, commands: COMMANDS, group, protocol });
      expect(found).toBeUndefined();
    }, 300_000);
  }
}

test("sameReply tolerates only differences caused by the clock", () => {
  expect(sameReply(["TTL", "a"], ":100\r\n", ":99\r\n")).toBe(true);
  expect(sameReply(["TTL", "a"], ":-1\r\n", ":-2\r\n")).toBe(false);
  expect(sameReply(["TTL", "a"], ":100\r\n", ":-1\r\n")).toBe(false);
  expect(sameReply(["STRLEN", "a"], ":100\r\n", ":99\r\n")).toBe(false);
  expect(sameReply(["KEYS", "*"], "*2\r\n$1\r\na\r\n$1\r\nb\r\n", "*2\r\n$1\r\nb\r\n$1\r\na\r\n"))
    .toBe(true);
  expect(sameReply(["KEYS", "*"], "*1\r\n$1\r\na\r\n", "*1\r\n$1\r\nb\r\n")).toBe(false);
});
