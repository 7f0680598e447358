import { afterAll, expect, test } from "bun:test";
import { orThrow, TestCluster } from "./cluster.ts";
import { cleanupAll, until } from "../harness.ts";
import { TestClock } from "../test_clock.ts";

afterAll(cleanupAll);

const HOUR_MS = 3_600_000;
/** The longest time for an entry on a slow machine. The clocks are wrong by much more. */
const SLOW_MS = 10_000;
/** Nodes that hear log time late may differ by this much until one of them leads. */
const APART_MS = 500;

test(
  "a leader whose clock is ahead dies, then all nodes restart: keys live as long as given",
  async () => {
    const clocks = [90_000, 0, -HOUR_MS].map((aheadMs) => new TestClock(aheadMs));
    const cluster = await TestCluster.start({ clocks });
    const [ahead] = cluster.nodes;
    const { raft_node_id: id } = (await ahead.info())!;
    await until(async () => {
      const leader = await cluster.leader();
      if (leader !== ahead) await leader.command("RAFT.TRANSFER_LEADER", id);
      return leader === ahead;
    }, "the one ahead to lead");
    const startMs = Date.now();
    const set = async (...words: string[]) =>
      orThrow(await (await cluster.leader()).command("SET", ...words));
    await set("lock", "me", "PX", "3000", "NX");
    await set("long", "1", "PX", "1000000");
    const givenMs = Date.now();
    await ahead.kill9();

    const read = async (...words: string[]) =>
      orThrow(await (await cluster.leader()).command(...words));
    const livesOn = async () => {
      const beforeMs = Date.now();
      const leftMs = Number(await read("PTTL", "long"));
      expect(leftMs).toBeGreaterThan(1_000_000 - (Date.now() - startMs) - 1000);
      expect(leftMs).toBeLessThan(1_000_000 - (beforeMs - givenMs) + SLOW_MS);
    };
    await until(async () => await read("EXISTS", "lock") === 0, "the lock to end");
    expect(Date.now() - startMs).toBeGreaterThanOrEqual(3000 - APART_MS);
    await livesOn();

    await Promise.all(cluster.nodes.map((node) => node.kill9()));
    for (const [i, aheadMs] of [-HOUR_MS, 24 * HOUR_MS, HOUR_MS].entries()) clocks[i].set(aheadMs);
    for (const node of cluster.nodes) node.start();
    await livesOn();

    // With corrected clocks, all nodes know the right time again.
    for (const clock of clocks) clock.set(0);
    await until(async () => {
      const [seconds] = await read("TIME") as string[];
      return Math.abs(Number(seconds) - Date.now() / 1000) < 3;
    }, "the right time");
    const atMs = Date.now() + 2000;
    await set("at", "1", "PXAT", String(atMs));
    await until(async () => await read("EXISTS", "at") === 0, "its time of day");
    expect(Date.now()).toBeGreaterThanOrEqual(atMs - 100);
    await livesOn();
    await cluster.stop();
  },
  300_000,
);
