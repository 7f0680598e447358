import { rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { capture } from "../../bench/load.ts";
import { scratchDirectory } from "../harness.ts";

/** The environment of a server whose log can be stalled: see stalled_log.c. */
export async function stallable(): Promise<Record<string, string>> {
  const library = join(scratchDirectory(), "stalled_log.so");
  const source = fileURLToPath(import.meta.resolve("./stalled_log.c"));
  await capture("cc", ["-shared", "-fPIC", "-o", library, source]);
  return { LD_PRELOAD: library };
}

/** Ends the stall of these nodes. */
export function release(nodes: readonly { data: string }[]): void {
  for (const { data } of nodes) {
    for (const name of ["stall", "stalled"]) rmSync(join(data, name), { force: true });
  }
}
