import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sizeText } from "../../src/base/size_text.ts";
import type { BackupObjects } from "../../src/node/backups/objects.ts";
import type { NewDirectory } from "../../src/node/restores/new_directory.ts";
import type { BackupLocation } from "../../src/server/config.ts";
import { Progress } from "../data/progress.ts";
import { keyCount, tenantCount } from "../data/tally.ts";
import { parseClientCommandLine } from "../client_command_line.ts";
import { UsageError } from "../usage_error.ts";
import { CHECK_FLAGS } from "./flags.ts";
import { type BackupSource, type RestoreChoice, restoreSource, sourceOf } from "./source.ts";
import { withSqlite } from "../with_sqlite.ts";
import { messageOf } from "../../src/base/errors.ts";
import { timeText } from "./texts.ts";

const HELP = `Usage: balsa backup-check FROM [FLAGS]

Verifies a backup by restoring it into a temporary directory in TMPDIR.
Replaying the log must give the cluster's data, and each row must have its checksum. Without
--at, the hashes of all other objects are checked too, for each cluster in FROM.`;

/** `balsa backup-check FROM`. Returns the exit code: 1 if it cannot be restored. */
export async function checkBackup(args: readonly string[]): Promise<number> {
  const { settings, positionals } = await parseClientCommandLine(CHECK_FLAGS, {
    args,
    mixed: true,
    helpText: HELP,
  });
  const [from] = positionals;
  if (positionals.length !== 1) {
    throw new UsageError("backup-check takes one backup: balsa backup-check FROM");
  }
  const source = sourceOf(from, settings);
  const { "sqlite-driver": driver } = settings;
  return await withSqlite(driver, ["backup-check", ...args], async () => {
    const isOneMoment = "file" in source || settings.at !== undefined;
    if (!isOneMoment) return await checkLocation(from, source, settings) ? 0 : 1;
    console.log(`${from} can be restored: ${await tryRestore(source, settings)}`);
    return 0;
  }, `${from} cannot be restored`);
}

/** Restores each selected cluster, and reads all its other objects. Returns whether all passed. */
async function checkLocation(
  from: string,
  location: BackupLocation,
  choice: RestoreChoice,
): Promise<boolean> {
  const { openBackups } = await import("../../src/node/backups/open_store.ts");
  const { noBackupText } = await import("../../src/node/backups/shard_sets.ts");
  const { selectChains } = await import("../../src/node/restores/selection.ts");
  const { verify } = await import("../../src/node/backups/verify.ts");
  const objects = await openBackups(location);
  const { chain } = choice;
  const clusters = await selectClusters(objects, choice);
  let isIntact = true;
  for (const { cluster, stored, missing } of clusters) {
    const name = clusters.length > 1 ? `cluster ${cluster} in ${from}` : from;
    const progress = new Progress();
    for (const id of missing) console.error(`balsa: ${name}: ${noBackupText(id)}`);
    isIntact &&= missing.length === 0;
    try {
      const description = await tryRestore(location, { ...choice, cluster });
      const [errors, warnings]: string[][] = [[], []];
      for (const id of stored) {
        const chains = await selectChains(objects.store, { cluster: id, chain });
        const result = await verify(objects, chains, (bytes, total) => {
          progress.update(bytes / total, sizeText(bytes));
        });
        const prefix = stored.length > 1 ? `shard ${id}: ` : "";
        for (const error of result.errors) errors.push(prefix + error);
        for (const warning of result.warnings) warnings.push(prefix + warning);
      }
      progress.clear();
      for (const warning of warnings) console.error(`balsa: warning: ${name}: ${warning}`);
      for (const error of errors) console.error(`balsa: ${name}: ${error}`);
      if (errors.length === 0) console.log(`${name} can be restored: ${description}`);
      else console.error(`balsa: ${name} is damaged, although its latest data are there`);
      isIntact &&= errors.length === 0;
    } catch (error) {
      progress.clear();
      if (clusters.length <= 1 || (error as Error).name === "SqliteTooOldError") throw error;
      console.error(`balsa: ${name} cannot be restored: ${messageOf(error)}`);
      isIntact = false;
    }
  }
  return isIntact;
}

/** A cluster to check, and the IDs of its shards with backups (`stored`) and without. */
interface ClusterToCheck {
  readonly cluster: string | undefined;
  readonly stored: readonly string[];
  readonly missing: readonly string[];
}

/** Returns at least one item even if nothing matches, so that its restore reports the error. */
async function selectClusters(
  objects: BackupObjects,
  { cluster, shard }: RestoreChoice,
): Promise<ClusterToCheck[]> {
  if (shard !== undefined) return [{ cluster, stored: [shard], missing: [] }];
  const { groupClusters, matchesPrefix } = await import("../../src/node/backups/shard_sets.ts");
  const { sets, singles } = await groupClusters(objects);
  const clusters = [
    ...singles.filter((id) => id.startsWith(cluster ?? ""))
      .map((id) => ({ cluster: id, stored: [id], missing: [] })),
    ...sets.filter((set) => matchesPrefix(set, cluster ?? "")).map(({ shards, stored }) => (
      { cluster: shards[0], stored, missing: shards.filter((id) => !stored.includes(id)) }
    )),
  ];
  return clusters.length > 0 ? clusters : [{ cluster, stored: [], missing: [] }];
}

/** Restores into a temporary directory, and describes the data. */
async function tryRestore(source: BackupSource, choice: RestoreChoice): Promise<string> {
  const progress = new Progress();
  const directory = mkdtempSync(join(tmpdir(), "balsa-check-"));
  const { countKeys } = await import("../../src/node/restores/saved_keys.ts");
  let contents = "";
  let keys = 0;
  /** Adds up the keys of each restored shard, and checks its rows. */
  const look = ({ storage }: NewDirectory) => {
    const { size } = storage.metadata.tenants;
    keys += countKeys(storage);
    contents = keyCount(keys) + (size === 0 ? "" : ` and ${tenantCount(size)}`);
    return storage.scans.check();
  };
  try {
    const path = join(directory, "data");
    const { index, timeMs, shards } = await restoreSource(source, path, choice, progress, look);
    const where = shards === undefined ? `index ${index}` : `in ${shards.length} shards`;
    return `${contents} as of ${timeText(timeMs)}, ${where} (${progress.seconds} s)`;
  } finally {
    progress.clear();
    rmSync(directory, { recursive: true, force: true });
  }
}
