/** Strings that are stored in parts because a command has changed them, compared with redis-server. */

import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { compareConversations } from "../conversation.ts";
import { cleanupAll, startBalsa, startRedis } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

const [balsa, redis] = await Promise.all([startBalsa(), startRedis()]);

function randomCommand(random: Prng): string[] {
  const key = () => random.pick(["a", "b", "c"]);
  const at = random.pick([4000, 8000, 8192, 12_000, 70_000]) + random.below(7) - 3;
  const bit = `${8 * at + random.below(8)}`;
  const text = random.pick(["\0", "x", "y\0", "\0z"]).repeat(random.pick([1, 2, 700, 4100]));
  const overflow = random.pick(["WRAP", "SAT", "FAIL"]);
  return random.pick([
    ["SET", key(), text.repeat(random.below(4))],
    ["DEL", key()],
    ["SETRANGE", key(), `${at}`, text],
    ["APPEND", key(), text],
    ["SETBIT", key(), bit, `${random.below(2)}`],
    ["BITFIELD", key(), "OVERFLOW", overflow, "INCRBY", "u5", bit, "20", "GET", "i33", bit],
    ["BITFIELD", key(), "SET", "u8", "0", "7", "SET", "i64", bit, "-1", "GET", "u8", "0"],
    ["BITFIELD_RO", key(), "GET", "u63", bit],
    [
      "BITOP",
      random.pick(["AND", "OR", "XOR", "DIFF", "DIFF1", "ANDOR", "ONE"]),
      key(),
      key(),
      key(),
      key(),
    ],
    ["BITOP", "NOT", key(), key()],
    ["BITCOUNT", key()],
    ["BITCOUNT", key(), "5", bit, "BIT"],
    ["BITPOS", key(), `${random.below(2)}`, `${at - 4000}`],
    ["GETRANGE", key(), `${at}`, `${at + random.pick([0, 9, 5000])}`],
    ["COPY", key(), "d", "REPLACE"],
    ["MGET", key(), "d"],
  ]);
}

test("random commands on parts of strings answer as in Redis, also after a reload", async () => {
  const clients = await Promise.all([balsa, redis].map(({ port }) => RespClient.open(port)));
  const random = new Prng(7);
  for (let count = 1; count <= 1500; count++) {
    const argv = randomCommand(random);
    const [ours, theirs] = await Promise.all(clients.map((client) => client.command(...argv)));
    expect(Bun.deepEquals(ours, theirs) ? "" : `${count}: ${argv.join(" ").slice(0, 80)}`).toBe("");
    if (count % 300 === 0) await clients[0].command("RAFT.SNAPSHOT");
  }
  for (const client of clients) client.close();
});

test("a long string sends the keyspace events of a short one", () =>
  compareConversations(
    [balsa.port],
    redis.port,
    `p: CONFIG SET notify-keyspace-events KAn
     s: PSUBSCRIBE __keyspace*
     p: SETBIT bits 100000 1
     s< 2
     p: SETRANGE long 2000000 x
     s< 2
     p: BITFIELD fields SET u8 100000 1
     s< 2
     p: BITFIELD fields SET u8 100000 1
     p: BITFIELD fields INCRBY u8 100000 1
     s< 1
     s: PING`,
  ));
