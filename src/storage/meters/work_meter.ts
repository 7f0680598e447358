import { ExpectedError } from "../../base/errors.ts";
import type { JoinedBytes } from "../../base/joined_bytes.ts";
import { COMMAND_UNITS_MAX } from "../../constants.ts";
import { traitsOfDatabase } from "../tenant_traits.ts";
import { MemoryMeter } from "./memory_meter.ts";
import { MemoryPressure } from "./memory_pressure.ts";

/** The number of items sorted in one step, which takes on the order of 10 ms. */
const SORT_RUN_LENGTH = 32_768;

/** The units charged for each element when many are stored together. */
export const STORED_UNITS = 4;

/** The units for operations that count only towards a tenant's stricter work limit. */
export const TENANT_UNITS = {
  lookup: 40,
  storedKey: 80,
  listedKey: 15,
  change: 30,
  indexedKey: 200,
  draw: 25,
  digest: 50,
  /** From version 8 on: a key listed during a command's first pass over a database. */
  firstListedKey: 1.5,
} as const;

/** `charge` aborts a single command only at this multiple of the work limit. */
const OWED_FACTOR = 5;

/** Thrown when a logged command exceeds its work limit. */
export class TooMuchWork extends ExpectedError {}

/**
 * Counts the work of commands, for two purposes:
 * - `step` counts any work of this node, and calls `listener` at intervals, so that the node can do
 *   urgent work during a long command. It enforces no limit.
 * - `spend` counts _units_ of work that are the same on every node, whatever is cached, and throws
 *   TooMuchWork at the command's limit. So all nodes abort a command that would take minutes at the
 *   same point.
 *
 * A tenant may have a stricter limit, `max-work`. For a _calibrated_ command, `charge` counts
 * further kinds of work towards that limit. A tenant's reads are calibrated, and from
 * `SINCE.calibratedWork` on so are the writes of a tenant that has `max-work`.
 */
export class WorkMeter {
  /** Called regularly during work. It must not read or change data. */
  listener: () => void = () => {};
  /** The units that the running command may still spend. Infinity while no command is limited. */
  unitsLeft = Infinity;
  /** The units that a logged command may spend. */
  readonly unitsMax: number;
  /** Whether the running command is calibrated: see the class comment. */
  isCalibrated = false;
  /**
   * The units that `charge` has counted for the running command. `runMetered` subtracts them from
   * `unitsLeft` when the command ends.
   */
  owedUnits = 0;
  /** The limit on `owedUnits`, above which `charge` throws TooMuchWork. */
  owedUnitsMax = Infinity;
  /** A counter of changes to keys and elements. Only differences within one command matter. */
  changes = 0;
  /**
   * An upper bound on the bytes that the running write has added to keys. It limits the work that
   * is charged for updating search indexes.
   */
  addedBytes = 0;
  /** The number of keys that the running command has listed, if the command is calibrated. */
  listedKeys = 0;
  /**
   * The arguments that came in parts, of the latest command that was logged in chunks. The
   * reference is weak, so that it does not keep them in memory after that command.
   */
  joinedArguments: WeakRef<readonly JoinedBytes[]> | undefined;
  readonly pressure: MemoryPressure = new MemoryPressure();
  readonly memory: MemoryMeter = new MemoryMeter(this.pressure);
  /** The keys that `spendOnce` has already charged for the running write. */
  readonly #chargedKeys = new Set<string>();
  readonly #stepsPerCall: number;
  #stepsLeft: number;

  /** `listener` is called every `steps` steps. A thousand steps take from 0.1 ms to a few ms. */
  constructor(steps = 1024, unitsMax = COMMAND_UNITS_MAX) {
    this.unitsMax = unitsMax;
    this.#stepsPerCall = this.#stepsLeft = steps;
  }

  step(count = 1): void {
    this.#stepsLeft -= count;
    if (this.#stepsLeft > 0) return;
    this.#stepsLeft = this.#stepsPerCall;
    this.listener();
  }

  /**
   * Spends units of about 100 ns each, the time to visit one element. The amount must depend only
   * on the command and the data, not on what is cached. Throws TooMuchWork at the command's limit.
   */
  spend(units = 1): void {
    this.unitsLeft -= units;
    if (this.unitsLeft < 0) throw new TooMuchWork("The command does more work than one may");
    this.step(units);
  }

  /** Equivalent to `count` calls of `spend(1)`, including the value of `unitsLeft` at the limit. */
  spendEach(count: number): void {
    this.spend(Math.min(count, Math.floor(this.unitsLeft) + 1));
  }

  /** Like `spend`, but only if `db` belongs to a metered tenant: any but the default tenant. */
  spendOfTenant(db: number, units: number): void {
    if (traitsOfDatabase(db).isMetered) this.spend(units);
  }

  /**
   * Counts work of a calibrated command. The work is subtracted from `unitsLeft` only when the
   * command ends. A single command on a large value is therefore aborted only at `OWED_FACTOR`
   * times the limit, but a loop of such commands is aborted at the limit.
   */
  charge(units: number): void {
    if (!this.isCalibrated) return;
    this.owedUnits += units;
    if (this.owedUnits > this.owedUnitsMax) {
      throw new TooMuchWork("The command does more work than one may");
    }
    this.step(units);
  }

  /** Starts a calibrated command whose work limit is `units`. */
  calibrate(units: number): void {
    this.isCalibrated = true;
    this.owedUnits = this.listedKeys = 0;
    this.owedUnitsMax = units * OWED_FACTOR;
  }

  /**
   * Counts keys that are listed from a database of `size` keys. The first pass over the database is
   * charged a tenth of its work, because applications clear their caches by listing all keys.
   */
  countListedKeys(db: number, count: number, size: number): void {
    this.step(count);
    if (!this.isCalibrated) return this.spendOfTenant(db, count * TENANT_UNITS.listedKey);
    const isFirstPass = this.listedKeys < size;
    this.listedKeys += count;
    this.spend(count * (isFirstPass ? TENANT_UNITS.firstListedKey : TENANT_UNITS.listedKey));
  }

  beginWrite(): void {
    this.addedBytes = this.listedKeys = 0;
    if (this.#chargedKeys.size > 0) this.#chargedKeys.clear();
  }

  /** `spendOfTenant`, but once for each key that a write changes. */
  spendOnce(db: number, key: string, units: number): void {
    if (!traitsOfDatabase(db).isMetered || this.unitsLeft === Infinity) return;
    const id = `${db} ${key}`;
    if (this.#chargedKeys.has(id)) return;
    this.#chargedKeys.add(id);
    this.spend(units);
  }

  /**
   * Runs work that only this node does. That work must count towards no limit of the command, or
   * nodes would abort at different points. The counters are restored even if `run` throws.
   */
  unmetered<T>(run: () => T): T {
    const { unitsLeft, addedBytes, listedKeys, owedUnits, owedUnitsMax, changes } = this;
    this.unitsLeft = this.owedUnitsMax = Infinity;
    try {
      return this.memory.uncounted(run);
    } finally {
      Object.assign(this, { unitsLeft, addedBytes, listedKeys, owedUnits, owedUnitsMax, changes });
    }
  }

  /** Counts bytes that are copied. */
  copyBytes(bytes: number): void {
    this.spend(bytes / 4096);
  }

  /** Counts bytes that are examined one by one. */
  visitBytes(bytes: number): void {
    this.spend(bytes / 16);
  }

  /** Sorts the items. A long array is sorted in runs and merged, so that `listener` gets called. */
  sorted<T>(items: readonly T[], compare: (a: T, b: T) => number): T[] {
    let runs: T[][] = [];
    for (let at = 0; at < items.length; at += SORT_RUN_LENGTH) {
      runs.push(items.slice(at, at + SORT_RUN_LENGTH).sort(compare));
      this.step(SORT_RUN_LENGTH);
    }
    while (runs.length > 1) {
      const merged: T[][] = [];
      for (let at = 0; at < runs.length; at += 2) {
        merged.push(at + 1 < runs.length ? this.#merge(runs[at], runs[at + 1], compare) : runs[at]);
      }
      runs = merged;
    }
    return runs[0] ?? [];
  }

  #merge<T>(left: readonly T[], right: readonly T[], compare: (a: T, b: T) => number): T[] {
    const merged: T[] = [];
    let atLeft = 0;
    let atRight = 0;
    while (atLeft < left.length && atRight < right.length) {
      this.step();
      merged.push(compare(right[atRight], left[atLeft]) < 0 ? right[atRight++] : left[atLeft++]);
    }
    while (atLeft < left.length) merged.push(left[atLeft++]);
    while (atRight < right.length) merged.push(right[atRight++]);
    return merged;
  }
}
