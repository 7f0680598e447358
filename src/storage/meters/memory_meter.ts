import type { Bytes } from "../../base/bytes.ts";
import { ExpectedError } from "../../base/errors.ts";
import { SINCE } from "../../state_versions.ts";
import { estimate, type EstimatedItem } from "./estimates.ts";
import type { MemoryPressure } from "./memory_pressure.ts";

/** The overhead that is charged for a key, an element or an argument, in addition to its bytes. */
export const ITEM_BYTES = 64;
/**
 * Values up to this size are charged at every change, without tracking which ones were already
 * charged, as long as the command has kept less than `UNTRACKED_BYTES_MAX`.
 */
export const SMALL_VALUE_BYTES = 2048;
const UNTRACKED_BYTES_MAX = 64 * 1024;
/** `onLarge` is called when the memory charged to a write reaches this size. */
const LARGE_BYTES = 4 * 1024 * 1024;

/**
 * The command memory limit of a node with 256 MB. The checks of new names and `needWithinLimit` use
 * at least this limit, even if `beginEntry` is given a lower one.
 */
const LIMIT_BYTES_MIN = 16 * 1024 * 1024;
/** Names up to this length are accepted under any limit. */
export const FREE_NAME_BYTES: number = LIMIT_BYTES_MIN / 32;

/** Thrown when a command needs more memory than it may take. */
export class TooMuchMemory extends ExpectedError {
  override name = "TooMuchMemory";
}

/**
 * Thrown for a new name so long that later lookups could not compare it within their memory. The
 * message tells the client the remedy.
 */
export class NameTooLong extends TooMuchMemory {}

/**
 * Counts the memory of the running command, in bytes of data, before the memory is allocated. As in
 * WorkMeter, a write must be charged the same amount on every node, regardless of what the node has
 * cached. Changes stay in memory at least until the end of their log entry, so a changed value is
 * charged once per entry.
 *
 * `keep…` methods charge changed data, `hold` charges temporary bytes, and `need…` methods only
 * check that bytes would fit.
 */
export class MemoryMeter {
  /** Called when a logged write has been charged several megabytes. It must not access the data. */
  onLarge: () => void = () => {};
  /** Whether the command being metered is a logged write. */
  isWriting = false;
  /** The bytes of the running command that stay in memory until the next flush. */
  kept = 0;
  /** The temporary bytes of the running command. */
  held = 0;
  /** The highest total that the running command has reached. */
  peak = 0;
  /** Whether a command is being metered: from `begin` to `end`. */
  #isCounting = false;
  /** The memory limit of the running command. */
  #maxBytes = Infinity;
  #scriptBytes = 0;
  /** The configured limit of the log entry, from `beginEntry`. */
  #limitBytes = Infinity;
  /** The state machine version of the log entry. */
  #version = 0;
  /** The bytes already charged in this log entry for each changed value. */
  readonly #chargedValues = new Map<number | string, number>();
  /** Like `#chargedValues`, for keys. Nested by database: a combined ID would copy the name. */
  readonly #chargedKeys = new Map<number, Map<Bytes, number>>();
  readonly #pressure: MemoryPressure;

  /** Every counted allocation is also reported to `pressure`. */
  constructor(pressure: MemoryPressure) {
    this.#pressure = pressure;
  }

  /** Starts a log entry. `limitBytes` applies to new names and to `needWithinLimit`. */
  beginEntry(version: number, limitBytes: number): void {
    this.#version = version;
    this.#limitBytes = limitBytes;
    if (this.#chargedValues.size > 0) this.#chargedValues.clear();
    if (this.#chargedKeys.size > 0) this.#chargedKeys.clear();
  }

  /** Starts metering a command that may use `maxBytes`. */
  begin(maxBytes: number, isWriting: boolean): void {
    this.#isCounting = true;
    this.isWriting = isWriting;
    this.#pressure.readBytes = isWriting ? undefined : 0;
    this.#maxBytes = maxBytes;
    this.kept = this.held = this.peak = 0;
    this.#scriptBytes = 0;
  }

  end(): void {
    this.#isCounting = this.isWriting = false;
    this.#pressure.readBytes = undefined;
  }

  /** Runs a node-local read inside another command, under a separate limit. */
  withSeparateLimit<T>(maxBytes: number, run: () => T): T {
    const { isWriting, kept, held, peak } = this;
    const isCounting = this.#isCounting;
    const savedMaxBytes = this.#maxBytes;
    const scriptBytes = this.#scriptBytes;
    const { readBytes } = this.#pressure;
    this.begin(maxBytes, /* isWriting */ false);
    try {
      return run();
    } finally {
      this.begin(savedMaxBytes, isWriting);
      [this.#isCounting, this.#scriptBytes] = [isCounting, scriptBytes];
      this.#pressure.readBytes = readBytes;
      [this.kept, this.held, this.peak] = [kept, held, peak];
    }
  }

  /** Runs a step that counts towards no limit and that memory pressure cannot abort. */
  uncounted<T>(run: () => T): T {
    return this.withSeparateLimit(Infinity, () => {
      this.#pressure.readBytes = undefined;
      return run();
    });
  }

  /** Runs removals without a limit, because removing is how a client fixes an oversized key. */
  withoutLimit<T>(run: () => T): T {
    const { kept, held, peak } = this;
    const savedMaxBytes = this.#maxBytes;
    this.#maxBytes = Infinity;
    const result = run();
    [this.#maxBytes, this.kept, this.held, this.peak] = [savedMaxBytes, kept, held, peak];
    return result;
  }

  /** Charges temporary bytes, until the command (or a script's current call) ends. */
  hold(bytes: number): void {
    this.held += bytes;
    this.need(0);
  }

  /** Charges bytes of changed data. */
  keep(bytes: number): void {
    this.kept += bytes;
    this.need(0);
  }

  /** Charges a changed value once per log entry, at the largest size that the value reaches. */
  keepValue(id: number | string, bytes: number): void {
    if (!this.isWriting) return;
    if (bytes <= SMALL_VALUE_BYTES && this.kept < UNTRACKED_BYTES_MAX) return this.keep(bytes);
    this.#keepOnce(this.#chargedValues, id, bytes);
  }

  #keepOnce<Id>(charged: Map<Id, number>, id: Id, bytes: number): void {
    const chargedBytes = charged.get(id) ?? 0;
    if (bytes <= chargedBytes) return;
    charged.set(id, bytes);
    this.keep(bytes - chargedBytes);
  }

  /** Like `keepValue`, for a key whose row holds a string of `bytes`. */
  keepKey(db: number, key: Bytes, bytes: number): void {
    const total = ITEM_BYTES + key.length + bytes;
    if (total <= SMALL_VALUE_BYTES && this.kept < UNTRACKED_BYTES_MAX) return this.keep(total);
    if (!this.isWriting) return;
    if (!this.#chargedKeys.has(db)) this.#chargedKeys.set(db, new Map());
    this.#keepOnce(this.#chargedKeys.get(db)!, key, total);
  }

  /** Charges a deleted key, unless this entry already has. Only the key's name stays in memory. */
  keepDeleted(db: number, key: Bytes): void {
    if (this.#version < SINCE.uncountedValues) return this.keepKey(db, key, 0);
    // Always charge the first deletion: a command with `kept` 0 is assumed to have changed nothing.
    const isCounted = this.kept > 0 && this.#chargedKeys.get(db)?.has(key);
    if (!isCounted) this.keep(ITEM_BYTES / 2 + key.length);
  }

  /** Limits the length of a new key's name, because SQLite copies every name it compares. */
  checkNewKey(key: Bytes): void {
    if (key.length <= FREE_NAME_BYTES) return;
    const bytesMax = this.#nameBytesMax("keyNameByte");
    if (key.length > bytesMax) this.#refuseName(key, `Use key names of at most ${bytesMax} bytes`);
  }

  /**
   * Limits a new name by which a tree is sorted. Most types store such a name two or three times.
   * The prefix that the name shares with a neighbour is limited too, because inner pages repeat
   * that prefix and every change copies those pages.
   */
  checkSortedName(name: Bytes, isShared: (prefix: Bytes) => boolean): void {
    const bytesMax = this.#nameBytesMax("sortedNameByte");
    const sharedMax = this.#nameBytesMax("sharedPrefixByte");
    if (name.length > bytesMax) {
      this.#refuseName(name, `Use members and names of at most ${bytesMax} bytes`);
    }
    if (name.length > sharedMax && isShared(name.slice(0, sharedMax))) {
      this.#refuseName(name, `Use members and names that differ in their first ${sharedMax} bytes`);
    }
  }

  #nameBytesMax(item: EstimatedItem): number {
    if (!this.isWriting || this.#maxBytes === Infinity) return Infinity;
    return Math.floor(Math.max(LIMIT_BYTES_MIN, this.#limitBytes) / estimate(item, this.#version));
  }

  #refuseName(name: Bytes, remedy: string): never {
    // The change has already begun, and a command is undone only if `kept` is above 0.
    this.kept += name.length;
    throw new NameTooLong(remedy);
  }

  /** Checks that a write fits in the configured limit, without the allowance for its arguments. */
  needWithinLimit(bytes: number): void {
    if (this.isWriting && bytes > Math.max(LIMIT_BYTES_MIN, this.#limitBytes)) {
      throw new TooMuchMemory("The command needs more memory than it may take");
    }
  }

  /** Checks that there is space for a value that is loaded into the cache and can be evicted. */
  needValue(id: number, bytes: number): void {
    if (bytes <= SMALL_VALUE_BYTES) return;
    this.need(Math.max(0, bytes - (this.isWriting ? this.#chargedValues.get(id) ?? 0 : 0)));
  }

  /** Sets the memory in use by the running script. Pass 0 when the script ends. */
  setScriptBytes(bytes: number): void {
    this.#scriptBytes = bytes;
    this.need(0);
  }

  /** Whether `need` would accept `bytes`. */
  allows(bytes: number): boolean {
    return !this.#isCounting || this.kept + this.held + this.#scriptBytes + bytes <= this.#maxBytes;
  }

  /**
   * Checks that `bytes` fit in addition to everything charged so far. Throws TooMuchMemory if not,
   * as do the other methods that charge or check memory.
   */
  need(bytes: number): void {
    const total = this.kept + this.held + this.#scriptBytes + bytes;
    if (total <= this.peak || !this.#isCounting) return;
    if (total > this.#maxBytes) {
      throw new TooMuchMemory("The command needs more memory than it may take");
    }
    if (total >= LARGE_BYTES && this.peak < LARGE_BYTES && this.isWriting) this.onLarge();
    this.#pressure.reportAllocation(total - this.peak);
    this.peak = total;
  }
}
