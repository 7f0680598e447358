// Commands of the log that would take very long: they are undone, on every node alike.
import { afterAll, afterEach, expect, test } from "bun:test";
import type { Bytes } from "../../../src/base/bytes.ts";
import { Prng } from "../../../src/base/prng.ts";
import { COMMAND_UNITS_MAX } from "../../../src/constants.ts";
import { EXEC_NAME } from "../../../src/server/writes/transaction_entry.ts";
import type { Segment } from "../../../src/server/entries/batch.ts";
import { WORK_LIMIT_EXCEEDED } from "../../../src/server/writes/undo.ts";
import type { WorkLimits } from "../../../src/storage/keys/state_store.ts";
import { WorkMeter } from "../../../src/storage/meters/work_meter.ts";
import {
  BLOCKING_NAMES,
  drawFocus,
  freeCommand,
} from "../../../src/simulator/workload/free_databases.ts";
import { ApplyingNode, removeAll } from "../writes/applying_node.ts";

const LOWERED = 20_000;
const { spend } = WorkMeter.prototype;
/** What the commands of the log have spent. */
let spent = 0;
WorkMeter.prototype.spend = function (units = 1) {
  if (this.unitsLeft !== Infinity) spent += units;
  spend.call(this, units);
};

const opened: ApplyingNode[] = [];
afterEach(async () => {
  for (const { storage } of opened.splice(0)) await storage.close();
});
afterAll(() => {
  WorkMeter.prototype.spend = spend;
  removeAll();
});

function open(node: number, limits: WorkLimits & { cacheBytes?: number }): ApplyingNode {
  const opening = new ApplyingNode(node, limits);
  const { ops } = opening.storage;
  ops.setApplied({ ...ops.applied, version: 2 });
  // No entry has this version: a node that undoes a command must find it in state.db.
  ops.flushAll();
  opened.push(opening);
  return opening;
}

/** Two nodes: one has whole collections in memory, the other only a few pages. */
function openTwo(commandUnitsMax: number): readonly [ApplyingNode, ApplyingNode] {
  return [
    open(1, { cacheBytes: 1e9, commandUnitsMax }),
    open(2, { cacheBytes: 100_000, commandUnitsMax }),
  ];
}

let timeMs = 0;

/** Applies commands of the first node's clients on all nodes. Returns the replies. */
function apply(nodes: readonly ApplyingNode[], ...argvs: (readonly Bytes[])[]): unknown[] {
  const first = (nodes[0].storage.ops.applied.origins[0]?.sequence ?? 0) + 1;
  const commands = argvs.map((argv) => ({ db: 2, argv }));
  const segment: Segment = { node: 1, incarnation: 1, firstSequence: first, commands };
  timeMs += 1;
  const sums = nodes.map((node) => {
    if (node.node === 1) node.expect(first, argvs);
    spent = 0;
    node.apply(timeMs, segment);
    return spent;
  });
  const digests = nodes.map(({ storage }) => storage.ops.applied.digest);
  expect(new Set(digests).size).toBe(1);
  const replies = argvs.map((_, i) => nodes[0].replies.get(first + i));
  // What is counted before the limit is reached may come in another order.
  if (!replies.includes(WORK_LIMIT_EXCEEDED)) {
    expect([argvs, new Set(sums).size]).toEqual([argvs, 1]);
  }
  return replies;
}

function fill(nodes: readonly ApplyingNode[]): void {
  const names = Array.from({ length: 500 }, (_, i) => `m${i}`);
  apply(
    nodes,
    ["SADD", "s", ...names],
    ["ZADD", "z", ...names.flatMap((name, i) => [String(i), name])],
    ["RPUSH", "l", ...names],
    ["HSET", "h", ...names.flatMap((name) => [name, name])],
    ["SET", "b", "a".repeat(3_000_000)],
    ["SET", "zeros", "\0".repeat(100_000)],
    ["SET", "text", "a".repeat(1000)],
    ["PFADD", "p", ...names],
    ["JSON.SET", "j", "$", JSON.stringify(names.map((name) => ({ name })))],
    ["XGROUP", "CREATE", "x", "g", "0", "MKSTREAM"],
    ["EVAL", "for i=1,500 do redis.call('XADD','x',i..'-1','f','v') end", "0"],
    ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "x", ">"],
  );
  for (const { storage } of nodes) storage.ops.reload();
}

function repeated(call: string, times = 2000): Bytes[] {
  return ["EVAL", `for i=1,${times} do redis.call(${call}) end`, "0"];
}

function many(key: Bytes, count = 500): Bytes[] {
  return Array.from({ length: count }, () => key);
}

const BACKTRACKING = "*" + "a".repeat(400) + "b*";

const TOO_COSTLY: Readonly<Record<string, readonly Bytes[]>> = {
  "BITOP in a script": repeated("'BITOP','AND','d','b','b'"),
  "BITCOUNT in a script": repeated("'BITCOUNT','b'"),
  "BITPOS in a script": repeated("'BITPOS','zeros','1'"),
  "BITFIELD in a script": repeated("'BITFIELD','text2','SET','u8','8000000','1'"),
  "one key many times": ["SUNIONSTORE", "d", ...many("s")],
  "intersections": ["SINTERSTORE", "d", ...many("s")],
  "a sorted set many times": ["ZUNIONSTORE", "d", "500", ...many("z")],
  "counts with a limit": repeated("'SINTERCARD','2','s','s','LIMIT','400'"),
  "BITOP of many": ["BITOP", "OR", "d", ...many("b")],
  "PFMERGE of many": ["PFMERGE", "d", ...many("p")],
  "PFCOUNT in a script": repeated("'PFCOUNT','p','p'"),
  "SORT with many patterns": [
    ...["SORT", "l", "BY", "x*", "ALPHA"],
    ...many("GET", 40).flatMap((word) => [word, "h->*"]),
    ...["STORE", "d"],
  ],
  "SORT in a script": repeated("'SORT','l','ALPHA','STORE','d'"),
  "a search in a list": repeated("'LPOS','l','nothing'"),
  "LINSERT in a script": repeated("'LINSERT','l','BEFORE','nothing','x'"),
  "LREM in a script": repeated("'LREM','l','0','nothing'"),
  "a range in a script": repeated("'ZRANGESTORE','d','z','0','-1'"),
  "copies": repeated("'COPY','s','d','REPLACE'"),
  "copies of long strings": repeated("'COPY','b','d','REPLACE'"),
  "LCS in a script": repeated("'LCS','text','text','LEN'"),
  "DIGEST in a script": repeated("'DIGEST','b'"),
  "a path in a document": repeated("'JSON.TYPE','j','$..nothing'"),
  "pending entries that are not idle": repeated(
    "'XPENDING','x','g','IDLE','99999999','-','+','9'",
  ),
  "SSCAN that finds nothing": repeated("'SSCAN','s','0','COUNT','600','MATCH','x'"),
  "KEYS that finds nothing": repeated("'KEYS','x'", 3000),
  "a pattern that backtracks": [
    "EVAL",
    "redis.call('SADD','names',ARGV[1]) for i=1,200 do redis.call('SSCAN','names',0,'MATCH',ARGV[2]) end",
    "0",
    "a".repeat(5000),
    BACKTRACKING,
  ],
};

test("a command that exceeds the work limit is undone on every node", () => {
  const nodes = openTwo(LOWERED);
  fill(nodes);
  const databasesOf = (node: ApplyingNode) => (node.state() as { databases: unknown }).databases;
  const before = nodes.map(databasesOf);
  for (const [name, argv] of Object.entries(TOO_COSTLY)) {
    const replies = apply(nodes, argv, ["GET", "text"]);
    expect([name, replies[0]]).toEqual([name, WORK_LIMIT_EXCEEDED]);
  }
  expect(nodes.map(databasesOf)).toEqual(before);
});

test("the writes of a transaction count together", () => {
  const nodes = openTwo(LOWERED);
  fill(nodes);
  const write = ["2", "3", "SUNIONSTORE", "d", "s"];
  const exec = (count: number) => [
    ...[EXEC_NAME, "write", "0"],
    ...Array.from({ length: count }, () => write).flat(),
  ];
  // The node of the client would run the client's own EXEC, so these are another node's.
  const [reader] = apply([nodes[1]], exec(2)) as [undefined];
  expect(reader).toBeUndefined();
  expect(nodes[1].storage.ops.find(2, "d")?.size).toBe(500);
  apply([nodes[1]], ["DEL", "d"], exec(20));
  expect(nodes[1].storage.ops.find(2, "d")).toBeUndefined();
});

test("ordinary commands are far from the limit", () => {
  const nodes = openTwo(COMMAND_UNITS_MAX);
  fill(nodes);
  const long = ["EVAL", "for i=1,2e4 do redis.call('RPUSH','long',i) end", "0"];
  const ordinary = [
    long,
    repeated("'GET','text'", 20_000),
    repeated("'LRANGE','long','0','10'", 5000),
    repeated("'SET','k'..i,i", 5000),
    repeated("'HSET','h2',i,i", 5000),
    repeated("'ZADD','z2',i,i", 5000),
    repeated("'INCR','n'", 5000),
    repeated("'SETBIT','b',i,1", 2000),
  ];
  for (const argv of ordinary) {
    spent = 0;
    expect(apply([nodes[0]], argv)).toEqual([null]);
    expect(spent).toBeLessThan(COMMAND_UNITS_MAX / 1000);
  }
});

test("an entry with many costly commands ends", () => {
  const nodes = openTwo(LOWERED);
  fill(nodes);
  const costly = ["SUNIONSTORE", "d", ...many("s", 4)];
  const replies = apply(nodes, ...Array.from({ length: 60 }, () => costly), ["SET", "last", "1"]);
  const done = replies.filter((reply) => reply === 500).length;
  expect(done).toBeGreaterThan(8);
  expect(done).toBeLessThan(40);
  expect(replies.slice(done)).toEqual(replies.slice(done).map(() => WORK_LIMIT_EXCEEDED));
  // The next entry begins anew.
  expect(apply(nodes, costly)).toEqual([500]);
});

test("version 1 has no limit", () => {
  const node = open(1, { commandUnitsMax: 10 });
  const { ops } = node.storage;
  ops.setApplied({ ...ops.applied, version: 1 });
  const names = Array.from({ length: 50 }, (_, i) => `m${i}`);
  expect(apply([node], ["SADD", "s", ...names], ["SUNIONSTORE", "d", "s"])).toEqual([50, 50]);
});

for (let seed = 1; seed <= Number(process.env.FUZZ_SEEDS ?? 4); seed++) {
  test(`random commands do the same work on every node (seed ${seed})`, () => {
    const random = new Prng(seed);
    const nodes = [...openTwo(LOWERED), open(3, { commandUnitsMax: LOWERED })];
    const focus = drawFocus(random);
    for (let entry = 0; entry < 300; entry++) {
      const argv = freeCommand(random, 2, focus);
      const mayWait = argv.some((word) => BLOCKING_NAMES.some((name) => word.startsWith(name)));
      if (!mayWait) apply(nodes, argv);
      for (const { storage } of nodes) {
        const chance = random.next();
        if (chance < 0.05) storage.ops.reload();
        else if (chance < 0.3) storage.ops.flushStep(1);
      }
    }
  });
}
