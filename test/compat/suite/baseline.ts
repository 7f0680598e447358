import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { startRedis } from "../../system/harness.ts";
import { endlessTests } from "./known_failures.ts";
import { cacheDirectory } from "./source.ts";
import { runUnit, suiteName } from "./unit.ts";

/** The results of redis-server for a unit on this machine. */
export interface UnitBaseline {
  /** The passed tests, with their duration in milliseconds. */
  readonly tests: Readonly<Record<string, number>>;
  /** The failed tests, and the slow and endless ones that are left out. */
  readonly skip: readonly string[];
}

/** --fast leaves out tests that take longer than this on redis-server. */
const SLOW_MS = 250;
/** Leaving out tests may make others fail. This is the number of passes to find them. */
const PASSES = 4;

/** Returns the baseline of a unit. It is measured once and then cached. */
export async function baselineOf(
  suite: string,
  unit: string,
  isFast: boolean,
): Promise<UnitBaseline> {
  const path = join(cacheDirectory(), isFast ? "baseline-8.8-fast.json" : "baseline-8.8.json");
  const kept: Record<string, UnitBaseline> = existsSync(path)
    ? JSON.parse(readFileSync(path, "utf8"))
    : {};
  if (kept[unit] !== undefined) return kept[unit];
  const measured = await measure(suite, unit, isFast);
  const now = existsSync(path) ? JSON.parse(readFileSync(path, "utf8")) : {};
  writeFileSync(path, JSON.stringify({ ...now, [unit]: measured }, undefined, 1));
  return measured;
}

async function measure(suite: string, unit: string, isFast: boolean): Promise<UnitBaseline> {
  const skip = new Set(endlessTests(unit));
  for (let pass = 1;; pass++) {
    const redis = await startRedis(["--enable-debug-command", "yes"]);
    const outcome = await runUnit({
      suite,
      unit,
      port: redis.port,
      skip: [...skip],
      expectedMs: new Map(),
    });
    await redis.stop();
    const left = outcome.tests.filter((test) => !test.passed || (isFast && test.ms > SLOW_MS));
    const known = skip.size;
    for (const { name } of left) skip.add(suiteName(name));
    if (pass < PASSES && skip.size > known) continue;
    const passed = outcome.tests.filter((test) => test.passed && !skip.has(suiteName(test.name)));
    return {
      tests: Object.fromEntries(passed.map((test) => [test.name, test.ms])),
      skip: [...skip].sort(),
    };
  }
}
