// Records that exceed the nodes' caches, so that reads reach the disk.
import { sleep } from "../../system/harness.ts";
import { Client } from "../client.ts";
import type { Dice } from "../dice.ts";
import type { Machine } from "../machine.ts";
import type { Run } from "../run.ts";
import { BURST_MS, type Load } from "./load.ts";
import { IMPORT_PREFIX } from "./operator.ts";

/** The nodes of a run with this load have such a cache: a fifth of the records. */
export const ARCHIVE_CACHE_MB = 8;
const RECORDS = 40_000;
const RECORD_BYTES = 1000;
const RECORDS_PER_FILL = 500;
const RECORDS_PER_SUM = 5000;
const READERS = 20;
const PREFIX = `${IMPORT_PREFIX}record:`;

/** The nodes make the records, because a thin link would need minutes to carry them. */
const FILL = `for i = tonumber(ARGV[1]), ARGV[1] + ${RECORDS_PER_FILL - 1} do
  redis.call('SET', '${PREFIX}' .. i, i .. string.rep('.', ${RECORD_BYTES} - #tostring(i)))
end
return 1`;
/** It writes its result, so every node runs it. The stride is a prime, and spreads the reads. */
const SUM = `local bytes = 0
for i = 1, ${RECORDS_PER_SUM} do
  bytes = bytes + redis.call('STRLEN', '${PREFIX}' .. (ARGV[1] + i) * 7919 % ${RECORDS})
end
redis.call('SET', 'archived bytes', bytes)
return bytes`;

/** Each script continues where the last one ended, because the caches still hold what it read. */
let summedRecords = 0;

/** Reads random records through each proxy. A record is its number and dots, so it can be checked. */
export function startArchive(run: Run, dice: Dice): Load {
  const { cluster, journal } = run;
  let checked = 0;
  const read = async (client: Client): Promise<void> => {
    const number = dice.below(RECORDS);
    const record = await client.call("GET", PREFIX + number);
    if (record === undefined) return;
    checked++;
    if (record === `${number}`.padEnd(RECORD_BYTES, ".")) return;
    journal.fail("data", `record ${number} is ${record ? "damaged" : "lost"}`);
  };
  const browse = async (at: Machine): Promise<void> => {
    const endMs = performance.now() + BURST_MS / 2;
    await Promise.all(Array.from({ length: READERS }, async () => {
      const client = new Client(run, at);
      while (performance.now() < endMs) await Promise.all([read(client), sleep(20)]);
      client.close();
    }));
  };
  // Like an import, the scripts would make other clients wait in Redis too.
  const endPause = journal.permit(["pause"]);
  const ready = fill(run).then(() => {
    endPause();
    for (const proxy of cluster.proxies) {
      const client = new Client(run, proxy);
      run.repeat(100, () => read(client));
    }
  });
  return {
    ready,
    bursts: [
      { name: `${READERS} clients read old records`, run: browse },
      {
        name: `a script reads ${RECORDS_PER_SUM} old records`,
        blocksOthers: true,
        needsCalm: true,
        run: (at) => sumRecords(run, at),
      },
    ],
    finish: () => checked,
  };
}

/** Runs a script that reads thousands of records, of which few are in the cache. */
export async function sumRecords(run: Run, at: Machine): Promise<void> {
  const client = new Client(run, at);
  const start = summedRecords;
  summedRecords += RECORDS_PER_SUM;
  const bytes = await client.call("EVAL", SUM, "0", `${start}`);
  client.close();
  if (bytes === undefined || bytes === RECORDS_PER_SUM * RECORD_BYTES) return;
  run.journal.fail("data", `${RECORDS_PER_SUM} records have ${bytes} bytes`);
}

async function fill(run: Run): Promise<void> {
  const client = new Client(run, run.cluster.proxies[0]);
  for (let first = 0; first < RECORDS;) {
    // The client has reported the failure.
    if (await client.call("EVAL", FILL, "0", `${first}`) === undefined) await sleep(1000);
    else first += RECORDS_PER_FILL;
  }
  client.close();
}
