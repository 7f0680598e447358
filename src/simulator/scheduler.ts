import { ExpiryHeap, type ExpiryItem } from "../storage/metadata/expiry_heap.ts";

/** An event at a virtual time; cancelled if `run` is undefined. */
export interface ScheduledEvent extends ExpiryItem {
  run: (() => void) | undefined;
}

/** Virtual time: events run in order of their times, and simultaneous ones in scheduling order. */
export class Scheduler {
  nowMs = 0;
  readonly #heap = new ExpiryHeap<ScheduledEvent>();
  #order = 0;

  /** Schedules `run` for a time, or for now if that time has passed. */
  at(timeMs: number, run: () => void): ScheduledEvent {
    const event = {
      dueAtMs: Math.max(timeMs, this.nowMs),
      id: this.#order++,
      heapIndex: -1,
      run,
    };
    this.#heap.push(event);
    return event;
  }

  after(delayMs: number, run: () => void): ScheduledEvent {
    return this.at(this.nowMs + delayMs, run);
  }

  /** The time of the next event; Infinity if there is none. */
  get nextMs(): number {
    while (this.#heap.size > 0 && this.#heap.top!.run === undefined) this.#heap.pop();
    return this.#heap.top?.dueAtMs ?? Infinity;
  }

  /** Advances the time to the next event, and removes and returns that event. */
  take(): (() => void) | undefined {
    if (this.nextMs === Infinity) return undefined;
    const { dueAtMs, run } = this.#heap.pop()!;
    this.nowMs = dueAtMs;
    return run;
  }
}
