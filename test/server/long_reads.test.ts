/** What happens between the slices of a long read. */

import { expect, test } from "bun:test";
import { SYSTEM_CLOCK } from "../../src/base/clock.ts";
import type { DataCommand, LocalCommand } from "../../src/commands/command.ts";
import { Moved } from "../../src/commands/sharding/rules.ts";
import { resolve } from "../../src/commands/table.ts";
import { encodeReply } from "../../src/resp/encoder.ts";
import { OK, type Reply } from "../../src/resp/reply.ts";
import { LongReads } from "../../src/server/features/search/long_reads.ts";
import { type StoredRunner, storedRunners } from "../commands/typed_runner.ts";

const open = storedRunners();
const READS = [
  "TS.RANGE s20 - + AGGREGATION count 100000",
  "TS.MRANGE - + AGGREGATION count 100000 FILTER a=b",
  "TS.QUERYINDEX a=b",
  "VSIM v VALUES 2 1 0 COUNT 3",
];

function filled(): StoredRunner {
  const stored = open();
  const samples = Array.from({ length: 1500 }, (_, at) => ["s20", at, Math.sqrt(at)]).flat();
  for (let n = 10; n < 30; n++) stored.ask(`TS.ADD s${n} 5000 1 LABELS a b`);
  stored.ask("DEL s20");
  stored.ask("TS.CREATE s20 LABELS a b");
  stored.ask(["TS.MADD", ...samples]);
  for (let n = 0; n < 300; n++) stored.ask(`VADD v VALUES 2 1 ${n} e${n} NOQUANT`);
  return stored;
}

/** Runs a read in the shortest slices, and `between` after the second. */
async function sliced({ ops }: StoredRunner, line: string, between = () => {}): Promise<Reply> {
  const argv = line.split(" ");
  const found = resolve(argv) as DataCommand | LocalCommand;
  const command = found.path === "local" ? found : found.inSlices!(ops, 0, argv)!;
  let [nowMs, slices] = [0, 0];
  const search = new LongReads({
    ops,
    catalog: undefined as never,
    clock: { ...SYSTEM_CLOCK, monotonicMs: () => nowMs += 3 },
    // The read index is reached at once.
    submit: (session) => {
      session.deliver(OK);
      session.flush();
      return true;
    },
    schedule: (run) =>
      queueMicrotask(() => {
        if (slices++ === 2) between();
        run();
      }),
    requestTimeoutMs: Infinity,
    resultsMax: () => 100,
    memoryBytes: () => Infinity,
    onError: (error) => {
      throw error;
    },
    fatal: (error) => {
      throw error;
    },
  });
  const client = { db: 0, protocol: 2, consistency: "linearizable" };
  const reply = await command.run({ client, node: { search } } as never, argv);
  expect(slices).toBeGreaterThan(2);
  return reply;
}

/** The lines of a reply in any order. */
const linesOf = (reply: Reply) => encodeReply(reply, 2).split("\r\n").sort();

for (const line of READS) {
  test.each([
    ["FLUSHDB"],
    ["SWAPDB 0 1"],
    ["RENAME s29 a;RENAME s20 b;RENAME v w"],
    ["RENAME s29 s10"],
    ["DEL s20 v"],
    ["a reload"],
  ])(`${line} is true after %s`, async (change) => {
    const [stored, other] = [filled(), filled()];
    const apply = ({ ask, ops }: StoredRunner) => {
      if (change !== "a reload") return change.split(";").forEach(ask);
      ops.flushAll();
      ops.goBack();
    };
    const before = other.raw(line.startsWith("VSIM") ? "ECHO" : line);
    apply(other);
    const reply = linesOf(await sliced(stored, line, () => apply(stored)));
    const after = line.startsWith("VSIM")
      ? encodeReply(other.ask("EXISTS v") === 1 ? ["e0", "e1", "e2"] : [], 2)
      : other.raw(line);
    expect([before, after].map((text) => text.split("\r\n").sort())).toContainEqual(reply);
  });

  test(`${line} gives no answer for a slot that has moved`, async () => {
    const stored = filled();
    const move = () =>
      Object.defineProperties(stored.ops.shards, {
        isSharded: { value: true },
        owns: { value: () => false },
      });
    const reply = await sliced(stored, line, move);
    if (line.includes("a=b")) expect(encodeReply(reply, 2)).toStartWith("-TRYAGAIN");
    else expect(reply).toBeInstanceOf(Moved);
  });
}
