import { findCommand } from "../../commands/table.ts";
import type { Entry, NodeId } from "../../raft/types.ts";
import { BackgroundReads } from "../../storage/misses/background_reads.ts";
import { Attempt } from "../../storage/misses/cache_misses.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import { type Batch, decodeBatch } from "../entries/batch.ts";
import { loadData, loadKeys } from "./needed_data.ts";
import { expiryShare } from "../state_machine/expiry.ts";

/** While an entry waits, the data of this many later commands are loaded too. */
const COMMANDS_AHEAD_MAX = 1024;
/** The keys that expire within this time are loaded in the background, up to this number. */
const EXPIRY_AHEAD_MS = 1000;
const EXPIRY_AHEAD_KEYS = 512;
const EXPIRY_CHECK_MS = 50;

/** Makes committed entries wait for their data from a slow disk, which are then read in parallel. */
export class ColdEntries {
  /** Whether an entry waits, until `resumes` returns true. */
  isPaused = false;
  readonly #ops: RedisOperations;
  readonly #node: NodeId;
  readonly #schedule: () => void;
  readonly #expiring: BackgroundReads;
  #attempt: Attempt | undefined;
  #expiryCheckMs = 0;

  /** `schedule` asks for a turn, in which `resumes` is called. */
  constructor(ops: RedisOperations, node: NodeId, schedule: () => void) {
    this.#ops = ops;
    this.#node = node;
    this.#schedule = schedule;
    this.#expiring = new BackgroundReads(ops.misses);
  }

  /** Whether the next entry, at this position, must wait. */
  pausesAt(entries: readonly Entry[], at: number): boolean {
    const { misses } = this.#ops;
    if (!misses.isSlow && this.#attempt === undefined) return false;
    const attempt = this.#attempt ??= new Attempt(misses, true, this.#schedule);
    if (attempt.isWaiting) return this.isPaused = true;
    if (misses.isSlow) this.#load(attempt, entries[at]);
    if (!attempt.isWaiting) {
      if (at === entries.length - 1 || !attempt.isReusable) this.#attempt = undefined;
      return false;
    }
    for (let left = COMMANDS_AHEAD_MAX; left > 0 && ++at < entries.length && !attempt.isFull;) {
      left -= 1 + this.#load(attempt, entries[at]);
    }
    return this.isPaused = true;
  }

  /** Whether the entry that has waited may be tried again now. */
  resumes(): boolean {
    if (!this.isPaused || this.#attempt?.isWaiting) return false;
    this.isPaused = false;
    return true;
  }

  /** Loads the keys that expire next, so that no entry waits for them. */
  loadExpiring(nowMs: number): void {
    const ops = this.#ops;
    if (!ops.misses.isSlow || nowMs < this.#expiryCheckMs) return;
    this.#expiryCheckMs = nowMs + EXPIRY_CHECK_MS;
    this.#expiring.run((attempt) => {
      const keys = ops.expired(ops.applied.logTimeMs + EXPIRY_AHEAD_MS, EXPIRY_AHEAD_KEYS);
      if (attempt !== undefined) loadKeys(attempt, ops, keys);
    });
  }

  /** Returns the number of the entry's commands. */
  #load(attempt: Attempt, entry: Entry): number {
    if (entry.kind !== "normal") return 0;
    const ops = this.#ops;
    const batch = (entry as { local?: Batch }).local ??= decodeBatch(entry.data);
    let count = 0;
    for (const { node, commands } of batch.segments) {
      for (const command of commands) {
        // A node skips the reads of others.
        const isSkipped = node !== this.#node &&
          findCommand(command.argv[0] ?? "")?.path === "read";
        if (!isSkipped) loadData(attempt, ops, command);
      }
      count += commands.length;
    }
    const limit = expiryShare(batch.timeMs - ops.applied.logTimeMs, batch);
    attempt.run(() => loadKeys(attempt, ops, ops.expired(batch.timeMs, Math.ceil(limit))));
    return count;
  }
}
