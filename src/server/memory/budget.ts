import type { Clock } from "../../base/clock.ts";
import { ByteQueue } from "./byte_queue.ts";
import { LEVEL, MemoryGauge, type ProcessMemory } from "./gauge.ts";
import { type AccountName, clusterLimits, type MemoryPlan } from "./plan.ts";
import { SharedMessages } from "./shared_messages.ts";

/**
 * The accounts that are shrunk when a garbage collection (GC) has not freed enough, in order. An
 * account frees as much as is needed to bring the pressure below `level` (see `LEVEL`), but never
 * shrinks below the fraction `keeps` of its limit.
 */
const SHRINK_ORDER: readonly { name: AccountName; level: number; keeps: number }[] = [
  { name: "documents", level: LEVEL.high, keeps: 0 },
  { name: "scripts", level: LEVEL.high, keeps: 0 },
  { name: "slowlog", level: LEVEL.high, keeps: 1 }, // drops the oldest entries
  { name: "cache", level: LEVEL.high, keeps: 0 },
  { name: "tracking", level: LEVEL.high, keeps: 1 / 4 }, // invalidates the oldest keys
  { name: "messages", level: LEVEL.critical, keeps: 1 / 4 }, // closes the slowest subscribers
  { name: "clients", level: LEVEL.critical, keeps: 1 }, // closes the largest clients
  { name: "clients", level: LEVEL.last, keeps: 1 / 16 },
  { name: "replies", level: LEVEL.last, keeps: 1 / 16 }, // closes clients with most unread output
  { name: "sessions", level: LEVEL.last, keeps: 1 / 16 }, // drops the replies kept for proxies
  { name: "connections", level: LEVEL.last, keeps: 1 / 4 }, // closes the newest
  { name: "threads", level: LEVEL.last, keeps: 0 }, // aborts a dump or a verification
  { name: "requests", level: LEVEL.ceiling, keeps: 1 / 16 }, // aborts the newest waiting requests
];

/**
 * The accounts whose memory stays allocated for clients between commands. Together they are limited
 * to `MemoryPlan.heldBytes`.
 */
const HELD: readonly AccountName[] = ["tracking", "replies", "messages", "clients", "connections"];
/** The `HELD` accounts are summed only at every Nth measurement, as that visits every client. */
const MEASUREMENTS_PER_SUM = 12;
/** From this fraction of their limit on, the `HELD` accounts end `mayBuffer`. */
const NEARLY_FULL = 7 / 8;
/** A command uses up to this multiple of its memory limit, for example for the heap of a script. */
const COMMAND_FACTOR = 4;

/**
 * A GC is repeated early if the estimated garbage exceeds both the fraction `margin` of the margin,
 * and the fraction `free` of the free memory.
 */
const GARBAGE_SHARE = { margin: 1 / 7, free: 0.4 } as const;
/** With little garbage, the next GC waits for this multiple of the duration of the last GC. */
const PAUSE_FACTOR = 20;
/** Near its limit, the process is also measured at this interval while its size changes. */
const WATCH_MS = 2;

/** Input takes up to this many times its size when it is decoded, copied and logged. */
export const INPUT_FACTOR = 3;
/** Output is copied for its socket, and once more by TLS. */
export const OUTPUT_FACTOR = 2;

/** An owner of an account. The owner counts its own bytes. */
export interface Account {
  bytes(): number;
  /** Frees memory down to `bytes`, or as far as possible. Called between commands. */
  shrink?(bytes: number): void;
}

/**
 * Keeps a node's process within its memory limit.
 *
 * Memory is divided into _accounts_ (the cache, unread replies and so on: see plan.ts), each with
 * one or more _owners_ that hold the memory. Owners announce allocations with `allocates` or
 * `receives`. The budget measures the process whenever the announced bytes add up to a step of at
 * most `plan.stepBytes`.
 *
 * Pressure is the use of the _margin_, the memory that the process tries to keep free. A `LEVEL` is
 * the fraction of the margin that is still free, so a smaller number means more pressure. At
 * `LEVEL.high`, the budget first forces a garbage collection (GC). If that frees too little,
 * `relieve` shrinks accounts in the order of `SHRINK_ORDER`.
 *
 * A GC may run within a command, but the budget shrinks accounts only between commands. The GC
 * constants trade time spent in GC pauses against the risk of reaching the limit.
 */
export class MemoryBudget {
  readonly plan: MemoryPlan;
  readonly gauge: MemoryGauge;
  /** The queue of large requests that are still being received. */
  readonly arriving: ByteQueue;
  /** The queue of large requests from their execution until their reply. */
  readonly running: ByteQueue;
  readonly messages: SharedMessages = new SharedMessages();
  gcCount = 0;
  /** Whether the pressure was high at the last measurement. */
  isShort = false;
  /** The cluster's `command-memory-limit`. */
  commandBytes: () => number = () => this.plan.commandBytes;
  /** Counts a connection that an owner has closed to free memory. */
  onEvicted: () => void = () => {};
  readonly #clock: Clock;
  readonly #process: ProcessMemory | undefined;
  readonly #accounts = new Map<AccountName, Account[]>();
  /** How many more bytes may be announced before the process is measured again. */
  #untilMeasuredBytes = 0;
  /** The measurements since the `HELD` accounts were last summed. */
  #measurements = 0;
  /** The last sum of the `HELD` accounts; 0 while the process is too small to need the sum. */
  #heldBytes = 0;
  /**
   * The state since the last GC.
   * - `freeBytes`: the peak of the free memory since that GC.
   * - `outputBytes`: the size of the buffered output at that GC.
   * - `untilMs`: until this time, another GC runs only if there is enough garbage.
   */
  #sinceGc = { freeBytes: Infinity, outputBytes: 0, untilMs: 0 };
  /**
   * The size of the allocation that triggered the last GC; undefined once `relieve` has handled
   * that GC.
   */
  #wantedBytes: number | undefined;
  /** The free bytes when the last watch timer was set; undefined while that timer is pending. */
  #watchedFreeBytes: number | undefined = 0;

  /** Without `process`, only the limits of the accounts apply. */
  constructor(plan: MemoryPlan, clock: Clock, process?: ProcessMemory) {
    this.plan = plan;
    this.gauge = new MemoryGauge(plan, clock, process);
    this.#clock = clock;
    this.#process = process;
    const { limits } = plan;
    // Under pressure, a queue admits only an eighth of its limit.
    const running = new ByteQueue(clock, () => limits.writes / (this.isShort ? 8 : 1));
    const isBusy = () => this.isShort || running.bytes > limits.writes;
    const arriving = new ByteQueue(clock, () => limits.requests / (isBusy() ? 8 : 1));
    this.running = running;
    this.arriving = arriving;
    // The bytes that a stalled client has sent are charged to `clients` instead of `requests`.
    // With `bytesMax`, this function first drops the largest stalled clients beyond that size.
    const stalledBytes = (bytesMax = Infinity) =>
      dropLargest(arriving.stalled, bytesMax, {
        sizeOf: (holder) => arriving.bytesOf(holder),
        drop: (holder) => holder.proceed?.(/* hasSpace */ false),
      });
    this.open("clients", { bytes: stalledBytes, shrink: stalledBytes });
    this.open("requests", {
      bytes: () => arriving.bytes - stalledBytes(),
      shrink: (bytesMax) => arriving.shrink(bytesMax + stalledBytes()),
    });
    const { messages } = this;
    messages.onAllocate = (bytes) => this.allocates(bytes);
    messages.bytesMax = () => this.isShort ? limits.messages : plan.sharedBytes;
    this.open("messages", { bytes: () => messages.bytes, shrink: (max) => messages.shrink(max) });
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

  /** Whether clients may buffer more than the minimum without the risk of being disconnected. */
  get mayBuffer(): boolean {
    return this.#heldBytes < this.plan.heldBytes * NEARLY_FULL &&
      !this.hasReached((LEVEL.high + LEVEL.critical) / 2);
  }

  /** Whether the pressure has stayed at or above this level since the last GC. */
  hasReached(level: number): boolean {
    return this.isShort && this.#sinceGc.freeBytes < this.gauge.freeBytesAt(level);
  }

  /**
   * Announces an allocation. It may force a GC but shrinks no account, so a command may call it.
   * Returns false if the allocation would raise the pressure to `level`.
   */
  allocates(bytes: number, level: number = LEVEL.critical): boolean {
    this.#untilMeasuredBytes -= bytes;
    return this.#untilMeasuredBytes > 0 ||
      this.#measure(bytes) - bytes >= this.gauge.freeBytesAt(level);
  }

  /** Like `allocates`, for use between commands, where accounts can be shrunk immediately. */
  receives(bytes: number, level: number = LEVEL.critical): boolean {
    const fits = this.allocates(bytes, level);
    this.relieve();
    return fits || this.gauge.measureFreeBytes() - bytes >= this.gauge.freeBytesAt(level);
  }

  /** Detects growth that no owner has announced. Call it between commands. */
  check(): void {
    this.#measure(/* comingBytes */ 0);
    this.relieve();
  }

  /** Shrinks accounts, if a measurement has found that necessary. Call it between commands. */
  relieve(): void {
    if (this.#measurements >= MEASUREMENTS_PER_SUM) this.#limitHeldAccounts();
    const { gauge } = this;
    const wantedBytes = this.#wantedBytes;
    if (wantedBytes === undefined) return;
    this.#wantedBytes = undefined;
    // Use the peak since the GC, because later allocations may already be garbage.
    const freeBytes = Math.max(gauge.measureFreeBytes(), this.#sinceGc.freeBytes);
    // Free more than the shortfall. Otherwise the next GC would start immediately.
    const spareBytes = GARBAGE_SHARE.margin * gauge.marginBytes;
    let freedBytes = this.#releasedBytes;
    for (const { name, level, keeps } of SHRINK_ORDER) {
      // Only the accounts at `LEVEL.high` also make space for the announced allocation. Shrinking
      // the others disconnects clients, which is not justified for an allocation that can be
      // refused.
      const aheadBytes = level === LEVEL.high ? wantedBytes + spareBytes : 0;
      const missingBytes = gauge.freeBytesAt(level) + aheadBytes - freeBytes - freedBytes;
      if (missingBytes > 0) freedBytes += this.#shrink(name, missingBytes + spareBytes, keeps);
    }
    this.isShort = freeBytes + freedBytes < gauge.freeBytesAt(LEVEL.high);
    const isUrgent = freeBytes - wantedBytes < gauge.freeBytesAt(LEVEL.critical);
    if (isUrgent && freedBytes > spareBytes / 2) this.#forceGc(wantedBytes);
  }

  /** Measures the process, and forces a GC if one is due. Returns the free bytes. */
  #measure(comingBytes: number): number {
    const { gauge } = this;
    const sinceGc = this.#sinceGc;
    let freeBytes = gauge.measureFreeBytes();
    const highBytes = gauge.freeBytesAt(LEVEL.high);
    const garbageBytesMin = GARBAGE_SHARE.margin * gauge.marginBytes;
    if (comingBytes > 0 || !this.mayBuffer) this.#measurements++;
    sinceGc.freeBytes = Math.max(sinceGc.freeBytes, freeBytes);
    if (freeBytes - comingBytes < highBytes) {
      const usableBytes = sinceGc.freeBytes - gauge.freeBytesAt(LEVEL.ceiling);
      const garbageBytes = sinceGc.freeBytes - freeBytes + this.#releasedBytes;
      const isWorthwhile = garbageBytes + comingBytes >=
        Math.max(garbageBytesMin, GARBAGE_SHARE.free * usableBytes);
      if (isWorthwhile || this.#clock.monotonicMs() >= sinceGc.untilMs) {
        this.#wantedBytes = comingBytes;
        freeBytes = this.#forceGc(this.#wantedBytes);
      }
    }
    this.isShort = freeBytes < highBytes;
    // Measure at least 32 times while the margin fills, and four times as often under pressure.
    this.#untilMeasuredBytes = Math.min(this.plan.stepBytes, gauge.marginBytes / 32) /
      (this.isShort ? 4 : 1);
    if (freeBytes < highBytes + garbageBytesMin) this.#watch(freeBytes);
    return freeBytes;
  }

  get #outputBytes(): number {
    return this.#bytesOf("replies") + this.#bytesOf("messages");
  }

  /**
   * The output that was sent or dropped since the last GC. It has become garbage without making the
   * process grow.
   */
  get #releasedBytes(): number {
    return Math.max(0, this.#sinceGc.outputBytes - this.#outputBytes);
  }

  /** Measures again after WATCH_MS, unless a timer is pending or the free memory is unchanged. */
  #watch(freeBytes: number): void {
    if (this.#watchedFreeBytes === undefined || this.#watchedFreeBytes === freeBytes) return;
    this.#watchedFreeBytes = undefined;
    this.#clock.after(WATCH_MS, () => {
      this.#watchedFreeBytes = freeBytes;
      this.check();
    });
  }

  /** Forces a GC. Returns the free bytes afterwards. */
  #forceGc(comingBytes: number): number {
    const { gauge } = this;
    const startMs = this.#clock.monotonicMs();
    this.#process?.collect(gauge.capacityBytes - gauge.freeBytesAt(LEVEL.critical) - comingBytes);
    this.gcCount++;
    const freeBytes = gauge.measureFreeBytes();
    const endMs = this.#clock.monotonicMs();
    const untilMs = endMs + PAUSE_FACTOR * (endMs - startMs);
    this.#sinceGc = { freeBytes, outputBytes: this.#outputBytes, untilMs };
    return freeBytes;
  }

  /**
   * Reserves headroom for the next command by limiting the `HELD` accounts. Even a short command
   * may allocate much, and no account can be shrunk while it runs.
   */
  #limitHeldAccounts(): void {
    const { gauge, plan: { heldBytes, commandBytes } } = this;
    this.#measurements = this.#heldBytes = 0;
    if (this.#process !== undefined && this.processBytes < heldBytes * NEARLY_FULL) return;
    this.#heldBytes = HELD.reduce((sum, name) => sum + this.#bytesOf(name), 0);
    // Half of a large command's reserve is for its arguments, which stay in memory while it runs.
    let excessBytes = this.#heldBytes + gauge.reservedBytes() / 2 - heldBytes;
    const freeBytes = gauge.measureFreeBytes();
    if (freeBytes > gauge.freeBytesAt(LEVEL.ceiling) + COMMAND_FACTOR * commandBytes) return;
    for (const { name, level, keeps } of SHRINK_ORDER) {
      // A larger `level` is a lower pressure, so this skips the last resorts.
      if (level > LEVEL.last && HELD.includes(name)) {
        excessBytes -= this.#shrink(name, excessBytes, keeps);
      }
    }
  }

  #bytesOf(name: AccountName): number {
    return Math.round(this.#accounts.get(name)?.reduce((sum, each) => sum + each.bytes(), 0) ?? 0);
  }

  /** Frees up to `bytes` of an account, from its largest owners first. Returns the bytes freed. */
  #shrink(name: AccountName, bytes: number, keeps: number): number {
    const bytesBefore = this.#bytesOf(name);
    // Scale the limit down if other processes have taken a part of the planned memory.
    const limitBytes = this.plan.limits[name] * this.gauge.capacityBytes / this.plan.totalBytes;
    const bytesMax = Math.max(bytesBefore - bytes, keeps * limitBytes);
    if (bytesBefore <= bytesMax) return 0;
    for (const owner of this.#accounts.get(name)!.toSorted((a, b) => b.bytes() - a.bytes())) {
      const overBytes = this.#bytesOf(name) - bytesMax;
      // Each owner keeps at least a quarter of the target, so that its small clients survive.
      if (overBytes > 0) owner.shrink?.(Math.max(bytesMax / 4, owner.bytes() - overBytes));
    }
    return bytesBefore - this.#bytesOf(name);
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
