/** An unexpected error stops following, or disconnects replicas, and goes no further. */

import { expect, test } from "bun:test";
import type { DataContext } from "../../../../src/commands/data_context.ts";
import { Backlog } from "../../../../src/server/features/replication/backlog.ts";
import { Effects } from "../../../../src/server/features/replication/effects.ts";
import {
  SourceLink,
  type SourceLinkOptions,
} from "../../../../src/server/features/replication/source_link.ts";
import { SettingsTable } from "../../../../src/storage/metadata/settings.ts";
import { until } from "../../../system/harness.ts";
import type { DataCommand } from "../../../../src/commands/command.ts";
import { findCommand } from "../../../../src/commands/table.ts";

function defect(): never {
  throw new TypeError("a defect");
}

test("a bug in replication from a source is logged as the reason for the stop", async () => {
  const source = new SettingsTable().sources.of(0);
  source.update({ run: 1, host: "127.0.0.1", port: 1 });
  const steps: (readonly string[])[] = [];
  let nowMs = 0;
  const link = new SourceLink({
    config: { text: defect, number: defect, flag: defect },
    setting: defect,
    clock: { monotonicMs: () => nowMs },
    logger: { error: () => {} },
    table: source,
    runStep: (_: unknown, argv: readonly string[]) => steps.push(argv.slice(1)),
  } as unknown as SourceLinkOptions);
  // It is called before a connection is made.
  link.roleChanged(true);
  await until(() => {
    link.tick(nowMs += 1000);
    return steps.length > 1;
  }, "the second step");
  expect(steps[1]).toEqual(["link", "1", "stopped", "unexpected error: TypeError: a defect"]);
});

test("a bug in the stream for replicas fails no write, and starts a new stream", () => {
  const table = new SettingsTable().streams.of(0);
  table.update({ run: 1, isOn: true, offset: 100 });
  const failures: string[] = [];
  const backlog = new Backlog();
  const effects = new Effects(table, {
    onAdded: (addition) => backlog.add(addition),
    onAllocate: () => {},
    onFailure: (error) => failures.push(String(error)),
  });
  const context = { db: 0, version: 5, ops: { findWithoutUse: defect } } as unknown as DataContext;
  const apply = (index: number, argv: readonly string[]) => {
    effects.beginEntry(5, Infinity);
    effects.touched("set", 0, "k");
    effects.onCommandRun(context, 0, findCommand(argv[0]) as DataCommand, argv, 1);
    effects.endCommand(context);
    effects.endEntry(index);
  };
  apply(1, ["getset", "k", "v"]);
  expect(failures).toEqual(["TypeError: a defect"]);
  expect(table.state).toMatchObject({ run: 2, offset: 0 });
  apply(2, ["incr", "k"]);
  expect(backlog.since(2, 0, table.state.offset)?.join("")).toContain("incr");
});
