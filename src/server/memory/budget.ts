import type { Clock } from "../../base/clock.ts";
import { LargeRequests } from "./large_requests.ts";
import { type AccountName, ACCOUNTS, type MemoryPlan } from "./plan.ts";
import { SharedMessages } from "./shared_messages.ts";
import { CommandLogs } from "./command_logs.ts";

/** The process is measured whenever this share of its memory has been allocated. */
const STEP_SHARE = 1 / 256;
/**
 * A collection is repeated after a pause, or when the process has grown by these shares of its
 * memory, and of the space that the last one has left.
 */
const GROWTH_SHARE = 1 / 32;
const SPARE_SHARE = 0.4;
/** That pause, as a multiple of the time that the collection took. */
const PAUSE_FACTOR = 20;
/** The least time between slow collections, unless memory is about to run out. */
const THOROUGH_PAUSE_MS = 3000;

/** While the size of a process near its limit changes, it is also measured at this interval. */
const WATCH_MS = 2;

/** Replies up to this size are kept even if the process has no space. */
const SHORT_REPLY_BYTES = 4096;

/** The accounts are added up at one of so many measurements, as that visits each client. */
const MEASUREMENTS_PER_SUM = 8;

const NAMES = Object.keys(ACCOUNTS) as AccountName[];
const CACHES = NAMES.filter((name) => ACCOUNTS[name] === "evicts");
const OTHERS = NAMES.filter((name) => !CACHES.includes(name));
/** Without the accounts of commands and tasks in progress. */
const HELD = OTHERS.filter((name) => !["requests", "writes", "peers", "threads"].includes(name));

/** A command takes up to this many times its limit, such as for the heap of a script. */
const COMMAND_FACTOR = 4;

/** Input takes up to this many times its size when it is decoded, copied and logged. */
export const INPUT_FACTOR = 3;
/** Output is copied for its socket, and once more by TLS. */
export const OUTPUT_FACTOR = 2;

/** The memory of the real process. */
export interface ProcessMemory {
  /** Its resident size in bytes, without the pages of files. */
  privateBytes(): number;
  /** The size of its heap, on a runtime that limits that. */
  heapBytes?(): number;
  /** Collects garbage, which stops the loop. Slow steps are skipped below `bytesMax`. */
  collect(bytesMax: number): void;
}

/** An owner of an account. It does its own counting. */
export interface Account {
  bytes(): number;
  /** Frees memory down to this size, or as far as it can. It is called between commands. */
  shrink?(bytes: number): void;
  /** Frees this much at the cost of clients that are within all limits, as the last resort. */
  shed?(bytes: number): void;
}

export interface AccountUsage {
  readonly name: AccountName;
  readonly bytes: number;
  readonly bytesMax: number;
}

/** The memory of a node: its accounts, and the watch on the real size of the process. */
export class MemoryBudget {
  readonly plan: MemoryPlan;
  readonly requests: LargeRequests;
  readonly messages: SharedMessages = new SharedMessages();
  readonly commandLogs: CommandLogs;
  /** The number of forced collections. */
  collections = 0;
  /** Whether the process was near its limit at the last measurement, even without its garbage. */
  isShort = false;
  /** What the rest of a large command in the log will need. A node cannot refuse that. */
  reservedBytes: () => number = () => 0;
  /** Counts a connection that an owner has closed for its memory. */
  onEvicted: () => void = () => {};
  readonly #clock: Clock;
  readonly #process: ProcessMemory | undefined;
  readonly #accounts = new Map<AccountName, Account[]>();
  readonly #stepBytes: number;
  #allocatedBytes = 0;
  /** The least size of the process since the last collection, and when the next may follow. */
  #leastBytes = 0;
  #collectableMs = 0;
  #thoroughMs = -Infinity;
  #isReliefDue = false;
  /** The allocation that has led to the last collection. */
  #comingBytes = 0;
  #isSumDue = false;
  #measurements = 0;
  /** The replies that were made beyond the critical size since accounts could last shrink. */
  #excessReplyBytes = 0;
  /** The size that the last timer was set at, and whether that timer is running. */
  #watchedBytes = 0;
  #isWatching = false;

  /** Without `process`, only the limits of the accounts apply. */
  constructor(plan: MemoryPlan, clock: Clock, process?: ProcessMemory) {
    this.plan = plan;
    this.#clock = clock;
    this.#process = process;
    this.#stepBytes = plan.scaleBytes * STEP_SHARE;
    this.requests = new LargeRequests({
      clock,
      bytesMax: plan.limits.requests,
      isBusy: () => this.isShort || this.#bytesOf("writes") > plan.limits.writes / 4,
    });
    this.open("requests", {
      bytes: () => this.requests.bytes,
      // A request that waits for its turn has only its first bytes, and loses its connection last.
      shrink: () => {
        if (!this.hasSpaceFor(0)) this.requests.shrink(2 * plan.limits.requests);
      },
      shed: (bytes) => this.requests.shrink(this.requests.bytes - bytes),
    });
    this.commandLogs = new CommandLogs(plan.limits.slowlog);
    this.open("slowlog", { bytes: () => this.commandLogs.bytes });
    this.messages.onAllocate = (bytes) => this.allocates(bytes);
    this.messages.bytesMax = () => this.isShort ? plan.limits.messages : plan.sharedBytes;
    this.open("messages", {
      bytes: () => this.messages.bytes,
      shrink: (bytes) => this.messages.shrink(bytes),
    });
  }

  /** Adds an owner to an account. */
  open(name: AccountName, owner: Account): void {
    this.#accounts.set(name, [...this.#accounts.get(name) ?? [], owner]);
  }

  get usage(): AccountUsage[] {
    return NAMES.map((name) => ({
      name,
      bytes: this.#bytesOf(name),
      bytesMax: this.plan.limits[name],
    }));
  }

  get processBytes(): number {
    return this.#process?.privateBytes() ?? 0;
  }

  /** The size that the plan applies to: that of the process, or more if its heap is fuller. */
  #size(processBytes = this.processBytes): number {
    const { baseBytes, factor } = this.plan.heap;
    return Math.max(processBytes, baseBytes + factor * (this.#process?.heapBytes?.() ?? 0));
  }

  /** Whether the process may allocate this much for something that it could refuse. */
  hasSpaceFor(bytes: number): boolean {
    return this.#size() + bytes <= this.#lowered(this.plan.criticalBytes);
  }

  /**
   * Whether a reply that is already made may be kept. One log entry may answer any number of
   * clients, and no account shrinks meanwhile.
   */
  keepsReply(bytes: number): boolean {
    if (bytes <= SHORT_REPLY_BYTES || this.#leastBytes <= this.plan.criticalBytes) return true;
    const fits = this.#excessReplyBytes < 4 * this.#stepBytes;
    this.#excessReplyBytes += bytes;
    return fits;
  }

  /** A size of the process from the plan, or less if the reserved bytes would not fit above it. */
  #lowered(bytes: number): number {
    return Math.min(bytes, this.plan.ceilingBytes - this.reservedBytes());
  }

  #bytesOf(name: AccountName): number {
    return Math.round(
      this.#accounts.get(name)?.reduce((sum, owner) => sum + owner.bytes(), 0) ?? 0,
    );
  }

  /**
   * Announces an allocation. It may collect garbage, but changes no state, so a command may call
   * it. Returns false if the allocation would endanger the process.
   */
  allocates(bytes: number): boolean {
    return (this.#allocatedBytes += bytes) < this.#stepBytes || this.#measure(bytes);
  }

  /** `allocates` between commands, where accounts can shrink at once. */
  receives(bytes: number): boolean {
    const fits = this.allocates(bytes);
    this.relieve();
    return fits || this.hasSpaceFor(bytes);
  }

  /** Finds growth that nothing has announced. Call it between commands. */
  check(): void {
    this.#measure(0);
    this.relieve();
  }

  #measure(comingBytes: number): boolean {
    if (this.#process === undefined) return true;
    const { scaleBytes, heldBytes } = this.plan;
    const highBytes = this.#lowered(this.plan.highBytes);
    this.#allocatedBytes = 0;
    const { processBytes } = this;
    let bytes = this.#size(processBytes);
    this.#leastBytes = Math.min(this.#leastBytes, bytes);
    if (bytes + comingBytes > highBytes) {
      const spareBytes = this.#lowered(Infinity) - this.#leastBytes;
      const hasGrown = bytes + comingBytes - this.#leastBytes >
        Math.max(scaleBytes * GROWTH_SHARE, spareBytes * SPARE_SHARE);
      if (hasGrown || this.#clock.monotonicMs() >= this.#collectableMs) {
        this.#comingBytes = comingBytes;
        bytes = this.#collect();
        this.#isReliefDue ||= bytes + comingBytes > highBytes - 2 * scaleBytes * GROWTH_SHARE;
      }
    }
    this.isShort = bytes > highBytes;
    if (bytes > highBytes - scaleBytes * GROWTH_SHARE) this.#watch(bytes);
    this.#isSumDue ||= processBytes > heldBytes &&
      ++this.#measurements % MEASUREMENTS_PER_SUM === 0;
    return bytes + comingBytes <= this.#lowered(this.plan.criticalBytes);
  }

  #watch(bytes: number): void {
    if (this.#isWatching || bytes === this.#watchedBytes) return;
    this.#isWatching = true;
    this.#watchedBytes = bytes;
    this.#clock.after(WATCH_MS, () => {
      this.#isWatching = false;
      this.check();
    });
  }

  /** Returns the size of the process afterwards. */
  #collect(): number {
    const startMs = this.#clock.monotonicMs();
    const growthBytes = this.plan.scaleBytes * GROWTH_SHARE;
    const isThorough = this.#comingBytes > growthBytes ||
      startMs - this.#thoroughMs >= THOROUGH_PAUSE_MS;
    if (isThorough) this.#thoroughMs = startMs;
    const bytesMax = this.plan.criticalBytes + (isThorough ? 0 : growthBytes);
    this.#process!.collect(this.#lowered(bytesMax) - this.#comingBytes);
    this.collections++;
    const endMs = this.#clock.monotonicMs();
    this.#collectableMs = endMs + PAUSE_FACTOR * (endMs - startMs);
    return this.#leastBytes = this.#size();
  }

  /**
   * If a collection has not freed enough, shrinks the caches, and takes back what other accounts
   * have borrowed. If the process is still near its limit, they keep a quarter of their own.
   */
  relieve(): void {
    this.#excessReplyBytes = 0;
    if (this.#isSumDue) this.#endBorrowing();
    if (!this.#isReliefDue) return;
    this.#isReliefDue = false;
    const overBytes = this.#size() + this.#comingBytes - this.#lowered(this.plan.highBytes);
    let freedBytes = this.#evict(overBytes + 2 * this.plan.scaleBytes * GROWTH_SHARE) +
      this.#shrink(1);
    if (freedBytes < overBytes) freedBytes += this.#shrink(1 / 4);
    this.isShort = freedBytes + this.#comingBytes < overBytes;
    if (this.hasSpaceFor(this.#comingBytes)) return;
    if (freedBytes > 4 * this.#stepBytes) this.#collect();
    this.#shed();
  }

  /** Well beyond the critical size, takes what exceeds it from the accounts, in their order. */
  #shed(): void {
    const { criticalBytes, scaleBytes, limits } = this.plan;
    const sizeBytes = this.#size();
    if (sizeBytes <= this.#lowered(criticalBytes + scaleBytes * GROWTH_SHARE)) return;
    let excessBytes = sizeBytes - this.#lowered(criticalBytes);
    for (const name of NAMES) {
      if (excessBytes <= 0) return;
      const before = this.#bytesOf(name);
      // With no more than the excess, the next collection would be due at once.
      const wantedBytes = Math.max(excessBytes, Math.min(before / 2, scaleBytes * GROWTH_SHARE));
      const bytes = Math.min(wantedBytes, before - limits[name] / 16);
      if (bytes <= 0) continue;
      for (const owner of this.#accounts.get(name)!) owner.shed?.(bytes);
      this.#shrinkAccount(name, before - bytes);
      excessBytes -= before - this.#bytesOf(name);
    }
  }

  /**
   * If the accounts together exceed what they share, none may exceed its own limit. They also leave
   * space for the next command, which may be short, and within which they cannot shrink.
   */
  #endBorrowing(): void {
    this.#isSumDue = false;
    const { sharedBytes, commandBytes, ceilingBytes } = this.plan;
    // The arguments of a large command, half of its reserve, are held while it runs.
    const heldBytes = this.plan.heldBytes - this.reservedBytes() / 2;
    const bytes = this.#sumOf(NAMES);
    if (bytes > sharedBytes) this.#shrink(1);
    if (bytes <= heldBytes || this.#size() + COMMAND_FACTOR * commandBytes <= ceilingBytes) return;
    for (const share of [1, 1 / 4]) if (this.#sumOf(HELD) > heldBytes) this.#shrink(share, HELD);
  }

  #sumOf(names: readonly AccountName[]): number {
    return names.reduce((sum, name) => sum + this.#bytesOf(name), 0);
  }

  /** Shrinks the largest owners first. Returns the bytes that were freed. */
  #shrinkAccount(name: AccountName, bytesMax: number): number {
    const before = this.#bytesOf(name);
    if (before <= bytesMax) return 0;
    for (const owner of this.#accounts.get(name)!.toSorted((a, b) => b.bytes() - a.bytes())) {
      const overBytes = this.#bytesOf(name) - bytesMax;
      // What it keeps is for its small clients.
      if (overBytes > 0) owner.shrink?.(Math.max(bytesMax / 4, owner.bytes() - overBytes));
    }
    return before - this.#bytesOf(name);
  }

  /** Takes up to this much from each cache. Returns the bytes that were freed. */
  #evict(bytes: number): number {
    return CACHES.reduce(
      (sum, name) => sum + this.#shrinkAccount(name, Math.max(0, this.#bytesOf(name) - bytes)),
      0,
    );
  }

  /** Shrinks the other accounts to a share of their limits. Returns the bytes that were freed. */
  #shrink(share: number, names: readonly AccountName[] = OTHERS): number {
    return names.reduce(
      (sum, name) => sum + this.#shrinkAccount(name, share * this.plan.limits[name]),
      0,
    );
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
