/** A script that changes little, but whose calls are each passed on, on a node in 256 MB. */

import { expect } from "bun:test";
import { startBalsa, until } from "../harness.ts";
import { textOf } from "../resp_client.ts";
import { MIB, times, Visitor } from "./consumers.ts";
import { sweepInMb } from "./small_node.ts";

const testIn256Mb = sweepInMb(256);

const COUNT = "for i = 2, ARGV[1] do redis.call('INCR', 'counter') end " +
  "return redis.call('INCR', 'counter')";
const ARGS = ["--request-timeout=100s"];

/** Collects what a connection receives. */
function listen(visitor: Visitor, request: string, port: "port" | "httpPort" = "port") {
  const heard = { text: "", isClosed: false };
  visitor.send(request, true, port)
    .on("data", (chunk) => heard.text += chunk.toString("latin1"))
    .on("close", () => heard.isClosed = true);
  return heard;
}

testIn256Mb("a Redis replica gets all calls, or must sync again", async (options) => {
  const server = await startBalsa({ ...options, args: ARGS });
  const visitor = new Visitor(server);
  const client = await visitor.client();
  const replica = listen(visitor, "PSYNC ? -1\r\n");
  await until(() => replica.text.includes("REDIS0"), "the full sync");
  expect(await client.command("EVAL", COUNT, "0", "700000")).toBe(700_000);
  await until(() => replica.text.slice(-200).includes("EXEC"), "the transaction", 60_000, 200);
  const calls = "*2\r\n$4\r\nINCR\r\n$7\r\ncounter\r\n".repeat(700_000);
  expect(replica.text.includes(`$1\r\n0\r\n${calls}*1\r\n$4\r\nEXEC`)).toBe(true);
  expect(await client.command("EVAL", COUNT, "0", "900000")).toBe(1_600_000);
  await until(() => replica.isClosed, "the end of the stream");
  await server.kill9();
});

const SUBSCRIPTIONS = [
  ["a subscriber", "PSUBSCRIBE __key*\r\n", "port"],
  ["an event stream", "GET /psubscribe/__key* HTTP/1.1\r\nHost: localhost\r\n\r\n", "httpPort"],
] as const;

for (const [name, request, port] of SUBSCRIPTIONS) {
  testIn256Mb(`${name} gets all keyspace events, or is dropped`, async (options) => {
    const server = await startBalsa({ ...options, args: ARGS });
    const visitor = new Visitor(server);
    const client = await visitor.client();
    await client.command("CONFIG", "SET", "notify-keyspace-events", "KEA");
    for (let round = 0; round < 2; round++) {
      const heard = listen(visitor, request, port);
      const events = () => heard.text.split("@").length - 1;
      const hasEnded = () => heard.isClosed || heard.text.includes("event: dropped");
      await until(() => heard.text.includes("psubscribe"), "the subscription");
      expect(await client.command("EVAL", COUNT, "0", "20000")).toBeNumber();
      await until(() => events() === 40_000 || hasEnded(), "the events");
      expect([round, events()]).toEqual([round, 40_000]);
      expect(await client.command("EVAL", COUNT, "0", "700000")).toBeNumber();
      await until(hasEnded, "the end");
    }
    visitor.leave();
    await server.kill9();
  });
}

testIn256Mb("a tracking client gets one invalidation for many calls", async (options) => {
  const server = await startBalsa({ ...options, args: ARGS });
  const visitor = new Visitor(server);
  const reads = "local p = string.rep('x', 500) for i = 1, 500000 do redis.call('GET', p .. i) end";
  const heard = listen(visitor, `HELLO 3\r\nCLIENT TRACKING ON\r\nEVAL "${reads}" 0\r\n`);
  await until(
    () => heard.text.includes("invalidate\r\n_\r\n") || heard.isClosed,
    "a flush",
    100_000,
  );
  expect(heard.isClosed).toBe(false);
  const prefixed = listen(visitor, "HELLO 3\r\nCLIENT TRACKING ON BCAST\r\n");
  await until(() => prefixed.text.includes("+OK"), "tracking");
  const client = await visitor.client();
  expect(await client.command("EVAL", COUNT, "0", "700000")).toBe(700_000);
  await until(() => prefixed.text.split("counter").length === 2, "the invalidation");
  visitor.leave();
  await server.kill9();
});

function loop(count: number, body: string, command = "EVAL"): string[] {
  const start = "local r, long = redis.call, string.rep('x', 10000)";
  return [command, `${start} for i = 1, ${count} do ${body} end`, "0"];
}

const GROUPS = [
  loop(20_000, "r('XADD', 's', i, 'f', 1)"),
  loop(250, "r('XGROUP', 'CREATE', 's', i, 0)"),
];
const FIELD = ["f", "x".repeat(MIB)];

/** Commands to prepare, a command, and whether a Redis replica must sync again after it. */
const CASES: Record<string, [string[][], string[], boolean]> = {
  "compaction into a long name": [
    [loop(
      1,
      "r('TS.CREATE', 's') r('TS.CREATE', long) " +
        "r('TS.CREATERULE', 's', long, 'AGGREGATION', 'avg', 1)",
    )],
    loop(40_000, "r('TS.ADD', 's', i, i)"),
    false,
  ],
  "a read-only script with long arguments": [
    [],
    loop(9000, "r('ECHO', long .. long .. long .. i)", "EVAL_RO"),
    false,
  ],
  "HEXPIRE of long values": [
    [["HSET", "h", ...FIELD]],
    ["HEXPIRE", "h", "9999", "FIELDS", "400", ...times(400, () => "f")],
    false,
  ],
  "HSETEX of one field many times": [
    [],
    ["HSETEX", "h", "FIELDS", "401", ...times(800, () => "f"), ...FIELD],
    true,
  ],
  "XTRIM with many groups": [GROUPS, ["XTRIM", "s", "MAXLEN", "0", "DELREF"], true],
  "XDELEX with many groups": [
    GROUPS,
    ["XDELEX", "s", "DELREF", "IDS", "20000", ...times(20_000, (at) => `${at + 1}`)],
    true,
  ],
};

for (const [name, [before, command, syncsAgain]] of Object.entries(CASES)) {
  testIn256Mb(`${name} fits while a Redis replica follows`, async (options) => {
    const server = await startBalsa({ ...options, args: ARGS });
    const visitor = new Visitor(server);
    const client = await visitor.client();
    await visitor.run(before);
    const replica = listen(visitor, "PSYNC ? -1\r\n");
    await until(() => replica.text.includes("REDIS0"), "the full sync");
    expect(`${textOf(await client.command(...command))}`).not.toMatch(/ERR|OOM|UNKNOWN/);
    await client.command("SET", "afterwards", "v");
    await until(() => replica.isClosed || replica.text.includes("afterwards"), "the stream");
    expect(replica.isClosed).toBe(syncsAgain);
    visitor.leave();
    await server.kill9();
  }, ["bun"]);
}
