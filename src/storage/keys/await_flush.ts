import { type Clock, sleep } from "../../base/clock.ts";
import { SqliteError } from "../sqlite/types.ts";
import type { StateStore } from "./state_store.ts";

/** How long a wait lasts while something prevents flushes. */
const BLOCKED_MS_MAX = 30_000;
const POLL_MS = 5;

/** What a wait for a flush uses of the state. */
export type FlushedState = Pick<
  StateStore,
  "applied" | "durable" | "schedule" | "flusher" | "retry" | "indexMax" | "onFlushDue"
>;

/**
 * Waits until state.db has the entry at `index`, however long its flush takes. Rejects with
 * SqliteError if flushes are prevented for 30 s: by a full disk, by another program's lock, or by
 * entries that no majority has synced. `check` throws to end the wait.
 */
export async function awaitFlush(
  ops: FlushedState,
  index: number,
  { clock, check }: { readonly clock: Clock; readonly check: () => void },
): Promise<void> {
  let blockedMs = 0;
  for (check(); ops.durable.index < index; check()) {
    const { isDiskFull, isLocked } = ops.retry;
    const isUnsynced = !ops.flusher.isRemote && ops.applied.index > ops.indexMax();
    const isBlocked = isDiskFull || isLocked || isUnsynced;
    if (isBlocked && blockedMs >= BLOCKED_MS_MAX) {
      let reason = "no majority has synced them";
      if (isDiskFull) reason = "the disk is full";
      else if (isLocked) reason = "another program has locked it";
      throw new SqliteError(
        `the latest writes cannot be written to state.db: ${reason}`,
        isDiskFull ? "SQLITE_FULL" : "SQLITE_BUSY",
      );
    }
    ops.schedule.isUrgent = true;
    ops.onFlushDue();
    const startMs = clock.monotonicMs();
    await sleep(clock, POLL_MS);
    if (isBlocked) blockedMs += clock.monotonicMs() - startMs;
  }
}
