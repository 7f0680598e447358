import { expect, test } from "bun:test";
import { ErrorReply, OK } from "../../../../src/resp/reply.ts";
import { ROSTER_STEPS } from "../../../../src/server/features/shards/roster_steps.ts";
import { TARGET_STEPS } from "../../../../src/server/features/shards/target_steps.ts";
import type { Move, Roster } from "../../../../src/storage/metadata/shard_state.ts";
import { storedRunners } from "../../../commands/typed_runner.ts";

const open = storedRunners();

test("a shard that has promised to leave takes no slots", () => {
  const { context } = open().runner;
  const { shards } = context.ops;
  const roster = { id: "r", version: 2, shards: [{ id: "a" }, { id: "b" }] } as unknown as Roster;
  shards.update({ self: "b", roster, runs: [[0, 16383, "a", 1]] });
  expect(ROSTER_STEPS.leave(context, 2)).toBe(OK);
  const move = { name: "m", source: "a", target: "b", slots: [[0, 9]], attempt: 1 };
  const reply = TARGET_STEPS.begin(context, {
    move: move as unknown as Move,
    attempts: { last: 1, open: [1] },
    databases: 16,
  });
  expect(reply).toBeInstanceOf(ErrorReply);
  expect(shards.state.hidden).toEqual([]);
});
