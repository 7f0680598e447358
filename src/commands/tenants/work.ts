import type { ErrorReply } from "../../resp/reply.ts";
import type { TenantId } from "../../storage/databases.ts";
import type { Tenant } from "../../storage/metadata/tenants.ts";
import { TooMuchWork, type WorkMeter } from "../../storage/meters/work_meter.ts";
import { limitError } from "./limits.ts";

/** The units of WorkMeter in a millisecond of `max-work`. */
export const UNITS_PER_MS = 10_000;

/** The units that one command of a tenant may spend; Infinity if it has no `max-work`. */
export function workLimitOf({ limits }: Tenant): number {
  return limits["max-work"] * UNITS_PER_MS;
}

/** The reply to a command that has exceeded `max-work`. */
export function tooMuchWork(tenant: Tenant): ErrorReply {
  return limitError("ERR The command takes too long and was not carried out", tenant, "max-work");
}

/**
 * Tracks the work of each tenant in a batch of commands that no other client can interrupt: the
 * writes of a log entry, or the reads of a round. Once a tenant exceeds `max-work`, its remaining
 * commands in the batch are rejected. A pipeline therefore takes at most twice the time that one
 * command may take.
 */
export class TenantWork {
  readonly spentUnits: Map<TenantId, number> = new Map();

  beginBatch(): void {
    if (this.spentUnits.size > 0) this.spentUnits.clear();
  }

  /** The error for the tenant's next command, if that command must not run. */
  refusal(tenant: Tenant): ErrorReply | undefined {
    if ((this.spentUnits.get(tenant.id) ?? 0) <= workLimitOf(tenant)) return undefined;
    const text = "BUSY The command was not carried out, as those sent with it took too long";
    return limitError(text, tenant, "max-work");
  }

  /** Charges the work of a command. Without `units`, it charges the tenant's whole limit. */
  charge(tenant: Tenant, units = Infinity): void {
    if (units === 0) return;
    const spent = this.spentUnits.get(tenant.id) ?? 0;
    this.spentUnits.set(tenant.id, spent + Math.min(units, workLimitOf(tenant)));
  }

  /** Runs a read within the limit. */
  runRead<T>(tenant: Tenant, work: WorkMeter, run: () => T): T | ErrorReply {
    const refusal = this.refusal(tenant);
    if (refusal !== undefined) return refusal;
    const { unitsLeft, isCalibrated } = work;
    // Calibrating makes the meter count the further kinds of work that only `max-work` limits.
    work.calibrate(workLimitOf(tenant));
    work.unitsLeft = workLimitOf(tenant);
    try {
      return run();
    } catch (error) {
      if (error instanceof TooMuchWork) return tooMuchWork(tenant);
      throw error;
    } finally {
      this.charge(tenant, workLimitOf(tenant) - work.unitsLeft);
      work.unitsLeft = unitsLeft;
      work.isCalibrated = isCalibrated;
    }
  }
}
