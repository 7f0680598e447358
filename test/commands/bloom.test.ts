/** The replies and formats of BF.*. The expected values are those of RedisBloom 8.8. */

import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readHeaderChunk, writeHeaderChunk } from "../../src/commands/bloom/formats.ts";
import type { DataCommand } from "../../src/commands/command.ts";
import { withFooter } from "../../src/commands/rdb/footer.ts";
import { resolve } from "../../src/commands/table.ts";
import { OK } from "../../src/resp/reply.ts";
import type { SubFilter } from "../../src/storage/bloom/filter.ts";
import { SqlRedisOperations } from "../../src/storage/keys/sql_operations.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { decodeReply, textOf } from "../system/resp_client.ts";
import { LocalRunner } from "./local_runner.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-bloom-"));
afterAll(() => rmSync(directory, { recursive: true }));
const driver = await loadSqlite();
let files = 0;

/** A request is a line of words, or a list of them. */
type Ask = (request: string | readonly string[]) => unknown;

/** Runs a test on the model of storage, and on the storage without a cache. */
function onBoth(name: string, run: (ask: Ask, runner: LocalRunner) => void): void {
  test(name, async () => {
    const database = driver.open(join(directory, String(files++)), { synchronous: "normal" });
    const sql = new SqlRedisOperations(database, { cacheBytes: 0, now: () => 0 });
    for (const ops of [undefined, sql]) {
      const runner = new LocalRunner(1_800_000_000_000, ops);
      run((request) => {
        const argv = typeof request === "string" ? request.split(" ") : request;
        const reply = decodeReply(runner.exec(argv, 2));
        return Array.isArray(reply) ? reply.map(textOf) : textOf(reply);
      }, runner);
    }
    sql.setApplied(sql.applied);
    await sql.close();
  });
}

const bytes = (hex: string) => Buffer.from(hex, "hex").toString("latin1");
const ITEMS = ["a", "bb", "a longer item", "\xff", "e"];
/** RedisBloom's DUMP and chunks after BF.RESERVE f 0.01 3 and BF.MADD of ITEMS. */
const DUMP = bytes(
  "07813016e5a289bef80402050202020502020203047b14ae47e17a743f020804e9862fb2350e2640024040020005" +
    "0802c42c888213057102030206047b14ae47e17a643f0209044af7d49edef028400240800200051080088400a000" +
    "090108804080020810080202000e004e2d013a6fc894ab",
);
const HEADER = bytes(
  "05000000000000000200000005000000020000000800000000000000400000000000000003000000000000007b14" +
    "ae47e17a743fe9862fb2350e26400800000003000000000000000010000000000000008000000000000000020000" +
    "00000000007b14ae47e17a643f4af7d49edef0284009000000060000000000000000",
);
const CHUNKS: readonly [iterator: number, data: string][] = [
  [1, HEADER],
  [9, bytes("02c42c8882130571")],
  [25, bytes("80088400a00009010880408002081008")],
];
const withoutFooter = (dump: unknown) => (dump as string).slice(0, -10);

onBoth("a filter grows, and has the bytes of RedisBloom", (ask) => {
  expect(ask("BF.RESERVE f 0.01 3")).toBe("OK");
  expect(ask(["BF.MADD", "f", ...ITEMS, "a"])).toEqual([1, 1, 1, 1, 1, 0]);
  expect(ask(["BF.MEXISTS", "f", ...ITEMS, "other"])).toEqual([1, 1, 1, 1, 1, 0]);
  expect(withoutFooter(ask("DUMP f"))).toBe(withoutFooter(DUMP));
  expect([0, 1, 9, 25].map((at) => ask(`BF.SCANDUMP f ${at}`))).toEqual([...CHUNKS, [0, ""]]);
  expect(ask("BF.DEBUG f")).toEqual([
    "size:5",
    "bytes:8 bits:64 hashes:8 hashwidth:64 capacity:3 size:3 ratio:0.005",
    "bytes:16 bits:128 hashes:9 hashwidth:64 capacity:6 size:2 ratio:0.0025",
  ]);
  expect((ask("BF.INFO f") as unknown[]).join()).toBe(
    "Capacity,9,Size,184,Number of filters,2,Number of items inserted,5,Expansion rate,2",
  );
  expect([ask("BF.CARD f"), ask("TYPE f"), ask("SCAN 0 TYPE mbbloom--")])
    .toEqual([5, "MBbloom--", ["0", ["f"]]]);
});

onBoth("RESTORE, BF.LOADCHUNK and COPY give equal and independent filters", (ask) => {
  expect(ask(["RESTORE", "restored", "0", DUMP])).toBe("OK");
  for (const [at, data] of CHUNKS) {
    expect(ask(["BF.LOADCHUNK", "loaded", `${at}`, data])).toBe("OK");
  }
  expect(ask("COPY loaded copied")).toBe(1);
  for (const key of ["restored", "loaded", "copied"]) {
    expect(withoutFooter(ask(`DUMP ${key}`))).toBe(withoutFooter(DUMP));
    expect(ask(`BF.MADD ${key} a new`)).toEqual([0, 1]);
  }
  // A chunk replaces the bits that were there.
  expect(ask(["BF.LOADCHUNK", "loaded", "9", "\0".repeat(8)])).toBe("OK");
  expect(ask("BF.MEXISTS loaded a e")).toEqual([0, 1]);
});

onBoth("a filter of many pages has no false negatives, and few false positives", (ask) => {
  ask("BF.RESERVE f 0.01 3000");
  const names = (prefix: string) => Array.from({ length: 10_000 }, (_, at) => prefix + at);
  const found = (key: string, prefix: string) =>
    (ask(["BF.MEXISTS", key, ...names(prefix)]) as number[]).filter(Boolean).length;
  ask(["BF.MADD", "f", ...names("in")]);
  expect(ask("BF.INFO f FILTERS")).toEqual([3]);
  expect(ask(["RESTORE", "g", "0", ask("DUMP f") as string])).toBe("OK");
  expect([found("f", "in"), found("g", "in")]).toEqual([10_000, 10_000]);
  expect(found("g", "out")).toBeLessThan(100);
});

onBoth("bad requests get RedisBloom's errors, and create nothing", (ask) => {
  const WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value";
  const rows: [string, unknown][] = [
    ["BF.RESERVE x a 1", "ERR bad error rate"],
    ["BF.RESERVE x 1 1", "ERR error rate must be in the range (0.000000, 1.000000)"],
    ["BF.RESERVE x 0.1 1.5", "ERR bad capacity"],
    ["BF.RESERVE x 0.1 0", "ERR capacity must be in the range [1, 1073741824]"],
    ["BF.RESERVE x 0.1 1 EXPANSION", "ERR no expansion"],
    ["BF.RESERVE x 0.1 1 EXPANSION a", "ERR bad expansion"],
    ["BF.RESERVE x 0.1 1 EXPANSION 32769", "ERR expansion must be in the range [0, 32768]"],
    ["BF.RESERVE x 0.1 1 EXPANSION 2 NONSCALING", "Nonscaling filters cannot expand"],
    ["BF.RESERVE x 1e-300 1073741824", "ERR Insufficient memory to create filter"],
    ["BF.INSERT x NOCREATE ITEMS a", "ERR not found"],
    ["BF.INSERT x ERROR 2 ITEMS a", "Bad error rate"],
    ["BF.INSERT x CAPACITY 0 ITEMS a", "Bad capacity"],
    ["BF.INSERT x EXPANSION -1 ITEMS a", "Bad expansion"],
    ["BF.INSERT x ZZ ITEMS a", "Unknown argument received"],
    ["BF.INSERT x CAPACITY 5 ITEMS", "ERR wrong number of arguments for 'bf.insert' command"],
    ["BF.INFO x", "ERR not found"],
    ["BF.LOADCHUNK x 1 abc", "ERR received bad data"],
    ["BF.LOADCHUNK x 2 a", "ERR not found"],
    ["BF.CARD x", 0],
    ["EXISTS x", 0],
    ["SET s 1", "OK"],
    ["BF.ADD s a", WRONG_TYPE],
    ["BF.EXISTS s a", 0],
    ["BF.INSERT f CAPACITY 1 NONSCALING ITEMS a b c", [1, "ERR non scaling filter is full"]],
    ["BF.INFO f EXPANSION", [null]],
    ["BF.INFO f other", "Invalid information value"],
    ["BF.RESERVE f 0.1 1", "ERR item exists"],
    ["BF.LOADCHUNK f 99 a", "ERR invalid offset - no link found"],
    ["BF.LOADCHUNK f 10 abc", "ERR invalid chunk - Too big for current filter"],
    ["GET f", WRONG_TYPE],
    // The next error rate would be 0.
    ["BF.INSERT u CAPACITY 1 ERROR 1e-323 ITEMS a b", [1, "ERR problem inserting into filter"]],
  ];
  expect(rows.map(([line]) => [line, ask(line)])).toEqual(rows);
});

onBoth("damaged dumps and inconsistent headers are refused", (ask) => {
  const content = withoutFooter(DUMP);
  for (let end = 1; end < content.length - 1; end++) {
    const payload = withFooter([content.slice(0, end)], 10);
    expect(ask(["RESTORE", "f", "0", payload])).toBe("ERR Bad data format");
  }
  const header = readHeaderChunk(HEADER)!;
  const changes: Partial<SubFilter>[] = [
    { bytes: 0 },
    { bytes: 2 ** 40 },
    { hashes: 0, bitsPerItem: 0 },
    { bitsPerItem: NaN },
    { errorRate: 1 },
    { log2Bits: 7 },
    { capacity: 2 ** 60 },
  ];
  const chunks = [
    ...changes.map((change) => ({ ...header, filters: [{ ...header.filters[0], ...change }] })),
    { ...header, filters: [] },
    { ...header, flags: 1 },
  ].map(writeHeaderChunk);
  for (const chunk of [...chunks, HEADER + "x", "\x06" + HEADER.slice(1)]) {
    expect(ask(["BF.LOADCHUNK", "f", "1", chunk])).toBe("ERR received bad data");
  }
  expect(ask("EXISTS f")).toBe(0);
});

onBoth("RESP3 has booleans and maps", (_ask, runner) => {
  const ask = (line: string) => runner.exec(line.split(" "), 3);
  expect(ask("BF.MADD f a a")).toBe("*2\r\n#t\r\n#f\r\n");
  expect(ask("BF.EXISTS f a")).toBe("#t\r\n");
  expect(ask("BF.INFO f size")).toBe("%1\r\n+Size\r\n:240\r\n");
});

onBoth("before version 6 of the state machine, no filter can be created", (ask, { context }) => {
  context.version = 5;
  expect(ask("BF.ADD f a")).toInclude("needs version 6");
  expect(ask(["RESTORE", "f", "0", DUMP])).toBe("ERR Bad data format");
});

onBoth("Redis replicas get the content of a copy, as Redis cannot copy a filter", (ask, runner) => {
  ask("BF.ADD f a");
  ask("SET s a");
  const rewritten = (argv: string[]) =>
    (resolve(argv) as DataCommand).rewrite!(argv, OK, runner.context, {
      isOfGroups: false,
      trimmed: [],
    });
  expect(rewritten(["COPY", "f", "g"])).toBeUndefined();
  expect(rewritten(["COPY", "s", "t"])).toEqual([["COPY", "s", "t"]]);
});
