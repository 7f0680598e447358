import process from "node:process";

/**
 * Changes to the root directory if the working directory was deleted. Call it before starting a
 * thread or a process: Deno 2.9.6 starts neither without one.
 */
export function leaveDeletedDirectory(): void {
  try {
    process.cwd();
  } catch {
    process.chdir("/");
  }
}
