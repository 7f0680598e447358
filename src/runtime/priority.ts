import { getPriority, setPriority } from "node:os";
import process from "node:process";

/** Of two busy threads, one that is nicer by this much gets a tenth of the time. */
const NICE = 10;
/** Such a thread gets somewhat less than a third. */
export const SLIGHTLY_NICE = 4;
/** The system knows nothing nicer. */
const NICEST = 19;

/**
 * Lets other threads go first, as those that answer clients. It is for long work on a thread of its
 * own. On Linux a thread has a priority of its own; elsewhere it is that of the process, and stays
 * unless the whole process does such work. It stays too where the system does not allow a change.
 */
export function lowerPriority(isWholeProcess = false, nice = NICE): void {
  if (!isWholeProcess && process.platform !== "linux") return;
  try {
    // The program may have been started with `nice` itself.
    setPriority(Math.min(getPriority() + nice, NICEST));
  } catch {
    // The work is done all the same.
  }
}
