// Tells `balsa healthcheck`, which has no password to ask with, that the node was removed.
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const NAME = "removed";

/** Records whether the node in this data directory is a member of its cluster. */
export function recordMembership(dataDirectory: string, isMember: boolean): void {
  if (wasRemoved(dataDirectory) !== isMember) return;
  try {
    if (isMember) rmSync(join(dataDirectory, NAME));
    else writeFileSync(join(dataDirectory, NAME), "", { mode: 0o600 });
  } catch {
    // A node runs on a full disk too. Its log and GET /ready still report the removal.
  }
}

/** Whether the node in this data directory knows that it was removed. */
export function wasRemoved(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, NAME));
}
