import { startBalsa } from "../system/harness.ts";
import { Connection, request } from "./driver.ts";
import { median } from "./load.ts";
import { table } from "./report.ts";

const PER_REQUEST = 500;
const ROUNDS = 3;

type Words = (string | number)[];

/** For each type: the command that adds elements, the words of element n, and a read of all. */
const TYPES: Readonly<Record<string, [string, (n: number) => Words, Words]>> = {
  list: ["RPUSH", (n) => [`value:${n}`], ["LRANGE", "k", 0, -1]],
  hash: ["HSET", (n) => [`field:${n}`, "value"], ["HGETALL", "k"]],
  set: ["SADD", (n) => [`member:${n}`], ["SMEMBERS", "k"]],
  zset: ["ZADD", (n) => [n * 7919 % 1_000_003, `member:${n}`], ["ZRANGE", "k", 0, -1]],
};

/** Fills, reads and copies collections of two sizes, ten times apart. Resolves to the table. */
export async function benchScaling(elements: number): Promise<string> {
  const server = await startBalsa({ http: false });
  const client = await Connection.open(server.port);
  const timed = async (...words: Words) => {
    const { ms, error } = await client.send(request(...words));
    if (error !== "") throw new Error(error);
    return ms;
  };
  const rows: string[][] = [];
  for (const [type, [command, wordsOf, read]] of Object.entries(TYPES)) {
    const measure = async (size: number) => {
      let fillMs = 0;
      for (let n = 0; n < size; n += PER_REQUEST) {
        const added = Array.from({ length: PER_REQUEST }, (_, i) => wordsOf(n + i));
        fillMs += await timed(command, "k", ...added.flat());
      }
      const times = [fillMs, await timed(...read), await timed("COPY", "k", "copy")];
      await timed("FLUSHALL");
      return times;
    };
    const rounds: number[][][] = [];
    while (rounds.length < ROUNDS) {
      rounds.push([await measure(elements / 10), await measure(elements)]);
    }
    for (const [at, name] of [command, read[0], "COPY"].entries()) {
      const [small, large] = [0, 1].map((size) => median(rounds.map((round) => round[size][at])));
      rows.push([`${type}: ${name}`, ...[small, large, large / small].map((n) => n.toFixed(1))]);
    }
  }
  client.close();
  await server.stop();
  return table(["ms", `${elements / 10} elements`, `${elements} elements`, "ratio"], rows);
}
