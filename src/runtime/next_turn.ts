import { setImmediate, setTimeout } from "node:timers";
import { RUNTIME_NAME } from "./runtime.ts";

/** On Deno, sliced work waits for a timer after this much time. */
const WORKED_MS_MAX = 4;

let workedMs = 0;

/**
 * Calls back once all sockets that are ready have been read. `sliceMs`: if the callback continues
 * long work, the time that its last slice took.
 */
export function nextTurn(run: () => void, sliceMs = 0): void {
  // Where start_settings.ts cannot change that, a busy Deno polls its sockets in every 61st turn.
  if (RUNTIME_NAME === "deno" && (workedMs += sliceMs) >= WORKED_MS_MAX) {
    workedMs = 0;
    setTimeout(run, 1);
  } else setImmediate(run);
}
