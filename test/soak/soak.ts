// One run, from `balsa init` to the verdict.
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { messageOf } from "../../src/base/errors.ts";
import { checkCopies } from "./checks/data.ts";
import { awaitHealth, awaitService } from "./checks/recovery.ts";
import { watchDescriptors } from "./checks/resources.ts";
import { Watcher } from "./checks/watcher.ts";
import { HOSTS, SoakCluster } from "./cluster.ts";
import { Dice } from "./dice.ts";
import { Journal, type Verdict } from "./journal.ts";
import { LOADS } from "./loads/all.ts";
import { PacketNetwork } from "./network/packet_network.ts";
import type { Program } from "./programs.ts";
import { Run } from "./run.ts";
import { Schedule } from "./schedule.ts";
import { describeSetup, type Setup } from "./setup.ts";

/** The time in which steps start, or each event once without the checks that depend on time. */
export type Length = { readonly durationMs: number } | "short";

/** Prints the timeline and the findings. Throws if it cannot set up. The process must then exit. */
export async function soak(
  setup: Setup,
  programs: readonly Program[],
  length: Length,
): Promise<Verdict> {
  let print = console.log;
  const journal = new Journal((line) => print(line));
  const cluster = new SoakCluster(setup, programs, await PacketNetwork.open(HOSTS), journal);
  const interrupted = new Promise<"void">((resolve) => {
    for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => resolve("void"));
  });
  try {
    await cluster.start();
    const steps = runSteps(new Run(setup, cluster, journal), length).catch((error) =>
      journal.fail("errors", `the run cannot go on: ${messageOf(error)}`)
    );
    const interruption = await Promise.race([steps, interrupted]);
    const conclusion = journal.conclude(length !== "short");
    const verdict = interruption || conclusion.verdict;
    const report = ["", describeSetup(setup), ...conclusion.lines];
    console.log(report.join("\n"));
    if (verdict !== "passed" || process.env.BALSA_TEST_KEEP === "1") {
      console.log(`logs: ${keepLogs(cluster, journal.timeline.concat(report))}`);
    }
    return verdict;
  } finally {
    print = () => {};
    await Promise.all(cluster.processes.map((machine) => machine.close()));
  }
}

async function runSteps(run: Run, length: Length): Promise<void> {
  const { setup, cluster, journal } = run;
  const endStart = journal.permit(["election", "alarm"]);
  await awaitHealth(run);
  if (setup.loads.includes("tenants")) {
    await cluster.addShard();
    run.watchers.push(new Watcher(cluster, journal, /* shard */ 1));
    await awaitHealth(run);
  }
  await awaitService(run);
  endStart();
  const checkDescriptors = watchDescriptors(run);
  journal.begin("the loads start");
  const schedule = new Schedule(run);
  const loads = setup.loads.map((name) => ({
    name,
    ...LOADS[name].start(run, new Dice(setup.seed, name)),
  }));
  await Promise.all(loads.map(({ ready }) => ready));
  if (length === "short") await schedule.runShort();
  else await schedule.runFor(length.durationMs, loads.flatMap(({ bursts = [] }) => bursts));

  journal.begin("the last checks");
  await run.stop();
  for (const { name, finish } of loads) {
    const checked = await finish?.();
    if (checked === 0) journal.fail("errors", `the load ${name} got no result`);
    else if (checked !== undefined) journal.note(`  ${name}: ${checked} results checked`);
  }
  for (const connection of run.connections) connection.close();
  await checkDescriptors();
  await checkCopies(run);
}

function keepLogs({ processes }: SoakCluster, timeline: readonly string[]): string {
  const directory = mkdtempSync(join(tmpdir(), "balsa-soak-"));
  writeFileSync(join(directory, "timeline.txt"), timeline.join("\n") + "\n");
  for (const { name, output } of processes) {
    writeFileSync(join(directory, `${name}.log`), output, "latin1");
  }
  return directory;
}
