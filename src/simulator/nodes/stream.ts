import { Buffer } from "node:buffer";
import type { StreamSocket } from "../../sockets/types.ts";
import type { Scheduler } from "../scheduler.ts";
import { toBuffer } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";
import type { Process } from "../process.ts";

/** One end of a simulated connection of a client or a proxy. */
export class SimStream implements StreamSocket {
  readonly writableLength = 0;
  readonly writableNeedDrain = false;
  isClosed = false;
  /** The other end. */
  peer!: SimStream;
  /** Nothing arrives at this end before this time. */
  arrivesMs = 0;
  /** What this end writes takes this much longer. */
  distanceMs = 0;
  readonly #scheduler: Scheduler;
  readonly #random: Prng;
  readonly #process: Process | undefined;
  readonly #listeners: Record<string, ((chunk: Buffer) => void)[]> = {};

  private constructor(scheduler: Scheduler, random: Prng, process?: Process) {
    this.#scheduler = scheduler;
    this.#random = random;
    this.#process = process;
  }

  /** Returns the near end of a new connection, whose far end is in `process`. */
  static open(scheduler: Scheduler, random: Prng, process?: Process): SimStream {
    const near = new SimStream(scheduler, random);
    near.peer = new SimStream(scheduler, random, process);
    near.peer.peer = near;
    return near;
  }

  write(data: string | Uint8Array): void {
    if (this.isClosed || this.#process?.isAlive === false) return;
    const bytes = typeof data === "string" ? toBuffer(data) : Buffer.from(data);
    // A tenth of the writes arrives in two parts.
    const cut = this.#random.next() < 0.1 ? this.#random.below(bytes.length) : 0;
    if (cut > 0) this.peer.#scheduleArrival("data", Buffer.from(bytes.subarray(0, cut)));
    this.peer.#scheduleArrival("data", bytes.subarray(cut));
  }

  end(): void {
    this.destroy();
  }

  /** What this end has written still arrives. */
  destroy(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#scheduleArrival("close");
    this.peer.#scheduleArrival("close");
  }

  on(event: string, listener: (value: never) => void): void {
    (this.#listeners[event] ??= []).push(listener as (chunk: Buffer) => void);
  }

  setKeepAlive(): void {}
  pause(): void {}
  resume(): void {}

  #scheduleArrival(event: "data" | "close", chunk?: Buffer): void {
    const emit = (): void => {
      if (event === "data" && this.isClosed) return;
      this.isClosed ||= event === "close";
      const listeners = this.#listeners[event] ?? [];
      for (const listener of event === "close" ? listeners.splice(0) : listeners) listener(chunk!);
    };
    const sentMs = this.peer.#process?.sendMs ?? this.#scheduler.nowMs;
    this.arrivesMs = Math.max(this.arrivesMs, sentMs + this.peer.distanceMs) + 0.01 +
      this.#random.next();
    this.#scheduler.at(this.arrivesMs, () => {
      if (this.#process === undefined) emit();
      else if (this.#process.isAlive) this.#process.enter(emit);
      else this.peer.destroy();
    });
  }
}
