/** Short commands that would take more than a node's 256 MB. */

import { expect } from "bun:test";
import { startBalsa, until } from "../harness.ts";
import { type RespClient, textOf } from "../resp_client.ts";
import { encoded, MIB, times, Visitor } from "./consumers.ts";
import { sweepInMb } from "./small_node.ts";

const testIn256Mb = sweepInMb(256);

/** Commands count the same on all runtimes, so one is enough. */
function test(title: string, run: (client: RespClient, visitor: Visitor) => Promise<void>): void {
  testIn256Mb(title, async (options) => {
    const server = await startBalsa({ ...options, args: ["--request-timeout=100s"] });
    const visitor = new Visitor(server);
    const client = await visitor.client();
    await run(client, visitor);
    expect(await client.command("INCR", "afterwards")).toBe(1);
    visitor.leave();
    await server.kill9();
  }, ["bun"]);
}

async function expectOom(client: RespClient, ...lines: readonly string[]): Promise<void> {
  for (const line of lines) {
    const words = line.startsWith("EVAL ") ? ["EVAL", line.slice(5), "0"] : line.split(" ");
    expect(`${textOf(await client.command(...words))}`.slice(0, 99), line.slice(0, 99)).toContain(
      "OOM ",
    );
  }
}

test("a list's long elements count in full among many short ones", async (client) => {
  for (let at = 0; at < 160; at++) await client.command("RPUSH", "k", "x".repeat(MIB));
  await client.command("RPUSH", "k", ...times(20_000, String));
  await expectOom(client, "LRANGE k 0 159", "LPOP k 160", "SORT k BY nosort LIMIT 0 160");
  expect(await client.command("LTRIM", "k", "0", "160")).toBe("OK");
  expect(await client.pipeline([["LLEN", "k"], ["RPOP", "k"]])).toEqual([161, "0"]);
});

test("the matches of a JSON path count", async (client) => {
  await client.command("JSON.SET", "k", "$", JSON.stringify(times(400_000, (at) => at + 0.5)));
  await expectOom(client, "JSON.NUMINCRBY k $[*] 1", "JSON.DEL k $[*]", "JSON.CLEAR k $[*]");
  await expectOom(client, `JSON.TYPE k $[${times(10, () => "0:400000")}]`);
  expect(await client.command("JSON.CLEAR", "k", "$[0:100000]")).toBe(100_000);
});

test("a script's arguments count each time that they repeat a string", async (client) => {
  const fill = "local s, t = string.rep('x', 1e6), {} for i = 1, 300 do t[i] = s end";
  for (const call of ["call('RPUSH'", "pcall('EXISTS'", "acl_check_cmd('DEL'"]) {
    await expectOom(client, `EVAL ${fill} return redis.${call}, unpack(t))`);
  }
});

test("a value counts each time that a command reads it", async (client, visitor) => {
  const long = "x".repeat(MIB);
  const repeated = (word: string) => times(400, () => word);
  await client.command("HSET", "h", "f", long);
  await client.command("RPUSH", "names", ...repeated("h"));
  await client.command(
    "JSON.SET",
    "j",
    "$",
    `${"[".repeat(100)}"${long.repeat(3)}"${"]".repeat(100)}`,
  );
  await expectOom(
    client,
    `HGETEX h FIELDS 400 ${repeated("f").join(" ")}`,
    "SORT names BY *->f ALPHA STORE sorted",
    "JSON.GET j $..*",
    "JSON.MGET j $..*",
    `JSON.GET j INDENT ${long}`,
    `JSON.GET j ${times(400, (at) => `$[0:${at + 1}]`).join(" ")}`,
  );
  expect(textOf(await client.command("HMGET", "h", ...repeated("f")))).toContain("ask for less");
  for (const kind of ["INFO", "DOCS"]) {
    const socket = visitor.send(encoded([["COMMAND", kind, ...times(50_000, () => "client")]]));
    const head = await new Promise((resolve) => socket.once("data", resolve).on("close", resolve));
    expect(`${head}`.slice(0, 10)).toMatch(/^\*(5|10)0000\r/);
    socket.destroy();
  }
});

test("a refused HGETDEL deletes nothing", async (client) => {
  const names = times(20, String);
  for (const name of names) await client.command("HSET", "h", name, "x".repeat(MIB));
  await expectOom(client, `HGETDEL h FIELDS 20 ${names.join(" ")}`);
  expect(await client.command("HLEN", "h")).toBe(20);
});

test("a stream entry counts with its escapes", async (client) => {
  await expectOom(
    client,
    `XADD k 1 f ${"\0".repeat(15 * MIB)}`,
    `XADD k 1 ${"f".repeat(15 * MIB)} v`,
  );
  expect(await client.command("XADD", "k", "1", "f", "\0".repeat(2 * MIB))).toBe("1-0");
  expect(await client.command("XADD", "k", "2", "f", "x".repeat(15 * MIB))).toBe("2-0");
});

test("definitions are measured without their JSON text", async (client) => {
  const name = "\x01".repeat(15 * MIB);
  expect(textOf(await client.command("FT.CREATE", "i", "SCHEMA", name, "TEXT"))).toContain(
    "may have",
  );
  await expectOom(client, `ACL SETUSER u ~${name}`, `TS.CREATE t LABELS a ${name.slice(10 * MIB)}`);
});

test("a long pattern of names is not passed to SQLite", async (client) => {
  const name = "x".repeat(2000);
  await client.command("MSET", `${name}a`, "v", `${name}b`, "v");
  expect(await client.command("KEYS", `${name}a*`)).toEqual([`${name}a`]);
  expect(await client.command("KEYS", "x".repeat(31 * MIB))).toEqual([]);
  await expectOom(client, `SCANNAMES 0 MATCH ${"x".repeat(15 * MIB)}`);
});

test("a geo search keeps only the nearest members, or counts all", async (client) => {
  for (let from = 0; from < 50_000; from += 10_000) {
    const members = times(10_000, (at) => [`${(from + at) / 1e5}`, "0", `${from + at}`]);
    await client.command("GEOADD", "k", ...members.flat());
  }
  await client.command("CONFIG", "SET", "command-memory-limit", "2mb");
  const search = "GEOSEARCH k FROMLONLAT -1 0 BYRADIUS 999 km";
  for (const [order, members] of [["ASC", ["0", "1"]], ["DESC", ["49999", "49998"]]]) {
    expect(await client.command(...`${search} ${order} COUNT 2`.split(" "))).toEqual(members);
  }
  await expectOom(client, search);
});

test("the rows of XINFO and XPENDING count", async (client) => {
  await client.pipeline(times(10_000, () => ["XADD", "k", "*", "f", "v"]));
  for (let at = 0; at < 50; at++) {
    await client.command("XGROUP", "CREATE", "k", `${at}`, "0");
    await client.command(
      "EVAL",
      `redis.call('XREADGROUP', 'GROUP', ${at}, 'c', 'STREAMS', 'k', '>')`,
      "0",
    );
  }
  await expectOom(client, "EVAL redis.call('XINFO', 'STREAM', 'k', 'FULL', 'COUNT', 0)");
  const reply = await client.command("XINFO", "STREAM", "k", "FULL", "COUNT", "0");
  expect(`${textOf(reply)}`.slice(0, 200)).toContain("ask for less");
  await client.command("CONFIG", "SET", "command-memory-limit", "1mb");
  await expectOom(client, "EVAL redis.call('XPENDING', 'k', 0, '-', '+', 10000)");
});

test("a long slow log drops entries only when memory is short", async (client, visitor) => {
  await client.command("CONFIG", "SET", "slowlog-log-slower-than", "0", "slowlog-max-len", "99999");
  const command = ["EXISTS", ...times(31, (at) => `${at}`.padEnd(130))];
  await visitor.run(times(5000, () => command));
  expect(await client.command("SLOWLOG", "LEN")).toBeGreaterThanOrEqual(5000);
  for (let round = 0; round < 9; round++) await visitor.run(times(5000, () => command));
  expect(await client.command("SLOWLOG", "LEN")).toBeWithin(128, 50_000);
});

test("a new key's name has half of the limit at most", async (client) => {
  const long = "x".repeat(8 * MIB + 1);
  await client.pipeline([["SET", "s", "1"], ["RPUSH", "l", "a"]]);
  const lines = ["SET ? 1", "HSET ? f 1", "SETBIT ? 9000000 1", "MSET a 1 ? 1", "RPOPLPUSH l ?"];
  for (const line of [...lines, "RENAME s ?", "RENAME l ?", "COPY s ?", "COPY l ?"]) {
    const reply = await client.command(...line.replace("?", long).split(" "));
    expect(textOf(reply), line).toMatch(/^OOM .* Use key names of at most 8388608 bytes/);
  }
  await expectOom(client, "EVAL redis.call('DEL','s') redis.pcall('INCR',string.rep('x',9e6))");
  expect(await client.pipeline([["DBSIZE"], ["GET", "s"], ["LLEN", "l"]])).toEqual([2, "1", 1]);
  expect(await client.command("INCR", long.slice(1))).toBe(1);
  expect(await client.command("DEL", long.slice(1))).toBe(1);
});

test(
  "a blocked move to a name above the limit fails, and leaves the element",
  async (client, visitor) => {
    const mover = await visitor.client();
    const info = async () => `${textOf(await client.command("INFO", "memory"))}`;
    const setLimit = async (bytes: number) => {
      await client.command("CONFIG", "SET", "command-memory-limit", `${bytes}`);
      await until(
        async () => (await info()).includes(`command_memory_limit:${bytes}`),
        "the limit",
      );
    };
    for (const line of ["BRPOPLPUSH l ? 0", "BLMOVE l ? LEFT LEFT 0", "BLMOVEM l ? LEFT LEFT 0"]) {
      // Such a command can block only under a higher limit.
      await setLimit(40 * MIB);
      const reply = mover.command(...line.replace("?", "x".repeat(8 * MIB + 1)).split(" "));
      const isBlocked = async () =>
        `${textOf(await client.command("INFO", "clients"))}`.includes("\nblocked_clients:1");
      await until(isBlocked, line);
      await setLimit(16 * MIB);
      expect(await client.command("RPUSH", "l", "a")).toBe(1);
      expect(textOf(await reply), line).toMatch(/^OOM .* Use key names of at most 8388608 bytes/);
      expect(await client.pipeline([["LPOP", "l"], ["DBSIZE"]])).toEqual(["a", 0]);
    }
  },
);

test("names that are sorted have 8 MB at most, and differ within their first 2 MB", async (client) => {
  const long = "x".repeat(2 * MIB);
  for (const line of ["ZADD z 1 ?", "XGROUP CREATE x ? 0 MKSTREAM", "VADD v VALUES 1 1 ?"]) {
    const add = async (name: string) =>
      `${textOf(await client.command(...line.replace("?", name).split(" ")))}`;
    expect(await add(`${long}5`)).toMatch(/^(1|OK)$/);
    expect(await add(`b${long.repeat(4)}`)).toMatch(/^OOM .* at most 8388608 bytes/);
    for (const last of "19") expect(await add(long + last)).toMatch(/^OOM .* first 2097152 bytes/);
    for (const first of "az") expect(await add(first + long)).toMatch(/^(1|OK)$/);
  }
  expect(await client.command("ZADD", "z", "2", `${long}1`)).toBe(1);
  expect(await client.command("ZCARD", "z")).toBe(4);
  expect(await client.command("VSETATTR", "v", `${long}5`, "{}")).toBe(1);
});

test("the matches of LPOS count", async (client) => {
  for (let at = 0; at < 20; at++) await client.command("RPUSH", "k", ...times(20_000, () => "1"));
  await expectOom(client, "EVAL return #redis.call('LPOS','k','1','COUNT','0')");
  expect(await client.command("LPOS", "k", "1", "COUNT", "0")).toHaveLength(400_000);
});

test("long filters and paths count before they are parsed", async (client) => {
  const list = `${"9,".repeat(3 * MIB)}9`;
  await client.command("JSON.SET", "j", "$", "[]");
  await client.command("VADD", "v", "VALUES", "1", "1", "e", "SETATTR", `{"a":[${list}],"b":1}`);
  await expectOom(
    client,
    `TS.QUERYINDEX a=(${list})`,
    `JSON.GET j $[${list}]`,
    `JSON.DEL j $[${list}]`,
  );
  await expectOom(client, "VSIM v ELE e FILTER .b==1");
  await client.command("VSETATTR", "v", "e", '{"b":9}');
  const similar = (items: string) =>
    client.command("VSIM", "v", "ELE", "e", "FILTER", `.b in [${items}]`);
  expect(textOf(await similar(list))).toStartWith("OOM ");
  expect(await similar(list.slice(0, 300_001))).toEqual(["e"]);
  await client.command(..."FT.CREATE i ON JSON SCHEMA $.n AS n NUMERIC".split(" "));
  expect(textOf(await client.command("FT.SEARCH", "i", "*", "RETURN", "1", `$[${list}]`)))
    .toContain("path is longer");
});

test("the row of an aggregation counts while it is built", async (client) => {
  await client.command(..."FT.CREATE i SCHEMA n NUMERIC".split(" "));
  await client.command("HSET", "d", "n", "1", "b", "a,".repeat(3 * MIB));
  const steps = (make: (at: number) => string) => times(50, make).join(" ");
  await expectOom(
    client,
    `FT.AGGREGATE i * LOAD 1 @b ${steps((at) => `APPLY upper(@b) AS b${at}`)}`,
    `FT.AGGREGATE i * LOAD 150 ${steps((at) => `@b AS b${at}`)}`,
  );
  const apply = (expression: string) =>
    client.command(...`FT.AGGREGATE i * LOAD 1 @b APPLY ${expression} AS b`.split(" "));
  expect(textOf(await apply("split(@b)"))).toContain("split makes at most");
  expect(await apply("strlen(@b)")).toEqual([1, ["b", `${6 * MIB}`]]);
});

test("a dump keeps no document that it has written", async (client) => {
  const document = JSON.stringify(times(30_000, (i) => ({ i, n: `x${i}` })));
  await client.command("JSON.SET", "j", "$", document);
  for (let at = 0; at < 40; at++) expect(await client.command("COPY", "j", `j${at}`)).toBe(1);
  expect(await client.command("SAVE")).toBe("OK");
});
