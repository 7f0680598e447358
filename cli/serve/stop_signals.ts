import type { ChildProcess } from "node:child_process";
import process from "node:process";

/** A single Ctrl-C may arrive twice: from the terminal and from npm. */
const SAME_SIGNAL_MS = 500;

/**
 * An environment variable. With "1", the process stops when its standard input closes, so that it
 * ends with its parent. Any data on standard input counts as SIGHUP.
 */
export const STOP_AT_STDIN_END = "BALSA_STOP_AT_STDIN_END";

/**
 * Resolves at the first SIGTERM, SIGINT or one of `extraSignals`, with the name of the signal. A
 * second signal exits the process immediately.
 */
export function stopRequested(extraSignals: readonly NodeJS.Signals[] = []): Promise<string> {
  return new Promise((resolve) => {
    let firstMs: number | undefined;
    for (const signal of ["SIGTERM", "SIGINT", ...extraSignals] as const) {
      process.on(signal, () => {
        if (firstMs !== undefined && performance.now() - firstMs > SAME_SIGNAL_MS) process.exit(1);
        firstMs ??= performance.now();
        resolve(signal);
      });
    }
    if (process.env[STOP_AT_STDIN_END] === "1") {
      process.stdin.on("end", () => resolve("end of standard input"));
      process.stdin.on("error", () => resolve("end of standard input"));
      process.stdin.on("data", () => process.emit("SIGHUP", "SIGHUP"));
    }
  });
}

/** Forwards SIGHUP through stdin, because the signal would kill a child that is still starting. */
export function passHangup({ stdin }: ChildProcess): void {
  if (stdin?.writable) stdin.write("\n");
}
