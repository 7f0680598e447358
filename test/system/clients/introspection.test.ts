/** DEBUG RELOAD and digests, the slow log, latencies of commands in EXEC, and output limits. */

import { afterAll, afterEach, beforeAll, expect, test } from "bun:test";
import { networkInterfaces } from "node:os";
import { cleanupAll, type Server, startBalsa, startRedis, until } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { testWhere } from "../../machine.ts";

const DEBUG = ["--enable-debug-command", "yes"];

let balsa: Server;
let redis: Server;
let client: RespClient;

beforeAll(async () => {
  [balsa, redis] = await Promise.all([startBalsa({ http: false }), startRedis(DEBUG)]);
  client = await RespClient.open(balsa.port);
});
afterEach(async () => {
  for (const name of ["slowlog-log-slower-than", "client-output-buffer-limit"]) {
    const real = await RespClient.open(redis.port);
    const [, value] = await real.command("CONFIG", "GET", name) as string[];
    await client.command("CONFIG", "SET", name, value);
    real.close();
  }
  await client.command("FLUSHALL");
});
afterAll(cleanupAll);

test("DEBUG RELOAD loses nothing, and DEBUG DIGEST detects differences", async () => {
  await client.command("RPUSH", "list", ...Array.from({ length: 500 }, (_, i) => `item ${i}`));
  await client.command("HSET", "hash", "f", "1", "g", "2");
  await client.command("SET", "text", "x", "EX", "1000");
  const before = await client.command("DEBUG", "DIGEST");
  expect(before).toMatch(/^[0-9a-f]{40}$/);
  expect(await client.command("DEBUG", "RELOAD")).toBe("OK");
  expect(await client.command("DEBUG", "DIGEST")).toBe(before);
  expect(await client.command("LRANGE", "list", "499", "-1")).toEqual(["item 499"]);
  await client.command("HSET", "hash", "g", "3");
  expect(await client.command("DEBUG", "DIGEST")).not.toBe(before);
  await client.command("HSET", "hash", "g", "2");
  expect(await client.command("DEBUG", "DIGEST")).toBe(before);
});

test("DEBUG DIGEST-VALUE depends on the value, and not on the order of writes", async () => {
  await client.command("SADD", "a", "1", "2", "x");
  await client.command("SADD", "b", "x", "2", "1");
  await client.command("SADD", "c", "x", "3", "0");
  const [a, b, c, none] = await client.command(
    "DEBUG",
    "DIGEST-VALUE",
    "a",
    "b",
    "c",
    "none",
  ) as string[];
  expect(a).toBe(b);
  expect(a).not.toBe(c);
  expect(none).toBe("0".repeat(40));
});

test("the slow log reports what an EXEC ran, not EXEC", async () => {
  await client.command("CONFIG", "SET", "slowlog-log-slower-than", "0");
  await client.command("SLOWLOG", "RESET");
  for (const words of ["MULTI", "SET k 1", "GET k", "EXEC"]) {
    await client.command(...words.split(" "));
  }
  const entries = await client.command("SLOWLOG", "GET", "10") as unknown[][];
  const told = entries.map(([, , , argv]) => (argv as string[]).join(" "));
  expect(told).toEqual(["GET k", "SET k 1", "MULTI", "SLOWLOG RESET"]);
});

test("the slow log keeps as many arguments and bytes as configured", async () => {
  const lengths = ["slowlog-entry-max-argc", "3", "slowlog-entry-max-string-len", "5"];
  await client.command("CONFIG", "SET", "slowlog-log-slower-than", "0", ...lengths);
  await client.command("MGET", "long name", "b", "c", "d");
  const [[, , , words]] = await client.command("SLOWLOG", "GET", "1") as unknown[][];
  expect(words).toEqual(["MGET", "long ... (4 more bytes)", "... (3 more arguments)"]);
  const defaults = ["slowlog-entry-max-argc", "32", "slowlog-entry-max-string-len", "128"];
  expect(await client.command("CONFIG", "SET", ...defaults)).toBe("OK");
});

test("LATENCY HISTOGRAM and INFO latencystats count the calls of a command", async () => {
  await client.command("CONFIG", "RESETSTAT");
  for (let i = 0; i < 3; i++) await client.command("INCR", "n");
  const found = await client.command("LATENCY", "HISTOGRAM", "incr", "nothing") as unknown[];
  const [name, [, calls, , buckets]] = found as [string, [string, number, string, number[]]];
  expect([name, calls, buckets.at(-1)]).toEqual(["incr", 3, 3]);
  const info = await client.command("INFO", "latencystats");
  expect(info).toMatch(/latency_percentiles_usec_incr:p50=[\d.]+,p99=[\d.]+,p99\.9=[\d.]+\r\n/);
});

test("LATENCY records the commands that exceed the threshold, also within EXEC", async () => {
  const run = (line: string) => client.command(...line.split(" "));
  for (const thresholdMs of [0, 600_000]) {
    await run(`CONFIG SET latency-monitor-threshold ${thresholdMs}`);
    await run("DEBUG SLEEP 0.01");
    expect(await run("LATENCY LATEST")).toEqual([]);
  }
  await run("CONFIG SET latency-monitor-threshold 150");
  for (const line of ["MULTI", "DEBUG SLEEP 0.2", "EXEC"]) await run(line);
  await run("CONFIG SET latency-monitor-threshold 0");
  // A slow machine adds other events.
  const history = await run("LATENCY HISTORY command") as [atSeconds: number, ms: number][];
  const maxMs = Math.max(...history.map(([, ms]) => ms));
  expect(maxMs).toBeGreaterThanOrEqual(200);
  expect(await run("LATENCY LATEST")).toContainEqual(["command", ...history.at(-1)!, maxMs]);
  expect(await run("LATENCY RESET none Command command")).toBe(1);
  await run("LATENCY RESET");
});

test("LATENCY records slow runs of fast commands, and expiry cycles", async () => {
  await client.command("CONFIG", "SET", "latency-monitor-threshold", "1");
  const names = async () => {
    const latest = await client.command("LATENCY", "LATEST") as [string][];
    return latest.map(([name]) => name);
  };
  const members = Array.from({ length: 50_000 }, (_, i) => `member ${i}`);
  await client.command("SADD", "large", ...members);
  expect(await names()).toContain("fast-command");
  // At least one of many expiry cycles takes a millisecond.
  await until(async () => {
    for (let i = 0; i < 100; i++) {
      const values = members.slice(i * 100, i * 100 + 100).flatMap((key) => [key, "x"]);
      const deathMs = String(Date.now() + 300);
      await client.command("MSET", ...values);
      await Promise.all(
        members.slice(i * 100, i * 100 + 100).map((key) =>
          client.command("PEXPIREAT", key, deathMs)
        ),
      );
    }
    return (await names()).includes("expire-cycle");
  }, "a pass of expiry that is an event");
  await client.command("CONFIG", "SET", "latency-monitor-threshold", "0");
  expect(await client.command("LATENCY", "RESET", "expire-cycle")).toBe(1);
  await client.command("LATENCY", "RESET");
});

test("INFO counts keys that reads found and did not find, and fields that expired", async () => {
  const figures = async () => {
    const info = String(await client.command("INFO", "stats"));
    return ["keyspace_hits", "keyspace_misses", "expired_subkeys"].map((name) =>
      Number(new RegExp(`\\n${name}:(\\d+)\r`).exec(info)?.[1])
    );
  };
  const before = await figures();
  await client.command("HSET", "counted", "f", "1", "g", "2");
  await client.command("HGET", "counted", "f");
  await client.command("EXISTS", "counted", "nothing");
  await client.command("HPEXPIRE", "counted", "1", "FIELDS", "1", "f");
  const differences = async () => (await figures()).map((value, at) => value - before[at]);
  await until(async () => (await differences())[2] === 1, "the field to expire");
  expect(await differences()).toEqual([2, 1, 1]);
  expect(await client.command("CONFIG", "RESETSTAT")).toBe("OK");
  expect(await figures()).toEqual([0, 0, 0]);
});

test("INFO counts the reads of scripts as hits and misses, but not their writes", async () => {
  await client.command("SET", "found", "1");
  await client.command("CONFIG", "RESETSTAT");
  const script = "redis.call('MGET', 'found', 'found', 'none') return redis.call('INCR', 'found')";
  expect(await client.command("EVAL", script, "0")).toBe(2);
  expect(await client.command("INFO", "stats")).toContain("hits:2\r\nkeyspace_misses:1\r\n");
});

test("INFO counts what users were refused, ACL LOG numbers it, and MODULE LIST names the modules", async () => {
  await client.command("ACL", "SETUSER", "held", "on", "nopass", "~k", "+get", "+publish");
  const held = await RespClient.open(balsa.port);
  for (const words of ["AUTH held x", "SET k 1", "GET other", "PUBLISH c x", "AUTH no one"]) {
    await held.command(...words.split(" "));
  }
  const info = String(await client.command("INFO", "stats"));
  const found = [...info.matchAll(/acl_access_denied_(\w+):(\d+)/g)].map(([, ...each]) => each);
  expect(found.filter(([, count]) => count !== "0"))
    .toEqual(["auth", "cmd", "key", "channel"].map((kind) => [kind, "1"]));
  const log = await client.command("ACL", "LOG") as unknown[][];
  expect(log.map((entry) => entry[entry.indexOf("entry-id") + 1])).toEqual([3, 2, 1, 0]);
  const [entry] = log;
  expect(entry[entry.indexOf("timestamp-created") + 1]).toBeGreaterThan(1_600_000_000_000);
  const listed = Object.entries({
    ReJSON: 20800,
    bf: 80800,
    vectorset: 1,
    timeseries: 80800,
    search: 21000,
  })
    .map(([name, version]) => ["name", name, "ver", version, "path", "", "args", []]);
  expect(await client.command("MODULE", "LIST")).toEqual(listed);
  expect(await client.command("INFO", "modules")).toContain("\r\nmodule:name=ReJSON,ver=20800,");
  await client.command("ACL", "DELUSER", "held");
  held.close();
});

test("the slow log shows all of a request but its secrets", async () => {
  await client.pipeline([
    ["CONFIG", "SET", "slowlog-log-slower-than", "0"],
    ["SLOWLOG", "RESET"],
    ["ACL", "SETUSER", "slow", "+get", ">secret"],
    ["CONFIG", "SET", "masterauth", "secret", "slowlog-max-len", "100"],
    ["CONFIG", "SET", "slowlog-log-slower-than", "10000"],
  ]);
  const entries = await client.command("SLOWLOG", "GET", "10") as unknown[][];
  // On a busy machine, the last request is slow enough to be logged too.
  expect(entries.map((entry) => (entry[3] as string[]).join(" ")).slice(-2)).toEqual([
    "ACL SETUSER (redacted) (redacted) (redacted)",
    "SLOWLOG RESET",
  ]);
  expect(entries.at(-3)![3]).toEqual(
    ["CONFIG", "SET", "masterauth", "(redacted)", "slowlog-max-len", "100"],
  );
  await client.pipeline([["ACL", "DELUSER", "slow"], ["CONFIG", "SET", "masterauth", ""]]);
});

test("scripts that only read run beside CLIENT PAUSE WRITE and without enough replicas", async () => {
  const other = await RespClient.open(balsa.port);
  const reader = "#!lua flags=no-writes\nreturn 'read'";
  await client.command("SET", "a", "1");
  expect(await client.command("CLIENT", "PAUSE", "60000", "WRITE")).toBe("OK");
  expect(await other.command("SCRIPT", "LOAD", reader)).toHaveLength(40);
  expect(await other.pipeline([["MULTI"], ["EVAL", reader, "0"], ["EXEC"]]))
    .toEqual(["OK", "QUEUED", ["read"]]);
  expect(await client.command("CLIENT", "UNPAUSE")).toBe("OK");
  await client.command("CONFIG", "SET", "min-replicas-to-write", "1");
  const get = "return redis.call('GET', KEYS[1])";
  expect(await other.command("EVAL", get, "1", "a")).toBe("1");
  expect(await other.pipeline([["MULTI"], ["EVAL", get, "1", "a"], ["EXEC"]]))
    .toEqual(["OK", "QUEUED", ["1"]]);
  expect(await other.command("EVAL", "return redis.call('DEL', KEYS[1])", "1", "a")).toMatchObject({
    text: expect.stringContaining("NOREPLICAS Not enough good replicas to write. script: "),
  });
  expect(await other.command("EVAL", "#!lua\nreturn 1", "0")).toMatchObject({
    text: "NOREPLICAS Not enough good replicas to write.",
  });
  await client.command("CONFIG", "SET", "min-replicas-to-write", "0");
  expect(await other.command("GET", "a")).toBe("1");
  other.close();
});

test("INFO estimates how long keys with an expiry still live", async () => {
  const averageOf = async () => {
    const info = String(await client.command("INFO", "keyspace"));
    return Number(/^db0:keys=\d+,expires=\d+,avg_ttl=(\d+),subexpiry=0\r$/m.exec(info)?.[1]);
  };
  await client.command("SET", "lasting", "x");
  expect(await averageOf()).toBe(0);
  for (let i = 0; i < 50; i++) await client.command("SET", `k${i}`, "x", "EX", "1000");
  expect(await averageOf()).toBeWithin(900_000, 1_000_001);
  await client.command("SET", "lasting", "x", "PX", "5000000");
  await client.command("DEL", ...Array.from({ length: 50 }, (_, i) => `k${i}`));
  expect(await averageOf()).toBeWithin(4_900_000, 5_000_001);
});

test("INFO has each field of redis-server", async () => {
  const real = await RespClient.open(redis.port);
  const names = async (each: RespClient) => {
    const text = String(await each.command("INFO", "everything"));
    return text.split("\r\n").filter((line) => line.includes(":")).map((line) =>
      line.split(":")[0]
    );
  };
  await client.command("SET", "a", "1");
  const known = new Set(await names(client));
  // How redis-server was compiled.
  const ofBuild = ["gcc_version", "atomicvar_api", "monotonic_clock"];
  const ofCommands = /^(cmdstat|latency_percentiles_usec|errorstat)_/;
  const missing = (await names(real)).filter((name) =>
    !known.has(name) && !ofCommands.test(name) && !ofBuild.includes(name)
  );
  expect(missing).toEqual([]);
  real.close();
});

test("MEMORY STATS has the fields of redis-server, in its order and of its types", async () => {
  const real = await RespClient.open(redis.port);
  const seen = [];
  for (const each of [client, real]) {
    await each.pipeline([["FLUSHALL"], ["SET", "a", "1"], ["SELECT", "3"], ["SET", "b", "1"]]);
    await each.command("SELECT", "0");
    const stats = await each.command("MEMORY", "STATS") as unknown[];
    seen.push(stats.map((each, at) => {
      if (Array.isArray(each)) return each.map((word, i) => i % 2 === 0 ? word : typeof word);
      return at % 2 === 0 ? each : typeof each;
    }));
    const figure = (name: string) => Number(stats[stats.indexOf(name) + 1]);
    expect(figure("keys.count")).toBe(2);
    for (const name of ["peak.allocated", "total.allocated", "dataset.bytes"]) {
      expect(figure(name)).toBeGreaterThan(0);
    }
    // redis-server updates its peak only after a command.
    if (each === real) continue;
    expect(figure("peak.allocated")).toBeGreaterThanOrEqual(figure("total.allocated"));
  }
  expect(seen[0]).toEqual([...seen[1], "rss.allocated", "number"]);
  real.close();
});

const HAS_IPV6 = Object.values(networkInterfaces()).flat().some((each) => each?.address === "::1");

testWhere(HAS_IPV6, "IPv6")("IPv6 addresses are in brackets, as in redis-server", async () => {
  const balsa6 = await startBalsa({
    http: false,
    args: ["--host", "::"],
    env: { BALSA_PASSWORD: "x" },
  });
  const lines = [];
  for (const host of ["::1", "127.0.0.1"]) {
    const each = await RespClient.open(balsa6.port, host);
    await each.command("AUTH", "x");
    const info = String(await each.command("CLIENT", "INFO"));
    lines.push(info.replace(/^id=\d+ /, "").replace(/:\d+ laddr/, ":P laddr").split(" fd=")[0]);
    const address = / addr=(\S+)/.exec(info)![1];
    expect(await each.command("CLIENT", "KILL", "ADDR", address, "SKIPME", "no")).toBe(1);
    each.close();
  }
  expect(lines).toEqual([
    `addr=[::1]:P laddr=[::1]:${balsa6.port}`,
    `addr=127.0.0.1:P laddr=127.0.0.1:${balsa6.port}`,
  ]);
  await balsa6.stop();
});

test("client-output-buffer-limit disconnects a client with too much unread output", async () => {
  await client.command("SET", "big", "x".repeat(200_000));
  await client.command("CONFIG", "SET", "client-output-buffer-limit", "normal 100000 0 0");
  const reader = await RespClient.open(balsa.port);
  const reply = await reader.command("GET", "big").then(() => "a reply", () => "cut off");
  expect(reply).toBe("cut off");
  expect(await client.command("STRLEN", "big")).toBe(200_000);
});

test("above maxmemory, only commands that add data are refused", async () => {
  await client.command("SET", "k", "1");
  await client.command("CONFIG", "SET", "maxmemory", "1");
  const refused = "OOM command not allowed when used memory > 'maxmemory'.";
  expect(await client.command("SET", "k", "2")).toEqual(new RespError(refused));
  const once = ["IDEMPOTENT", "once", "1000"];
  expect(await client.command(...once, "SET", "k", "2")).toEqual(new RespError(refused));
  expect(await client.command(...once, "DEL", "nothing")).toBe(0);
  expect(await client.command("GET", "k")).toBe("1");
  expect(await client.command("MULTI")).toBe("OK");
  expect(await client.command("LPUSH", "l", "x")).toEqual(new RespError(refused));
  expect(await client.command("EXEC")).toBeInstanceOf(RespError);
  expect(await client.command("DEL", "k")).toBe(1);
  expect(await client.command("CONFIG", "SET", "maxmemory", "0")).toBe("OK");
  expect(await client.command("SET", "k", "2")).toBe("OK");
});

test("maxmemory admits writes immediately after FLUSHALL or DEL frees memory", async () => {
  const members = Array.from({ length: 20_000 }, (_, i) => `a member of some length ${i}`);
  const fill = async () => {
    await client.command("CONFIG", "SET", "maxmemory", "0");
    await client.command("SADD", "large", ...members);
    await client.command("DEBUG", "RELOAD");
    await client.command("CONFIG", "SET", "maxmemory", "1mb");
    await until(async () => await client.command("SET", "k", "1") !== "OK", "a full node");
  };
  await fill();
  expect(await client.pipeline([["FLUSHALL"], ["SET", "a", "1"], ["SET", "b", "1"]]))
    .toEqual(["OK", "OK", "OK"]);
  await fill();
  expect(await client.pipeline([["DEL", "large"], ["SET", "a", "1"], ["SET", "b", "1"]]))
    .toEqual([1, "OK", "OK"]);
  await client.command("CONFIG", "SET", "maxmemory", "0");
});

test("a client that CLIENT PAUSE suspends counts as blocked", async () => {
  await client.command("CLIENT", "PAUSE", "60000", "WRITE");
  const writer = await RespClient.open(balsa.port);
  const reply = writer.command("SET", "k", "1");
  await until(
    async () => /blocked_clients:1\r/.test(String(await client.command("INFO", "clients"))),
    "one blocked client",
  );
  await client.command("CLIENT", "UNPAUSE");
  expect(await reply).toBe("OK");
  writer.close();
});

test("CLIENT INFO counts the bytes, commands and reads of a connection", async () => {
  const [ours, theirs] = await Promise.all([balsa, redis].map(async ({ port }) => {
    const each = await RespClient.open(port);
    await each.command("SET", "counted", "1");
    await each.pipeline([["GET", "counted"], ["GET", "counted"]]);
    await each.command("WATCH", "one", "two");
    const line = String(await each.command("CLIENT", "INFO"));
    each.close();
    return line.match(/ (watch|tot-net-\w+|tot-cmds|read-events|avg-pipeline-len-\w+)=\d+/g);
  }));
  expect(ours).toEqual(theirs);
});

test("INFO counts slow commands until CONFIG RESETSTAT", async () => {
  await client.command("CONFIG", "SET", "slowlog-log-slower-than", "0");
  await client.pipeline([["CONFIG", "RESETSTAT"], ["DEBUG", "SLEEP", "0.02"], [
    "SLOWLOG",
    "RESET",
  ]]);
  await client.command("CONFIG", "SET", "slowlog-log-slower-than", "-1");
  const info = String(await client.command("INFO", "stats", "commandstats"));
  expect(info).toContain("slowlog_commands_count:3\r");
  expect(Number(/slowlog_commands_time_ms_max:(.*)/.exec(info)?.[1])).toBeGreaterThan(19);
  expect(info).toMatch(/cmdstat_debug:.*,slowlog_count=1,slowlog_time_ms_sum=/);
  await client.command("CONFIG", "RESETSTAT");
  expect(await client.command("INFO", "stats")).toContain("slowlog_commands_count:0\r");
  await client.command("CONFIG", "SET", "slowlog-log-slower-than", "10000");
});

test("above maxmemory, HEXPIRE runs and PFDEBUG is rejected, as in redis-server", async () => {
  const [ours, theirs] = await Promise.all([balsa, redis].map(async ({ port }) => {
    const each = await RespClient.open(port);
    await each.pipeline([["HSET", "full", "f", "v"], ["PFADD", "sketch", "a"]]);
    await each.command("CONFIG", "SET", "maxmemory", "1");
    const replies = await each.pipeline([
      ["HEXPIRE", "full", "1000", "FIELDS", "1", "f"],
      ["PFDEBUG", "TODENSE", "sketch"],
    ]);
    await each.command("CONFIG", "SET", "maxmemory", "0");
    each.close();
    return replies;
  }));
  expect(ours).toEqual(theirs);
});

test("a small hash is a listpackex once a field expires", async () => {
  await client.command("HSET", "coded", "f", "v");
  expect(await client.command("OBJECT", "ENCODING", "coded")).toBe("listpack");
  await client.command("HEXPIRE", "coded", "1000", "FIELDS", "1", "f");
  expect(await client.command("OBJECT", "ENCODING", "coded")).toBe("listpackex");
});

test("the key of a PFMERGE without sources is found, and checked", async () => {
  expect(await client.command("COMMAND", "GETKEYS", "PFMERGE", "sum")).toEqual(["sum"]);
  await client.command("ACL", "SETUSER", "merger", "on", "nopass", "~own", "+@all");
  const merger = await RespClient.open(balsa.port);
  await merger.command("AUTH", "merger", "x");
  const script = "return redis.call('PFMERGE', 'sum')";
  const replies = await merger.pipeline([["PFMERGE", "sum"], ["EVAL", script, "0"]]);
  expect(replies).toEqual([expect.any(RespError), expect.any(RespError)]);
  expect(await client.command("EXISTS", "sum")).toBe(0);
  merger.close();
});

test("INFO has no field twice", async () => {
  const client = await RespClient.open((await startBalsa()).port);
  const names = String(await client.command("INFO", "everything")).match(/^\w+(?=:)/gm)!;
  expect(names.filter((name, at) => name !== "module" && names.indexOf(name) < at)).toEqual([]);
});
