// Imitates a loaded machine: competes for the processors, and pauses the servers of a test.
import { readdirSync, readFileSync } from "node:fs";
import process from "node:process";
import type { Disturb } from "./job.ts";

/** The longest pause with the usual failure detectors. It is well below the election timeout. */
const PAUSE_MS_MAX = 150;
/** Servers run this many times as long as the longest pause between two pauses, on average. */
const RUNNING_SHARE = 2;
const SIGSTOP_BIT = 1n << 18n;

/** Starts processes that only compute. They end with this process. */
export function startBusyLoops(count: number): void {
  const loop = "const parent = process.ppid; while (process.ppid === parent);";
  for (let left = count; left > 0; left--) Bun.spawn([process.execPath, "-e", loop]).unref();
}

/**
 * Pauses one or all of a job's nodes and proxies at random times, for less than their failure
 * detectors tolerate. `detectorScale` is the job's BALSA_TEST_DETECTOR_SCALE. Needs Linux.
 */
export function pauseServers(detectorScale: number): Disturb {
  const longestMs = PAUSE_MS_MAX * detectorScale;
  return async (pid, ended) => {
    while (!ended.aborted) {
      await Bun.sleep(Math.random() * 2 * RUNNING_SHARE * longestMs);
      const servers = descendantsOf(pid).filter(isRunningServer);
      const one = Math.floor(Math.random() * servers.length);
      const paused = Math.random() < 0.3 ? servers : servers.slice(one, one + 1);
      for (const server of paused) send(server, "SIGSTOP");
      await Bun.sleep(Math.random() * longestMs);
      for (const server of paused) if (!isStoppedAgain(server)) send(server, "SIGCONT");
    }
  };
}

function descendantsOf(root: number): number[] {
  const pids = readdirSync("/proc").map(Number).filter(Number.isInteger);
  const byParent = Map.groupBy(pids, (pid) => Number(statusOf(pid, "PPid")));
  const below = (pid: number): number[] =>
    (byParent.get(pid) ?? []).flatMap((child) => [child, ...below(child)]);
  return below(root);
}

/** A server that its test has stopped or traces is left alone. */
function isRunningServer(pid: number): boolean {
  return /(balsa|balsa\.js|main\.ts)\0(serve|proxy)\0/.test(read(pid, "cmdline")) &&
    /^[RSD]/.test(statusOf(pid, "State")) && !hasPendingStop(pid) &&
    statusOf(pid, "TracerPid") === "0";
}

/** Whether the test has stopped the server during the pause. Its signal is then still pending. */
function isStoppedAgain(pid: number): boolean {
  return statusOf(pid, "State").startsWith("T") && hasPendingStop(pid);
}

function hasPendingStop(pid: number): boolean {
  return (BigInt(`0x0${statusOf(pid, "ShdPnd")}`) & SIGSTOP_BIT) !== 0n;
}

function statusOf(pid: number, field: string): string {
  return new RegExp(`^${field}:\\s+(.*)`, "m").exec(read(pid, "status"))?.[1] ?? "";
}

/** Returns "" if the process has ended. */
function read(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "latin1");
  } catch {
    return "";
  }
}

function send(pid: number, signal: "SIGSTOP" | "SIGCONT"): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The test has ended the server.
  }
}
