import { existsSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import type { LogFields, Logger } from "../../src/base/log.ts";
import { sizeText } from "../../src/base/size_text.ts";
import type { BackupFile } from "../../src/node/backups/backup_file.ts";
import type { GivenMoment } from "../../src/node/restores/given_moment.ts";
import type { RestoredMoment, RestoreOptions } from "../../src/node/restores/restore.ts";
import type { ShardDirectory } from "../../src/node/restores/shards/restore_shards.ts";
import type { ShardSource } from "../../src/node/restores/shards/sources.ts";
import type { BackupLocation } from "../../src/server/config.ts";
import type { Progress } from "../data/progress.ts";
import { UsageError } from "../usage_error.ts";
import { backupUrl, checkedValue } from "../value_kinds.ts";
import { backupLocation } from "../serve/backup_config.ts";

/** The flags that select the data to restore, such as `--at`. */
export interface RestoreChoice {
  readonly at: GivenMoment | undefined;
  readonly cluster: string | undefined;
  readonly shard: string | undefined;
  readonly chain: RestoreOptions["chain"];
  /** The id of the cluster into which keys are restored. */
  readonly target?: string;
  readonly "allow-stale"?: boolean;
  readonly "sqlite-driver": RestoreOptions["driver"];
}

export type BackupSource = BackupLocation | BackupFile;

type LocationSettings = Parameters<typeof backupLocation>[1];

/**
 * Resolves FROM: a file from `balsa backup`, or a backup location, given as a URL or a directory
 * path. Throws UsageError if there is none.
 */
export function sourceOf(from: string, settings: LocationSettings): BackupSource {
  if (/^s3:|^file:/.test(from)) {
    checkedValue({ kind: backupUrl(), help: "" }, from, "FROM");
    return backupLocation(from, settings);
  }
  if (!existsSync(from)) throw new UsageError(`there is no ${from}`);
  const location = backupLocation(pathToFileURL(resolve(from)).href, settings);
  return statSync(from).isDirectory() ? location : { file: from, keys: location.keys };
}

/** What was restored, from either kind of source. With several shards, the most recent shard. */
export interface RestoreResult extends RestoredMoment {
  /** The directories of a cluster with several shards. */
  readonly shards?: readonly ShardDirectory[];
}

/** Restores a source into a new directory. `look` may read the restored data of each shard. */
export async function restoreSource(
  source: BackupSource,
  path: string,
  choice: RestoreChoice,
  progress: Progress,
  look?: RestoreOptions["look"],
): Promise<RestoreResult> {
  const { at, shard, cluster = shard, chain, target, "sqlite-driver": driver } = choice;
  if (shard !== undefined && choice.cluster !== undefined) {
    throw new UsageError("--shard: not with --cluster, since a shard's ID is unique");
  }
  const { KEYS_CACHE_BYTES, restoreMoment } = await import("../../src/node/restores/restore.ts");
  const { shardsInFile, shardsInLocation } = await import(
    "../../src/node/restores/shards/sources.ts"
  );
  // Use a small cache when the data is only read, because this may run on a node's machine.
  const cacheBytes = look && KEYS_CACHE_BYTES;
  const isExact = !choice["allow-stale"];
  const common = { path, driver, cluster, target, look, cacheBytes, isExact, logger: LOGGER };
  const onCopied = (bytes: number, total: number) =>
    progress.update(bytes / total, sizeText(bytes));
  if ("file" in source) {
    if (at !== undefined) throw new UsageError("--at: a backup file has only one restore point");
    if (chain !== undefined) throw new UsageError("--chain: a file has no chains");
    const { listParts } = await import("../../src/node/backups/shards_file.ts");
    const { restoreFile } = await import("../../src/node/restores/restore_file.ts");
    const options = { ...common, ...source, progress: onCopied };
    const parts = shard === undefined ? await listParts(source) : undefined;
    if (parts) return await restoreEachShard(shardsInFile(parts, options), common);
    const { info: { index, timeMs, cluster: from }, ...restored } = await restoreFile(options);
    return warnIfSingleShard({ ...restored, index, timeMs, from });
  }
  const { openBackups } = await import("../../src/node/backups/open_store.ts");
  const options: RestoreOptions = {
    ...common,
    objects: await openBackups(source),
    until: at ?? "latest",
    chain,
    onCopied,
    onReplayed: (index, last) => progress.update(index / last, `index ${index}`),
  };
  const shards = shard === undefined ? await shardsInLocation(options) : undefined;
  if (shards) return await restoreEachShard(shards, common);
  return warnIfSingleShard(await restoreMoment(options));
}

async function restoreEachShard(
  source: ShardSource,
  options: Omit<RestoreOptions, "objects" | "until">,
): Promise<RestoreResult> {
  const { NewDirectory } = await import("../../src/node/restores/new_directory.ts");
  const { restoreShards } = await import("../../src/node/restores/shards/restore_shards.ts");
  const { look, target } = options;
  const shards = await restoreShards(source, options);
  if (look !== undefined) {
    for (const { path } of shards) await NewDirectory.reopen({ ...options, path }, look);
  }
  const [latest] = shards.toSorted((a, b) => b.timeMs - a.timeMs);
  // Callers compare `from` with `target`, to tell whether this is the target cluster's own backup.
  const from = source.shards.find((id) => id === target) ?? source.shards[0];
  return { ...latest, from, ...shards.length > 1 && { shards } };
}

function warnIfSingleShard(result: RestoreResult): RestoreResult {
  if (result.shard !== undefined) {
    print("warning", `these are only the keys of shard ${result.shard}`);
  }
  return result;
}

const LOGGER: Logger = {
  debug() {},
  info() {},
  warn: (message, fields) => print("warning", message, fields),
  error: (message, fields) => print("error", message, fields),
};

function print(level: string, message: string, fields: LogFields = {}): void {
  const pairs = Object.entries(fields).map(([name, value]) => ` ${name}=${value}`);
  console.error(`balsa: ${level}: ${message}${pairs.join("")}`);
}
