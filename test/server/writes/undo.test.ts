// Commands throw at random points. The result must equal that of a log in which they never ran.
import { afterAll, expect, test } from "bun:test";
import type { Bytes } from "../../../src/base/bytes.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { Segment } from "../../../src/server/entries/batch.ts";
import { FAILED, LEGACY_FAILED } from "../../../src/server/writes/undo.ts";
import { idempotentCommand } from "../../../src/simulator/workload/commands.ts";
import {
  BLOCKING_NAMES,
  drawFocus,
  freeCommand,
} from "../../../src/simulator/workload/free_databases.ts";
import { metadataCommand } from "../../../src/simulator/workload/keys.ts";
import { SINCE } from "../../../src/state_versions.ts";
import { ApplyingNode, removeAll } from "./applying_node.ts";
import { Defects } from "./defects.ts";

const SEEDS = Number(process.env.FUZZ_SEEDS ?? 4);
const ENTRIES = 60;

afterAll(removeAll);

function randomArgv(random: Prng, focus: string): Bytes[] {
  const chance = random.next();
  const argv = chance < 0.1
    ? metadataCommand(random)
    : chance < 0.2
    ? idempotentCommand(random, String(random.below(9)))
    : freeCommand(random, 2, focus);
  return argv.some((word) => BLOCKING_NAMES.some((name) => word.startsWith(name)))
    ? ["INCR", "n0"]
    : argv;
}

/** Applies an entry while its commands throw at the planted defects. */
function applyWith(defects: Defects, node: ApplyingNode, timeMs: number, segment: Segment): void {
  defects.machine = node.machine;
  node.apply(timeMs, segment);
  defects.machine = undefined;
}

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`a command that throws has no effect (seed ${seed})`, async () => {
    const random = new Prng(seed);
    const [node, other, reference] = [1, 2, 3].map((number) => new ApplyingNode(number));
    const defects = new Defects();
    const focus = drawFocus(random);
    const sequences = [0, 1, 1];
    let failures = 0;
    // The commands of some seeds rarely write, and so rarely reach a defect.
    for (let index = 1; index <= (failures === 0 ? 10 : 1) * ENTRIES; index++) {
      const argvs = Array.from({ length: 1 + random.below(6) }, () => randomArgv(random, focus));
      const from = 1 + random.below(2);
      const firstSequence = sequences[from];
      sequences[from] += argvs.length;
      const segmentOf = (argvs: readonly (readonly Bytes[])[]): Segment => {
        const commands = argvs.map((argv) => ({ db: 2, argv }));
        return { node: from, incarnation: 1, firstSequence, commands };
      };
      defects.clear();
      for (let left = random.below(3); left > 0; left--) {
        const place = { index, position: 1 + random.below(argvs.length) };
        defects.plant(
          place,
          1 + random.below(4),
          random.next() < 0.5,
          [1, Infinity][random.below(2)],
        );
      }
      if (from === 1) node.expect(firstSequence, argvs);
      if (from === 2) other.expect(firstSequence, argvs);
      const timeMs = index * 40;
      applyWith(defects, node, timeMs, segmentOf(argvs));
      const failed = argvs.map((_, i) => defects.thrownAt({ index, position: i + 1 }) > 1);
      failures += failed.filter(Boolean).length;
      defects.again();
      applyWith(defects, other, timeMs, segmentOf(argvs));
      reference.apply(timeMs, segmentOf(argvs.map((argv, i) => failed[i] ? [] : argv)));
      expect(node.state()).toEqual(reference.state());
      expect(other.storage.ops.applied).toEqual(node.storage.ops.applied);
      const { replies } = from === 1 ? node : other;
      for (const [i, hasFailed] of failed.entries()) {
        expect([argvs[i], replies.get(firstSequence + i) === LEGACY_FAILED]).toEqual([
          argvs[i],
          hasFailed,
        ]);
      }
      for (const { storage } of [node, other]) if (random.next() < 0.2) storage.ops.flushStep(1);
    }
    expect(failures).toBeGreaterThan(0);
    defects.remove();
    for (const { storage } of [node, other, reference]) await storage.close();
  }, 300_000);
}

test("after 16 failures an entry runs no more commands, and keeps its earlier replies", async () => {
  const node = new ApplyingNode(1);
  const defects = new Defects();
  const argvs = Array.from({ length: 20 }, (_, i) => ["SET", `k${i}`, "v"]);
  for (let position = 3; position <= 18; position++) {
    defects.plant({ index: 1, position }, 1, false, Infinity);
  }
  node.expect(1, argvs);
  const commands = argvs.map((argv) => ({ db: 2, argv }));
  applyWith(defects, node, 1, { node: 1, incarnation: 1, firstSequence: 1, commands });
  const isAnswered = argvs.map((_, i) => node.replies.get(i + 1) !== LEGACY_FAILED);
  expect(isAnswered).toEqual(argvs.map((_, i) => i < 2));
  expect(argvs.map(([, key]) => node.storage.ops.find(2, key) !== undefined)).toEqual(isAnswered);
  await node.storage.close();
});

test.each([
  [SINCE.serverBugReply - 1, "by a defect of the server: nothing of it was written"],
  [SINCE.serverBugReply, FAILED.text],
])(
  "at version %d the reply, which the digest covers, is that of its release",
  async (version, text) => {
    const node = new ApplyingNode(1);
    const { ops } = node.storage;
    const segmentOf = (firstSequence: number): Segment => {
      return { node: 1, incarnation: 1, firstSequence, commands: [{ db: 2, argv: ["INCR", "n"] }] };
    };
    node.apply(1, segmentOf(1));
    ops.setApplied({ ...ops.applied, version });
    ops.reload();
    const defects = new Defects();
    defects.plant({ index: 2, position: 1 }, 1, false, Infinity);
    node.expect(2, [["INCR", "n"]]);
    applyWith(defects, node, 2, segmentOf(2));
    expect(node.replies.get(2)).toHaveProperty("text", expect.stringContaining(text));
    await node.storage.close();
  },
);
