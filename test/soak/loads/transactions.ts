import { sleep } from "../../system/harness.ts";
import { Client } from "../client.ts";
import type { Run } from "../run.ts";
import type { Load } from "./load.ts";

/** Most faults begin between a WATCH and its EXEC. */
const WATCH_MS = 400;
/** One transaction in this many has a conflict. */
const CONFLICT_EVERY = 4;

/** Optimistic transactions at each voter and proxy. Each must fail if, and only if, it conflicts. */
export function startTransactions(run: Run): Load {
  const counts = run.cluster.machines.map((machine) => {
    const client = new Client(run, machine);
    const count = { checked: 0, failed: 0 };
    const transact = async (): Promise<boolean> => {
      // A request that has failed may still change its keys.
      const key = `watched:${machine.name}:${count.failed}`;
      const missing = `${key}:missing`;
      const hasConflict = count.checked % CONFLICT_EVERY === CONFLICT_EVERY - 1;
      const conflict = hasConflict ? [["SET", missing, "1"], ["DEL", missing]] : [];
      const connection = await client.connect();
      if (!await client.pipeline([["WATCH", key, missing], ...conflict])) return false;
      await sleep(WATCH_MS);
      // A new connection would have no WATCH.
      if (await client.connect() !== connection) return false;
      const replies = await client.pipeline([["MULTI"], ["INCR", key], ["EXEC"]]);
      if (replies === undefined) return false;
      if (Array.isArray(replies[2]) === hasConflict) {
        const what = hasConflict ? "ran despite a conflict" : "failed without a conflict";
        run.journal.fail("data", `a transaction at ${machine.name} ${what}`);
      }
      return true;
    };
    run.repeat(20, async () => {
      if (await transact()) return void count.checked++;
      count.failed++;
      client.close();
    });
    return count;
  });
  return { finish: () => Math.min(...counts.map(({ checked }) => checked)) };
}
