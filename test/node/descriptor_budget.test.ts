import { expect } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { DescriptorBudget } from "../../src/node/descriptor_budget.ts";
import { openRaftLog } from "../../src/storage/log/raft_log.ts";
import { DATABASES_MAX, LOG_DESCRIPTORS_MAX } from "../../src/storage/log/rotation.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { descriptorTargets } from "../descriptors.ts";
import { testWhere } from "../machine.ts";
import { entry, makeWriter, snapshotAt, temporaryDirectory } from "../storage/log/fixture.ts";

/** For state.db, the threads, the ports and the other members. */
const OTHER_DESCRIPTORS = 40;

testWhere(existsSync("/proc/self/fd"), "/proc")(
  "the descriptors of a log with all its databases stay level, and clients cannot take them",
  async () => {
    const directory = temporaryDirectory();
    const options = { writer: "worker", makeWriter, databaseBytes: 200_000 } as const;
    const log = openRaftLog(await loadSqlite(), join(directory.path, "log.db"), options);
    log.append([entry(1)], { term: 1, votedFor: 1, commit: 0 });
    log.onWritten = () => log.poll();
    const counts: number[] = [];
    // The log is compacted only after it has used all its databases, as with a hung state.db.
    for (let round = 0; round < 3; round++) {
      for (let left = 4 * DATABASES_MAX; left > 0; left--) {
        await new Promise((done) =>
          log.append([entry(log.lastIndex + 1, 1, 60_000)], undefined, done)
        );
      }
      counts.push(
        descriptorTargets("self").filter((each) => each.startsWith(directory.path)).length,
      );
      log.compact(snapshotAt(log.lastIndex, 1));
    }
    await log.stopWriter();
    log.close();
    directory.remove();
    for (const count of counts) {
      expect(count).toBeWithin(4 * DATABASES_MAX, LOG_DESCRIPTORS_MAX + 1);
    }

    for (const limit of [256, 512, 1024, 65_536]) {
      const { maxclients, unknownPeersMax } = new DescriptorBudget(limit, /* open */ 0);
      const forNode = limit - maxclients * 4 / 3 - 2 * unknownPeersMax;
      expect(forNode, `with a limit of ${limit}`).toBeGreaterThan(counts[2] + OTHER_DESCRIPTORS);
    }
  },
);
