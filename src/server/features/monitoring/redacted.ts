import type { Bytes } from "../../../base/bytes.ts";
import { findCommand } from "../../../commands/table.ts";
import { withoutWrappers } from "../../entries/run_as.ts";
import { redactRange } from "../../../commands/redact.ts";

/** The arguments of a request without its passwords, for the slow log and MONITOR. */
export function redacted(request: readonly Bytes[]): readonly Bytes[] {
  const argv = withoutWrappers(request);
  let at = 0;
  while (wrapperLength(argv, at) > 0) at += wrapperLength(argv, at);
  const redact = findCommand(argv[at] ?? "")?.redact;
  if (redact === undefined) return argv;
  return at === 0 ? redact(argv) : redactRange(argv, at + 1);
}

/** The number of arguments before the inner command, if the command at `at` wraps another. */
function wrapperLength(argv: readonly Bytes[], at: number): number {
  const name = findCommand(argv[at] ?? "")?.name;
  if (name === "idempotent" || (name === "acl" && /^dryrun$/i.test(argv[at + 1]))) return 3;
  return name === "command" && /^getkeys/i.test(argv[at + 1]) ? 2 : 0;
}
