import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { cleanupAll, startBalsa, startRedis } from "../harness.ts";
import { RespClient, RespError } from "../resp_client.ts";
import { testSeed } from "../../seeds.ts";

afterAll(cleanupAll);

/** Seeds that have found a difference before. */
const SEEDS = [351_202, 500_126, 500_211];
const USERS = 40;
const SECRET = /(?<=[' ])(>secret|#[0-9a-f]{64})/g;

const NAMES = ["get", "set", "del", "hset", "lpush", "sort", "config", "config|get", "object"];
const CATEGORIES = ["read", "write", "string", "hash", "list", "fast", "slow", "keyspace", "admin"];
const PATTERNS = ["a*", "b?", "[ab]c", "key", "*x"];
const REQUESTS = [
  ["GET", "key"],
  ["SET", "ax", "v"],
  ["SET", "bc", "v", "GET"],
  ["DEL", "key", "ac"],
  ["MSET", "a1", "1", "bc", "2"],
  ["COPY", "b1", "ac"],
  ["HSET", "key", "f", "v"],
  ["HGETALL", "b2"],
  ["LPUSH", "zx", "1"],
  ["SORT", "ac"],
  ["SORT", "ac", "STORE", "key"],
  ["ZUNIONSTORE", "key", "2", "ac", "b1"],
  ["BITOP", "AND", "ax", "key", "bc"],
  ["OBJECT", "ENCODING", "ac"],
  ["CONFIG", "GET", "save"],
  ["CONFIG", "SET", "save", ""],
  ["PUBLISH", "key", "m"],
  ["SUBSCRIBE", "ac", "zx"],
  ["PSUBSCRIBE", "a*"],
  ["KEYS", "*"],
  ["EVAL", "return 1", "1", "key"],
  ["XADD", "ac", "*", "f", "v"],
];

/** Returns rules as users may write them, including invalid ones. */
function randomRules(prng: Prng): string[] {
  const pick = <Item>(items: readonly Item[]) => items[prng.nextUint32() % items.length];
  const makers: (() => string)[] = [
    () => `${pick(["+", "-"])}${pick(NAMES)}`,
    () => `${pick(["+", "-"])}@${pick(CATEGORIES)}`,
    () => `+select|${prng.nextUint32() % 3}`,
    () => `${pick(["~", "%R~", "%W~", "%rw~"])}${pick(PATTERNS)}`,
    () => `&${pick(PATTERNS)}`,
    () => pick(["+@all", "-@all", "allkeys", "resetkeys", "allchannels", "resetchannels"]),
    () => pick(["on", "off", "nopass", ">secret", "reset", "clearselectors"]),
    () =>
      prng.nextUint32() % 4 > 0 ? "on" : pick(["!nope", "bad", "+get|", "-@nope", "(+get", "%~a"]),
    () => `(${pick(["+@all", "+get", "+@write"])} ${pick(["~*", "%R~b*", "~key"])})`,
  ];
  const rules = Array.from({ length: 1 + prng.nextUint32() % 7 }, () => pick(makers)());
  // Redis 7.0 drops an open selector at the next one. Later versions refuse that, as Balsa does.
  return rules.filter((rule, at) => rule !== "(+get" || at === rules.indexOf(rule));
}

test.each([...SEEDS, testSeed()])(
  "random rules allow the same commands as in Redis, seed %d",
  async (seed) => {
    const [balsa, redis] = await Promise.all([startBalsa({ http: false }), startRedis()]);
    const [ours, theirs] = await Promise.all([
      RespClient.open(balsa.port),
      RespClient.open(redis.port),
    ]);
    const prng = new Prng(seed);
    const ask = async (client: RespClient, argv: readonly string[]) => {
      const reply = await client.command(...argv);
      // The log has passwords as hashes, so errors quote the hash instead.
      return reply instanceof RespError ? reply.text.replace(SECRET, "(password)") : reply;
    };
    for (let user = 0; user < USERS; user++) {
      const name = `u${user % 10}`;
      const setUser = ["ACL", "SETUSER", name, ...randomRules(prng)];
      expect([setUser, await ask(ours, setUser)]).toEqual([setUser, await ask(theirs, setUser)]);
      for (const request of REQUESTS) {
        const dryRun = ["ACL", "DRYRUN", name, ...request];
        expect([setUser, dryRun, await ask(ours, dryRun)])
          .toEqual([setUser, dryRun, await ask(theirs, dryRun)]);
      }
      // The output of ACL LIST must create the same user again.
      const line = (await ask(ours, ["ACL", "LIST"]) as string[])
        .find((each) => each.startsWith(`user ${name} `));
      if (line === undefined) continue;
      const rules = line.split(" ").slice(2);
      expect(await ask(ours, ["ACL", "SETUSER", `${name}-again`, "reset", ...rules])).toBe("OK");
      for (const request of REQUESTS) {
        const [first, again] = [name, `${name}-again`].map((each) => ["ACL", "DRYRUN", each]);
        expect([line, String(await ask(ours, [...again, ...request])).replace("-again", "")])
          .toEqual([line, String(await ask(ours, [...first, ...request]))]);
      }
    }
    ours.close();
    theirs.close();
  },
  300_000,
);
