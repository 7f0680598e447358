import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import { STALL, StallTimer } from "./stall_timer.ts";

/** Holders are checked this often. Timeouts count checks, so a stall of the loop adds no time. */
const CHECK_MS = 10;
/** The time between two checks counts against a client only up to this. */
const CLIENT_MS_MAX = 100;

/** What has bytes in a queue, or waits for some. */
export interface Holder {
  /** It is admitted with what it asked for, or else must give up. */
  proceed?(hasSpace: boolean): void;
  /** See `StallTimer.read`. A holder without it never depends on a client. */
  movedBytes?(): number | undefined;
  /** How long it waits while the queue makes no progress. */
  readonly timeoutMs?: number;
}

/** A holder's state in the queue. */
interface Place {
  readonly holder: Holder;
  /** A stalled holder keeps its position, but has no reservation and waits for none. */
  state: "admitted" | "waiting" | "stalled";
  /** What it has in memory, what it needs in order to finish, and what the queue has given it. */
  bytes: number;
  neededBytes: number;
  reservedBytes: number;
  /** When it began to wait. */
  sinceMs: number;
  /** Its `movedBytes` when it stalled. */
  stalledAt: number | undefined;
  readonly timer: StallTimer;
}

/**
 * A queue for memory. A holder is admitted with all that it is known to need, so it can finish,
 * and only if as much stays free, so that small holders pass large ones. One holder at a time is
 * exempt from the limit: so any size gets a turn, and holders that grow cannot wait for each other.
 */
export class ByteQueue {
  /** The memory of all holders. */
  bytes = 0;
  /** Called when a holder has lost its turn while others wait. */
  onStall: () => void = () => {};
  readonly #clock: Clock;
  readonly #bytesMax: () => number;
  /** Oldest first. */
  readonly #places = new Map<Holder, Place>();
  #exempt: Place | undefined;
  #reservedBytes = 0;
  #waiters = 0;
  /** The time in checks, and its value at the last progress. */
  #nowMs = 0;
  #progressMs = 0;
  /** The time that counts against clients, and its value when the exempt holder last stalled. */
  #clientMs = 0;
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

  /** Notes that a holder has `bytes`, and needs `neededBytes` in all. Returns false if it must wait. */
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
      // What arrived before its first turn is not reserved, or waiters would keep each other out.
      this.#enter(place, "waiting", place.reservedBytes > 0 ? Math.min(bytes, neededBytes) : 0);
    }
    if (!fits || holder.movedBytes !== undefined) this.#schedule();
    return fits;
  }

  /** Adds bytes to a holder, unless it must wait for them. */
  add(holder: Holder, moreBytes: number): boolean {
    const bytes = this.bytesOf(holder);
    return this.hold(holder, bytes, bytes + moreBytes) && this.hold(holder, bytes + moreBytes);
  }

  /** Adds bytes in the holder's turn. Sets its `proceed`, and resolves to false at its timeout. */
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

  /** Ends the wait of those that have space, or whose time is up. */
  serve(): void {
    if (!this.hasWaiters) return;
    const waiters = this.#inState("waiting");
    assert(waiters.length === this.#waiters, "each waiter is counted");
    // Clients fail together, as behind a proxy, and the newest has shown life most recently.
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

  /** Ends the newest holders, until the others have at most this size. The exempt one goes on. */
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
