import { expect, test } from "bun:test";
import { unknownOutcome } from "../../../../src/resp/reply.ts";
import { ReportExchange } from "../../../../src/server/features/shards/exchange.ts";
import { toJson } from "../../../../src/server/features/shards/shard_command.ts";
import { storedRunners } from "../../../commands/typed_runner.ts";

const open = storedRunners();
const NODES = { term: 1, applied: 1, members: [] };
const ROSTER = { id: "r", version: 2, shards: [{ id: "a" }, { id: "b" }] };

function reportOf(id: string, first: number, last: number) {
  const [claims, attempts] = [[[first, last, id, 1]], { last: 0, open: [] }];
  const settings = { parameters: {}, backup: "", flags: {} };
  const compared = { roster: ROSTER, digests: {}, settings, runs: [], lastAttempts: {} };
  return { id, isLeader: true, isCurrent: true, nodes: NODES, claims, attempts, ...compared };
}

const LISTENER = {
  claims: { onReport() {} },
  wake() {},
  onListed() {},
  async onUnshardedPeer() {},
  onAllUpgraded() {},
};

test("a shard that is back is unchecked until its slots agree again", async () => {
  const { ops } = open().runner.context;
  ops.shards.update({ runs: [[0, 99, "a", 1], [100, 16383, "b", 1]] });
  let [nowMs, other] = [0, reportOf("b", 100, 16383)];
  const options = {
    ops,
    clock: { monotonicMs: () => nowMs },
    calls: { on() {}, preferLeader() {}, call: () => toJson(other) },
    leadingTerm: () => 1,
    run() {},
  };
  const exchange = new ReportExchange(options as never, LISTENER);
  exchange.report = () => reportOf("a", 0, 99) as never;
  const problems = async ({ isDown = false } = {}) => {
    ops.shards.update({ self: "a", roster: ROSTER, nodes: { b: { ...NODES, isDown } } } as never);
    exchange.tick(nowMs += 1000);
    await new Promise((done) => setTimeout(done));
    exchange.tick(nowMs);
    return exchange.problems(() => []).map(({ code }) => code);
  };

  expect(await problems()).toEqual([]);
  other = reportOf("b", 50, 16383);
  expect(await problems({ isDown: true })).toEqual(["shard_down"]);
  expect(await problems()).toEqual(["shard_unchecked"]);
  other = reportOf("b", 100, 16383);
  expect(await problems()).toEqual([]);
  // A request that tries all of the shard's nodes may fail only after several seconds.
  const answer = Promise.withResolvers<string>();
  options.calls.call = () => answer.promise as never;
  expect(await problems()).toEqual([]);
  nowMs += 4000;
  expect(await problems()).toEqual(["shard_unchecked"]);
  answer.resolve(toJson(reportOf("b", 50, 16383)));
  expect(await problems()).toEqual(["shard_unchecked"]);
});

test("a shard is down after three seconds of unanswered requests, and no sooner", async () => {
  const { ops } = open().runner.context;
  const runs = [[0, 99, "a", 1], [100, 16383, "b", 1]];
  ops.shards.update({ self: "a", roster: ROSTER, runs, nodes: { b: NODES } } as never);
  let [nowMs, isSilent, isMarkedDown] = [0, false, false];
  const call = () => {
    if (!isSilent) return toJson(reportOf("b", 100, 16383));
    nowMs += 1000;
    return unknownOutcome("timeout");
  };
  const options = {
    ops,
    clock: { monotonicMs: () => nowMs },
    calls: { on() {}, preferLeader() {}, call },
    leadingTerm: () => 1,
    run: (step: readonly string[]) => isMarkedDown ||= step.includes("down"),
  };
  const exchange = new ReportExchange(options as never, LISTENER);
  exchange.report = () => reportOf("a", 0, 99) as never;
  const isDownAfter = async (pauseMs: number, silent: boolean) => {
    isSilent = silent;
    exchange.tick(nowMs += pauseMs);
    await new Promise((done) => setTimeout(done));
    return isMarkedDown;
  };

  expect(await isDownAfter(0, false)).toBe(false);
  // A script of 2.2 s begins just before the next report is due.
  expect(await isDownAfter(1000, true)).toBe(false);
  expect(await isDownAfter(200, true)).toBe(false);
  expect(await isDownAfter(200, false)).toBe(false);
  // The asking leader has stalled itself.
  expect(await isDownAfter(5000, true)).toBe(false);
  expect(await isDownAfter(200, true)).toBe(false);
  expect(await isDownAfter(200, true)).toBe(true);
});
