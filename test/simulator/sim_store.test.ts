import { describe, expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import { openRaftLog, type RaftLog } from "../../src/storage/log/raft_log.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { entriesOf, plain, snapshotAt, stored } from "../storage/log/fixture.ts";
import { compareWithModel } from "../storage/log/model.ts";
import { type LogPlace, raftLogSuite } from "../storage/log/suite.ts";
import { MemoryMachine } from "../../src/simulator/nodes/machine.ts";
import { Process } from "../../src/simulator/process.ts";
import { Scheduler } from "../../src/simulator/scheduler.ts";

const realDriver = await loadSqlite();

/** A machine of the simulator without a cluster. */
function machineOf(seed: number): { machine: MemoryMachine; boot(): void } {
  const random = new Prng(seed);
  const machine = new MemoryMachine({
    host: "n1",
    realDriver,
    random,
    entropy: { bytes: (count) => new Uint8Array(count).map(() => random.below(256)) },
    die: () => {
      throw new Error("the power failed");
    },
  });
  const boot = () => {
    machine.storageOptions(
      new Process({
        host: "n1",
        scheduler: new Scheduler(),
        clockRules: { rate: 1, wallOffsetMs: 0 },
        random: () => random.next(),
        onEnter: () => {},
        onError: (_, error) => {
          throw error;
        },
        voidRun: () => {},
        mix: () => {},
      }),
    );
  };
  boot();
  return { machine, boot };
}

function placeOf(seed: number): LogPlace {
  const { machine, boot } = machineOf(seed);
  return {
    driver: machine.driver,
    path: "/n1/log.db",
    options: { disk: machine.disk, writer: "inline" },
    remove: () => machine.wipe(),
    crash: () => {
      machine.onCrash(true);
      boot();
    },
  };
}

raftLogSuite("a log on the twin of SQLite", () => placeOf(1));

describe("a log on the twin of SQLite, whose power fails", () => {
  for (const seed of [1, 2, 3, 4, 5, 6]) {
    test(`random operations give what a plain array gives (seed ${seed})`, async () => {
      await compareWithModel(seed, placeOf(seed));
    });
  }

  test("each step is atomic and durable, whichever write or fsync is the last", () => {
    const term = (term: number) => ({ term, votedFor: term, commit: 0 });
    const large = (index: number, term = 1) => entriesOf(index, index + 1, term, 10_000);
    // Each append fills a database.
    const steps: ((log: RaftLog) => unknown)[] = [
      (log) => log.append(large(1), term(1)),
      (log) => log.append(large(3), undefined),
      (log) => log.append(large(5), undefined),
      (log) => log.append(large(2, 2), term(2)),
      (log) => log.append([], term(3)),
      (log) => log.compact(snapshotAt(2, 2)),
      (log) => log.append(large(4, 3), undefined),
      (log) => log.append(large(6, 3), undefined),
      (log) => log.reset(snapshotAt(4, 4)),
      (log) => log.append(large(5, 4), undefined),
      (log) => log.reclaim(true),
      (log) => log.append(large(7, 4), undefined),
    ];
    const open = ({ driver, disk }: MemoryMachine) =>
      openRaftLog(driver, "/n1/log.db", { disk, databaseBytes: 16_000 });
    const view = (
      log: RaftLog,
    ) => [log.hardState.term, log.hardState.votedFor, log.snapshot.index, stored(log)];
    const whole = open(machineOf(0).machine);
    const views = [view(whole), ...steps.map((step) => (step(whole), view(whole)))];
    let crashes = 0;
    for (let done = 0; done < steps.length; crashes++) {
      const { machine, boot } = machineOf(crashes);
      const log = open(machine);
      // The seed decides whether the power fails before or after the operation.
      machine.rules.crashIn = 1 + Math.floor(crashes / 4);
      try {
        for (done = 0; done < steps.length; done++) steps[done](log);
      } catch (error) {
        expect(String(error)).toContain("the power failed");
      }
      machine.rules.crashIn = Infinity;
      machine.onCrash(true);
      boot();
      expect(views.slice(done, done + 2)).toContainEqual(view(open(machine)));
      machine.wipe();
    }
    expect(crashes).toBeGreaterThan(4 * 2 * steps.length);
  });

  test("what was appended is there, and not all of a database that does not sync", () => {
    let lost = 0;
    for (let seed = 1; seed <= 20; seed++) {
      const { machine, boot } = machineOf(seed);
      const { driver, disk } = machine;
      const log = openRaftLog(driver, "/n1/log.db", { disk, writer: "inline" });
      log.append(entriesOf(1, 5), { term: 1, votedFor: 1, commit: 0 });
      const state = driver.open("/n1/state.db", { synchronous: "normal" });
      state.exec("CREATE TABLE t (a)");
      disk.syncDirectory("/n1");
      const insert = state.prepare("INSERT INTO t VALUES (?)");
      for (let i = 0; i < 5; i++) insert.run(i);
      machine.onCrash(true);
      boot();
      const again = openRaftLog(driver, "/n1/log.db", { disk, writer: "inline" });
      expect((again.entries(1, 6, Infinity) ?? []).map(plain)).toEqual(entriesOf(1, 5).map(plain));
      const tables = driver.open("/n1/state.db", { synchronous: "normal" });
      const hasTable = tables.prepare("SELECT 1 FROM sqlite_master WHERE name = 't'").get();
      const left = hasTable === undefined
        ? []
        : tables.prepare("SELECT a FROM t ORDER BY a").all().map((row) => row.a);
      // The kernel may have written back some commits by itself, in their order.
      expect(left).toEqual(left.map((_, i) => i));
      if (left.length < 5) lost++;
    }
    expect(lost).toBeGreaterThan(0);
  });
});
