import process from "node:process";
import { messageOf } from "../src/base/errors.ts";
import type { ServeConfig } from "../src/server/config.ts";

type Driver = ServeConfig["sqliteDriver"];

/**
 * Runs a command that opens databases. If SQLite is too old in this runtime, another one runs the
 * command line `args`. Prints the errors of `run` after `errorPrefix`, and returns the exit code.
 */
export async function withSqlite(
  driver: Driver,
  args: readonly string[],
  run: (driver: Driver) => Promise<number>,
  errorPrefix: string,
): Promise<number> {
  try {
    return await run(driver);
  } catch (error) {
    if (driver === "auto" && (error as Error).name === "SqliteTooOldError") {
      const { findOtherRuntime, runElsewhere } = await import("./serve/other_runtime.ts");
      const runtime = findOtherRuntime(process.argv[1]);
      if (runtime !== undefined) return runElsewhere(runtime, args);
    }
    console.error(`balsa: ${errorPrefix}: ${messageOf(error)}`);
    return 1;
  }
}
