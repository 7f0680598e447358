// Helpers for tests of nodes with continuous backups.
import { join } from "node:path";
import type { BackupObjects } from "../../../src/node/backups/objects.ts";
import { openBackups } from "../../../src/node/backups/open_store.ts";
import { restoreMoment } from "../../../src/node/restores/restore.ts";
import { savedKeys } from "../../../src/node/restores/saved_keys.ts";
import type { Selection } from "../../../src/node/restores/selection.ts";
import { scratchDirectory, until } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

/** Uploads the log, and so lists the location, ten times as often as by default. */
export const FAST = ["--backup-log-every", "100ms"];

export async function call({ port }: { readonly port: number }, ...argv: string[]) {
  const client = await RespClient.open(port);
  try {
    return await client.command(...argv);
  } finally {
    client.close();
  }
}

export async function field(node: { readonly port: number }, name: string): Promise<string> {
  const info = String(await call(node, "INFO", "persistence", "raft"));
  return new RegExp(`^${name}:(.*?)\r$`, "m").exec(info)?.[1] ?? "";
}

/** Waits until the node reports that its backup is ok and has all it has applied. */
export async function backedUp(node: { readonly port: number }): Promise<number> {
  const applied = Number(await field(node, "raft_applied"));
  await until(
    async () =>
      await field(node, "backup_last_status") === "ok" &&
      Number(await field(node, "backup_index")) >= applied,
    "a backup with all writes",
  );
  return applied;
}

/** The sorted names of the keys that a restore gives. */
export async function restoredKeys(
  url: string,
  selection: Selection = { until: "latest" },
  objects?: BackupObjects,
): Promise<string[]> {
  const keys: string[] = [];
  await restoreMoment({
    ...selection,
    objects: objects ?? await openBackups({ url }),
    path: join(scratchDirectory(), "restored"),
    driver: "auto",
    logger: { debug() {}, info() {}, warn() {}, error() {} },
    look: ({ storage }) => {
      for (const { key } of savedKeys(storage, "*", undefined)) keys.push(key);
      return Promise.resolve();
    },
  });
  return keys.sort();
}
