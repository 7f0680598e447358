import type { Bytes } from "../../base/bytes.ts";
import { NO_MEMORY_NOW, tooMuchMemory } from "../../commands/memory_limit.ts";
import { TenantWork, tooMuchWork, workLimitOf } from "../../commands/tenants/work.ts";
import { ENTRY_COMMANDS_MAX } from "../../constants.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { type Tenant, THE_DEFAULT_TENANT } from "../../storage/metadata/tenants.ts";
import {
  ITEM_BYTES,
  NameTooLong,
  SMALL_VALUE_BYTES,
  TooMuchMemory,
} from "../../storage/meters/memory_meter.ts";
import { TooMuchWork, type WorkMeter } from "../../storage/meters/work_meter.ts";

/** An entry accepts no more commands once its changes reach this share of the memory limit. */
const FULL_SHARE = 1 / 2;

/**
 * Limits the work and the memory of each logged write, and of all writes in an entry together.
 * Otherwise one command could keep all nodes busy for days or exhaust their memory, and do so again
 * at each restart. All counts depend only on the commands and the data, so every node stops a
 * command at the same point.
 */
export class WorkLimit {
  /** The work of each tenant in this entry. */
  readonly tenants: TenantWork = new TenantWork();
  readonly #work: WorkMeter;
  /** The tenant of the running write. */
  #tenant = THE_DEFAULT_TENANT;
  /** Whether the running write is subject to its tenant's `max-work`. */
  #hasMaxWork = false;
  /** The work units that the rest of the entry may spend. */
  #entryUnitsLeft = Infinity;
  /** The work units that the running write may spend; Infinity while none runs. */
  #allowedUnits = Infinity;
  /** The memory limit for one command. */
  #limitBytes = Infinity;
  /** The changes of the entry's writes so far, which stay in memory until the next flush. */
  #entryKeptBytes = 0;
  /** The running write's extra allowance: its own size, which the entry already occupies. */
  #commandSizeBytes = 0;
  /** Whether the state machine version counts more kinds of work for `max-work`: see WorkMeter. */
  #isCalibrated = false;
  /** Whether the state machine version skips the rest of a full entry, for its nodes to resend. */
  #defersWhenFull = false;

  constructor(work: WorkMeter) {
    this.#work = work;
  }

  /** `version`: the state machine version. Version 1 has no work limit. */
  beginEntry(version: number, memoryBytes: number): void {
    this.#limitBytes = memoryBytes;
    this.#entryKeptBytes = 0;
    this.#hasMaxWork = false;
    this.#isCalibrated = version >= SINCE.calibratedWork;
    this.#defersWhenFull = version >= SINCE.deferredCommands;
    this.tenants.beginBatch();
    this.#work.memory.end();
    this.#work.memory.beginEntry(version, version >= SINCE.nameLimits ? memoryBytes : Infinity);
    const hasLimit = version >= SINCE.workLimits;
    this.#entryUnitsLeft = hasLimit ? this.#work.unitsMax * ENTRY_COMMANDS_MAX : Infinity;
    this.#setAllowedUnits(Infinity);
  }

  /** Whether the entry has spent all its work units, so that its remaining steps must fail. */
  get isUsedUp(): boolean {
    return this.#entryUnitsLeft <= 0;
  }

  /** Whether the next command would not get the whole memory limit, and so must be deferred. */
  get isFull(): boolean {
    return this.#defersWhenFull && this.#limitCutBytes > 0;
  }

  /** By how much the changes of the entry's earlier writes cut the next write's memory limit. */
  get #limitCutBytes(): number {
    const fullAtBytes = this.#defersWhenFull ? this.#limitBytes * FULL_SHARE : 0;
    return Math.max(0, this.#entryKeptBytes - fullAtBytes);
  }

  /** Sets the work and memory limits for a write that is about to run. */
  begin(argv: readonly Bytes[] = [], tenant: Tenant = THE_DEFAULT_TENANT): void {
    const units = workLimitOf(tenant);
    this.#tenant = tenant;
    this.#hasMaxWork = units !== Infinity;
    this.#work.beginWrite();
    if (this.#entryUnitsLeft !== Infinity) {
      this.#setAllowedUnits(Math.min(this.#nextWriteUnits, units));
    }
    // The fixed part lets a small write run even if nothing is left of the limit.
    let sizeBytes = 2 * SMALL_VALUE_BYTES;
    for (let at = 0; at < argv.length; at++) sizeBytes += ITEM_BYTES + argv[at].length;
    this.#commandSizeBytes = sizeBytes;
    this.#work.pressure.relieve();
    const allowedBytes = sizeBytes + this.#limitBytes - this.#limitCutBytes;
    this.#work.memory.begin(allowedBytes, /* isWriting */ true);
  }

  /** The reply to the running write if `error` says that it exceeds its memory or `max-work`. */
  refusalFor(error: unknown): ErrorReply | undefined {
    if (error instanceof TooMuchWork && this.#hasMaxWork) return tooMuchWork(this.#tenant);
    if (!(error instanceof TooMuchMemory)) return undefined;
    if (error instanceof NameTooLong) return tooMuchMemory(this.#limitBytes, error.message);
    // Suggest a retry (NO_MEMORY_NOW) only if earlier writes had cut the limit by over an eighth.
    const hadNearlyWholeLimit = this.#limitCutBytes <= this.#limitBytes / 8;
    return hadNearlyWholeLimit ? tooMuchMemory(this.#limitBytes) : NO_MEMORY_NOW;
  }

  /** Whether the running write has counted no change yet. */
  get hasKeptNothing(): boolean {
    return this.#work.memory.kept === 0;
  }

  /** Charges the finished command's work and retained memory to the entry and to its tenant. */
  end(): void {
    const memory = this.#work.memory;
    if (memory.isWriting) this.#entryKeptBytes += Math.max(0, memory.kept - this.#commandSizeBytes);
    memory.end();
    if (this.#allowedUnits === Infinity) return;
    const units = this.#allowedUnits - this.#work.unitsLeft;
    // Cap the charge, because a command may be stopped for requesting far more than it has spent.
    this.#entryUnitsLeft -= Math.min(units, this.#allowedUnits);
    if (this.#hasMaxWork) this.tenants.charge(this.#tenant, units);
    this.#hasMaxWork = false;
    this.#setAllowedUnits(Infinity);
  }

  /**
   * Charges the entry for a write that does not run again, because it exceeded the work limit in an
   * earlier attempt.
   */
  chargeSkippedWrite(): void {
    this.#entryUnitsLeft -= this.#nextWriteUnits;
  }

  /** The work units that the next write may spend, before its tenant's limit is considered. */
  get #nextWriteUnits(): number {
    return Math.min(this.#work.unitsMax, this.#entryUnitsLeft);
  }

  #setAllowedUnits(units: number): void {
    this.#allowedUnits = units;
    this.#work.unitsLeft = units;
    if (this.#isCalibrated && this.#hasMaxWork) this.#work.calibrate(units);
    else this.#work.isCalibrated = false;
  }
}
