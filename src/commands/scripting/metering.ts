/**
 * Meters the work and the memory of running and compiling scripts.
 *
 * Lua counts its work in units of its own. This file converts them, so that the scripts of a
 * metered tenant count toward its `max-work`.
 */

import { LEGACY_SCRIPT_UNITS_MAX, SCRIPT_UNITS_MAX } from "../../constants.ts";
import type { LuaEngine, LuaSource, ScriptOutcome } from "../../scripting/lua_engine.ts";
import { SINCE } from "../../state_versions.ts";
import { estimate } from "../../storage/meters/estimates.ts";
import type { WorkMeter } from "../../storage/meters/work_meter.ts";
import type { DataContext } from "../data_context.ts";

/** The number of Lua's units in one unit of WorkMeter. */
const LUA_UNITS = 16;

/** The work limit for the next run of a script, in Lua's units. */
export function scriptUnitsMax({ version, tenant, ops }: DataContext): number {
  if (version < SINCE.workLimits) return LEGACY_SCRIPT_UNITS_MAX;
  if (!tenant.traits.isMetered) return SCRIPT_UNITS_MAX;
  return Math.min(SCRIPT_UNITS_MAX, Math.floor(ops.work.unitsLeft * LUA_UNITS));
}

/** Charges a run to the tenant. It never throws, because a stopped script's writes are kept. */
export function chargeRun(
  { tenant, ops: { work } }: DataContext,
  { units }: ScriptOutcome,
): void {
  if (!tenant.traits.isMetered) return;
  work.unitsLeft = Math.max(0, work.unitsLeft - Math.max(0, units ?? SCRIPT_UNITS_MAX) / LUA_UNITS);
}

/** Counts the loading of a library. Throws TooMuchWork. */
export function chargeLoad({ tenant, ops }: DataContext, { units }: ScriptOutcome): void {
  if (tenant.traits.isMetered) ops.work.spend((units ?? LEGACY_SCRIPT_UNITS_MAX) / LUA_UNITS);
}

/**
 * The fraction of the compiler's heap that counts toward the command's memory. It is twice the
 * fraction for a running script (calls.ts), because a copy of the compiled code is kept.
 */
const HEAP_SHARE = 1 / 2;

/** The meter for a script or library that a client sends; undefined in earlier versions. */
export function compileMeterOf({ version, ops }: DataContext): WorkMeter | undefined {
  return version >= SINCE.countedCompiling ? ops.work : undefined;
}

/**
 * Compiles within the memory limit of the running command. Throws TooMuchMemory. Pass no `meter`
 * for code that is already stored, because each node recompiles such code at different times.
 */
export function compile(
  engine: LuaEngine,
  source: LuaSource,
  version: number,
  meter?: WorkMeter,
): ScriptOutcome {
  return engine.compile(source, (heapBytes) => {
    meter?.memory.need(source.text.length * estimate("luaByte", version) + heapBytes * HEAP_SHARE);
    meter?.pressure.relieve();
  });
}
