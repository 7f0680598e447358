import type { Bytes } from "../../base/bytes.ts";
import { findCommand } from "../../commands/table.ts";
import { withoutUser } from "../entries/run_as.ts";

/** The arguments of a request without its passwords, for the slow log and MONITOR. */
export function redacted(request: readonly Bytes[]): readonly Bytes[] {
  const argv = withoutUser(request);
  return findCommand(argv[0])?.redact?.(argv) ?? argv;
}
