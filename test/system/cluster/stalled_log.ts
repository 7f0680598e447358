import { Database } from "bun:sqlite";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { capture } from "../../bench/load.ts";
import { scratchDirectory, until } from "../harness.ts";

/** The environment of a server whose log can be stalled: see stalled_log.c. */
export async function stallable(): Promise<Record<string, string>> {
  const library = join(scratchDirectory(), "stalled_log.so");
  const source = fileURLToPath(import.meta.resolve("./stalled_log.c"));
  await capture("cc", ["-shared", "-fPIC", "-o", library, source]);
  return { LD_PRELOAD: library };
}

/**
 * Makes the next append of a new node with `--log-writer worker` hang. First waits for the record of
 * its clock: the event loop writes that once after the start, and would hang instead of the worker.
 */
export async function stallAppends({ data }: { data: string }): Promise<void> {
  await until(() => {
    using log = new Database(join(data, "log.db"), { readonly: true });
    return log.query("SELECT 1 FROM meta WHERE key = 'clock'").get() !== null;
  }, "the clock record");
  writeFileSync(join(data, "stall"), "");
}

/** Ends the stall of these nodes. */
export function release(nodes: readonly { data: string }[]): void {
  for (const { data } of nodes) {
    for (const name of ["stall", "stalled"]) rmSync(join(data, name), { force: true });
  }
}
