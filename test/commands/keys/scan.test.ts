import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Bytes } from "../../../src/base/bytes.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { DataCommand } from "../../../src/commands/command.ts";
import { DataContext } from "../../../src/commands/data_context.ts";
import { beforeOf, cursorOf, positionOf } from "../../../src/commands/keys/scan_cursor.ts";
import { resolve } from "../../../src/commands/table.ts";
import type { Reply } from "../../../src/resp/reply.ts";
import { SINCE } from "../../../src/state_versions.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import type { SqliteDriver } from "../../../src/storage/sqlite/types.ts";
import { plainReply } from "../../resp/plain_reply.ts";

const KINDS = ["scan", "sscan", "hscan", "zscan"] as const;
type Kind = typeof KINDS[number];
/** Long enough that no collection is compact, as a compact one is returned at once. */
const LONG = "x".repeat(70);
const KEY: Readonly<Record<Kind, Bytes>> = { scan: "", sscan: "s", hscan: "h", zscan: "z" };

let driver: SqliteDriver;
let directory: string;
beforeAll(async () => {
  driver = await loadSqlite();
  directory = mkdtempSync(join(tmpdir(), "balsa-scan-"));
});
afterAll(() => rmSync(directory, { recursive: true }));

/** An iteration while the data changes. */
interface Iteration {
  cursor: Bytes;
  readonly count: number;
  /** The elements that existed after every log entry since the start of the iteration. */
  expected: Set<Bytes>;
  readonly seen: Set<Bytes>;
  calls: number;
  /** The largest number of elements during the iteration. */
  sizeMax: number;
}

/** Runs commands on a node's storage, one log entry at a time. */
class Node {
  readonly #path: string;
  readonly #prng: Prng;
  #ops!: SqlRedisOperations;
  #context!: DataContext;

  constructor(path: string, prng: Prng) {
    this.#path = path;
    this.#prng = prng;
    this.#open();
  }

  #open(): void {
    const sql = driver.open(this.#path, { synchronous: "normal" });
    let nowMs = 0;
    this.#ops = new SqlRedisOperations(sql, {
      cacheBytes: this.#prng.below(2) === 0 ? 1e8 : 20_000,
      now: () => ++nowMs,
    });
    this.#context = new DataContext(this.#ops, new Prng(1));
  }

  restart(): void {
    void this.#ops.close();
    this.#open();
  }

  flushSome(): void {
    this.#ops.flushStep(this.#prng.below(20));
  }

  read(...argv: Bytes[]): Reply {
    this.#context.isLocal = true;
    const reply = (resolve(argv) as DataCommand).run(this.#context, argv);
    this.#context.isLocal = false;
    return plainReply(reply);
  }

  /** Runs commands in the log as a tenant does, and returns their units of work. */
  asTenant(act: (run: (...argv: Bytes[]) => Reply) => void): number {
    const { work } = this.#ops;
    work.calibrate(work.unitsLeft = 1e9);
    act((...argv) => (resolve(argv) as DataCommand).run(this.#context, argv));
    const units = 1e9 - work.unitsLeft;
    [work.isCalibrated, work.unitsLeft] = [false, Infinity];
    return units;
  }

  /** Returns all elements that an iteration of this kind covers. */
  all(kind: Kind): Bytes[] {
    const ops = this.#ops;
    if (kind === "scan") return [...ops.keys(0)];
    if (kind === "sscan") return [...ops.collection(0, "s", "set")?.members() ?? []];
    if (kind === "zscan") {
      return Array.from(ops.collection(0, "z", "zset")?.range(0, Infinity) ?? [], (m) => m.name);
    }
    return Array.from(ops.collection(0, "h", "hash")?.entries() ?? [], ([name]) => name);
  }

  apply(commands: readonly (readonly Bytes[])[], version = 2): void {
    for (const argv of commands) (resolve(argv) as DataCommand).run(this.#context, argv);
    const { applied } = this.#ops;
    this.#ops.setApplied({ ...applied, index: applied.index + 1, version });
    this.#context.version = version;
  }

  close(): void {
    void this.#ops.close();
  }
}

/** Reads one page. Returns true if it was the last one. */
function step(node: Node, kind: Kind, iteration: Iteration): boolean {
  const key = kind === "scan" ? [] : [KEY[kind]];
  const argv = [kind, ...key, iteration.cursor, "count", String(iteration.count)];
  const [cursor, found] = node.read(...argv) as [Bytes, Bytes[]];
  const isPairs = kind === "hscan" || kind === "zscan";
  for (const [i, word] of found.entries()) if (!isPairs || i % 2 === 0) iteration.seen.add(word);
  iteration.cursor = cursor;
  iteration.calls++;
  expect(Number(cursor)).toBeLessThan(2 ** 53);
  return cursor === "0";
}

function begin(node: Node, kind: Kind, prng: Prng): Iteration {
  const all = node.all(kind);
  return {
    cursor: "0",
    count: 1 + prng.below(10),
    expected: new Set(all),
    seen: new Set(),
    calls: 0,
    sizeMax: all.length,
  };
}

/** Returns changes as applications make them: to single elements, and replacing whole values. */
function makeEntry(prng: Prng, names: number): Bytes[][] {
  const name = () => `${LONG}${prng.below(names)}`;
  const some = (most: number) => Array.from({ length: 1 + prng.below(most) }, name);
  const scored = (members: readonly Bytes[]) => members.flatMap((m) => [`${prng.below(99)}`, m]);
  const valued = (fields: readonly Bytes[]) => fields.flatMap((field) => [field, LONG]);
  const key = () => `k${prng.below(names)}`;
  const changes: readonly (() => Bytes[][])[] = [
    () => [["sadd", "s", ...some(9)], ["hset", "h", ...valued(some(9))]],
    () => [["zadd", "z", ...scored(some(9))], ["set", key(), "1"], ["set", key(), "2"]],
    () => [["srem", "s", ...some(9)], ["hdel", "h", ...some(9)], ["zrem", "z", ...some(9)]],
    () => [["del", key(), key(), key()]],
    () => [["set", key(), "1", "px", "1"], ["rename", "k1", key()], [
      "copy",
      "k2",
      key(),
      "replace",
    ]],
    () => [["sadd", "other", ...some(names)], ["sunionstore", "s", "s", "other"], ["del", "other"]],
    () => [["sadd", "other", ...some(9)], ["sdiffstore", "s", "s", "other"], ["del", "other"]],
    () => [["copy", "h", "fresh"], ["hset", "fresh", ...valued(some(9))], ["rename", "fresh", "h"]],
    () => [["zunionstore", "z", "2", "z", "s"]],
    () => {
      const same = some(5);
      return [["sadd", "s", ...same], ["srem", "s", ...same], ["sadd", "s", ...same]];
    },
  ];
  const rare: readonly (() => Bytes[][])[] = [
    () => [["del", "s"], ["sadd", "s", ...some(names)]],
    () => [["flushdb"], ...some(names).map((member) => ["set", `k${member.slice(70)}`, "3"])],
    () => [["swapdb", "0", "1"]],
  ];
  const choices = prng.below(20) === 0 ? rare : changes;
  return choices[prng.below(choices.length)]();
}

function run(seed: number): void {
  const prng = new Prng(seed);
  const node = new Node(join(directory, `${seed}.db`), prng);
  const names = [20, 200, 600][seed % 3];
  const running = new Map<Kind, Iteration>();
  let ended = 0;
  for (let entry = 0; entry < 250; entry++) {
    node.apply(makeEntry(prng, names));
    if (prng.below(3) === 0) node.flushSome();
    if (prng.below(200) === 0) node.restart();
    for (const kind of KINDS) {
      const iteration = running.get(kind);
      if (iteration === undefined) {
        running.set(kind, begin(node, kind, prng));
        continue;
      }
      const there = new Set(node.all(kind));
      iteration.expected = new Set([...iteration.expected].filter((each) => there.has(each)));
      iteration.sizeMax = Math.max(iteration.sizeMax, there.size);
      const isEnd = step(node, kind, iteration);
      const { calls, sizeMax, count, expected, seen } = iteration;
      const what = `${kind} of seed ${seed}, entry ${entry}`;
      expect(calls, what).toBeLessThanOrEqual(2 * Math.ceil(sizeMax / count) + 10);
      if (!isEnd) continue;
      expect([...expected].filter((each) => !seen.has(each)), what).toEqual([]);
      running.delete(kind);
      ended++;
    }
  }
  expect(ended).toBeGreaterThan(10);
  node.close();
}

for (let seed = 1; seed <= 3; seed++) {
  test(`iterations end and miss no surviving element, seed ${seed}`, () => run(seed));
}

test("a tenant's SCAN passes over keys that cannot match, and counts each of them", () => {
  const node = new Node(join(directory, "search.db"), new Prng(1));
  const names = Array.from({ length: 2000 }, (_, at) => at % 500 === 0 ? `a:${at}` : `b:${at}`);
  node.apply(names.map((name) => ["set", name, "1"]), SINCE.searchingScans);
  const pass = (pattern: Bytes) => {
    const pages: Bytes[][] = [];
    const units = node.asTenant((run) => {
      let cursor = "0";
      do [cursor, pages[pages.length]] = run("scan", cursor, "match", pattern) as [
        Bytes,
        Bytes[],
      ]; while (cursor !== "0");
    });
    return { found: pages.flat(), calls: pages.length, units };
  };
  const whole = pass("*");
  const found = ["a:1500", "a:1000", "a:500", "a:0"];
  expect(pass("a:*")).toEqual({ found, calls: 4, units: expect.closeTo(whole.units, -2) });
  // Among mostly unused ids, the estimate of a search would be far too low.
  node.apply(names.slice(100).map((name) => ["del", name]), SINCE.searchingScans);
  expect(pass("a:*")).toMatchObject({ found: ["a:0"], calls: 10 });
  node.close();
});

test("KEYS looks up no key to learn whether it has expired", () => {
  const node = new Node(join(directory, "keys.db"), new Prng(1));
  node.apply(
    [["mset", "a", "1", "b", "2"], ["set", "c", "3", "px", "99999"]],
    SINCE.searchingScans,
  );
  const lookup = spyOn(SqlRedisOperations.prototype, "findWithoutUse");
  expect(node.read("keys", "*")).toEqual(["a", "b", "c"]);
  expect(lookup).not.toHaveBeenCalled();
  lookup.mockRestore();
  node.close();
});

test("a cursor of the first release stays valid after the version is raised", () => {
  const node = new Node(join(directory, "upgrade.db"), new Prng(1));
  const names = Array.from({ length: 30 }, (_, i) => `${LONG}${i}`);
  node.apply([["sadd", "s", ...names], ...names.slice(1).map((name) => ["set", name, "1"])], 1);
  for (const argv of [["scan"], ["sscan", "s"]]) {
    node.apply([], 1);
    const [cursor, found] = node.read(...argv, "0", "count", "4") as [Bytes, Bytes[]];
    expect(cursor).toBe("4");
    expect(found).toContain(argv[0] === "scan" ? "s" : names[0]);
    node.apply([]);
    const seen: Bytes[] = [];
    for (let next = cursor; next !== "0";) {
      const page = node.read(...argv, next, "count", "4") as [Bytes, Bytes[]];
      next = page[0];
      seen.push(...page[1]);
    }
    expect(seen).toHaveLength(30);
  }
  node.close();
});

test("cursors have any position, and stay below 2^53", () => {
  const places = [1, 2 ** 32 - 1, 2 ** 32, 2 ** 38 - 1, 2 ** 38, 2 ** 44 - 1];
  for (const before of places) {
    for (const restarts of [0, 3, 7]) {
      const cursor = Number(cursorOf(before, 70_000, restarts));
      expect(cursor).toBeLessThan(before < 2 ** 38 ? 1e14 : 2 ** 53);
      expect(beforeOf(cursor)).toBe(before);
      const long = Number(cursorOf(before, 70_000, restarts, true));
      expect(positionOf(long, 70_000)).toEqual({ before, restarts });
      expect(positionOf(cursor, 70_000)).toEqual({ before, restarts });
      const other = restarts === 7
        ? { before, restarts }
        : { before: Infinity, restarts: restarts + 1 };
      expect(positionOf(cursor, 70_001)).toEqual(other);
    }
  }
  for (const odd of [1e14, 2 ** 47, 2 ** 51 - 1, 2 ** 53, 1.8e19]) {
    expect(positionOf(odd, 0)).toBeUndefined();
  }
});
