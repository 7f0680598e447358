/** CF.*, CMS.*, TOPK.* and TDIGEST.*. The dumps and the exact replies are those of RedisBloom 8.8. */

import { expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import { argumentsOf } from "../../src/commands/command_docs/arguments.ts";
import { MODULE_DESCRIPTIONS } from "../../src/commands/module_types.ts";
import { withFooter } from "../../src/commands/rdb/footer.ts";
import { SINCE } from "../../src/state_versions.ts";
import { testSeed } from "../seeds.ts";
import DUMPS from "./module_dumps.json" with { type: "json" };
import { fromHex, storedRunners } from "./typed_runner.ts";

const open = storedRunners();
const THIRTY = Array.from({ length: 30 }, (_, at) => at + 1).join(" ");

/** The commands that made each dump, and a read of it. */
const MADE = {
  cuckoo: [
    "CF.RESERVE k 4 MAXITERATIONS 3;CF.INSERT k ITEMS a b c d e f g;CF.DEL k b",
    "CF.MEXISTS k a b g",
    [1, 0, 1],
  ],
  countMin: ["CMS.INITBYDIM k 5 2;CMS.INCRBY k a 3 hello 4", "CMS.QUERY k a hello", [3, 4]],
  topK: ["TOPK.RESERVE k 3 4 2 1;TOPK.ADD k a b a hello", "TOPK.LIST k WITHCOUNT", [
    "a",
    2,
    "b",
    1,
    "hello",
    1,
  ]],
  tDigest: [
    `TDIGEST.CREATE k COMPRESSION 10;TDIGEST.ADD k ${THIRTY}`,
    "TDIGEST.QUANTILE k 0.05 0.5 0.9",
    ["1.75", "15.5", "27.5"],
  ],
} as const;

for (const [name, [commands, read, expected]] of Object.entries(MADE)) {
  test(`${name} has the form of RedisBloom, and refuses a damaged one`, () => {
    const { ask, ops } = open(0);
    const dump = fromHex(DUMPS[name as keyof typeof MADE]);
    for (const command of commands.split(";")) ask(command);
    expect(ask(read)).toEqual(expected);
    const [own, size] = [ask("DUMP k") as string, ask("MEMORY USAGE k")];
    // RedisBloom's top-k has pointers in it.
    if (name !== "topK") expect(own.slice(0, -10)).toBe(dump.slice(0, -10));
    expect(ask(["RESTORE", "k", 0, dump, "REPLACE"])).toBe("OK");
    ops.reload();
    expect([ask(read), ask("DUMP k"), ask("MEMORY USAGE k")]).toEqual([expected, own, size]);
    const content = dump.slice(0, -10);
    for (let at = 0; at < content.length; at++) {
      for (const byte of ["\0", "\x3f", "\xff"]) {
        const damaged = withFooter(content.slice(0, at) + byte + content.slice(at + 1));
        expect(ask(["RESTORE", "k", 0, damaged, "REPLACE"])).toMatch(/^OK$|^ERR Bad data format$/);
        ask(read);
        ask(commands.split(";")[1]);
      }
    }
  });
}

test("sizes that cannot fit are refused, and large ones take no space until used", () => {
  const { ask, ops, sql } = open();
  expect(ask("CMS.INITBYDIM k 99999999999 9")).toInclude("at most 16 GiB");
  expect(ask("CMS.INITBYPROB k 1e-300 0.5")).toInclude("at most 16 GiB");
  expect(ask("TOPK.RESERVE k 1 4000000000 4000000000 0.5")).toInclude("at most 16 GiB");
  expect(ask("CF.RESERVE k 9999999999")).toInclude("must be in the range");
  expect(ask("TDIGEST.CREATE k COMPRESSION 99999999999")).toInclude("at most 357913939");
  expect(ask("DBSIZE")).toBe(0);
  const lines = [
    "CMS.INITBYDIM m 500000000 5",
    "CMS.INCRBY m a 7",
    "CMS.MERGE m 2 m m",
    "CF.RESERVE c 1000000000",
  ];
  for (
    const line of [
      ...lines,
      "CF.ADD c a",
      "TOPK.RESERVE t 100000000 100000000 3 0.9",
      "TOPK.ADD t a",
    ]
  ) ask(line);
  expect([ask("CMS.QUERY m a"), ask("CF.COUNT c a"), ask("TOPK.LIST t")]).toEqual([[14], 1, ["a"]]);
  expect(ask("MEMORY USAGE m")).toBeGreaterThan(1e10);
  ops.reload();
  expect(Number(sql.prepare("SELECT count(*) AS count FROM page").get()!.count)).toBeLessThan(5);
});

test("a cuckoo filter never loses an item, and moves in chunks", () => {
  const seed = testSeed();
  const prng = new Prng(seed);
  const { ask } = open(0);
  const items: string[] = [];
  ask("CF.RESERVE f 256 EXPANSION 2");
  for (let step = 0; step < 4000; step++) {
    if (prng.below(3) > 0 || items.length === 0) {
      items.push(`item${step}`);
      expect(ask(["CF.ADD", "f", items.at(-1)!]), `seed ${seed}`).toBe(1);
    } else {expect(
        ask(["CF.DEL", "f", ...items.splice(prng.below(items.length), 1)]),
        `seed ${seed}`,
      ).toBe(1);}
  }
  for (let [iterator, chunk] = [0, ""];;) {
    [iterator, chunk] = ask(["CF.SCANDUMP", "f", iterator]) as [number, string];
    if (iterator === 0) break;
    expect(ask(["CF.LOADCHUNK", "g", iterator, chunk])).toBe("OK");
  }
  expect(ask("DUMP g")).toBe(ask("DUMP f"));
  expect(ask(["CF.MEXISTS", "g", ...items]), `seed ${seed}`).toEqual(items.map(() => 1));
  ask("CF.RESERVE full 4 EXPANSION 0");
  expect(ask("CF.INSERT full ITEMS 1 2 3 4 5")).toEqual([1, 1, 1, 1, -1]);
  expect(ask("CF.ADD full 9")).toBe("Filter is full");
});

test("the estimates of a skewed stream are near its exact counts and quantiles", () => {
  const prng = new Prng(1);
  const { ask } = open();
  const values = Array.from({ length: 10_000 }, () => Math.floor(1 / (prng.next() + 0.002)));
  for (
    const line of [
      "CMS.INITBYPROB m 0.002 0.01",
      "TOPK.RESERVE t 5 100 4 0.9",
      "TDIGEST.CREATE a",
      "TDIGEST.CREATE b",
    ]
  ) ask(line);
  ask(["CMS.INCRBY", "m", ...values.flatMap((value) => [value, 1])]);
  ask(["TOPK.ADD", "t", ...values]);
  for (const [value, { length }] of Map.groupBy(values, (value) => value)) {
    const [estimate] = ask(["CMS.QUERY", "m", value]) as number[];
    expect(estimate).toBeWithin(length, length + 21);
  }
  expect(ask("TOPK.LIST t")).toEqual(["1", "2", "3", "4", "5"]);
  const uniform = values.map(() => prng.next());
  ask(["TDIGEST.ADD", "a", ...uniform.slice(0, 3000)]);
  ask(["TDIGEST.ADD", "b", ...uniform.slice(3000)]);
  expect(ask("TDIGEST.MERGE c 2 a b")).toBe("OK");
  uniform.sort((a, b) => a - b);
  for (const fraction of [0, 0.001, 0.1, 0.5, 0.99]) {
    const exact = uniform[fraction * uniform.length];
    expect(Number(ask(["TDIGEST.QUANTILE", "c", fraction]))).toBeCloseTo(exact, 2);
    expect(Number(ask(["TDIGEST.CDF", "c", exact]))).toBeCloseTo(fraction, 2);
  }
});

test("ranks of a t-digest, and refusals that change nothing", () => {
  const { ask } = open();
  for (
    const line of [
      "TDIGEST.CREATE g",
      "TDIGEST.ADD g 3 1 2 2.5",
      "CMS.INITBYDIM m 5 2",
      "CMS.INCRBY m a 3",
    ]
  ) ask(line);
  expect(ask("TDIGEST.ADD g 9 inf")).toInclude("finite");
  expect(ask("TDIGEST.RANK g 0 1 1.5 2 3 4")).toEqual([-1, 0, 1, 1, 3, 4]);
  expect(ask("TDIGEST.REVRANK g 0 1 1.5 2 3 4")).toEqual([4, 3, 3, 2, 0, -1]);
  expect(ask("TDIGEST.BYREVRANK g 0 1 3 4")).toEqual(["3", "2.5", "1", "-inf"]);
  expect(ask("TDIGEST.TRIMMED_MEAN g 0.25 0.75")).toBe("2.25");
  ask("TDIGEST.RESET g");
  expect([ask("TDIGEST.MIN g"), ask("TDIGEST.RANK g 1")]).toEqual(["nan", [-2]]);
  expect(ask("CMS.MERGE m 1 m WEIGHTS -1")).toBe("CMS: MERGE overflow");
  expect(ask("CMS.INCRBY m a 1 b x")).toBe("CMS: Cannot parse number");
  expect(ask("CMS.QUERY m a")).toEqual([3]);
});

test.each(
  [
    ["oneObservation", "TDIGEST.QUANTILE k 0 0.5 1", ["123", "123", "123"]],
    ["reloadedObservation", "TDIGEST.QUANTILE k 0 1", ["5", "200"]],
    ["overflowedDigest", "TDIGEST.RANK k 1.75e308", [40]],
    ["fineDigest", "TDIGEST.BYRANK k 1", ["2"]],
    ["binaryTopK", "TOPK.LIST k WITHCOUNT", ["a", 2, "a", 1, "", 1]],
  ] as const,
)("%s, which RedisBloom saves and loads, is restored", (name, read, expected) => {
  const { ask, runner } = open();
  const restore = ["RESTORE", "k", 0, fromHex(DUMPS[name]), "REPLACE"];
  expect([ask(restore), ask(read)]).toEqual(["OK", expected]);
  expect([ask(restore.with(3, ask("DUMP k") as string)), ask(read)]).toEqual(["OK", expected]);
  runner.context.version = SINCE.allModuleForms - 1;
  expect(ask(restore)).toBe("ERR Bad data format");
});

test("CF.INSERT stops when the filter can no longer grow", () => {
  const { ask, ops } = open();
  ask("CF.RESERVE k 2 BUCKETSIZE 1 MAXITERATIONS 1");
  ops.work.unitsLeft = 1e9;
  const results = ask(["CF.INSERT", "k", "ITEMS", ...Array(20_000).fill("a")]) as number[];
  expect(results.lastIndexOf(1) + 1).toBe(results.indexOf(-1));
  expect(1e9 - ops.work.unitsLeft).toBeLessThan(30_000_000);
});

test("CF.COMPACT visits only the parts of a filter that have entries", () => {
  const { ask, ops } = open();
  ask("CF.RESERVE k 4096 BUCKETSIZE 1 EXPANSION 32768 MAXITERATIONS 1");
  const items = Array.from({ length: 1500 }, (_, at) => at);
  ask(["CF.INSERT", "k", "ITEMS", ...items]);
  expect(ask("MEMORY USAGE k")).toBeGreaterThan(1e8);
  for (const item of items.slice(3)) ask(`CF.DEL k ${item}`);
  ops.work.unitsLeft = 100_000;
  expect([ask("CF.COMPACT k"), ask("CF.MEXISTS k 0 1 2")]).toEqual(["OK", [1, 1, 1]]);
  expect(ask("MEMORY USAGE k")).toBeLessThan(10_000);
});

test("COMMAND DOCS has the names of the modules' arguments", () => {
  const described = (name: string) => {
    const { since, arguments: all } = MODULE_DESCRIPTIONS[name];
    return [since, ...argumentsOf(all!).map((argument) => argument.name)].join(" ");
  };
  expect(["cms.merge", "tdigest.merge", "topk.reserve", "cf.insert", "ts.del"].map(described))
    .toEqual([
      "2.0.0 key numKeys source weights",
      "2.4.0 destination-key numkeys source-key compression_block override",
      "2.0.0 key topk params",
      "1.0.0 key capacity nocreate items item",
      "1.6.0 key fromTimestamp toTimestamp",
    ]);
  for (const name in MODULE_DESCRIPTIONS) {
    expect(() => argumentsOf(MODULE_DESCRIPTIONS[name].arguments ?? "")).not.toThrow();
  }
});

test.each([
  ["CF.INSERT k CAP 99 I a", "CF.EXISTS k a", 1],
  ["TOPK.RESERVE k 2;TOPK.ADD k a", "TOPK.LIST k WITH", ["a", 1]],
  ["TDIGEST.CREATE a;TDIGEST.MERGE k 1 a OVERRIDE other", "EXISTS k", 1],
  ["TDIGEST.CREATE k COMPRESSION 5000000;TDIGEST.ADD k 1 2", "TDIGEST.MAX k", "2"],
  [
    "CMS.INITBYDIM k 9 2;CMS.INCRBY k a 4;" +
    "CMS.MERGE k 2 k k WEIGHTS 1152921504606846978 -1152921504606846976",
    "CMS.QUERY k a",
    [8],
  ],
  ["TS.INCRBY k +1 TIMESTAMP 1;TS.DECRBY k .5 TIMESTAMP 1", "TS.GET k", [1, "5E-1"]],
  ["TS.INCRBY k inf TIMESTAMP 1;TS.INCRBY k 1 TIMESTAMP 2", "TS.RANGE k 2 2", [[2, "Infinity"]]],
  ["TS.ADD k 5 1 IGNORE 9 9;TS.ADD k 6 2 ON_DUPLICATE LAST", "TS.GET k", [5, "1"]],
  ["TS.ADD k 5 1", "TS.RANGE k - + ALIGN 9223372036854775807 AGGREGATION sum 3", [[4, "1"]]],
])("%s and %s have the result of Redis's module", (writes, read, expected) => {
  const { ask } = open();
  for (const line of writes.split(";")) ask(line);
  expect(ask(read)).toEqual(expected);
});
