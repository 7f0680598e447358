import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { LOGGED_STALL_MS } from "../constants.ts";
import { garbageCollectionCount } from "../runtime/garbage.ts";
import type { Diagnostics } from "../server/features/monitoring/diagnostics.ts";
import { StallLog } from "../server/metrics/stall_log.ts";
import { COUNTED_STALL_MS, type Stall, Stalls } from "../server/metrics/stalls.ts";
import type { NodeCore, NodeCoreOptions } from "./core.ts";

export interface StallWatchOptions extends Pick<NodeCoreOptions, "storage"> {
  readonly core: NodeCore;
  readonly diagnostics: Diagnostics;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The processor time of the process so far. */
  readonly cpuMs: () => number;
}

/**
 * Finds the causes of a node's stalls, and logs the long ones. It runs at the loop's timers and
 * during long iterations, so a request does no work for it.
 */
export class StallWatch {
  readonly #options: StallWatchOptions;
  readonly #stalls: Stalls;
  #log: StallLog | undefined;
  /** The latest long stall of the loop, on the monotonic clock. */
  #lastLong = { fromMs: 0, toMs: 0 };

  constructor(options: StallWatchOptions) {
    const { core, storage, diagnostics, cpuMs } = this.#options = options;
    this.#stalls = new Stalls({
      workedMs: {
        "log-io": () => storage.log.metrics.blockedMs,
        "disk-read": () => storage.ops.misses.blockedMs,
        "command": () => diagnostics.slowCommands.totalMs,
        "flush": () => core.flushMs,
        "snapshot": () => core.cluster.snapshots.installingMs,
        "expire-cycle": () => core.server?.metrics.expiryMs ?? 0,
        "eviction-cycle": () => core.group?.evictionMs ?? 0,
        "requests": () => core.server?.metrics.turnsMs ?? 0,
      },
      collections: garbageCollectionCount,
      cpuMs,
      onStall: (stall) => this.#report(stall),
    });
  }

  get totals(): Stalls["totals"] {
    return this.#stalls.totals;
  }

  /** Call it when the node's ports are open. Before that, no client waits. */
  beginLogging(): void {
    this.#log = new StallLog(this.#options.logger, this.#options.clock);
  }

  /** Call it during long work on the data, with the length of the iteration so far. */
  onWork(iterationMs: number): void {
    if (iterationMs < COUNTED_STALL_MS) return;
    this.#stalls.onProgress(iterationMs);
    const { core, storage, diagnostics } = this.#options;
    const command = core.group?.untimedCommand;
    if (command === undefined) return;
    const tenant = storage.metadata.tenants.withId(command.tenant);
    diagnostics.slowCommands.sample(command, tenant?.name || "default");
  }

  /** Call it at each timer of the loop, with its delay. */
  onTimer(lateMs: number): void {
    const { core: { deadlines: { nowMs, plannedMs } }, diagnostics } = this.#options;
    // `lateMs` leaves out the time that the tasks of the previous timer took.
    const stalledMs = Math.max(lateMs, nowMs - plannedMs);
    if (stalledMs >= LOGGED_STALL_MS) this.#lastLong = { fromMs: nowMs - stalledMs, toMs: nowMs };
    this.#stalls.onTimer(stalledMs);
    diagnostics.slowCommands.onTimer(nowMs);
    this.#reportLongCommit();
    this.#log?.writeDelayed();
  }

  #report({ cause, ms, cpuMs }: Stall): void {
    const { diagnostics, storage } = this.#options;
    diagnostics.recordStall(cause, ms);
    if (ms < LOGGED_STALL_MS) return;
    const { slowest } = diagnostics.slowCommands;
    const command = cause === "command" || (slowest?.ms ?? 0) >= ms / 2 ? slowest : undefined;
    this.#log?.add({
      cause,
      ms: Math.round(ms),
      cpu_ms: Math.round(cpuMs),
      ...command && { ...command.describe(), command_ms: Math.round(command.ms) },
      making_snapshot: storage.maker.isActive || undefined,
    });
  }

  /** Logs an fsync of the log's thread, during which writes waited although the loop was free. */
  #reportLongCommit(): void {
    const { metrics } = this.#options.storage.log;
    if (metrics.longCommit === undefined) return;
    const { ms, endMs } = metrics.longCommit;
    metrics.longCommit = undefined;
    const { fromMs, toMs } = this.#lastLong;
    const reportedMs = Math.max(0, Math.min(endMs, toMs) - Math.max(endMs - ms, fromMs));
    if (ms - reportedMs >= LOGGED_STALL_MS) this.#log?.add({ cause: "fsync", ms: Math.round(ms) });
  }
}
