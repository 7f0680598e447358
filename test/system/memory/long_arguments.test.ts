/** Long arguments that a command splits into many parts, or of which it keeps a short part. */

import { expect } from "bun:test";
import { startBalsa, until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";
import { MIB, times } from "./consumers.ts";
import { sweepInMb } from "./small_node.ts";

const testIn256Mb = sweepInMb(256);

function test(title: string, run: (client: RespClient, url: string) => Promise<void>): void {
  testIn256Mb(title, async (options) => {
    const server = await startBalsa({ ...options, args: ["--request-timeout=100s"] });
    try {
      await run(await RespClient.open(server.port), `http://127.0.0.1:${server.httpPort}`);
    } finally {
      await server.kill9();
    }
  });
}

const filled = (part: string, mib = 10) => part.repeat(mib * MIB / part.length);

/** Each case has a part of the reply as JSON, and then the command. */
async function expectReplies(client: RespClient, cases: readonly string[][]): Promise<void> {
  for (const [wanted, ...words] of cases) {
    const reply = JSON.stringify(textOf(await client.command(...words)));
    expect(reply.slice(0, 1000), words[0]).toContain(wanted);
  }
}

test("an argument with millions of parts gets a reply", async (client) => {
  await expectReplies(client, [
    ["null", "COMMAND", "INFO", filled("|")],
    ["Error in ACL", "ACL", "SETUSER", "u", `+get${filled("|")}`],
    ["OOM ", "ACL", "SETUSER", "u", `db=${filled("1,")}1`],
    ["OOM ", "ACL", "SETUSER", "u", `(${filled("~a ")})`],
    ["at most", "CONFIG", "SET", "save", filled("1 ")],
    ["OK", "CONFIG", "SET", "save", filled("1 ", 1)],
    ["OK", "REPLCONF", "version", filled(".")],
    [`line ${10 * MIB + 1} `, "JSON.SET", "k", "$", `${filled("\n")}?`],
    ["first line", "EVAL", `#!lua flags=${filled(",")}\nreturn 1`, "0"],
    ["first line", "EVAL_RO", `#!lua ${filled("a ")}\nreturn 1`, "0"],
    ["first line", "FUNCTION", "LOAD", `#!lua name="${filled("a")}"\nreturn 1`],
  ]);
});

test("a text with millions of characters to replace gets a reply", async (client) => {
  const search = (
    query: string,
    value: string,
  ) => ["FT.SEARCH", "i", query, "PARAMS", "2", "p", value, "DIALECT", "2"];
  const apply = (call: string) =>
    `FT.AGGREGATE i * LOAD 1 @x APPLY strlen(${call}) AS x`.split(" ");
  await expectReplies(client, [
    ["[]", "KEYS", filled("\\a")],
    ["a a a", "DEBUG", "ERROR", filled("a\n")],
    ["1", "ARSET", "array", "0", "a"],
    ["[]", "ARGREP", "array", "0", "1", "MATCH", filled("A\xff"), "NOCASE"],
    ["OK", "JSON.SET", "json", "$", '["a"]'],
    ["[]", "JSON.GET", "json", `$["${filled("a")}"]`],
    ["OOM ", "JSON.GET", "json", `$["${filled("\\a")}"]`],
    ["OOM ", "JSON.GET", "json", `$[?(@=~"[${filled("a")}]")]`],
    ["OK", ..."FT.CREATE i SCHEMA tag TAG".split(" ")],
    ["of parameters", ...search("@tag:{$p}", filled("\0"))],
    ["of parameters", ...search(`@tag:{${"$p|".repeat(2000)}a}`, filled("A", 0.5))],
    ["[0]", ...search("@tag:{$p}", filled("\0", 1))],
    ["1", "HSET", "hash", "x", filled("%F\xffA", 6)],
    [`${6 * MIB}`, ...apply("lower(@x)")],
    ["timefmt may have", ...apply("timefmt(1,@x)")],
    ["127.0.0.1", "SENTINEL", "GET-MASTER-ADDR-BY-NAME", filled("a,")],
  ]);
  expect(await client.command("SENTINEL", "MASTERS")).toHaveLength(1);
});

test("a search with a long definition or field gets a reply", async (client) => {
  const words = (line: string) => line.split(" ");
  const create = words("SEARCH.CREATE u ON JSON PREFIX 1 j EXISTSOK SCHEMA");
  const aggregate = (steps: string) => words(`FT.AGGREGATE i * LOAD 1 x ${steps}`);
  await expectReplies(client, [
    ["may have", ...words(`FT.CREATE i ON JSON SCHEMA $${filled(".a")} AS a TAG`)],
    ["1", ...create, "a.t", "TEXT"],
    ["may have", ...create, filled("\x01"), "TEXT"],
    ["OK", "JSON.SET", "j", "$", `{"a":{"t":"b"},"a.t":"${filled("b ", 5)}"}`],
    ["<em>b</em>", ...words('SEARCH.QUERY u {"a.t":"b"} HIGHLIGHT FIELDS 1 a.t')],
    ["OK", ...words("FT.CREATE i SCHEMA indexed AS t TEXT")],
    ["2", "HSET", "h", "indexed", "b", "t", filled("b ", 5)],
    ["b b b", ...words("FT.SEARCH i b HIGHLIGHT")],
    ["2", "DEL", "h", "j"],
    ["1", "HSET", "h", "x", filled("\x01", 5)],
    ["memory", ...aggregate("LOAD 9 x AS a x AS b x AS c GROUPBY 4 @x @a @b @c")],
    ["may have", ...aggregate(`GROUPBY 0 REDUCE SUM 1 ${filled("@a")}`)],
    ["0", "HSET", "h", "x", filled("a\xff,", 1)],
    ["memory", ...aggregate(`APPLY format(${times(40, () => "split(@x)")}) AS x`)],
    ["A\xff,A\xff", ...aggregate("APPLY upper(@x) AS x")],
  ]);
});

test("long texts pass through HTTP or are refused", async (client, url) => {
  const post = async (body: string) => {
    const response = await fetch(url, { method: "POST", body });
    return { status: response.status, ...await response.json() };
  };
  const returned = (field: string) =>
    post(JSON.stringify(["EVAL_RO", `return {${field} = redis.call('GET', 'k')}`, "0"]));
  const text = filled("\x01", 5);
  await client.command("SET", "k", text);
  expect((await returned("ok")).result === text).toBe(true);
  const { status, error } = await returned("err");
  expect([status, error.endsWith(text)]).toEqual([400, true]);
  for (const mib of [1, 5]) {
    expect((await post(`[${filled("[[[[[[[[]]]]]]]],", mib)}1]`)).status).toBeOneOf([400, 503]);
  }

  const stream = await fetch(`${url}/psubscribe/c*`);
  await until(async () => await client.command("PUBLISH", "c", "1") === 1, "the subscription");
  await client.command("PUBLISH", "c", filled("[", 4) + filled("]", 4));
  expect(await stream.text()).toContain("a message is too large");
});

test("a user does not keep the rules that were reset", async (client) => {
  for (let at = 0; at < 70; at++) {
    const rule = `(~${filled("x", 3)} resetkeys ~a_pattern_that_stays_${at})`;
    expect(await client.command("ACL", "SETUSER", `u${at}`, rule)).toBe("OK");
  }
});

test("an index does not keep the whole name of a failed key", async (client) => {
  for (const name of times(90, (at) => `i${at}:`)) {
    const key = name + filled("x", 1.9);
    await client.command("FT.CREATE", name, "PREFIX", "1", name, "SCHEMA", "n", "NUMERIC");
    expect(await client.command("HSET", key, "n", "x")).toBe(1);
    expect(`${await client.command("FT.INFO", name)}`).toContain("Invalid numeric value");
    expect(await client.command("DEL", key)).toBe(1);
  }
});
