import { testSwitch } from "../base/test_switch.ts";

import process from "node:process";

/** The points where tests can crash the process: around writes and the steps that need them. */
export const CRASH_POINTS = [
  "append_before",
  "append_in_transaction",
  "append_after",
  "switch_created",
  "switch_emptied",
  "switch_in_transaction",
  "switch_after",
  "vote_before",
  "vote_after",
  "apply_before",
  "apply_after",
  "flush_before_commit",
  "flush_after_commit",
  "snapshot_synced",
  "purge_in_transaction",
  "purge_after",
  "send_half",
  "receive_half",
  "receive_named",
  "receive_described",
  "receive_done",
  "repair_decided",
  "repair_set_aside",
  "install_in_transaction",
  "install_log_reset",
  "install_wal_removed",
  "install_renamed",
] as const;

export type CrashPoint = typeof CRASH_POINTS[number];

/** BALSA_TEST_CRASH is the name of a point, or "NAME:N" for the Nth time that it is reached. */
const [CRASH_AT, times = "1"] = (testSwitch("CRASH") ?? "").split(":");
let passesLeft = Number(times);

/** Kills the process if BALSA_TEST_CRASH names this point. It is for tests of recovery. */
export function crashPoint(name: CrashPoint): void {
  if (name === CRASH_AT && --passesLeft === 0) process.kill(process.pid, "SIGKILL");
}
