/** TS.*: the replies and dumps of RedisTimeSeries 8.8, and random commands against a model. */

import { expect, test } from "bun:test";
import { littleEndian } from "../../src/base/fixed_integers.ts";
import { Prng } from "../../src/base/prng.ts";
import { withFooter } from "../../src/commands/rdb/footer.ts";
import {
  doubleField,
  moduleParts,
  stringField,
  unsignedField,
} from "../../src/commands/rdb/module.ts";
import { writeDouble } from "../../src/commands/rdb/writer.ts";
import { SINCE } from "../../src/state_versions.ts";
import { updateViews } from "../../src/storage/flush/schema.ts";
import { TIME_SERIES } from "../../src/storage/time_series/series.ts";
import { testSeed } from "../seeds.ts";
import DUMPS from "./module_dumps.json" with { type: "json" };
import { fromHex, NOW_MS, storedRunners } from "./typed_runner.ts";

const open = storedRunners();

/** Checks lines of the form "request => reply as JSON". */
function expectAll(ask: (line: string) => unknown, script: string): void {
  for (const line of script.trim().split(/\s*\n\s*/)) {
    const [request, expected] = line.split(" => ");
    const reply = ask(request);
    if (expected === undefined) {
      expect([request, String(reply)]).not.toContainEqual(expect.stringMatching(/^ERR/));
    } else expect([request, reply]).toEqual([request, JSON.parse(expected)]);
  }
}

test("samples, policies and retention", () => {
  expectAll(
    open().ask,
    `
    TS.ADD s * 1 => ${NOW_MS}
    TS.CREATE s => "ERR TSDB: key already exists"
    TS.CREATE r RETENTION 10 DUPLICATE_POLICY sum
    TS.MADD r 100 1 r 100 2 r 89 1 r 90 0.5 no 1 1 r 1 x => [100,100,"ERR TSDB: Timestamp is older than retention",90,"ERR TSDB: the key is not a TSDB key","ERR TSDB: invalid value"]
    TS.RANGE r - + => [[90,"5E-1"],[100,"3"]]
    TS.ADD r 100 9 LABELS a b ON_DUPLICATE min
    TS.INCRBY r 2 TIMESTAMP 105 => 105
    TS.ALTER r RETENTION 0
    TS.REVRANGE r - + => [[105,"5"],[100,"3"]]
    TS.DECRBY r 1 TIMESTAMP 104 => "TSDB: timestamp must be equal to or higher than the maximum existing timestamp"
    TS.ADD r 9007199254740992 1 => "ERR TSDB: invalid timestamp, must be at most 9007199254740991: use a larger unit"
    TS.DEL r 0 9223372036854775807 => 2
    TS.GET r => []
    TS.ADD i 10 1 DUPLICATE_POLICY last IGNORE 5 0.5
    TS.MADD i 15 1.5 i 16 1.5 i 17 3 => [10,16,17]
    TS.ADD bad 1 1 CHUNK_SIZE 7 => "ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]"
    EXISTS bad => 0
  `,
  );
});

test("aggregation", () => {
  expectAll(
    open().ask,
    `
    TS.CREATE s
    TS.MADD s 15 1 s 17 4 s 25 nan s 51 3 s 73 5 s 75 3
    TS.RANGE s - + AGGREGATION count,countnan,first,last,range,var.s 50 => [[0,"2","1","1","4","3","4.5"],[50,"3","0","3","3","2","1.3333333333333335"]]
    TS.REVRANGE s 0 60 AGGREGATION sum,last 10 BUCKETTIMESTAMP ~ EMPTY COUNT 3 => [[55,"3","3"],[45,"0","4"],[35,"0","4"]]
    TS.RANGE s 16 + ALIGN - AGGREGATION count 40 => [[16,"2"],[56,"2"]]
    TS.RANGE s 73 74 AGGREGATION twa 10 => [[70,"4.5"]]
    TS.RANGE s - + FILTER_BY_TS 75 15 17 16 FILTER_BY_VALUE 2 9 => [[17,"4"],[75,"3"]]
    TS.ADD large 1 1000000000.5
    TS.ADD large 2 1000000001.5
    TS.RANGE large - + AGGREGATION std.p 10 => [[0,"5E-1"]]
  `,
  );
});

test("a rule follows renames, and ends with either key", () => {
  expectAll(
    open().ask,
    `
    TS.CREATE a
    TS.CREATE b
    TS.CREATERULE a b AGGREGATION sum 10
    TS.CREATERULE b a AGGREGATION sum 10 => "ERR TSDB: the source key already has a source rule"
    TS.MADD a 1 1 a 2 3 a 11 7
    RENAME a a2
    RENAME b b2
    COPY a2 copy
    TS.ADD copy 50 100
    TS.ADD a2 21 1
    TS.RANGE b2 - + LATEST => [[0,"4"],[10,"7"],[20,"1"]]
    DEL b2
    TS.CREATE b2
    TS.ADD a2 31 1
    TS.RANGE b2 - + LATEST => []
    TS.DELETERULE a2 b2 => "ERR TSDB: compaction rule does not exist"
  `,
  );
});

test("queries by label, in both protocols", () => {
  const { ask, raw } = open();
  expectAll(
    ask,
    `
    TS.ADD b 1 2 LABELS kind t room 1
    TS.ADD a 1 1 LABELS kind t room 1 floor 0
    TS.ADD c 2 5 LABELS kind t room 2
    TS.QUERYINDEX kind=t floor= room!=(2,3) => ["b"]
    TS.QUERYINDEX floor!= => "ERR TSDB: please provide at least one matcher"
    TS.MGET SELECTED_LABELS floor FILTER room=1 => [["a",[["floor","0"]],[1,"1"]],["b",[["floor",null]],[1,"2"]]]
    TS.MRANGE - + FILTER kind=t GROUPBY room REDUCE sum => [["room=1",[],[[1,"3"]]],["room=2",[],[[2,"5"]]]]
  `,
  );
  expect(raw("TS.MRANGE - + WITHLABELS FILTER room=2 GROUPBY room REDUCE max", 3)).toBe(
    ("%1 $6 room=2 *4 %1 $4 room $1 2 %1 $8 reducers *1 $3 max %1 $7 sources *1 $1 c *1 *2 :2 ,5 ")
      .replaceAll(" ", "\r\n"),
  );
});

test("the index of labels follows all commands on keys", () => {
  const seed = testSeed();
  const prng = new Prng(seed);
  const { ask, ops } = open(0);
  const keys = ["a", "b", "c"];
  for (let step = 0; step < 1500; step++) {
    const [key, other, value] = [keys[prng.below(3)], keys[prng.below(3)], prng.below(2)];
    const lines = [
      ...Array(4).fill(`TS.CREATE ${key} LABELS l ${value}`),
      `TS.ALTER ${key} LABELS l ${value}`,
      `TS.ALTER ${key} LABELS`,
      `RENAME ${key} ${other}`,
      `COPY ${key} ${other} DB ${value} REPLACE`,
      `MOVE ${key} ${value}`,
      `SET ${key} text`,
      `DEL ${key} ${other}`,
      `SELECT ${value}`,
      prng.below(4) === 0 ? "FLUSHDB" : "SWAPDB 0 1",
    ];
    ask(lines[prng.below(lines.length)]);
    if (step % 100 === 0) ops.reload();
    const labelled = keys.filter((key) =>
      JSON.stringify(ask(`TS.INFO ${key}`)).includes('["l","1"]')
    );
    expect(ask("TS.QUERYINDEX l=1"), `seed ${seed}`).toEqual(labelled);
    // It has no entry that is left over.
    const counts = [0, 1].map((db) => ops.labels.count(db, ["l", "1"]));
    expect(counts, `seed ${seed}`).toContain(labelled.length);
  }
});

test("dumps of RedisTimeSeries are read, and own ones have the same samples", () => {
  const { ask } = open();
  expect(ask(["RESTORE", "s", 0, fromHex(DUMPS.series)])).toBe("OK");
  expect(ask(["RESTORE", "u", 0, fromHex(DUMPS.uncompressed)])).toBe("OK");
  expectAll(
    ask,
    `
    TS.RANGE s - + => [[1000,"1.5"],[2000,"1.5"],[3001,"-20.25"],[4000,"NaN"],[5000000000,"1E-1"],[5000000001,"1E300"]]
    TS.RANGE u - + => [[5,"1.5"],[6,"2"],[5000000000,"-3"]]
    TS.QUERYINDEX room=1 => ["s"]
  `,
  );
  expect(ask("DUMP u")).toBe(withFooter(fromHex(DUMPS.uncompressed).slice(0, -10)));
  const [info, content] = [ask("TS.INFO s"), (ask("DUMP s") as string).slice(0, -10)];
  expect(ask(["RESTORE", "s", 0, withFooter(content), "REPLACE"])).toBe("OK");
  expect(ask("TS.INFO s")).toEqual(info);
  // No damaged dump may throw.
  for (let at = 0; at < content.length; at++) {
    for (const byte of ["\0", "\x7f", "\xff"]) {
      const damaged = withFooter(content.slice(0, at) + byte + content.slice(at + 1));
      expect(ask(["RESTORE", "d", 0, damaged, "REPLACE"])).toMatch(/^OK$|^ERR Bad data format$/);
      ask("TS.RANGE d - +");
    }
  }
});

/** The dump of a series with the samples (11, 2) and (12, 5) and one rule, in an earlier format. */
function earlierDump(version: number, aggregator: number, state: string): string {
  const from = (first: number, fields: string) => version >= first ? fields : "";
  const numbers = (...values: number[]) => values.map(unsignedField).join("");
  const chunk = littleEndian(11, 8) + writeDouble(2) + littleEndian(12, 8) + writeDouble(5);
  const fields = [
    stringField("s") + numbers(0, 256) + from(1, numbers(1)),
    from(2, numbers(12) + doubleField(5) + numbers(2) + from(3, numbers(0)) + numbers(0)),
    from(8, numbers(0) + doubleField(0)) + numbers(0),
    numbers(1) + stringField("d") + numbers(10) + from(6, numbers(0)) + numbers(aggregator, 10),
    state,
    version >= 2
      ? numbers(1, 11, 2, 32) + stringField(chunk)
      : numbers(2, 11) + doubleField(2) + numbers(12) + doubleField(5),
  ];
  return withFooter(`\x07${[...moduleParts({ name: TIME_SERIES, version }, fields)].join("")}`);
}

test.each([0, 1, 2, 3, 4, 5, 6, 7, 8])("format %d has the open bucket of each rule", (version) => {
  const flag = (from: number, to = 9) => version >= from && version < to ? unsignedField(0) : "";
  const extremes = doubleField(5) + doubleField(2) + (version < 6 ? stringField("\0") : "");
  const rules: [name: string, number: number, state: string, value: string][] = [
    ["min", 1, extremes, "2"],
    ["max", 2, extremes, "5"],
    ["sum", 3, doubleField(7) + flag(3, 7), "7"],
    ["avg", 4, doubleField(7) + doubleField(2) + flag(4), "3.5"],
    ["count", 5, doubleField(2) + flag(3, 7), "2"],
    ["first", 6, doubleField(2) + flag(3), "2"],
    ["last", 7, doubleField(5) + flag(3, 7), "5"],
    ["range", 8, extremes, "3"],
    ["var.p", 11, doubleField(7) + doubleField(29) + unsignedField(2), "2.25"],
  ];
  const { ask } = open();
  for (const [name, number, state, value] of rules) {
    for (const line of ["FLUSHALL", "TS.CREATE s", "TS.CREATE d"]) ask(line);
    ask(`TS.CREATERULE s d AGGREGATION ${name} 10`);
    expect(ask(["RESTORE", "s", 0, earlierDump(version, number, state), "REPLACE"])).toBe("OK");
    expect(ask("TS.RANGE s - +")).toEqual([[11, "2"], [12, "5"]]);
    ask("TS.ADD s 20 0");
    expect([name, ask("TS.GET d")]).toEqual([name, [10, value]]);
  }
});

test.each([
  ["COPY s old", "RENAME old s"],
  ["COPY s old", "COPY old s REPLACE"],
  ["RESTORE old 0 DUMP", "RENAME old s"],
  ["COPY d old", "RENAME old d"],
])("%s and %s do not put a rule into effect again", (copy, back) => {
  const { ask } = open();
  expectAll(ask, "TS.CREATE s\nTS.CREATE d\nTS.CREATERULE s d AGGREGATION sum 10\nTS.ADD s 1 1");
  ask(copy.split(" ").map((word) => word === "DUMP" ? ask("DUMP s") as string : word));
  expectAll(ask, `TS.ADD s 2 100\nTS.ADD s 11 2\n${back}\nTS.ADD s 31 1`);
  expect(ask("TS.RANGE d - +")).toEqual(back.endsWith("d") ? [] : [[0, "101"]]);
});

test("an average is finite even if the sum is not, from its version on", () => {
  for (const version of [SINCE.largeAverages - 1, SINCE.largeAverages]) {
    const { ask, runner } = open();
    runner.context.version = version;
    ask("TS.CREATE s");
    ask("TS.CREATE means");
    ask("TS.CREATERULE s means AGGREGATION avg 10");
    for (const [time, value] of [[1, 1.5e308], [2, 1.5e308], [3, 1.5e308], [4, -5e307], [10, 1]]) {
      ask(`TS.ADD s ${time} ${value}`);
    }
    const expected = [[0, version < SINCE.largeAverages ? "Infinity" : "1E308"]];
    expect(ask("TS.RANGE s 0 9 AGGREGATION avg 10")).toEqual(expected);
    expect(ask("TS.RANGE means - +")).toEqual(expected);
  }
});

test("time series do not exist before their version", () => {
  const { ask, runner } = open();
  runner.context.version = SINCE.timeSeries - 1;
  expect(ask("TS.ADD s 1 1")).toInclude("upgrade all nodes");
  expect(ask(["RESTORE", "s", 0, fromHex(DUMPS.series)])).toBe("ERR Bad data format");
});

test("a sensor takes under 4 bytes a sample in state.db, and a range reads only its chunks", () => {
  const { ask, ops, sql } = open();
  const prng = new Prng(1);
  const samples = 200_000;
  ask("TS.CREATE s RETENTION 999999999 LABELS room 1");
  for (let [at, hundredths] = [0, 2000]; at < samples; at++) {
    hundredths += prng.below(21) - 10;
    ops.edit(0, "s", TIME_SERIES).append(at * 1000, hundredths / 100);
  }
  ops.setApplied(ops.applied);
  ops.reload();
  const pages = sql.prepare("SELECT sum(length(data)) AS bytes, count(*) AS count FROM page")
    .get()!;
  expect(Number(pages.count) * 4096 / samples).toBeLessThan(1.2);
  ops.work.unitsLeft = 1000;
  expect(ask("TS.RANGE s 100000000 100009000")).toHaveLength(10);
  expect(ops.memory.heldBytes).toBeLessThan(Number(pages.bytes) / 5);
  expect({ ...sql.prepare("SELECT * FROM time_series").get() }).toEqual({
    db: 0,
    key: "s",
    samples,
    last_timestamp: (samples - 1) * 1000,
    retention_ms: 999_999_999,
    labels: '{"room":"1"}',
  });
});

type Row = [time: number, value: number];

const REDUCERS: Readonly<Record<string, (values: number[]) => number>> = {
  min: (values) => Math.min(...values),
  max: (values) => Math.max(...values),
  count: (values) => values.length,
  first: (values) => values[0],
  last: (values) => values.at(-1)!,
};

function aggregated(rows: readonly Row[], name: string, durationMs: number): Row[] {
  const numbers = rows.filter(([, value]) => !Number.isNaN(value));
  return [...Map.groupBy(numbers, ([time]) => time - time % durationMs)]
    .map(([start, rows]) => [start, REDUCERS[name](rows.map(([, value]) => value))]);
}

for (const retentionMs of [0, 3000]) {
  test(`random commands agree with a model, with a retention of ${retentionMs}`, () => {
    const seed = testSeed();
    const prng = new Prng(seed);
    const { ask, ops } = open(64 * 1024);
    const pick = <T>(items: readonly T[]) => items[prng.below(items.length)];
    const rowsOf = (line: string) =>
      (ask(line) as [number, string][]).map(([time, text]) => [time, Number(text)]);
    const model = new Map<number, number>();
    const sorted = () => [...model].sort((a, b) => a[0] - b[0]);
    const rule = pick(Object.keys(REDUCERS));
    ask(`TS.CREATE s RETENTION ${retentionMs} DUPLICATE_POLICY first`);
    ask("TS.CREATE d");
    if (retentionMs === 0) ask(`TS.CREATERULE s d AGGREGATION ${rule} 70`);
    let last = 0;
    for (let step = 0; step < 400; step++) {
      const [from, length] = [Math.max(0, last - prng.below(4000)), prng.below(pick([30, 3000]))];
      if (prng.below(8) === 0) {
        const gone = [...model.keys()].filter((time) => time >= from && time <= from + length);
        expect(ask(`TS.DEL s ${from} ${from + length}`), `seed ${seed}`).toBe(gone.length);
        for (const time of gone) model.delete(time);
        last = Math.max(0, ...model.keys());
      }
      for (let left = prng.below(40); left > 0; left--) {
        const time = prng.below(12) === 0 ? prng.below(last + 1) : last + pick([5, 5, 1, 90]);
        const value = pick([prng.below(9999) / 100, prng.next() * 1e30, -prng.below(3) - 1, NaN]);
        const isKept = retentionMs === 0 || time >= last - retentionMs;
        expect(ask(`TS.ADD s ${time} ${value}`) === time, `seed ${seed}`).toBe(isKept);
        if (isKept && Number.isNaN(model.get(time) ?? NaN)) model.set(time, value);
        last = Math.max(last, time);
      }
      for (const time of model.keys()) {
        if (retentionMs > 0 && time < last - retentionMs) model.delete(time);
      }
      if (step % 50 === 0) ops.reload();
      if (step % 70 === 0) ask(["RESTORE", "s", 0, ask("DUMP s") as string, "REPLACE"]);
      const all = sorted();
      const [name, count] = [pick(["", ...Object.keys(REDUCERS)]), pick([3, 9999])];
      const within = all.filter(([time]) => time >= from && time <= from + length);
      const expected = name === "" ? within : aggregated(within, name, 40);
      const query = `s ${from} ${from + length} COUNT ${count}${name && ` AGGREGATION ${name} 40`}`;
      expect({
        forward: rowsOf(`TS.RANGE ${query}`),
        reverse: rowsOf(`TS.REVRANGE ${query}`),
        info: (ask("TS.INFO s") as unknown[]).filter((_, at) => [1, 5, 7].includes(at)),
        compacted: rowsOf("TS.RANGE d - + LATEST"),
      }, `seed ${seed}, step ${step}`).toEqual({
        forward: expected.slice(0, count),
        reverse: expected.toReversed().slice(0, count),
        info: [all.length, all[0]?.[0] ?? 0, last],
        compacted: retentionMs === 0 ? aggregated(all, rule, 70) : [],
      });
    }
    expect(rowsOf("TS.RANGE s - +")).toEqual(sorted());
    ask("TS.DEL s - +");
    ask("TS.DELETERULE s d");
    ask("TS.CREATE e");
    expect(ask("MEMORY USAGE s")).toBe(ask("MEMORY USAGE e"));
  }, 300_000);
}

test("a state.db of an earlier release gets the view", () => {
  const { sql } = open();
  sql.exec("DROP VIEW time_series");
  updateViews(sql);
  expect(sql.prepare("SELECT * FROM time_series").all()).toEqual([]);
});
