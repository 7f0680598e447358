// command-memory-limit in the state machine, on the node of the client and on another one.
import { afterAll, afterEach, beforeEach, expect, spyOn, test } from "bun:test";
import type { Bytes } from "../../../src/base/bytes.ts";
import { SETTINGS_NAME } from "../../../src/commands/config/change.ts";
import { COMMAND_MEMORY_IN_EFFECT, tooMuchMemory } from "../../../src/commands/memory_limit.ts";
import type { ErrorReply, Reply } from "../../../src/resp/reply.ts";
import { SINCE, STATE_VERSION_NEWEST } from "../../../src/state_versions.ts";
import { ApplyingNode, removeAll } from "../writes/applying_node.ts";

const LIMIT_BYTES = 200_000;
const REFUSED = tooMuchMemory(LIMIT_BYTES);
const SIZE = 5000;
let nodes: ApplyingNode[];
let sequences: number[];

/** Applies a command on both nodes. Returns the reply, if it came through the first. */
function apply(argv: readonly Bytes[], node = 1): Reply | undefined {
  const firstSequence = ++sequences[node];
  if (node === 1) nodes[0].expect(firstSequence, [argv]);
  const segment = { node, incarnation: 1, firstSequence, commands: [{ db: 0, argv }] };
  for (const each of nodes) each.apply(1, segment);
  expect(nodes[1].storage.ops.applied.digest).toBe(nodes[0].storage.ops.applied.digest);
  return nodes[0].replies.get(firstSequence);
}

function setVersion(version: number): void {
  for (const { storage: { ops } } of nodes) {
    ops.setApplied({ ...ops.applied, version });
    ops.reload();
  }
}

function setLimit(bytes: number): void {
  apply([SETTINGS_NAME, COMMAND_MEMORY_IN_EFFECT, String(bytes)], 3);
}

const NAMES = Array.from({ length: SIZE }, (_, i) => `m${10_000 + i}`);

/** The commands that make each key. All but `target` are above the limit. */
const KEYS: Readonly<Record<string, readonly (readonly Bytes[])[]>> = {
  set: [["SADD", "set", ...NAMES]],
  half: [["SADD", "half", ...NAMES.slice(0, 2000)]],
  list: [["RPUSH", "list", ...NAMES]],
  zset: [["ZADD", "zset", ...NAMES.flatMap((name) => ["0", name])]],
  hash: [["HSET", "hash", ...NAMES.slice(0, 500).flatMap((name) => [name, "v".repeat(1000)])]],
  target: [["SET", "target", "old"]],
  string: [["SET", "string", "x".repeat(2_000_000)]],
  json: [["JSON.SET", "json", "$", JSON.stringify(Array(100).fill("v".repeat(12_000)))]],
  stream: [
    ["EVAL", `for i = 1, ${SIZE} do redis.call('XADD', 'stream', i, 'f', 'v') end`, "0"],
    ["XGROUP", "CREATE", "stream", "g", "0"],
    "XREADGROUP GROUP g c COUNT 4000 STREAMS stream >".split(" "),
  ],
};

/** Makes the keys among these words, and sets the limit. */
function add(...words: readonly string[]): void {
  setLimit(100 * LIMIT_BYTES);
  for (const word of new Set(words)) for (const argv of KEYS[word] ?? []) apply(argv);
  // An undo then need not replay these commands.
  for (const { storage } of nodes) storage.ops.flushAll();
  setLimit(LIMIT_BYTES);
}

beforeEach(() => {
  nodes = [new ApplyingNode(1), new ApplyingNode(2)];
  sequences = [0, 0, 0, 0];
  setVersion(STATE_VERSION_NEWEST);
});
afterEach(() => Promise.all(nodes.map(({ storage }) => storage.close())));
afterAll(removeAll);

const inScript = (command: string) =>
  apply([
    "EVAL",
    "local r = redis.call(unpack(ARGV)) return tonumber(r) or #r",
    "0",
    ...command.split(" "),
  ]);

test("a command whose size is known is refused without replaying the log", () => {
  add("set", "half", "list", "zset", "hash", "target", "string", "json");
  const replays = nodes.map(({ storage }) => spyOn(storage.ops, "goBack"));
  const before = nodes.map(({ storage }) => storage.ops.changeCount);
  for (
    const command of [
      "SUNIONSTORE target set",
      "SINTERSTORE target set half",
      "ZUNIONSTORE target 1 zset",
      "ZINTERSTORE target 2 zset half",
      "ZRANGESTORE target zset 0 1999",
      "SORT half ALPHA STORE target",
      "COPY hash target REPLACE",
      "MOVE hash 1",
      "LPOP list 4000",
      "SPOP set 4000",
      "ZPOPMIN zset 4000",
      "LMPOP 1 list LEFT COUNT 4000",
      "BLMPOP 0 1 list LEFT COUNT 4000",
      "ZMPOP 1 zset MIN COUNT 4000",
      "BZMPOP 0 1 zset MIN COUNT 4000",
      "GETDEL string",
      "SET string new GET",
      "GETEX string EX 5",
      "INCR string",
      "JSON.ARRPOP json",
    ]
  ) expect([command, apply(command.split(" "))]).toEqual([command, REFUSED]);
  expect(replays.map(({ mock }) => mock.calls.length)).toEqual([0, 0]);
  expect(nodes.map(({ storage }) => storage.ops.changeCount)).toEqual(before);
});

test("a script that reaches the limit is still undone as a whole", () => {
  add("list", "set", "target");
  const script = "redis.call('LPOP', 'list') redis.pcall('SUNIONSTORE', 'target', 'set')";
  expect(apply(["EVAL", script, "0"])).toEqual(REFUSED);
  expect(inScript("LLEN list")).toBe(SIZE);
});

test.each([
  ["ZREMRANGEBYRANK zset 10 4009", 4000],
  ["ZREMRANGEBYLEX zset [m10010 (m14010", 4000],
  ["ZREMRANGEBYSCORE zset -inf 0", SIZE],
  ["XREADGROUP GROUP g c COUNT 1 STREAMS stream >", 1],
  ["JSON.DEL json", 1],
  ["JSON.SET json $ 1", 0],
  ["HKEYS hash", 500],
  ["HRANDFIELD hash 500", 500],
  ["SINTERCARD 2 set set", SIZE],
  ["SUNIONCARD 2 set half", SIZE],
  ["ZINTERCARD 2 zset set", SIZE],
])("%s is charged for what it holds, and for more in earlier logs", (command, count) => {
  add(...command.split(" "));
  setVersion(SINCE.chargedForWhatItHolds - 1);
  expect(inScript(command)).toEqual(REFUSED);
  setVersion(STATE_VERSION_NEWEST);
  expect(inScript(command)).toBe(count);
});

test("a pop is charged for its reply alone", () => {
  add("zset");
  expect(apply(["ZPOPMIN", "zset", "2000"])).not.toEqual(REFUSED);
  expect(inScript("ZCARD zset")).toBe(SIZE - 2000);
});

test("a refused command that has changed only a consumer group is undone", () => {
  add("stream");
  expect(apply("XREADGROUP GROUP g c STREAMS stream 0".split(" "))).toEqual(REFUSED);
  expect(apply("XAUTOCLAIM stream g other 0 0 COUNT 4000".split(" "))).toEqual(REFUSED);
  expect(inScript("XINFO CONSUMERS stream g")).toBe(1);
});

test("a long range is removed from its first member to its last", () => {
  add("zset");
  expect(apply(["ZREMRANGEBYRANK", "zset", "1", "-2"])).toBe(SIZE - 2);
  expect(apply(["ZRANGE", "zset", "0", "-1"])).toEqual(["m10000", "m14999"]);
});

test("a process without space drops its parsed documents for a write, and for a script", () => {
  add("json");
  setLimit(100 * LIMIT_BYTES);
  const { ops } = nodes[0].storage;
  const script = "redis.call('JSON.ARRLEN', 'json') return #string.rep('x', 4e6)";
  for (const hasSpace of [true, false]) {
    ops.work.pressure.onAllocate = () => hasSpace;
    expect(apply(["EVAL", script, "0"])).toBe(4e6);
    expect(ops.cache.derivedBytes > 0).toBe(hasSpace);
    expect(apply(["JSON.ARRLEN", "json"])).toBe(100);
    expect(ops.cache.derivedBytes).toBeGreaterThan(0);
    apply(["INCR", "n"]);
    expect(ops.cache.derivedBytes > 0).toBe(hasSpace);
  }
});

test("compiling counts once all nodes are upgraded, and only for new code", () => {
  add();
  const code = "local s = 'x' for i = 1, 17 do s = s .. s end";
  const load = (name: string) => [
    apply(["EVAL", `return 1 --${name.repeat(150_000)}`, "0"]),
    apply([
      "FUNCTION",
      "LOAD",
      `#!lua name=${name}\n${code} redis.register_function('${name}', function() return 1 end)`,
    ]),
  ];
  setVersion(SINCE.countedCompiling - 1);
  expect(load("a")).toEqual([1, "a"]);
  setVersion(SINCE.countedCompiling);
  expect(load("b")).toEqual([REFUSED, REFUSED]);
  nodes[0].storage.metadata.scripting.dropCompiled();
  expect([load("a")[0], apply(["FCALL", "a", "0"])]).toEqual([1, 1]);
});

test("names have no limit until all nodes are upgraded", () => {
  add();
  setVersion(SINCE.nameLimits - 1);
  const long = "x".repeat(4_200_000);
  expect([apply(["INCR", long]), apply(["ZADD", "z", "1", long])]).toEqual([1, 1]);
  setVersion(SINCE.nameLimits);
  expect(apply(["INCR", `${long}y`])).toEqual(
    tooMuchMemory(LIMIT_BYTES, "Use key names of at most 2097152 bytes"),
  );
  expect([apply(["INCR", long]), apply(["ZREM", "z", long])]).toEqual([2, 1]);
});

test("a name above the limit keeps its score or TTL until the limit is raised", () => {
  add();
  setVersion(SINCE.nameLimits - 1);
  setLimit(16 * 2 ** 20);
  const long = "x".repeat(4_200_000);
  apply(["ZADD", "z", "1", long]);
  apply(["HSET", "h", long, "1"]);
  expect(apply(["HEXPIRE", "h", "100", "FIELDS", "1", long])).toEqual([1]);
  setVersion(SINCE.nameLimits);
  const changes = [["ZADD", "z", "XX", "CH", "2", long], [
    "HEXPIRE",
    "h",
    "200",
    "GT",
    "FIELDS",
    "1",
    long,
  ]];
  const refused = tooMuchMemory(16 * 2 ** 20, "Use members and names of at most 4194304 bytes");
  expect(changes.map((argv) => apply(argv))).toEqual([refused, refused]);
  setLimit(32 * 2 ** 20);
  expect(changes.map((argv) => apply(argv))).toEqual([1, [1]]);
});

test("longer names and scripts are accepted once all nodes are upgraded", () => {
  add();
  setVersion(SINCE.lowerEstimates - 1);
  setLimit(16 * 2 ** 20);
  const [long, prefix] = ["x".repeat(5 * 2 ** 20), "x".repeat(2 ** 20)];
  apply(["ZADD", "z", "0", prefix]);
  const commands = [
    ["INCR", long],
    ["ZADD", "z", "1", long],
    ["ZADD", "z", "0", `${prefix}y`],
    ["EVAL", `return 1 --${long}${prefix}`, "0"],
  ];
  for (const argv of commands) expect((apply(argv) as ErrorReply).text).toStartWith("OOM ");
  setVersion(SINCE.lowerEstimates);
  expect(commands.map((argv) => apply(argv))).toEqual([1, 1, 1, 1]);
});

test.each([SINCE.deferredCommands - 1, SINCE.deferredCommands])(
  "a full entry refuses its last commands, or leaves them to a later one: version %d",
  (version) => {
    setVersion(version);
    setLimit(LIMIT_BYTES);
    const argvs = NAMES.slice(0, 6).map((key) => ["SETRANGE", key, "59999", "x"]);
    const commands = argvs.map((argv) => ({ db: 0, argv }));
    nodes[0].expect(1, argvs);
    const answered = [0, 1, 2].map(() => {
      for (const each of nodes) {
        each.apply(1, { node: 1, incarnation: 1, firstSequence: 1, commands });
      }
      return nodes[0].replies.size;
    });
    const done = [...nodes[0].replies.values()].filter((reply) => reply === 60_000).length;
    expect([answered, done]).toEqual(
      version < SINCE.deferredCommands ? [[6, 6, 6], 3] : [[2, 4, 6], 6],
    );
    expect(nodes[1].state()).toEqual(nodes[0].state());
  },
);

test("a script may remove all members of a sorted set that is above the limit", () => {
  add("zset");
  const script = `for i = 10000, ${9999 + SIZE} do redis.call('ZREM', 'zset', 'm' .. i) end`;
  expect(apply(["EVAL", `${script} return redis.call('EXISTS', 'zset')`, "0"])).toBe(0);
});
