import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { commandAt } from "../../../src/commands/since.ts";
import { resolve } from "../../../src/commands/table.ts";
import { ErrorReply } from "../../../src/resp/reply.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { LocalRunner } from "../local_runner.ts";
import { argvOf, parseRows, ROW_FILES } from "./rows.ts";

const NOW_MS = 1_800_000_000_000;

const directory = mkdtempSync(join(tmpdir(), "balsa-newer-"));
afterAll(() => rmSync(directory, { recursive: true }));
const driver = await loadSqlite();

for (const path of ROW_FILES) {
  test(`replies equal those of Redis 8.8: ${basename(path)}`, () => {
    const runner = new LocalRunner(NOW_MS);
    const rows = parseRows(readFileSync(path, "utf8"));
    const replies = rows.map((row) => ({ ...row, reply: runner.exec(argvOf(row), 2) }));
    expect(replies).toEqual([...rows]);
    const ops = new SqlRedisOperations(
      driver.open(join(directory, basename(path)), { synchronous: "normal" }),
      { cacheBytes: 0, now: () => 0 },
    );
    const stored = new LocalRunner(NOW_MS, ops);
    for (const row of rows) expect(stored.exec(argvOf(row), 2)).toBe(row.reply);
    ops.setApplied(ops.applied);
    void ops.close();
  });
}

/** What Redis 8.8 tells of keys, in its order. */
const EVENTS: readonly (readonly [string, string])[] = [
  ["SET a 1", "set a"],
  ["SET a 2 IFEQ 2", ""],
  ["SET a 2 IFEQ 1 EX 100", "set a, expire a"],
  ["DELEX a IFEQ 5", ""],
  ["DELEX a IFEQ 2", "del a"],
  ["MSETEX 2 a 1 b 2", "set a, set b"],
  ["MSETEX 2 a 1 b 2 NX", ""],
  ["MSETEX 2 a 1 b 2 EX 100", "expire a, set a, expire b, set b"],
  ["MSETEX 2 a 1 b 2 KEEPTTL", "set a, set b"],
  ["MSETEX 1 a 1 PXAT 1", "expire a, set a, expired a"],
  ["INCREX n BYINT 3 EX 100", "incrby n, expire n"],
  ["INCREX n BYINT 3 UBOUND 5 EX 200", ""],
  ["INCREX n BYINT 3 UBOUND 5 EX 200 ENX SATURATE", "incrby n"],
  ["INCREX n PERSIST", "incrby n, persist n"],
  ["INCREX n BYFLOAT 1 PERSIST", "incrbyfloat n"],
  ["INCREX n EXAT 1", "del n"],
  ["XADD s 1-0 f v", "xadd s"],
  ["XADD s 2-0 f v", "xadd s"],
  ["XADD s 3-0 f v", "xadd s"],
  ["XGROUP CREATE s g 0", "xgroup-create s"],
  ["XREADGROUP GROUP g c COUNT 2 STREAMS s >", "xgroup-createconsumer s"],
  ["XDELEX s IDS 2 1-0 9-0", "xdel s"],
  ["XDELEX s DELREF IDS 1 1-0", ""],
  ["XDELEX s ACKED IDS 1 2-0", ""],
  ["XACKDEL s g ACKED IDS 1 2-0", "xdel s"],
  ["XACKDEL s g IDS 1 9-0", ""],
  ["XADD s ACKED MAXLEN 0 6-0 f v", "xadd s"],
  ["XADD s DELREF MAXLEN 0 7-0 f v", "xadd s, xtrim s"],
  ["XADD s IDMP p 1 MAXLEN 0 * f v", "xadd s, xtrim s"],
  ["XADD s IDMP p 1 MAXLEN 0 * f v", ""],
  ["XCFGSET s IDMP-DURATION 5", ""],
  ["XADD s * f v", "xadd s"],
  ["XREADGROUP GROUP g c STREAMS s >", ""],
  ["XNACK s g FAIL IDS 1 7-0", ""],
];

test("events are those of Redis 8.8", () => {
  const runner = new LocalRunner(NOW_MS);
  const seen: string[] = [];
  runner.context.notifier = (_, event, key) => seen.push(`${event} ${key}`);
  const told = EVENTS.map(([command]) => {
    seen.length = 0;
    runner.exec(command.split(" "), 2);
    return [command, seen.join(", ")] as const;
  });
  expect(told).toEqual([...EVENTS]);
});

/** Requests, with the first state machine version that knows them. */
const VERSIONS: readonly (readonly [string, number])[] = [
  ["SET a 1 IFEQ 2", 2],
  ["SET a 1 EX 10 GET IFDNE 2", 2],
  ["SET a 1 EX ifeq", 1],
  ["SET a ifeq XX", 1],
  ["SET a 1 IFEQ", 1],
  ["DELEX a", 2],
  ["BITOP one d a", 2],
  ["BITOP XOR d one", 1],
  ["XDELEX s IDS 1 1", 2],
  ["XACKDEL s g IDS 1 1", 2],
  ["XREADGROUP GROUP claim c COUNT 1 CLAIM 5 STREAMS s >", 2],
  ["XREADGROUP GROUP claim claim NOACK STREAMS claim >", 1],
  ["INCREX a", 2],
  ["XNACK s g FAIL IDS 1 1", 2],
  ["XREAD COUNT 1 MAXSIZE 5 STREAMS s 0", 2],
  ["XREAD COUNT 1 STREAMS maxsize 0", 1],
  ["XREADGROUP GROUP g c MAXCOUNT 5 STREAMS s >", 2],
  ["HIMPORT SET k f v", 2],
  ["SFLUSH 0 1", 2],
];

test("a log of version 1 refuses the requests that its release did not know", () => {
  const needed = VERSIONS.map(([line]) => {
    const command = resolve(line.split(" "));
    if (command instanceof ErrorReply || command.path === "local") throw new Error(line);
    const { context } = new LocalRunner(NOW_MS);
    const run = () => 0;
    const stub = { ...command, run, waiting: undefined };
    return [line, commandAt(1, stub).run(context, line.split(" ")) === 0 ? 1 : 2] as const;
  });
  expect(VERSIONS).toEqual(needed);
});

test("XADD and XTRIM take KEEPREF, DELREF and ACKED from version 2 on", () => {
  const runner = new LocalRunner(NOW_MS);
  runner.context.version = 1;
  expect(runner.exec("XADD s ACKED 1-0 f v".split(" "), 2)).toStartWith("-ERR Invalid stream ID");
  expect(runner.exec("XTRIM s ACKED MAXLEN -1".split(" "), 2)).toBe("-ERR syntax error\r\n");
});

test("IFEQ does not go with NX or XX, in either order", () => {
  const runner = new LocalRunner(NOW_MS);
  for (const options of ["IFEQ 1 NX", "NX IFEQ 1", "IFNE 1 XX", "XX IFNE 1"]) {
    expect(runner.exec(`SET a 1 ${options}`.split(" "), 2)).toBe("-ERR syntax error\r\n");
  }
});

/** Redis 8.8 does not have these two: replies by the documentation of 8.10. */
const COUNTS: readonly (readonly [string, string])[] = [
  ["SADD a 1 2 3", ":3"],
  ["SADD b 3 4 5", ":3"],
  ["SET text 1", "+OK"],
  ["SUNIONCARD 2 a b", ":5"],
  ["SUNIONCARD 3 a none b LIMIT 0", ":5"],
  ["SUNIONCARD 2 a b limit 3", ":3"],
  ["SUNIONCARD 2 a b LIMIT 9", ":5"],
  ["SUNIONCARD 2 a b APPROX", ":5"],
  ["SUNIONCARD 2 a b APPROX LIMIT 2", ":2"],
  ["SUNIONCARD 2 a b LIMIT 9 approx", ":5"],
  ["SUNIONCARD 1 none", ":0"],
  ["SUNIONCARD 1 none APPROX", ":0"],
  ["SDIFFCARD 2 a b", ":2"],
  ["SDIFFCARD 2 a b LIMIT 1", ":1"],
  ["SDIFFCARD 1 a LIMIT 5", ":3"],
  ["SDIFFCARD 2 none a", ":0"],
  ["SDIFFCARD 2 a a", ":0"],
  ["SDIFFCARD 2 a b APPROX", "-ERR syntax error"],
  ["SINTERCARD 2 a b APPROX", "-ERR syntax error"],
  ["SUNIONCARD 2 a b LIMIT", "-ERR syntax error"],
  ["SUNIONCARD 2 a b LIMIT -1", "-ERR LIMIT can't be negative"],
  ["SUNIONCARD 0 a", "-ERR numkeys should be greater than 0"],
  ["SDIFFCARD 3 a b", "-ERR Number of keys can't be greater than number of args"],
  [
    "SUNIONCARD 2 a text",
    "-WRONGTYPE Operation against a key holding the wrong kind of value",
  ],
];

test("SUNIONCARD and SDIFFCARD count members", () => {
  const runner = new LocalRunner(NOW_MS);
  const replies = COUNTS.map(([line]) => [line, runner.exec(line.split(" "), 2).trimEnd()]);
  expect(replies).toEqual(COUNTS.map((row) => [...row]));
});

test("XREADGROUP CLAIM reads idle entries first, the longest idle before others", () => {
  const runner = new LocalRunner(NOW_MS);
  const run = (line: string) => runner.exec(line.split(" "), 2);
  const entry = (id: number, idleMs: number, deliveries: number) =>
    `*4\r\n$3\r\n${id}-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n:${idleMs}\r\n:${deliveries}\r\n`;
  const reply = (...entries: string[]) =>
    `*1\r\n*2\r\n$1\r\ns\r\n*${entries.length}\r\n${entries.join("")}`;
  for (const id of [1, 2, 3, 4]) run(`XADD s ${id}-0 f v`);
  run("XGROUP CREATE s g 0");
  run("XREADGROUP GROUP g a COUNT 3 STREAMS s >");
  run("XCLAIM s g a 0 2-0 IDLE 5000 RETRYCOUNT 7");
  run("XCLAIM s g a 0 3-0 IDLE 2000 RETRYCOUNT 1");
  const claim = "XREADGROUP GROUP g b COUNT 2 CLAIM 1000 STREAMS s >";
  expect(run(claim)).toBe(reply(entry(2, 5000, 7), entry(3, 2000, 1)));
  expect(run("XPENDING s g - + 9 b")).toContain("3-0\r\n$1\r\nb\r\n:0\r\n:2\r\n");
  run("XCLAIM s g a 0 1-0 IDLE 3000 RETRYCOUNT 1");
  expect(run(claim)).toBe(reply(entry(1, 3000, 1), entry(4, 0, 0)));
  expect(run(claim)).toBe("*-1\r\n");
  run("XCLAIM s g a 0 4-0 IDLE 3000");
  run("XDEL s 4-0");
  expect(run(claim)).toBe("*-1\r\n");
});

/** Redis 8.8 does not have it, either: the first rows are the examples of its documentation. */
const MOVES: readonly (readonly [string, string])[] = [
  ["RPUSH a 1 2 3 4", "4"],
  ["LMOVEM a b LEFT LEFT COUNT 2 OBO", "2 1"],
  ["LRANGE a 0 -1", "3 4"],
  ["LRANGE b 0 -1", "2 1"],
  ["LMOVEM a b LEFT LEFT EXACTLY 5 BULK", "nil"],
  ["RPUSH c a b c", "3"],
  ["LMOVEM c c LEFT LEFT EXACTLY 2 OBO", "b a"],
  ["LRANGE c 0 -1", "b a c"],
  ["LMOVEM c c LEFT LEFT EXACTLY 3 BULK", "b a c"],
  ["LMOVEM c c LEFT RIGHT COUNT 9 OBO", "b a c"],
  ["LMOVEM c c LEFT RIGHT COUNT 2 BULK", "b a"],
  ["LRANGE c 0 -1", "c b a"],
  ["LMOVEM c b RIGHT RIGHT COUNT 2 BULK", "b a"],
  ["LMOVEM c b RIGHT LEFT COUNT 2 BULK", "c"],
  ["LRANGE b 0 -1", "c 2 1 b a"],
  ["EXISTS c", "0"],
  ["LMOVEM b d RIGHT RIGHT COUNT 3 OBO", "a b 1"],
  ["LMOVEM b d LEFT LEFT COUNT 2 BULK", "c 2"],
  ["LRANGE d 0 -1", "c 2 a b 1"],
  ["LMOVEM d e LEFT RIGHT", "c"],
  ["LMOVEM none e LEFT RIGHT", ""],
  ["LMOVEM none e LEFT RIGHT EXACTLY 1 OBO", "nil"],
  ["SET text 1", "OK"],
  ["LMOVEM d text LEFT LEFT COUNT 2 BULK", "WRONGTYPE"],
  ["LMOVEM d text LEFT LEFT COUNT 2 OBO", "WRONGTYPE"],
  ["LMOVEM text d LEFT LEFT", "WRONGTYPE"],
  ["LLEN d", "4"],
  ["LMOVEM d e LEFT UP", "ERR"],
  ["LMOVEM d e LEFT LEFT COUNT 2", "ERR"],
  ["LMOVEM d e LEFT LEFT COUNT 0 OBO", "ERR"],
];

test("LMOVEM moves elements one by one or as a block", () => {
  const runner = new LocalRunner(NOW_MS);
  const words = (line: string) => {
    const reply = runner.exec(line.split(" "), 2);
    if (reply.startsWith("$-1")) return "nil";
    if (reply.startsWith("-")) return reply.slice(1).split(" ")[0];
    return reply.split("\r\n").filter((part) => !/^(\*|\$|$)/.test(part)).join(" ")
      .replace(/^[:+]/, "");
  };
  expect(MOVES.map(([line]) => [line, words(line)])).toEqual(MOVES.map((row) => [...row]));
});
