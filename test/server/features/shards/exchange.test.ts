import { expect, test } from "bun:test";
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
  const listener = {
    claims: { onReport() {} },
    wake() {},
    onListed() {},
    async onUnshardedPeer() {},
  };
  const exchange = new ReportExchange(options as never, listener);
  exchange.report = () => reportOf("a", 0, 99) as never;
  const problems = async ({ isDown = false } = {}) => {
    ops.shards.update({ self: "a", roster: ROSTER, nodes: { b: { ...NODES, isDown } } } as never);
    exchange.tick(nowMs += 1000);
    await new Promise((done) => setTimeout(done));
    exchange.tick(nowMs);
    return exchange.problems().map(({ code }) => code);
  };

  expect(await problems()).toEqual([]);
  other = reportOf("b", 50, 16383);
  expect(await problems({ isDown: true })).toEqual(["shard_down"]);
  expect(await problems()).toEqual(["shard_unchecked"]);
  other = reportOf("b", 100, 16383);
  expect(await problems()).toEqual([]);
});
