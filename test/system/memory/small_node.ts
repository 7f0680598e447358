import { afterAll, expect } from "bun:test";
import { existsSync } from "node:fs";
import { killsIn, makeGroup, removeGroup } from "../../bench/memory_group.ts";
import { testWhere } from "../../machine.ts";
import { balsaCommand, cleanupAll, type Runtime } from "../harness.ts";
import { IS_EXHAUSTIVE, oneOf } from "../../sample.ts";

type TestInGroup = (
  title: string,
  run: (options: { runtime: Runtime; wrapper: readonly string[] }) => Promise<void>,
  runtimes?: readonly Runtime[],
) => void;

/** For a test of memory that the runtime itself holds, as for TLS. */
export const BUN_AND_DENO: readonly Runtime[] = ["bun", "deno"];

/**
 * Defines a test for each of `runtimes`, by default for one of Bun and Deno. It gets the options of
 * `startBalsa` for a cgroup of this size, and fails if a process was killed there.
 */
export function testInMb(mb: number): TestInGroup {
  return (title, run, runtimes = oneOf(BUN_AND_DENO, title)) => {
    for (const runtime of runtimes) {
      const group = existsSync("/proc/self/cgroup") ? makeGroup(mb) : undefined;
      afterAll(async () => {
        await cleanupAll();
        if (group !== undefined) removeGroup(group.path);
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

/** As `testInMb`, for a sweep of extreme inputs. Its sample is the first of every three tests. */
export function sweepInMb(mb: number): TestInGroup {
  let count = 0;
  return (...definition) => {
    if (count++ % 3 === 0 || IS_EXHAUSTIVE) testInMb(mb)(...definition);
  };
}
