// What people do by hand, beside the applications.
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { messageOf } from "../../../src/base/errors.ts";
import { runToEnd, scratchDirectory, sleep } from "../../system/harness.ts";
import { Client } from "../client.ts";
import type { Dice } from "../dice.ts";
import type { Machine } from "../machine.ts";
import type { Run } from "../run.ts";
import { BURST_MS, type Load } from "./load.ts";

/** The first character of the keys that are stored in masses, and of no others. */
export const IMPORT_PREFIX = "_";
const BATCH_KEYS = 1000;
const LOOP = "local sum = 0 for i = 1, tonumber(ARGV[1]) do sum = sum + i end return 1";
/** Well below the five seconds after which Redis calls a script busy. */
const SCRIPT_MS = 1500;
/** Long scripts with a shorter pause count as one stall, after which a node is slow. */
const SCRIPT_PAUSE_MS = 2000;

/** Imports small keys in batches. Each import then looks for the last key of each batch. */
export function startImport(run: Run, dice: Dice): Load {
  const batchesMax = dice.pick([100, 300, 500]);
  const stored = new Set<string>();
  let batches = 0;
  const importKeys = async (at: Machine): Promise<void> => {
    const client = new Client(run, at);
    const [endMs, last] = [performance.now() + 2 * BURST_MS, batches + batchesMax];
    await Promise.all(Array.from({ length: 4 }, async () => {
      while (performance.now() < endMs && batches < last) {
        const prefix = `${IMPORT_PREFIX}item:${batches++ % batchesMax}:`;
        const pairs = Array.from({ length: BATCH_KEYS - 1 }, (_, i) => [prefix + i, "v"]).flat();
        if (!await client.call("MSET", ...pairs, `${prefix}last`, "v")) return;
        stored.add(`${prefix}last`);
      }
    }));
    run.journal.note(`  KEYS among ${stored.size * BATCH_KEYS} keys`);
    const found = await client.call("KEYS", "*:last");
    client.close();
    const lost = Array.isArray(found) ? stored.difference(new Set(found)).size : 0;
    if (lost > 0) run.journal.fail("data", `KEYS lacks ${lost} imported keys`);
  };
  return {
    bursts: [{ name: "an import, checked with KEYS", blocksOthers: true, run: importKeys }],
  };
}

/** A long script, and a manual backup with a look into the databases. */
export function startOperator(run: Run): Load {
  return {
    bursts: [
      {
        name: "a long script",
        blocksOthers: true,
        needsCalm: true,
        run: (at) => runLongScript(run, at),
      },
      { name: "a manual backup and an SQL query", needsCalm: true, run: (at) => inspect(run, at) },
    ],
  };
}

/** Raises the work until it takes long, as hosts differ in speed. */
async function runLongScript(run: Run, at: Machine): Promise<void> {
  const client = new Client(run, at);
  await client.connect();
  for (let rounds = 5e6, tookMs = 0; tookMs < SCRIPT_MS && rounds < 2e8;) {
    if (tookMs > 0) await sleep(SCRIPT_PAUSE_MS);
    const startMs = performance.now();
    if (await client.call("EVAL_RO", LOOP, "0", `${rounds}`) === undefined) break;
    tookMs = performance.now() - startMs;
    rounds = Math.round(rounds * Math.min(3, 1.2 * SCRIPT_MS / tookMs));
  }
  client.close();
}

async function inspect({ cluster, journal }: Run, at: Machine): Promise<void> {
  const file = join(scratchDirectory(), "manual.backup");
  const node = cluster.voters[at.host.index % 3];
  const startMs = performance.now();
  await cluster.balsa("backup", file, ...cluster.flagsFor(node)).catch((error) =>
    journal.failUnlessStalled("errors", messageOf(error), startMs)
  );
  await rm(file, { force: true });
  for (const { name, host } of cluster.voters) {
    const database = join(cluster.dataOf(host), "state.db");
    const query = ["sqlite3", "-cmd", ".timeout 10000", database, "SELECT 1 FROM redis LIMIT 10"];
    const { code, output } = await runToEnd(query);
    if (code !== 0) journal.fail("errors", `an SQL query at ${name} failed: ${output.trim()}`);
  }
}
