/** Before version 5 of the state machine, Redis replicas keep receiving what they did. */

import { expect, test } from "bun:test";
import type { DataCommand } from "../../../../src/commands/command.ts";
import { resolve } from "../../../../src/commands/table.ts";
import { legacyRewriteOf } from "../../../../src/server/features/replication/legacy.ts";
import { LocalRunner } from "../../../commands/local_runner.ts";

const NOW_MS = 1_800_000_000_000;
const CONTENT = "the content of the keys";

/** Runs the commands at version 4, and returns what replicas receive for the last. */
function sent(runner: LocalRunner, requests: readonly (readonly string[])[]): string {
  const { context } = runner;
  context.version = 4;
  for (const argv of requests.slice(0, -1)) runner.exec(argv, 2);
  const argv = requests.at(-1)!;
  const command = resolve(argv) as DataCommand;
  const reply = command.run(context, argv);
  const changes = { isOfGroups: false, trimmed: [] };
  const commands = legacyRewriteOf(command, argv)?.(argv, reply, context, changes);
  return commands?.map((words) => words.join(" ")).join("; ") ?? CONTENT;
}

test.each([
  ["INCR n", "INCR n"],
  ["PFADD p a", CONTENT],
  ["JSON.SET j $ 1", CONTENT],
  ["HSET h f 1; HEXPIRE h 9 FIELDS 1 f", CONTENT],
  ["HINCRBYFLOAT h f 0.5", "HSET h f 0.5"],
  ["HSETEX h EX 9 FIELDS 1 f 1; HINCRBYFLOAT h f 0.5", CONTENT],
  ["XADD s 1 f v", "XADD s 1-0 f v"],
  ["XADD s DELREF 1 f v", CONTENT],
  ["XADD s 1 f v; XTRIM s MAXLEN 0", "XTRIM s MAXLEN = 0"],
  ["XADD s 1 f v; XTRIM s MAXLEN 0 KEEPREF", CONTENT],
])("%s", (commands, wanted) => {
  const requests = commands.split("; ").map((line) => line.split(" "));
  expect(sent(new LocalRunner(NOW_MS), requests)).toBe(wanted);
});

test("RESTORE has an absolute expiry time", () => {
  const runner = new LocalRunner(NOW_MS);
  runner.exec(["SET", "a", "1"], 2);
  const [, payload] = /^\$\d+\r\n(.*)\r\n$/s.exec(runner.exec(["DUMP", "a"], 2))!;
  expect(sent(runner, [["RESTORE", "b", "5", payload]]))
    .toBe(`RESTORE b ${NOW_MS + 5} ${payload} ABSTTL`);
});
