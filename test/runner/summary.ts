// The last lines of a test run.
import type { Result } from "./job.ts";

/**
 * Lists the skipped and the failed tests, and ends with a line such as "123 passed, 0 failed". A
 * skipped test whose title gives no reason counts as failed.
 */
export function summaryOf(results: readonly Result[]): { lines: string[]; hasPassed: boolean } {
  const sum = (of: (result: Result) => number) => results.reduce((all, each) => all + of(each), 0);
  const skips = results.flatMap(({ notes }) => notes.filter((line) => !line.startsWith("(fail)")));
  const unexplained = skips.filter((line) => !line.includes("(skipped without "))
    .map((line) => `FAILED a skip needs a reason, from the helpers of test/machine.ts: ${line}`);
  const failures = results.filter(({ counts }) => counts.fail > 0).flatMap(({ name, notes }) => [
    `FAILED ${name}`,
    ...notes.filter((line) => line.startsWith("(fail)")),
  ]);
  const passed = sum(({ counts }) => counts.pass);
  const failed = sum(({ counts }) => counts.fail) + unexplained.length;
  const skipped = sum(({ counts }) => counts.skip);
  const last = `${passed} passed, ${failed} failed${skipped === 0 ? "" : `, ${skipped} skipped`}`;
  return { lines: [...skips, ...failures, ...unexplained, last], hasPassed: failed === 0 };
}
