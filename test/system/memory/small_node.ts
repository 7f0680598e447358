import { afterAll, expect } from "bun:test";
import { existsSync, rmdirSync } from "node:fs";
import { killsIn, makeGroup } from "../../bench/memory_group.ts";
import { testWhere } from "../../machine.ts";
import { balsaCommand, cleanupAll, type Runtime } from "../harness.ts";

type TestInGroup = (
  title: string,
  run: (options: { runtime: Runtime; wrapper: readonly string[] }) => Promise<void>,
  runtimes?: readonly Runtime[],
) => void;

/**
 * Defines a test for each runtime. It gets the options of `startBalsa` for a cgroup of this size,
 * and fails if a process was killed there.
 */
export function testInMb(mb: number): TestInGroup {
  return (title, run, runtimes = ["bun", "deno"]) => {
    for (const runtime of runtimes) {
      const group = existsSync("/proc/self/cgroup") ? makeGroup(mb) : undefined;
      afterAll(async () => {
        await cleanupAll();
        if (group !== undefined) rmdirSync(group.path);
      });
      testWhere(
        group !== undefined && balsaCommand(runtime) !== undefined,
        `cgroups and ${runtime}`,
      )(
        `${title} on ${runtime}`,
        () =>
          run({ runtime, wrapper: group!.wrapper }).finally(() => expect(killsIn(group!)).toBe(0)),
        360_000,
      );
    }
  };
}

export const testIn256Mb: TestInGroup = testInMb(256);
