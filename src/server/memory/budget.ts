import type { Clock } from "../../base/clock.ts";
import { ByteQueue } from "./byte_queue.ts";
import { LEVEL, MemoryGauge, type ProcessMemory } from "./gauge.ts";
import { type AccountName, clusterLimits, type MemoryPlan } from "./plan.ts";
import { SharedMessages } from "./shared_messages.ts";

/**
 * What gives way when a collection has not freed enough, in order. An account gives what the
 * process lacks to be below `level`, but `keeps` a share of its limit.
 */
const GIVES_WAY: readonly { name: AccountName; level: number; keeps: number }[] = [
  { name: "documents", level: LEVEL.high, keeps: 0 },
  { name: "scripts", level: LEVEL.high, keeps: 0 },
  { name: "slowlog", level: LEVEL.high, keeps: 1 }, // drops the oldest entries
  { name: "cache", level: LEVEL.high, keeps: 0 },
  { name: "tracking", level: LEVEL.high, keeps: 1 / 4 }, // invalidates the oldest keys
  { name: "messages", level: LEVEL.critical, keeps: 1 / 4 }, // closes the slowest subscribers
  { name: "clients", level: LEVEL.critical, keeps: 1 }, // closes the largest clients
  { name: "clients", level: LEVEL.last, keeps: 1 / 16 },
  { name: "replies", level: LEVEL.last, keeps: 1 / 16 }, // closes those with the most unread
  { name: "sessions", level: LEVEL.last, keeps: 1 / 16 }, // drops the replies kept for proxies
  { name: "connections", level: LEVEL.last, keeps: 1 / 4 }, // closes the newest
  { name: "threads", level: LEVEL.last, keeps: 0 }, // ends a dump or a verification
  { name: "requests", level: LEVEL.ceiling, keeps: 1 / 16 }, // ends the newest that wait
];

/** What clients hold between commands: see `MemoryPlan.heldBytes`. */
const HELD: readonly AccountName[] = ["tracking", "replies", "messages", "clients", "connections"];
/** These are added up at one of so many measurements, as that visits each client. */
const MEASUREMENTS_PER_SUM = 12;
/** A command takes up to this many times its limit, such as for the heap of a script. */
const COMMAND_FACTOR = 4;

/** A collection is repeated for garbage of these shares of the margin and of the free memory, … */
const GARBAGE_SHARE = { margin: 1 / 7, free: 0.4 } as const;
/** … or after this multiple of the time that it took. */
const PAUSE_FACTOR = 20;
/** While the size of a process near its limit changes, it is also measured at this interval. */
const WATCH_MS = 2;

/** Input takes up to this many times its size when it is decoded, copied and logged. */
export const INPUT_FACTOR = 3;
/** Output is copied for its socket, and once more by TLS. */
export const OUTPUT_FACTOR = 2;

/** An owner of an account. It does its own counting. */
export interface Account {
  bytes(): number;
  /** Frees memory down to this size, or as far as it can. It is called between commands. */
  shrink?(bytes: number): void;
}

/** The memory of a node: its accounts, and what it does when the process nears its limit. */
export class MemoryBudget {
  readonly plan: MemoryPlan;
  readonly gauge: MemoryGauge;
  /** Large requests pass two queues: while they are received, and from their start to their reply. */
  readonly arriving: ByteQueue;
  readonly running: ByteQueue;
  readonly messages: SharedMessages = new SharedMessages();
  /** The number of forced collections. */
  collections = 0;
  /** Whether the pressure was high at the last measurement. */
  isShort = false;
  /** The cluster's `command-memory-limit`. */
  commandBytes: () => number = () => this.plan.commandBytes;
  /** Counts a connection that an owner has closed for its memory. */
  onEvicted: () => void = () => {};
  readonly #clock: Clock;
  readonly #process: ProcessMemory | undefined;
  readonly #accounts = new Map<AccountName, Account[]>();
  #untilMeasuredBytes = 0;
  #measurements = 0;
  #heldBytes = 0;
  /** The most free bytes since the last collection, the output then, and the end of its pause. */
  #collected = { freeBytes: Infinity, outputBytes: 0, untilMs: 0 };
  /** The allocation that has led to a collection, until the accounts have given way. */
  #wantedBytes: number | undefined;
  /** The free bytes when the last timer was set; undefined while it runs. */
  #watchedBytes: number | undefined = 0;

  /** Without `process`, only the limits of the accounts apply. */
  constructor(plan: MemoryPlan, clock: Clock, process?: ProcessMemory) {
    const { limits } = this.plan = plan;
    this.gauge = new MemoryGauge(plan, clock, process);
    this.#clock = clock;
    this.#process = process;
    const running = this.running = new ByteQueue(
      clock,
      () => limits.writes / (this.isShort ? 8 : 1),
    );
    const isBusy = () => this.isShort || running.bytes > limits.writes;
    const arriving = this.arriving = new ByteQueue(
      clock,
      () => limits.requests / (isBusy() ? 8 : 1),
    );
    // What a stalled client has sent counts for that client.
    const stalledBytes = (bytesMax = Infinity) =>
      dropLargest(arriving.stalled, bytesMax, {
        sizeOf: (holder) => arriving.bytesOf(holder),
        drop: (holder) => holder.proceed?.(false),
      });
    this.open("clients", { bytes: stalledBytes, shrink: stalledBytes });
    this.open("requests", {
      bytes: () => arriving.bytes - stalledBytes(),
      shrink: (to) => arriving.shrink(to + stalledBytes()),
    });
    const { messages } = this;
    messages.onAllocate = (bytes) => this.allocates(bytes);
    messages.bytesMax = () => this.isShort ? limits.messages : plan.sharedBytes;
    this.open("messages", { bytes: () => messages.bytes, shrink: (to) => messages.shrink(to) });
  }

  /** Adds an owner to an account. */
  open(name: AccountName, owner: Account): void {
    this.#accounts.set(name, [...this.#accounts.get(name) ?? [], owner]);
  }

  get usage(): { name: string; bytes: number; bytesMax: number }[] {
    return Object.entries({ ...this.plan.limits, ...clusterLimits(this.commandBytes()) })
      .map(([name, bytesMax]) => ({ name, bytes: this.#bytesOf(name as AccountName), bytesMax }));
  }

  get processBytes(): number {
    return this.#process?.privateBytes() ?? 0;
  }

  /** Whether clients may buffer more than they must, without the risk of being disconnected. */
  get mayBuffer(): boolean {
    return this.#heldBytes < this.plan.heldBytes * 7 / 8 &&
      !this.hasReached((LEVEL.high + LEVEL.critical) / 2);
  }

  /** Whether the process has been at this level since its last collection. */
  hasReached(level: number): boolean {
    return this.isShort && this.#collected.freeBytes < this.gauge.at(level);
  }

  /**
   * Announces an allocation. It may collect garbage, but changes no state, so a command may call
   * it. Returns false if the process would reach `level`.
   */
  allocates(bytes: number, level: number = LEVEL.critical): boolean {
    return (this.#untilMeasuredBytes -= bytes) > 0 ||
      this.#measure(bytes) - bytes >= this.gauge.at(level);
  }

  /** `allocates` between commands, where accounts can give way at once. */
  receives(bytes: number, level: number = LEVEL.critical): boolean {
    const fits = this.allocates(bytes, level);
    this.relieve();
    return fits || this.gauge.read() - bytes >= this.gauge.at(level);
  }

  /** Finds growth that nothing has announced. Call it between commands. */
  check(): void {
    this.#measure(0);
    this.relieve();
  }

  /** Makes accounts give way, if a measurement has asked for that. Call it between commands. */
  relieve(): void {
    if (this.#measurements >= MEASUREMENTS_PER_SUM) this.#limitHeld();
    const [{ gauge }, wantedBytes] = [this, this.#wantedBytes];
    if (wantedBytes === undefined) return;
    this.#wantedBytes = undefined;
    // What was allocated since the collection may be garbage.
    const freeBytes = Math.max(gauge.read(), this.#collected.freeBytes);
    // With no more than it lacks, the next collection would be due at once.
    const spareBytes = GARBAGE_SHARE.margin * gauge.marginBytes;
    let freedBytes = this.#releasedBytes;
    for (const { name, level, keeps } of GIVES_WAY) {
      // No client loses its connection for an allocation that may be refused.
      const aheadBytes = level === LEVEL.high ? wantedBytes + spareBytes : 0;
      const lackedBytes = gauge.at(level) + aheadBytes - freeBytes - freedBytes;
      if (lackedBytes > 0) freedBytes += this.#take(name, lackedBytes + spareBytes, keeps);
    }
    this.isShort = freeBytes + freedBytes < gauge.at(LEVEL.high);
    const isUrgent = freeBytes - wantedBytes < gauge.at(LEVEL.critical);
    if (isUrgent && freedBytes > spareBytes / 2) this.#collect(wantedBytes);
  }

  /** Returns the free bytes, after a collection if one is due. */
  #measure(comingBytes: number): number {
    const [{ gauge }, last] = [this, this.#collected];
    let freeBytes = gauge.read();
    const highBytes = gauge.at(LEVEL.high);
    const garbageBytesMin = GARBAGE_SHARE.margin * gauge.marginBytes;
    if (comingBytes > 0 || !this.mayBuffer) this.#measurements++;
    last.freeBytes = Math.max(last.freeBytes, freeBytes);
    if (freeBytes - comingBytes < highBytes) {
      const isWorthwhile = last.freeBytes - freeBytes + this.#releasedBytes + comingBytes >=
        Math.max(garbageBytesMin, GARBAGE_SHARE.free * (last.freeBytes - gauge.at(LEVEL.ceiling)));
      if (isWorthwhile || this.#clock.monotonicMs() >= last.untilMs) {
        freeBytes = this.#collect(this.#wantedBytes = comingBytes);
      }
    }
    this.isShort = freeBytes < highBytes;
    this.#untilMeasuredBytes = Math.min(this.plan.stepBytes, gauge.marginBytes / 32) /
      (this.isShort ? 4 : 1);
    if (freeBytes < highBytes + garbageBytesMin) this.#watch(freeBytes);
    return freeBytes;
  }

  get #outputBytes(): number {
    return this.#bytesOf("replies") + this.#bytesOf("messages");
  }

  /** Output that was sent or dropped since the last collection: garbage that shows as no growth. */
  get #releasedBytes(): number {
    return Math.max(0, this.#collected.outputBytes - this.#outputBytes);
  }

  #watch(freeBytes: number): void {
    if (this.#watchedBytes === undefined || this.#watchedBytes === freeBytes) return;
    this.#watchedBytes = undefined;
    this.#clock.after(WATCH_MS, () => {
      this.#watchedBytes = freeBytes;
      this.check();
    });
  }

  /** Returns the free bytes afterwards. */
  #collect(comingBytes: number): number {
    const [{ gauge }, startMs] = [this, this.#clock.monotonicMs()];
    this.#process?.collect(gauge.capacityBytes - gauge.at(LEVEL.critical) - comingBytes);
    this.collections++;
    const [freeBytes, endMs] = [gauge.read(), this.#clock.monotonicMs()];
    const untilMs = endMs + PAUSE_FACTOR * (endMs - startMs);
    this.#collected = { freeBytes, outputBytes: this.#outputBytes, untilMs };
    return freeBytes;
  }

  /** Keeps space for the next command, which may be short, and within which nothing gives way. */
  #limitHeld(): void {
    const { gauge, plan: { heldBytes, commandBytes } } = this;
    this.#measurements = this.#heldBytes = 0;
    if (this.#process !== undefined && this.processBytes < heldBytes * 7 / 8) return;
    this.#heldBytes = HELD.reduce((sum, name) => sum + this.#bytesOf(name), 0);
    // The arguments of a large command, half of its reserve, are held while it runs.
    let excessBytes = this.#heldBytes + gauge.reservedBytes() / 2 - heldBytes;
    if (gauge.read() > gauge.at(LEVEL.ceiling) + COMMAND_FACTOR * commandBytes) return;
    for (const { name, level, keeps } of GIVES_WAY) {
      if (level > LEVEL.last && HELD.includes(name)) {
        excessBytes -= this.#take(name, excessBytes, keeps);
      }
    }
  }

  #bytesOf(name: AccountName): number {
    return Math.round(this.#accounts.get(name)?.reduce((sum, each) => sum + each.bytes(), 0) ?? 0);
  }

  /** Takes up to `bytes` from an account, from its largest owners first. Returns what was freed. */
  #take(name: AccountName, bytes: number, keeps: number): number {
    const before = this.#bytesOf(name);
    const limitBytes = this.plan.limits[name] * this.gauge.capacityBytes / this.plan.totalBytes;
    const bytesMax = Math.max(before - bytes, keeps * limitBytes);
    if (before <= bytesMax) return 0;
    for (const owner of this.#accounts.get(name)!.toSorted((a, b) => b.bytes() - a.bytes())) {
      const overBytes = this.#bytesOf(name) - bytesMax;
      // What it keeps is for its small clients.
      if (overBytes > 0) owner.shrink?.(Math.max(bytesMax / 4, owner.bytes() - overBytes));
    }
    return before - this.#bytesOf(name);
  }
}

/** Drops the largest holders until the rest have at most `bytesMax`. Returns the size of the rest. */
export function dropLargest<T>(
  holders: readonly T[],
  bytesMax: number,
  { sizeOf, drop }: { sizeOf(holder: T): number; drop(holder: T): void },
): number {
  const sized = holders.map((holder) => ({ holder, bytes: sizeOf(holder) }));
  let used = sized.reduce((sum, { bytes }) => sum + bytes, 0);
  if (used > bytesMax) sized.sort((a, b) => b.bytes - a.bytes);
  for (const { holder, bytes } of sized) {
    if (used <= bytesMax) break;
    used -= bytes;
    drop(holder);
  }
  return used;
}
