import { findCommand } from "../../../commands/table.ts";
import type { Entry, NodeId } from "../../../raft/types.ts";
import { expiredThroughMs } from "../../../storage/expiry_rule.ts";
import { Attempt } from "../../../storage/misses/cache_misses.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import { type Batch, decodeBatch } from "../../entries/batch.ts";
import { loadCommands, loadKeys } from "./needed_data.ts";
import { expiryLimit } from "../../entries/expiry_limit.ts";

/**
 * While an entry waits, the data of later entries are loaded too, up to this cost: about a thousand
 * small commands. More would block the event loop, and leave the cache before it is used.
 */
const COST_AHEAD_MAX = 3072;
/** An entry costs one for each argument, and one for this many of its bytes. */
const BYTES_PER_COST = 1024;

/** Makes committed entries wait for their data from a slow disk, which are then read in parallel. */
export class ColdEntries {
  /** Whether an entry waits, until `tryResume` returns true. */
  isPaused = false;
  /** The number of finished waits for the disk. */
  finishedLoads = 0;
  readonly #ops: RedisOperations;
  readonly #node: NodeId;
  readonly #schedule: () => void;
  /** The loads in progress. Later entries share it while it `isReusable`: it has few loads. */
  #attempt: Attempt | undefined;

  /** `schedule` asks for a turn, in which `tryResume` is called. */
  constructor(ops: RedisOperations, node: NodeId, schedule: () => void) {
    this.#ops = ops;
    this.#node = node;
    this.#schedule = schedule;
  }

  /**
   * Starts loading the data of `entries[at]`, and returns whether the entry must wait for them.
   * While it waits, the data of the following entries are loaded too.
   */
  pauseIfCold(entries: readonly Entry[], at: number): boolean {
    const { misses } = this.#ops;
    if (!misses.isSlow && this.#attempt === undefined) return false;
    const attempt = this.#attempt ??= new Attempt(misses, /* isUrgent */ true, this.#schedule);
    if (attempt.isWaiting) {
      this.isPaused = true;
      return true;
    }
    if (misses.isSlow) {
      this.#load(attempt, entries[at]);
      this.#loadExpired(attempt, entries[at]);
    }
    if (!attempt.isWaiting) {
      if (at === entries.length - 1 || !attempt.isReusable) this.#attempt = undefined;
      return false;
    }
    for (let left = COST_AHEAD_MAX; left > 0 && ++at < entries.length && !attempt.isAtLoadLimit;) {
      left -= 1 + this.#load(attempt, entries[at]);
    }
    // Load the expired keys only for the entry at which the loop has stopped. Until they are
    // deleted, all entries would find the same keys.
    this.#loadExpired(attempt, entries[at] ?? entries[at - 1]);
    this.isPaused = true;
    return true;
  }

  /** Whether the entry that has waited may be tried again now. */
  tryResume(): boolean {
    if (!this.isPaused || this.#attempt?.isWaiting) return false;
    this.finishedLoads++;
    this.isPaused = false;
    return true;
  }

  /** Starts loading the data of an entry's commands. Returns the entry's cost. */
  #load(attempt: Attempt, entry: Entry): number {
    if (entry.kind !== "normal") return 0;
    const ops = this.#ops;
    const batch = this.#batchOf(entry);
    let cost = entry.data.length / BYTES_PER_COST;
    const needed = batch.segments.flatMap(({ node, commands }) => {
      for (const { argv } of commands) cost += argv.length;
      if (node === this.#node) return commands;
      // A node skips the reads of other nodes' clients, so their data are not needed.
      return commands.filter(({ argv }) => findCommand(argv[0] ?? "")?.path !== "read");
    });
    loadCommands(attempt, ops, batch, needed);
    return cost;
  }

  #loadExpired(attempt: Attempt, entry: Entry): void {
    if (entry.kind !== "normal") return;
    const ops = this.#ops;
    const batch = this.#batchOf(entry);
    attempt.run(() => {
      const logTimeMs = Math.floor(batch.timeMs);
      const { version } = ops.applied;
      const throughMs = expiredThroughMs(version, logTimeMs);
      if (ops.nextExpiryMs() > throughMs) return;
      const limit = expiryLimit({ ops, logTimeMs, version }, batch);
      if (limit > 0) loadKeys(attempt, ops, ops.expired(throughMs, limit));
    });
  }

  /** Decodes an entry once, and caches the result in `entry.local`. */
  #batchOf(entry: Entry): Batch {
    if (entry.local === undefined) this.#ops.work.pressure.reportAllocation(entry.data.length);
    return (entry as { local?: Batch }).local ??= decodeBatch(entry.data);
  }
}
