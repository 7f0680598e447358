// Data that have expired behind many other keys, and so wait for their deletion.

import { afterAll, expect, test } from "bun:test";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

const EXPIRE_BEHIND_OTHERS = `
  for i = 1, 60000 do redis.call('SET', 'page:' .. i, 'x', 'PX', 1) end
  redis.call('SET', 'lock', 'old', 'PX', 2)
  redis.call('HSETEX', 'doc:gone', 'PX', 2, 'FIELDS', 1, 'tag', 'old')
  redis.call('PEXPIRE', 'doc:gone', 600000)
  redis.call('HSET', 'doc:part', 'price', 5)
  redis.call('HSETEX', 'doc:part', 'PX', 2, 'FIELDS', 1, 'tag', 'old')
  redis.call('SET', 'last', 'x')`;

test("searches, writes and keyspace events treat expired data as deleted", async () => {
  const { port } = await startBalsa({ args: ["--notify-keyspace-events", "KAn"] });
  const [client, subscriber] = [await RespClient.open(port), await RespClient.open(port)];
  const ask = (line: string) => client.command(...line.split(" "));
  await ask("FT.CREATE docs PREFIX 1 doc: SCHEMA tag TAG SORTABLE price NUMERIC");
  await subscriber.command("PSUBSCRIBE", "__keyspace@0__:[dl]*");
  const checks: [request: string, reply: unknown][] = [
    ["DEBUG SLEEP 0.005", "OK"],
    ["FT.SEARCH docs @tag:{old}", [0]],
    ["FT.SEARCH docs -@tag:{old}", [1, "doc:part", ["price", "5"]]],
    ["FT.AGGREGATE docs * GROUPBY 1 @tag", [1, ["tag", null]]],
    ["KEYS doc:*", ["doc:part"]],
    ["SET lock new NX", "OK"],
    ["HSET doc:gone tag new", 1],
    ["TTL doc:gone", -1],
  ];
  // In one pipeline, because the node would delete the backlog while this process is delayed.
  const [, ...replies] = await client.pipeline([
    ["EVAL", EXPIRE_BEHIND_OTHERS, "0"],
    ...checks.map(([request]) => request.split(" ")),
    ["DBSIZE"],
  ]);
  expect(checks.map(([request], at): unknown => [request, replies[at]])).toEqual(checks);
  // Otherwise the checks above would have met deleted data.
  expect(replies.at(-1)).toBeGreaterThan(4);

  // Skip the events of the script.
  while (!String(await subscriber.read()).endsWith(":last,set"));
  const events: string[] = [];
  while (events.length < 7) {
    const [, , channel, event] = await subscriber.read() as string[];
    events.push(`${channel.slice("__keyspace@0__:".length)} ${event}`);
  }
  expect(events).toEqual([
    ...["lock expired", "lock new", "lock set"],
    ...["doc:gone hexpired", "doc:gone del", "doc:gone new", "doc:gone hset"],
  ]);
  await until(async () => await ask("DBSIZE") === 4, "the deletion of the other keys");
});
