/** AR*: random commands against a model, and against redis-server 8.8 byte for byte. */

import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import { serverPath, testWithServer } from "../machine.ts";
import { testSeed } from "../seeds.ts";
import { cleanupAll, startRedis } from "../system/harness.ts";
import { decodeReply, RespClient } from "../system/resp_client.ts";
import { storedRunners } from "./typed_runner.ts";

afterAll(cleanupAll);
const open = storedRunners();

test("a sparse array takes space only for its elements", () => {
  const { ask, ops, sql } = open();
  expect(ask("ARMSET a 0 first 9007199254740993 middle 18446744073709551614 last")).toBe(3);
  expect(ask("ARLEN a")).toBe("18446744073709551615");
  expect(ask("MEMORY USAGE a")).toBeLessThan(300);
  ops.reload();
  expect(sql.prepare("SELECT position, value FROM arrays").all().map(Object.values)).toEqual([
    [0, "first"],
    ["0x0020000000000001", "middle"],
    ["0xfffffffffffffffe", "last"],
  ]);
  expect(ask("ARDELRANGE a 18446744073709551614 0")).toBe(3);
  expect(ask("EXISTS a")).toBe(0);
});

test("a pattern cannot take exponential time or memory", () => {
  const { ask, ops } = open();
  ask(["ARSET", "a", 0, "a".repeat(2000)]);
  ops.work.unitsLeft = 100_000;
  expect(ask("ARGREP a - + RE ^(a|aa)*(a*)*b")).toEqual([]);
  expect(ask("ARGREP a - + RE ((a{255}){255}){255}")).toInclude("invalid regular expression");
});

test("an array of many pages agrees with a model", () => {
  const seed = testSeed();
  const prng = new Prng(seed);
  const { ask, ops } = open(32 * 1024);
  const model = new Map<number, string>();
  for (let step = 0; step < 600; step++) {
    const [from, to] = [prng.below(20_000), prng.below(20_000)];
    const values = Array.from({ length: 1 + prng.below(60) }, () => "v".repeat(prng.below(50)));
    const added = values.filter((_, at) => !model.has(from + at)).length;
    expect(ask(["ARSET", "a", from, ...values]), `seed ${seed}`).toBe(added);
    for (const [at, value] of values.entries()) model.set(from + at, value);
    const gone = [...model.keys()].filter((index) => index >= to && index <= to + 99);
    expect(ask(["ARDELRANGE", "a", to + 99, to]), `seed ${seed}`).toBe(gone.length);
    for (const index of gone) model.delete(index);
    if (step % 50 === 0) ops.reload();
    const within = [...model].filter(([index]) => (index - from) * (to - index) >= 0)
      .sort(([a], [b]) => from <= to ? a - b : b - a);
    expect(
      [
        ask(["ARSCAN", "a", from, to, "LIMIT", 90]),
        ask(["AROP", "a", from, to, "USED"]),
        ask("ARCOUNT a"),
      ],
      `seed ${seed}`,
    ).toEqual([within.slice(0, 90), within.length, model.size]);
  }
}, 300_000);

function randomRequest(prng: Prng, isWide: boolean): string[] {
  const pick = <T>(items: readonly T[]) => items[prng.below(items.length)];
  const small = () => String(prng.below(10));
  const wide = () =>
    [2n ** 53n - 2n, 2n ** 63n - 2n, 2n ** 64n - 4n, 5000n][prng.below(4)] + BigInt(prng.below(4));
  const atoms = [
    "a",
    "b",
    "A",
    ".",
    "[a-c]",
    "[^a]",
    "[[:digit:]]",
    "\\d",
    "\\W",
    "\\.",
    "(a|b)",
    "1",
  ];
  const words: Readonly<Record<string, () => string>> = {
    n: small,
    i: () => isWide && prng.below(3) === 0 ? String(wide()) : prng.below(60) === 0 ? "-1" : small(),
    v: () =>
      pick([
        ...["a", "Ab", "a longer text", "", "-0", "0.0", "inf", "9223372036854775807"],
        ...[
          small(),
          `${small()}.${prng.below(99)}`,
          `1e${prng.below(60) - 30}`,
          `${prng.next() * 1e4}`,
        ],
      ]),
    o: () => pick(["SUM", "SUM", "MIN", "MAX", "AND", "OR", "XOR", "USED"]),
    p: () =>
      pick(["", "^", "\\b", "(", "["]) + pick(atoms) + pick(["", "*", "+", "?", "{1,2}", "|"]) +
      pick(atoms) + pick(["", "$"]),
  };
  return pick([
    ...["ARSET K i v v", "ARMSET K i v i v", "ARINSERT K v v", "ARRING K n v", "ARRING K n v v v"],
    ...["ARSEEK K i", "ARDEL K i i", "ARDELRANGE K i i", "ARGET K i", "ARMGET K i i", "ARLEN K"],
    ...["ARGETRANGE K n n", "ARSCAN K i i LIMIT n", "ARLASTITEMS K n", "ARLASTITEMS K n REV"],
    ...["AROP K i i o", "AROP K i i MATCH v", "ARNEXT K", "ARCOUNT K", "TYPE K", "DUMP K"],
    ...["ARGREP K - + RE p", "ARGREP K + i RE p GLOB a* AND NOCASE", "OBJECT ENCODING K"],
    ...["ARGREP K i i EXACT v MATCH B NOCASE WITHVALUES LIMIT n"],
  ]).split(" ").map((word) => words[word]?.() ?? word);
}

testWithServer("REDIS8")("random commands get the replies of redis-server 8.8", async () => {
  const seed = testSeed();
  const prng = new Prng(seed);
  const redis = await startRedis(["--rdbcompression", "no"], serverPath("REDIS8"));
  const client = await RespClient.open(redis.port);
  const { raw } = open();
  for (const protocol of [2, 3] as const) {
    await client.command("HELLO", String(protocol));
    for (let round = 0; round < 100; round++) {
      const requests = [
        ["DEL", "K"],
        ...Array.from({ length: 40 }, () => randomRequest(prng, round % 3 === 0)),
      ];
      const expected = await client.pipeline(requests);
      for (const [at, argv] of requests.entries()) {
        expect([argv, decodeReply(raw(argv, protocol))], `seed ${seed}`).toEqual([
          argv,
          expected[at],
        ]);
      }
    }
  }
  client.close();
  await redis.stop();
}, 300_000);
