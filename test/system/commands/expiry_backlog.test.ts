// Data that have expired behind many other keys, and so wait for their deletion.

import { afterAll, expect, test } from "bun:test";
import { cleanupAll, sleep, startBalsa, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

const EXPIRE_BEHIND_OTHERS = `
  for i = 1, 60000 do redis.call('SET', 'page:' .. i, 'x', 'PX', 1) end
  redis.call('SET', 'lock', 'old', 'PX', 2)
  redis.call('HSETEX', 'doc:gone', 'PX', 2, 'FIELDS', 1, 'tag', 'old')
  redis.call('PEXPIRE', 'doc:gone', 600000)
  redis.call('HSET', 'doc:part', 'price', 5)
  redis.call('HSETEX', 'doc:part', 'PX', 2, 'FIELDS', 1, 'tag', 'old')`;

test("searches, writes and keyspace events treat expired data as deleted", async () => {
  const { port } = await startBalsa({ args: ["--notify-keyspace-events", "KAn"] });
  const [client, subscriber] = [await RespClient.open(port), await RespClient.open(port)];
  const ask = (line: string) => client.command(...line.split(" "));
  await ask("FT.CREATE docs PREFIX 1 doc: SCHEMA tag TAG SORTABLE price NUMERIC");
  await client.command("EVAL", EXPIRE_BEHIND_OTHERS, "0");
  await subscriber.command("PSUBSCRIBE", "__keyspace@0__:[dl]*");
  await sleep(5);

  expect(await ask("FT.SEARCH docs @tag:{old}")).toEqual([0]);
  expect(await ask("FT.SEARCH docs -@tag:{old}")).toEqual([1, "doc:part", ["price", "5"]]);
  expect(await ask("FT.AGGREGATE docs * GROUPBY 1 @tag")).toEqual([1, ["tag", null]]);
  expect(await ask("KEYS doc:*")).toEqual(["doc:part"]);
  expect(await ask("SET lock new NX")).toBe("OK");
  expect([await ask("HSET doc:gone tag new"), await ask("TTL doc:gone")]).toEqual([1, -1]);
  // Otherwise the checks above would have met deleted data.
  expect(await ask("DBSIZE")).toBeGreaterThan(3);

  const events: string[] = [];
  while (events.length < 7) {
    const [, , channel, event] = await subscriber.read() as string[];
    events.push(`${channel.slice("__keyspace@0__:".length)} ${event}`);
  }
  expect(events).toEqual([
    ...["lock expired", "lock new", "lock set"],
    ...["doc:gone hexpired", "doc:gone del", "doc:gone new", "doc:gone hset"],
  ]);
  await until(async () => await ask("DBSIZE") === 3, "the deletion of the other keys");
});
