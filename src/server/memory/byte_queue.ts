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
interface Place {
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
  stalledAt: number | undefined;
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
  readonly #places = new Map<Holder, Place>();
  /** The one holder that is exempt from the limit. */
  #exempt: Place | undefined;
  #reservedBytes = 0;
  #waiters = 0;
  /** The clock for the timeouts of waiting holders. It advances by `CHECK_MS` at each check. */
  #nowMs = 0;
  /** The value of `#nowMs` when the queue last made progress. */
  #progressMs = 0;
  /** The clock for clients' stalls: the elapsed time, but at most CLIENT_MS_MAX for each check. */
  #clientMs = 0;
  /** The value of `#clientMs` when the exempt holder last stalled. */
  #exemptStalledMs = -Infinity;
  #isScheduled = false;

  constructor(clock: Clock, bytesMax: () => number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  get hasWaiters(): boolean {
    return this.#waiters > 0;
  }

  get stalled(): Holder[] {
    return this.#inState("stalled").map(({ holder }) => holder);
  }

  isWaiting(holder: Holder): boolean {
    return this.#places.get(holder)?.state === "waiting";
  }

  isStalled(holder: Holder): boolean {
    return this.#places.get(holder)?.state === "stalled";
  }

  bytesOf(holder: Holder): number {
    return this.#places.get(holder)?.bytes ?? 0;
  }

  /**
   * Records that a holder has `bytes`, and needs `neededBytes` in total. Returns false if the
   * holder must wait.
   */
  hold(holder: Holder, bytes: number, neededBytes: number = bytes): boolean {
    assert(bytes >= 0 && neededBytes >= 0, "a holder has a size");
    const place = this.#places.get(holder) ?? this.#add(holder);
    this.bytes += bytes - place.bytes;
    place.bytes = bytes;
    place.neededBytes = neededBytes;
    if (place.state === "stalled" && holder.movedBytes?.() === place.stalledAt) return true;
    if (!this.hasWaiters) this.#exempt ??= place;
    const fits = this.#fits(place);
    if (fits) this.#enter(place, "admitted", neededBytes);
    else if (place.state !== "waiting") {
      place.sinceMs = this.#nowMs;
      // Do not reserve bytes that arrived before the holder's first admission. Otherwise waiting
      // holders would block each other.
      this.#enter(place, "waiting", place.reservedBytes > 0 ? Math.min(bytes, neededBytes) : 0);
    }
    if (!fits || holder.movedBytes !== undefined) this.#schedule();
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
      holder.proceed(true);
    });
  }

  release(holder: Holder): void {
    const place = this.#places.get(holder);
    if (place === undefined) return;
    this.#enter(place, "stalled", 0);
    this.bytes -= place.bytes;
    this.#places.delete(holder);
    if (this.#places.size > 0) return;
    const isEmpty = Math.abs(this.bytes) + Math.abs(this.#reservedBytes) + this.#waiters < 1;
    assert(isEmpty, "a queue without holders holds nothing");
    this.bytes = this.#reservedBytes = 0;
  }

  /** Restarts the timeouts of the waiters. */
  progressed(): void {
    this.#progressMs = this.#nowMs;
  }

  /** Wakes the waiting holders that now fit, or that have timed out. */
  serve(): void {
    if (!this.hasWaiters) return;
    const waiters = this.#inState("waiting");
    assert(waiters.length === this.#waiters, "each waiter is counted");
    // After a stall, exempt the newest waiter instead of the oldest. Clients often fail together,
    // for example behind a proxy, and the newest one is the most likely to be alive.
    const isAfterStall = this.#clientMs - this.#exemptStalledMs < STALL.turnMs;
    this.#exempt ??= waiters.at(isAfterStall ? -1 : 0);
    for (const place of waiters) {
      if (place.state !== "waiting") continue;
      const { holder, sinceMs, neededBytes, reservedBytes } = place;
      const fits = this.#fits(place);
      const endMs = Math.max(sinceMs, this.#progressMs) + (holder.timeoutMs ?? Infinity);
      if (!fits && this.#nowMs < endMs) continue;
      this.#enter(place, "admitted", fits ? neededBytes : reservedBytes);
      holder.proceed?.(fits);
    }
    assert((this.#exempt?.state ?? "admitted") === "admitted", "the exempt holder never waits");
  }

  /** Aborts the newest holders until at most `bytesMax` remain. Spares the exempt holder. */
  shrink(bytesMax: number): void {
    for (const place of [...this.#places.values()].reverse()) {
      const mustEnd = this.bytes > bytesMax && place.bytes > 0 && place !== this.#exempt;
      if (mustEnd) place.holder.proceed?.(false);
    }
  }

  #add(holder: Holder): Place {
    const place: Place = {
      holder,
      state: "admitted",
      bytes: 0,
      neededBytes: 0,
      reservedBytes: 0,
      sinceMs: 0,
      stalledAt: undefined,
      timer: new StallTimer(),
    };
    this.#places.set(holder, place);
    return place;
  }

  /** Sets a holder's state and reservation, and updates the queue's totals. */
  #enter(place: Place, state: Place["state"], reservedBytes: number): void {
    if (state !== place.state) place.timer.read(undefined, this.#clientMs);
    if (state === "stalled" && this.#exempt === place) this.#exempt = undefined;
    this.#waiters += Number(state === "waiting") - Number(place.state === "waiting");
    this.#reservedBytes += reservedBytes - place.reservedBytes;
    place.state = state;
    place.reservedBytes = reservedBytes;
  }

  #inState(state: Place["state"]): Place[] {
    return [...this.#places.values()].filter((place) => place.state === state);
  }

  #fits(place: Place): boolean {
    const { neededBytes, reservedBytes } = place;
    if (place === this.#exempt || neededBytes <= reservedBytes) return true;
    const othersBytes = this.#reservedBytes - reservedBytes - (this.#exempt?.reservedBytes ?? 0);
    return othersBytes + 2 * neededBytes <= this.#bytesMax();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const startMs = this.#clock.monotonicMs();
    this.#clock.after(CHECK_MS, () => {
      this.#isScheduled = false;
      this.#nowMs += CHECK_MS;
      this.#clientMs += Math.min(CLIENT_MS_MAX, this.#clock.monotonicMs() - startMs);
      const timed = this.#inState("admitted").filter(({ holder }) => holder.movedBytes);
      if (timed.length > 0 || this.hasWaiters) this.#schedule();
      for (const place of timed) this.#checkStall(place);
      this.serve();
    });
  }

  /** Takes away the reservation of a holder whose client has been stalled for `STALL.turnMs`. */
  #checkStall(place: Place): void {
    const movedBytes = place.holder.movedBytes?.();
    const stalledMs = place.timer.read(movedBytes, this.#clientMs);
    if (stalledMs === 0 && movedBytes !== undefined) this.progressed();
    if (stalledMs < STALL.turnMs) return;
    if (place === this.#exempt) this.#exemptStalledMs = this.#clientMs;
    place.stalledAt = movedBytes;
    this.#enter(place, "stalled", 0);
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
  turnMs: 1000,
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
    const before = this.#movedBytes;
    const isStalled = movedBytes !== undefined && before !== undefined &&
      Math.abs(movedBytes - before) < STALL.bytes;
    if (isStalled) return nowMs - this.#sinceMs;
    this.#movedBytes = movedBytes;
    this.#sinceMs = nowMs;
    return 0;
  }
}
