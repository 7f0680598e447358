// Tells a slow host from a slow cluster, by the kernel's scheduler statistics and a probe of the disk.
import { readFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { scratchDirectory } from "../../system/harness.ts";
import { inSeconds } from "../journal.ts";
import type { Run } from "../run.ts";

const SAMPLE_MS = 100;
/** The shortest election timeout. */
const WINDOW_MS = 400;
/** A thread that waits for a processor for this part of a window has stalled. */
const WAITING_SHARE_MAX = 0.85;
const FSYNC_MS_MAX = 1000;

interface Sample {
  readonly atMs: number;
  /** How long each main thread has waited for a processor, by process ID. */
  readonly waitedMs: ReadonlyMap<number, number>;
}

/** Records in the journal when the host stalls. */
export class HostMonitor {
  readonly #run: Run;
  readonly #samples: Sample[] = [];

  constructor(run: Run) {
    this.#run = run;
    setInterval(() => this.#sample(), SAMPLE_MS).unref();
    const path = join(scratchDirectory(), "probe");
    run.repeat(500, async () => {
      const startMs = performance.now();
      await using file = await open(path, "w");
      await file.write("probe");
      await file.datasync();
      const tookMs = performance.now() - startMs;
      if (tookMs > FSYNC_MS_MAX) run.journal.stalled(startMs, `an fsync took ${inSeconds(tookMs)}`);
    });
  }

  /** The largest part of the time since `fromMs` for which one process has waited for a processor. */
  waitingShare(fromMs: number): number {
    const first = this.#samples.findLast(({ atMs }) => atMs <= fromMs);
    const last = this.#samples.at(-1)!;
    if (first === undefined || first === last) return 0;
    const waits = [...last.waitedMs].map(([pid, ms]) => ms - (first.waitedMs.get(pid) ?? ms));
    return Math.min(1, Math.max(0, ...waits) / (last.atMs - first.atMs));
  }

  #sample(): void {
    const { cluster, journal } = this.#run;
    const atMs = performance.now();
    const beforeMs = this.#samples.at(-1)?.atMs ?? atMs;
    const waitedMs = new Map<number, number>();
    // A throttled process waits for a processor because of an event, and not because of the host.
    const running = cluster.processes.filter((each) =>
      each.state === "running" && !each.isThrottled
    );
    for (const { pid } of [process, cluster.network, ...running]) {
      try {
        waitedMs.set(
          pid,
          Number(readFileSync(`/proc/${pid}/schedstat`, "latin1").split(" ")[1]) / 1e6,
        );
      } catch {
        // It has just ended.
      }
    }
    this.#samples.push({ atMs, waitedMs });
    if (atMs - beforeMs > WINDOW_MS) {
      journal.stalled(beforeMs, `the test did not run for ${inSeconds(atMs - beforeMs)}`);
    } else if (this.waitingShare(atMs - WINDOW_MS) > WAITING_SHARE_MAX) {
      journal.stalled(atMs - WINDOW_MS, "a process got almost no processor time");
    }
  }
}
