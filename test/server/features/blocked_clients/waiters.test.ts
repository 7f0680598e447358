import { afterAll, expect, test } from "bun:test";
import { RAISE_NAME } from "../../../../src/server/cluster/state_versions.ts";
import { NO_KEY, Waiters } from "../../../../src/server/features/blocked_clients/waiters.ts";
import {
  dropCommand,
  REWAIT_NAME,
} from "../../../../src/server/features/blocked_clients/waiting_commands.ts";
import { WaitersTable } from "../../../../src/storage/metadata/rows_table.ts";
import { loadSqlite } from "../../../../src/storage/sqlite/load.ts";
import { ApplyingNode, removeAll } from "../../writes/applying_node.ts";
import type { DataContext } from "../../../../src/commands/data_context.ts";
import { Waiting } from "../../../../src/commands/waiting_part.ts";
import { SINCE } from "../../../../src/state_versions.ts";

const driver = await loadSqlite();

afterAll(removeAll);

test("a command that was dropped and waits again is served before those that came later", async () => {
  const applying = new ApplyingNode(3);
  const apply = (node: number, firstSequence: number, argv: readonly string[]) =>
    applying.apply(1, { node, incarnation: 1, firstSequence, commands: [{ db: 0, argv }] });
  const first = ["BRPOPLPUSH", "k", "first", "0"];
  apply(1, 1, first);
  apply(2, 1, ["BRPOPLPUSH", "k", "second", "0"]);
  apply(3, 1, dropCommand(new Map([[1, Infinity]])));
  apply(1, 2, [REWAIT_NAME, "1", "1", "1", "k", ...first]);
  apply(3, 2, ["RPUSH", "k", "element"]);
  const read = ["LRANGE", "first", "0", "-1"];
  applying.expect(3, [read]);
  apply(3, 3, read);
  expect(applying.replies.get(3)).toEqual(["element"]);
  await applying.storage.close();
});

test("a move of the element 'nothing' stays blocked only where an older log is replayed", async () => {
  const { movesAnyElement } = SINCE;
  for (const [version, blocked] of [[movesAnyElement - 1, 1], [movesAnyElement, 0]]) {
    const applying = new ApplyingNode(3);
    const argvs = [
      [RAISE_NAME, String(version)],
      ["BRPOPLPUSH", "from", "to", "0"],
      ["RPUSH", "from", "nothing"],
    ];
    for (const [at, argv] of argvs.entries()) {
      const commands = [{ db: 0, argv }];
      applying.apply(1, { node: at, incarnation: 1, firstSequence: 1, commands });
    }
    expect([...applying.storage.metadata.waiters.rows].filter(([, row]) => row.includes("from")))
      .toHaveLength(blocked);
    await applying.storage.close();
  }
});

test("the blocked commands of a snapshot replace those that the node knew", () => {
  const add = (waiters: Waiters, node: number) => {
    const command = { db: 0, argv: ["BLPOP", "k", "0"], keys: ["k"] };
    const position = waiters.nextPosition();
    waiters.add({ position, node, incarnation: 1, sequence: 1, ...command });
  };
  const snapshot = driver.open(":memory:", { synchronous: "normal", memory: true });
  const [sent, received] = [new WaitersTable(), new WaitersTable()];
  sent.load(snapshot);
  const [leader, follower] = [sent, received].map((table) => new Waiters(() => {}, table));
  add(follower, 1);
  for (const node of [2, 3]) add(leader, node);
  sent.freeze();
  expect(sent.writeSome()).toBe(true);
  received.load(snapshot);
  snapshot.close();
  expect([...follower.all()]).toEqual([...leader.all()]);
  expect(follower.nextPosition()).toBe(leader.nextPosition());
});

test("an empty key tries all its commands only if one of them reads a stream", () => {
  const tries = (version: number, stream: string) => {
    const waiters = new Waiters(() => {});
    const add = (key: string, ...argv: string[]) => {
      const position = waiters.nextPosition();
      waiters.add({
        position,
        node: 1,
        incarnation: 1,
        sequence: position,
        db: 0,
        argv,
        keys: [key],
      });
    };
    for (let i = 0; i < 10; i++) add("k", "BLPOP", "k", "0");
    add(stream, "XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", stream, ">");
    expect(waiters.countKeys([]).unblockedByDeletion).toBe(1);
    waiters.touched("set", 0, "k");
    let count = 0;
    const findsNothing = () => {
      count++;
      return NO_KEY as never;
    };
    waiters.serve({ version } as DataContext, findsNothing, () => {});
    return count;
  };
  expect(tries(SINCE.streamWaitersByKey, "other")).toBe(1);
  expect(tries(SINCE.streamWaitersByKey, "k")).toBe(11);
  expect(tries(SINCE.streamWaitersByKey - 1, "other")).toBe(10);
});

test("a stream's readers are tried only until one with the same condition stays blocked", () => {
  const serve = (version: number, servable: number) => {
    const waiters = new Waiters(() => {});
    const add = (user: string | undefined, group: string, ...keys: string[]) => {
      const position = waiters.nextPosition();
      const argv = ["XREADGROUP", "GROUP", group, `c${position}`, "BLOCK", `${position}`, "STREAMS"]
        .concat(keys, keys.map(() => ">"));
      waiters.add({
        position,
        node: 1,
        incarnation: 1,
        sequence: position,
        db: 0,
        user,
        argv,
        keys,
      });
    };
    for (let i = 0; i < 100; i++) add(undefined, "g", "k");
    for (let i = 0; i < 10; i++) {
      add(undefined, "h", "k");
      add(undefined, "g", "k", "other");
      add("user", "g", "k");
    }
    waiters.touched("set", 0, "k");
    let tries = 0;
    const served: number[] = [];
    const attempt = () => (tries++ < servable ? "entry" : new Waiting([], 0)) as never;
    waiters.serve({ version } as DataContext, attempt, ({ position }) => served.push(position));
    return { tries, served };
  };
  expect(serve(SINCE.sharedWaitConditions, 0)).toEqual({ tries: 4, served: [] });
  expect(serve(SINCE.sharedWaitConditions, 2)).toEqual({ tries: 6, served: [1, 2] });
  expect(serve(SINCE.sharedWaitConditions - 1, 2)).toEqual({ tries: 130, served: [1, 2] });
});
