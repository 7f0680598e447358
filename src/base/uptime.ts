import { readFileSync } from "node:fs";
import { uptime as uptimeSeconds } from "node:os";
import type { BootTime } from "./suspend.ts";

/** How long a machine has run, by a clock that cannot be set. */
export interface Uptime {
  /** Identifies the time from one boot of the machine to the next. */
  readonly boot: string;
  /** Milliseconds since the boot, including those in which the machine slept. */
  readonly ms: number;
}

let boot: string | undefined;

/** The uptime of this machine; undefined if the system does not report it (all but Linux). */
export function uptime(): Uptime | undefined {
  try {
    boot ??= readFileSync("/proc/sys/kernel/random/boot_id", "latin1").trim();
    const seconds = Number(readFileSync("/proc/uptime", "latin1").split(" ")[0]);
    return seconds > 0 ? { boot, ms: seconds * 1000 } : undefined;
  } catch {
    return undefined;
  }
}

/** The time since the boot, as precisely as the system reports it; undefined if it does not. */
export function bootTime(): BootTime | undefined {
  const precise = uptime();
  if (precise !== undefined) return { ms: precise.ms, resolutionMs: 10 };
  // A failed read on Linux must not switch to a source with another origin.
  if (boot !== undefined) return undefined;
  try {
    return { ms: uptimeSeconds() * 1000, resolutionMs: 1000 };
  } catch {
    return undefined;
  }
}
