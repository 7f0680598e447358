// A marker file tells `balsa healthcheck` that the node was removed, because the health check has
// no password with which to ask the node. The node itself reads the file when it starts, so that it
// serves no data even if it cannot reach its former cluster.
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { REMOVED_MARKER } from "../../src/constants.ts";

/** Records whether the node in this data directory is a member of its cluster. */
export function recordMembership(dataDirectory: string, isMember: boolean): void {
  if (wasRemoved(dataDirectory) !== isMember) return;
  try {
    if (isMember) rmSync(join(dataDirectory, REMOVED_MARKER));
    else writeFileSync(join(dataDirectory, REMOVED_MARKER), "", { mode: 0o600 });
  } catch {
    // Ignore the error, because a node must run on a full disk. Its log and GET /ready still report
    // the removal.
  }
}

/** Whether the node in this data directory knows that it was removed. */
export function wasRemoved(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, REMOVED_MARKER));
}
