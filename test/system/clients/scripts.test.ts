// Scripts with several connections, compared with redis-server byte for byte, and on three nodes.
import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { SCRIPT_UNITS_MAX } from "../../../src/constants.ts";
import { allConnected, compareConversations } from "../conversation.ts";
import { until } from "../harness.ts";
import { type Decoded, RespClient, RespError } from "../resp_client.ts";
import { Trio } from "../cluster/trio.ts";
import { testSeed } from "../../seeds.ts";

/** A timeout for busy machines. */
const LONG = 180_000;

const trio = new Trio();

const CONVERSATIONS: Readonly<Record<string, string>> = {
  "in a transaction": `
    a: MULTI
    a: EVAL "return redis.call('incr',KEYS[1])" 1 n
    a: EVAL "return {KEYS[1],ARGV[1]}" 1 k v
    a: EVAL "error('boo')" 0
    a: EVAL_RO "return redis.call('get','n')" 0
    a: EVALSHA 0000000000000000000000000000000000000000 0
    a: SCRIPT LOAD "return 5"
    a: GET n
    a: EXEC`,
  "ends what watches a key that it writes": `
    a: SET k 1
    a: WATCH k
    b: EVAL "return redis.call('set','k',2)" 0
    a: MULTI
    a: SET k 3
    a: EXEC
    a: GET k`,
  "wakes those who wait once it has ended": `
    a: DEL l
    a> BLPOP l 0
    a!
    b: EVAL "redis.call('rpush','l',1) redis.call('rpush','l',2) return redis.call('llen','l')" 0
    a< 1
    b: LRANGE l 0 -1`,
  "does not wait": `
    a: DEL l
    a: EVAL "return redis.call('blmpop',0,1,'l','left')" 0
    a: EVAL "return redis.call('xread','streams','s',0)" 0`,
  "selects for itself alone": `
    a: SELECT 3
    a: EVAL "redis.call('select',4) redis.call('set','here',1) return redis.call('get','here')" 0
    a: GET here
    a: SELECT 4
    a: GET here
    a: SELECT 0`,
  // With maxmemory 1, any data exceeds the limit of redis-server and of each node.
  "adds nothing beyond maxmemory, unless it has written": `
    a: SET k 1
    a: SCRIPT LOAD "return redis.call('set','other',1)"
    a: CONFIG SET maxmemory 1
    b: CONFIG SET maxmemory 1
    c: CONFIG SET maxmemory 1
    a: EVAL "return redis.call('set','other',1)" 0
    a: EVALSHA 4d8e951f88056624da0c35dac4427d5df591d323 0
    a: EVAL "return redis.pcall('lpush','list',1)" 0
    a: EVAL "return redis.call('get','k')" 0
    a: EVAL "redis.call('del','k') return redis.call('set','other',1)" 0
    a: EVAL_RO "return redis.call('get','other')" 0
    a: EVAL "#!lua flags=allow-oom\\nreturn redis.call('set','allowed',1)" 0
    a: CONFIG SET maxmemory 0
    b: CONFIG SET maxmemory 0
    c: CONFIG SET maxmemory 0
    a: EXISTS other allowed list`,
  "that promises not to write runs while writes are paused": `
    a: SET k 1
    a: FUNCTION LOAD REPLACE "#!lua name=p\\nredis.register_function{\
      function_name='look',callback=function(k) return redis.call('get',k[1]) end,\
      flags={'no-writes'}}"
    b: CLIENT PAUSE 100000 WRITE
    b: EVAL "#!lua flags=no-writes\\nreturn redis.call('get',KEYS[1])" 1 k
    b: EVAL_RO "return redis.call('get',KEYS[1])" 1 k
    b: FCALL look 1 k
    b> EVAL "return redis.call('get',KEYS[1])" 1 k
    c: CLIENT UNPAUSE
    d: CLIENT UNPAUSE
    e: CLIENT UNPAUSE
    b< 1
    a: FUNCTION DELETE p`,
  "what it did before an error stays": `
    a: EVAL "redis.call('set','half','done') error('boo')" 0
    a: GET half`,
};

for (const [name, lines] of Object.entries(CONVERSATIONS)) {
  const text = `a: FLUSHALL\n${lines}`;
  test(name, () => compareConversations([trio.balsa.port], trio.redis.port, text));
  test(`${name}, across nodes`, () => {
    return compareConversations(trio.ports, trio.redis.port, text);
  });
}

function errorOf(reply: Decoded): string {
  return reply instanceof RespError ? reply.text : `no error: ${JSON.stringify(reply)}`;
}

/** Waits until a started node accepts connections. */
async function isThere(port: number): Promise<void> {
  const takes = async () => {
    const client = await RespClient.open(port).catch(() => undefined);
    client?.close();
    return client !== undefined;
  };
  await until(takes, "a node to listen", 60_000);
}

async function allThere(): Promise<void> {
  await Promise.all(trio.cluster.nodes.map(({ port }) => isThere(port)));
  await allConnected(trio.ports);
}

async function connect(): Promise<RespClient[]> {
  return await Promise.all(trio.cluster.nodes.map(({ port }) => RespClient.open(port)));
}

test("events, messages and tracking go to the clients of every node", async () => {
  const [a, b, c] = await connect();
  for (const each of [a, b, c]) await each.command("CONFIG", "SET", "notify-keyspace-events", "KA");
  await b.command("SUBSCRIBE", "news");
  await b.command("PSUBSCRIBE", "__keyspace@0__:noted");
  await c.command("HELLO", "3");
  await c.command("CLIENT", "TRACKING", "ON");
  await c.command("GET", "noted");
  const script = "redis.call('set','noted',1) return redis.call('publish','news','hello')";
  expect(await a.command("EVAL", script, "0")).toBe(1);
  await until(() => /hello/.test(b.unread) && /pmessage[^]*set/.test(b.unread), "both messages");
  await until(() => /invalidate[^]*noted/.test(c.unread), "the invalidation");
  for (const each of [a, b, c]) each.close();
}, LONG);

test("PUBLISH in a script counts the receivers on all nodes, or fails", async () => {
  const [a, b, c] = await connect();
  await b.command("SUBSCRIBE", "room:1");
  await c.command("PSUBSCRIBE", "room:*");
  const run = (script: string, ...args: string[]) => a.command("EVAL", script, "0", ...args);
  const spelled = "return redis.call('PUBLISH', 'room:' .. ARGV[1], 'm')";
  const computed =
    "local call, room = redis.call, 'room:' .. ARGV[1] return call('publish', room, 'm')";
  const counts = async () => [
    await run(spelled, "1"),
    await run(spelled, "2"),
    await run("return redis.call(unpack(ARGV))", "SPUBLISH", "room:1", "m"),
    await run(
      "local room = 'room:' .. ARGV[1] redis.call('publish', room, 'm') return 'sent'",
      "3",
    ),
    await run(computed, "4"),
  ];
  expect(await counts()).toEqual([2, 1, 0, "sent", 1]);
  // Too many names for an entry.
  const others = await connect();
  await others[0].command("SUBSCRIBE", "x".repeat(9000));
  expect(await counts()).toEqual([2, 1, 0, "sent", expect.any(RespError)]);
  expect(await run(computed, "4")).toBe(1);
  for (const each of [a, b, c, ...others]) each.close();
}, LONG);

test("a script that is known at one node is known at all, and after a kill -9", async () => {
  const [a, b, c] = await connect();
  const sha1 = String(await a.command("SCRIPT", "LOAD", "return redis.call('incr', KEYS[1])"));
  expect(await b.command("EVALSHA", sha1, "1", "counter")).toBe(1);
  expect(await c.command("EVALSHA", sha1.toUpperCase(), "1", "counter")).toBe(2);
  expect(await c.command("SCRIPT", "EXISTS", sha1, "0".repeat(40))).toEqual([1, 0]);
  await a.command("EVAL", "return 'by its text'", "0");
  const other = "99f1d4d9e55f24a4ec9a5a5dd0ed9ab5d0f3b3b0";
  expect(errorOf(await b.command("EVALSHA", other, "0"))).toContain("NOSCRIPT");
  for (const each of [a, b, c]) each.close();
  await trio.cluster.kill();
  for (const node of trio.cluster.nodes) node.start();
  await allThere();
  const again = await connect();
  for (const [i, each] of again.entries()) {
    expect(await each.command("EVALSHA", sha1, "1", "counter")).toBe(3 + i);
  }
  await again[0].command("SCRIPT", "FLUSH");
  expect(errorOf(await again[1].command("EVALSHA", sha1, "1", "n"))).toContain("NOSCRIPT");
  for (const each of again) each.close();
}, LONG);

test(
  "FCALL uses the library that precedes it in the log, not the node's current one",
  async () => {
    const clients = await connect();
    const [a, b] = clients;
    const code = (isRead: boolean) =>
      `#!lua name=turns\nredis.register_function{function_name = 'turn', callback = function(keys) ` +
      (isRead
        ? `return 'read ' .. redis.call('get', keys[1]) end, flags = {'no-writes'}}`
        : `return redis.call('incr', keys[1]) end}`);
    await a.command("SET", "turns", "0");
    for (let count = 1; count <= 25; count++) {
      const caller = clients[count % clients.length];
      await a.command("FUNCTION", "LOAD", "REPLACE", code(true));
      expect(await caller.command("FCALL", "turn", "1", "turns")).toBe(`read ${2 * count - 2}`);
      // Test the next command on the same connection, and one on a node that may not have the
      // change yet.
      const [, same] = await Promise.all([
        a.command("FUNCTION", "LOAD", "REPLACE", code(false)),
        a.command("FCALL", "turn", "1", "turns"),
      ]);
      expect(same).toBe(2 * count - 1);
      expect(await caller.command("FCALL", "turn", "1", "turns")).toBe(2 * count);
    }
    for (const each of clients) expect(await each.command("GET", "turns")).toBe("50");
    await b.command("FUNCTION", "DELETE", "turns");
    for (const each of clients) each.close();
  },
  LONG,
);

test(
  "libraries are known at all nodes, go to and come from redis-server, and outlive a kill",
  async () => {
    const code = `#!lua name=lib
local calls = 0
redis.register_function('count', function(keys)
  calls = calls + 1
  return {calls, redis.call('incr', keys[1])}
end)
redis.register_function{
  function_name = 'look',
  callback = function(keys) return redis.call('get', keys[1]) end,
  flags = {'no-writes'},
}`;
    const [a, b, c] = await connect();
    const theirs = await RespClient.open(trio.redis.port);
    await a.command("DEL", "n");
    expect(await a.command("FUNCTION", "LOAD", code)).toBe("lib");
    // The variables of a library are reset before each call.
    expect(await b.command("FCALL", "count", "1", "n")).toEqual([1, 1]);
    expect(await c.command("FCALL", "COUNT", "1", "n")).toEqual([1, 2]);
    await expectNoEntry(async () => {
      expect(await b.command("FCALL", "look", "1", "n")).toBe("2");
    });
    await theirs.command("FUNCTION", "FLUSH");
    expect(await theirs.command("FUNCTION", "RESTORE", String(await c.command("FUNCTION", "DUMP"))))
      .toBe("OK");
    const long = `#!lua name=long\nredis.register_function('f', function() return '${
      "x".repeat(500)
    }' end)`;
    await theirs.command("FUNCTION", "LOAD", long);
    const dump = String(await theirs.command("FUNCTION", "DUMP"));
    expect(errorOf(await a.command("FUNCTION", "RESTORE", dump))).toContain("already exists");
    expect(await a.command("FUNCTION", "RESTORE", dump, "REPLACE")).toBe("OK");
    for (const each of [a, b, c, theirs]) each.close();
    await trio.cluster.kill();
    for (const node of trio.cluster.nodes) node.start();
    await allThere();
    for (const each of await connect()) {
      expect(await each.command("FCALL_RO", "look", "1", "n")).toBe("2");
      expect(await each.command("FCALL", "f", "0")).toBe("x".repeat(500));
      each.close();
    }
  },
  LONG,
);

/** Checks that `read` adds nothing to the log. A new leader does, so an election repeats it. */
async function expectNoEntry(read: () => Promise<void>): Promise<void> {
  for (;;) {
    const leader = await trio.cluster.leader();
    const before = await leader.info();
    await read();
    const after = await leader.info();
    if (before === undefined || after?.raft_term !== before.raft_term) continue;
    expect(after.raft_last_index).toBe(before.raft_last_index);
    return;
  }
}

test("reads: by EVAL_RO, and by scripts that promise not to write, without an entry", async () => {
  const [a, b] = await connect();
  await a.command("SET", "k", "v");
  const text = "#!lua flags=no-writes\nreturn redis.call('get', KEYS[1])";
  const sha1 = String(await a.command("SCRIPT", "LOAD", text));
  await b.command("GET", "k");
  const read = async () => {
    for (const each of [a, b]) {
      expect(await each.command("EVALSHA", sha1, "1", "k")).toBe("v");
      expect(await each.command("EVAL", text, "1", "k")).toBe("v");
      const plain = "return redis.call('get', KEYS[1])";
      expect(await each.command("EVAL_RO", plain, "1", "k")).toBe("v");
      expect(await each.command("EVALSHA_RO", sha1, "1", "k")).toBe("v");
    }
  };
  await expectNoEntry(read);
  for (const each of [a, b]) each.close();
}, LONG);

test("a script with a million calls is not stopped as endless", async () => {
  const a = await RespClient.open(trio.balsa.port);
  const script =
    "local n = 0 for i = 1, 1000000 do n = n + #redis.call('GET', KEYS[1]) end return n";
  await a.command("SET", "k", "1");
  expect(await a.command("EVAL", script, "1", "k")).toBe(1_000_000);
  a.close();
}, LONG);

test(
  "an endless script ends with an error, on all nodes alike, and the cluster goes on",
  async () => {
    const [a, b, c] = await connect();
    const endless = "redis.call('set','before',1) while true do redis.call('ping') end";
    expect(errorOf(await a.command("EVAL", endless, "0")))
      .toContain(`ERR Script stopped after ${SCRIPT_UNITS_MAX} units of work.`);
    const memory = "local t = {} while true do t[#t + 1] = {} end";
    expect(await b.command("CONFIG", "SET", "command-memory-limit", "8mb")).toBe("OK");
    const limit = `command_memory_limit:${8 * 2 ** 20}\r`;
    await until(async () => String(await b.command("INFO", "memory")).includes(limit), "the limit");
    expect(errorOf(await b.command("EVAL", memory, "0"))).toContain(
      "OOM command needs more memory",
    );
    expect(await b.command("CONFIG", "SET", "command-memory-limit", "0")).toBe("OK");
    await until(async () => !String(await b.command("INFO", "memory")).includes(limit), "no limit");
    expect(await c.command("GET", "before")).toBe("1");
    expect(errorOf(await c.command("SCRIPT", "KILL"))).toContain("NOTBUSY");
    for (const each of [a, b, c]) each.close();
    await trio.cluster.converged();
  },
  LONG,
);

/** Returns a Lua table with this number of constants. */
function constants(count: number): string {
  return `{${Array.from({ length: count }, (_, i) => `${i}.5`).join(",")}}`;
}

test("scripts and libraries of any size, one after another, and again after a kill", async () => {
  const short = `local t = {'${
    Array.from({ length: 40 }, (_, i) => `s${i}`).join("','")
  }'} return #t`;
  const library = `#!lua name=large\nlocal t = ${constants(60_000)}
redis.register_function('count', function() return #t end)`;
  const commands = [
    ["EVAL", `local t = ${constants(100_000)} return #t`, "0"],
    ["EVAL", short, "0"],
    ["EVAL", "return #string.rep('x', 8388608)", "0"],
    ["EVAL", short, "0"],
    ["EVAL", "return redis.call('SET', KEYS[1], string.rep('x', 9000000))", "1", "large"],
    ["EVAL", "return #redis.call('GET', KEYS[1])", "1", "large"],
    ["EVAL", short, "0"],
    ["FUNCTION", "LOAD", "REPLACE", library],
    ["FCALL", "count", "0"],
    ["EVAL", "return #string.rep('x', 8388608)", "0"],
    ["FCALL", "count", "0"],
    ["DEL", "large"],
  ];
  const theirs = await RespClient.open(trio.redis.port);
  const expected: Decoded[] = [];
  for (const command of commands) expected.push(await theirs.command(...command));
  theirs.close();
  for (let round = 0; round < 2; round++) {
    const clients = await connect();
    for (const [i, command] of commands.entries()) {
      expect(await clients[i % 3].command(...command)).toEqual(expected[i]);
    }
    for (const each of clients) each.close();
    if (round > 0) break;
    await trio.cluster.kill();
    for (const node of trio.cluster.nodes) node.start();
    await allThere();
  }
  await trio.cluster.converged();
}, LONG);

/** Parts of scripts that use random numbers, iteration order and commands. */
const PIECES: readonly string[] = [
  "redis.call('incrby', 'n', math.random(1000))",
  "redis.call('set', 's', tostring({}) .. tostring(math.random()))",
  "for k, v in pairs({a=1, b=2, [{}]=3, [tostring]=4}) do redis.call('rpush', 'l', tostring(k)) end",
  "redis.call('sadd', 'set', math.random(100), math.random(100))",
  "redis.call('set', 'spop', redis.call('spop', 'set') or 'none')",
  "redis.call('rpush', 'l', unpack(redis.call('srandmember', 'set', 3)))",
  "redis.call('hset', 'h', 'json', cjson.encode({a={1,2},b=ARGV[1],c=math.random()}))",
  "redis.call('hset', 'h', 'pack', cmsgpack.pack({x=1.5, y=ARGV}))",
  "redis.call('set', 'time', table.concat(redis.call('time'), '.'), 'px', 5)",
  "redis.call('xadd', 'x', '*', 'f', collectgarbage('count'))",
  "redis.pcall('lpush', 's', 1)",
  "redis.call('zadd', 'z', 2 ^ 0.5 * math.random(9), math.random(50))",
  "redis.call('lpop', 'l')",
  "if math.random(5) == 1 then error('by chance ' .. math.random()) end",
  "local t = {} for i = 1, 200 do t[i] = ('x'):rep(i) end redis.call('set', 'big', #table.concat(t))",
  "redis.call('del', redis.call('randomkey') or 'none')",
];

/** Returns each key of this node with its value from DUMP. */
async function dumpAll(client: RespClient): Promise<Decoded[]> {
  await client.command("CLIENT", "CONSISTENCY", "stale");
  const keys = (await client.command("KEYS", "*") as string[]).sort();
  return Promise.all(keys.map(async (key) => [key, await client.command("DUMP", key)]));
}

test("random scripts leave the same data on every node", async () => {
  const seed = testSeed();
  console.log(`seed ${seed}`);
  const prng = new Prng(seed);
  let clients = await connect();
  for (let round = 0; round < 3; round++) {
    for (let i = 0; i < 80; i++) {
      let script = "redis.pcall('sadd', 'set', 1) ";
      for (let left = prng.below(5); left >= 0; left--) {
        script += PIECES[prng.below(PIECES.length)] + " ";
      }
      await clients[prng.below(3)].command("EVAL", script, "0", String(i));
    }
    // A restarted node has none of the other nodes' cached state.
    const node = trio.cluster.nodes[round];
    await node.kill9();
    for (const each of clients) each.close();
    node.start();
    await allThere();
    clients = await connect();
  }
  await clients[0].command("SET", "last", "one");
  await trio.cluster.converged();
  const contents = await Promise.all(clients.map(dumpAll));
  expect(contents[0].length).toBeGreaterThan(0);
  for (const each of contents) expect(each).toEqual(contents[0]);
  for (const each of clients) each.close();
}, LONG);
