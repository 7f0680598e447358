import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";

/**
 * The interval at which holders are checked. Timeouts count checks, so a stall of the event loop
 * does not count toward them.
 */
const CHECK_MS = 10;
/** At most this much of the time between two checks counts toward a client's stall. */
const CLIENT_MS_MAX = 100;

/** A request or reply that holds memory in a queue, or waits for memory. */
export interface Holder {
  /** Ends a wait. With `hasSpace`, the requested bytes are granted; otherwise the holder aborts. */
  proceed?(hasSpace: boolean): void;
  /** See `StallTimer.read`. Absent if the holder's progress never depends on a client. */
  movedBytes?(): number | undefined;
  /** The holder's wait fails after this long without progress in the queue. Absent: never. */
  readonly timeoutMs?: number;
}

/** A holder's state in the queue. */
interface HolderEntry {
  readonly holder: Holder;
  /** A stalled holder keeps its position in the queue, but neither has nor awaits a reservation. */
  state: "admitted" | "waiting" | "stalled";
  /** The bytes that the holder has in memory. */
  bytes: number;
  /** The total that the holder needs to finish. */
  neededBytes: number;
  /** The bytes that count against the queue's limit for this holder. */
  reservedBytes: number;
  /** When the holder began to wait, on the queue's clock `#nowMs`. */
  sinceMs: number;
  /** The holder's `movedBytes` when it stalled. */
  movedAtStall: number | undefined;
  readonly timer: StallTimer;
}

/**
 * Admission control for memory. A _holder_ (a request or a reply) declares how much memory it
 * needs, and either gets a reservation or waits.
 * - A holder is admitted with its whole known size, so that it can finish.
 * - A holder is admitted only if the same amount stays free, so that small holders can overtake
 *   large ones.
 * - One holder at a time is exempt from the limit, and never waits. So a holder of any size is
 *   eventually admitted, and growing holders cannot deadlock.
 * - A holder whose client is stalled (see STALL) loses its reservation, so that it does not
 *   block the others.
 */
export class ByteQueue {
  /** The memory of all holders. */
  bytes = 0;
  /** Called when a stalled holder has lost its reservation while other holders wait. */
  onStall: () => void = () => {};
  readonly #clock: Clock;
  readonly #bytesMax: () => number;
  /** The state of each holder, oldest first. */
  readonly #entries = new Map<Holder, HolderEntry>();
  /** The one holder that is exempt from the limit. */
  #exempt: HolderEntry | undefined;
  #reservedBytes = 0;
  #waiterCount = 0;
  /** The clock for the timeouts of waiting holders. It advances by `CHECK_MS` at each check. */
  #waitClockMs = 0;
  /** The value of `#waitClockMs` when the queue last made progress. */
  #progressAtMs = 0;
  /** The clock for clients' stalls: the elapsed time, but at most CLIENT_MS_MAX for each check. */
  #stallClockMs = 0;
  /** The value of `#stallClockMs` when the exempt holder last stalled. */
  #exemptStalledAtMs = -Infinity;
  #isScheduled = false;

  constructor(clock: Clock, bytesMax: () => number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  get hasWaiters(): boolean {
    return this.#waiterCount > 0;
  }

  get stalled(): Holder[] {
    return this.#entriesInState("stalled").map(({ holder }) => holder);
  }

  isWaiting(holder: Holder): boolean {
    return this.#entries.get(holder)?.state === "waiting";
  }

  isStalled(holder: Holder): boolean {
    return this.#entries.get(holder)?.state === "stalled";
  }

  bytesOf(holder: Holder): number {
    return this.#entries.get(holder)?.bytes ?? 0;
  }

  /**
   * Records that a holder has `bytes`, and needs `neededBytes` in total. Returns false if the
   * holder must wait.
   */
  hold(holder: Holder, bytes: number, neededBytes: number = bytes): boolean {
    assert(bytes >= 0 && neededBytes >= 0, "a holder has a size");
    const entry = this.#entries.get(holder) ?? this.#addEntry(holder);
    this.bytes += bytes - entry.bytes;
    entry.bytes = bytes;
    entry.neededBytes = neededBytes;
    if (entry.state === "stalled" && holder.movedBytes?.() === entry.movedAtStall) return true;
    if (!this.hasWaiters) this.#exempt ??= entry;
    const fits = this.#fits(entry);
    if (fits) this.#setState(entry, "admitted", neededBytes);
    else if (entry.state !== "waiting") {
      entry.sinceMs = this.#waitClockMs;
      // Do not reserve bytes that arrived before the holder's first admission. Otherwise waiting
      // holders would block each other.
      this.#setState(entry, "waiting", entry.reservedBytes > 0 ? Math.min(bytes, neededBytes) : 0);
    }
    if (!fits || holder.movedBytes !== undefined) this.#scheduleCheck();
    return fits;
  }

  /** Adds bytes to a holder. Returns false, and adds nothing, if the holder must wait. */
  add(holder: Holder, moreBytes: number): boolean {
    const bytes = this.bytesOf(holder);
    return this.hold(holder, bytes, bytes + moreBytes) && this.hold(holder, bytes + moreBytes);
  }

  /**
   * Adds bytes once the queue admits them. Overwrites the holder's `proceed`, and resolves to false
   * at the holder's timeout.
   */
  grow(holder: Holder, moreBytes: number): Promise<boolean> {
    return new Promise((resolve) => {
      holder.proceed = (hasSpace) => {
        if (!hasSpace || this.add(holder, moreBytes)) resolve(hasSpace);
      };
      holder.proceed(/* hasSpace */ true);
    });
  }

  release(holder: Holder): void {
    const entry = this.#entries.get(holder);
    if (entry === undefined) return;
    // The state "stalled" gives up the reservation, the wait and the exemption.
    this.#setState(entry, "stalled", 0);
    this.bytes -= entry.bytes;
    this.#entries.delete(holder);
    if (this.#entries.size > 0) return;
    const isEmpty = Math.abs(this.bytes) + Math.abs(this.#reservedBytes) + this.#waiterCount < 1;
    assert(isEmpty, "a queue without holders holds nothing");
    this.bytes = this.#reservedBytes = 0;
  }

  /** Restarts the timeouts of the waiters. */
  recordProgress(): void {
    this.#progressAtMs = this.#waitClockMs;
  }

  /** Wakes the waiting holders that now fit, or that have timed out. */
  serve(): void {
    if (!this.hasWaiters) return;
    const waiters = this.#entriesInState("waiting");
    assert(waiters.length === this.#waiterCount, "each waiter is counted");
    // After a stall, exempt the newest waiter instead of the oldest. Clients often fail together,
    // for example behind a proxy, and the newest one is the most likely to be alive.
    const isAfterStall = this.#stallClockMs - this.#exemptStalledAtMs < STALL.reservationMs;
    this.#exempt ??= waiters.at(isAfterStall ? -1 : 0);
    for (const entry of waiters) {
      if (entry.state !== "waiting") continue;
      const { holder, sinceMs, neededBytes, reservedBytes } = entry;
      const fits = this.#fits(entry);
      const endMs = Math.max(sinceMs, this.#progressAtMs) + (holder.timeoutMs ?? Infinity);
      if (!fits && this.#waitClockMs < endMs) continue;
      this.#setState(entry, "admitted", fits ? neededBytes : reservedBytes);
      holder.proceed?.(fits);
    }
    assert((this.#exempt?.state ?? "admitted") === "admitted", "the exempt holder never waits");
  }

  /** Aborts the newest holders until at most `bytesMax` remain. Spares the exempt holder. */
  shrink(bytesMax: number): void {
    for (const entry of [...this.#entries.values()].reverse()) {
      const mustEnd = this.bytes > bytesMax && entry.bytes > 0 && entry !== this.#exempt;
      if (mustEnd) entry.holder.proceed?.(/* hasSpace */ false);
    }
  }

  #addEntry(holder: Holder): HolderEntry {
    const entry: HolderEntry = {
      holder,
      state: "admitted",
      bytes: 0,
      neededBytes: 0,
      reservedBytes: 0,
      sinceMs: 0,
      movedAtStall: undefined,
      timer: new StallTimer(),
    };
    this.#entries.set(holder, entry);
    return entry;
  }

  /** Sets a holder's state and reservation, and updates the queue's totals. */
  #setState(entry: HolderEntry, state: HolderEntry["state"], reservedBytes: number): void {
    if (state !== entry.state) entry.timer.read(undefined, this.#stallClockMs);
    if (state === "stalled" && this.#exempt === entry) this.#exempt = undefined;
    this.#waiterCount += Number(state === "waiting") - Number(entry.state === "waiting");
    this.#reservedBytes += reservedBytes - entry.reservedBytes;
    entry.state = state;
    entry.reservedBytes = reservedBytes;
  }

  #entriesInState(state: HolderEntry["state"]): HolderEntry[] {
    return [...this.#entries.values()].filter((entry) => entry.state === state);
  }

  #fits(entry: HolderEntry): boolean {
    const { neededBytes, reservedBytes } = entry;
    if (entry === this.#exempt || neededBytes <= reservedBytes) return true;
    const othersBytes = this.#reservedBytes - reservedBytes - (this.#exempt?.reservedBytes ?? 0);
    return othersBytes + 2 * neededBytes <= this.#bytesMax();
  }

  #scheduleCheck(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const startMs = this.#clock.monotonicMs();
    this.#clock.after(CHECK_MS, () => {
      this.#isScheduled = false;
      this.#waitClockMs += CHECK_MS;
      this.#stallClockMs += Math.min(CLIENT_MS_MAX, this.#clock.monotonicMs() - startMs);
      const timed = this.#entriesInState("admitted").filter(({ holder }) => holder.movedBytes);
      if (timed.length > 0 || this.hasWaiters) this.#scheduleCheck();
      for (const entry of timed) this.#checkStall(entry);
      this.serve();
    });
  }

  /** Takes away the reservation of a holder whose client is stalled for `STALL.reservationMs`. */
  #checkStall(entry: HolderEntry): void {
    const movedBytes = entry.holder.movedBytes?.();
    const stalledMs = entry.timer.read(movedBytes, this.#stallClockMs);
    if (stalledMs === 0 && movedBytes !== undefined) this.recordProgress();
    if (stalledMs < STALL.reservationMs) return;
    if (entry === this.#exempt) this.#exemptStalledAtMs = this.#stallClockMs;
    entry.movedAtStall = movedBytes;
    this.#setState(entry, "stalled", 0);
    if (this.hasWaiters) this.onStall();
  }
}

/**
 * Defines when a client that holds memory is stalled, whether it sends a request or reads a reply.
 * A stall lasts from when the node begins to wait for the client until the client has transferred
 * `bytes`.
 */
export const STALL = {
  bytes: 64 * 1024,
  /** After a stall of this length, the client only loses its reservation in a queue. */
  reservationMs: 1000,
  /** After a stall of this length, the client is disconnected if the node needs its memory. */
  closeMs: 10_000,
} as const;

/** Measures how long one client has been stalled. */
export class StallTimer {
  #movedBytes: number | undefined;
  #sinceMs = 0;

  /**
   * Returns the duration of the stall so far. `movedBytes` changes with each byte that the client
   * transfers, and is undefined while the node is not waiting for the client.
   */
  read(movedBytes: number | undefined, nowMs: number): number {
    const movedBefore = this.#movedBytes;
    const isStalled = movedBytes !== undefined && movedBefore !== undefined &&
      Math.abs(movedBytes - movedBefore) < STALL.bytes;
    if (isStalled) return nowMs - this.#sinceMs;
    this.#movedBytes = movedBytes;
    this.#sinceMs = nowMs;
    return 0;
  }
}
