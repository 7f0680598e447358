import { existsSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import type { LogFields, Logger } from "../../src/base/log.ts";
import type { GivenMoment } from "../../src/node/restores/given_moment.ts";
import type { Restored } from "../../src/node/restores/restore_file.ts";
import type { RestoreOptions } from "../../src/node/restores/restore.ts";
import type { BackupLocation } from "../../src/server/config.ts";
import type { Progress } from "../data/progress.ts";
import { checkedValue } from "../checked_value.ts";
import { UsageError } from "../usage_error.ts";
import { backupUrl } from "../value_kinds.ts";
import { sizeText } from "./format.ts";
import { backupLocation } from "../serve/backup_config.ts";

/** The flags that select the data to restore, such as `--at`. */
export interface Choice {
  readonly at: GivenMoment | undefined;
  readonly cluster: string | undefined;
  readonly chain: number | undefined;
  /** The id of the cluster into which keys are restored. */
  readonly target?: string;
  readonly "sqlite-driver": RestoreOptions["driver"];
}

type LocationSettings = Parameters<typeof backupLocation>[1];

/**
 * Resolves FROM: a file from `balsa backup`, or a backup location, given as a URL or a directory
 * path. Throws UsageError if there is none.
 */
export function sourceOf(
  from: string,
  settings: LocationSettings,
): BackupLocation | { file: string } {
  if (/^s3:|^file:/.test(from)) {
    checkedValue({ kind: backupUrl(), help: "" }, from, "FROM");
    return backupLocation(from, settings);
  }
  if (!existsSync(from)) throw new UsageError(`there is no ${from}`);
  if (!statSync(from).isDirectory()) return { file: from };
  return backupLocation(pathToFileURL(resolve(from)).href, settings);
}

/** What was restored, from either kind of source. */
export interface Result {
  readonly clusterId: string;
  readonly index: number;
  readonly timeMs: number;
  readonly from: string;
}

/** Restores a source into a new directory. */
export async function restoreSource(
  source: BackupLocation | { file: string },
  path: string,
  { at, cluster, chain, target, "sqlite-driver": driver }: Choice,
  progress: Progress,
  look?: RestoreOptions["look"],
): Promise<Result> {
  if ("file" in source) {
    if (at !== undefined) throw new UsageError("--at: a backup file has only one restore point");
    if (chain !== undefined) throw new UsageError("--chain: a file has no chains");
    const { restoreFile } = await import("../../src/node/restores/restore_file.ts");
    const { info, clusterId }: Restored = await restoreFile({
      file: source.file,
      path,
      driver,
      cluster,
      look,
      progress: (bytes, total) => progress.update(bytes / total, sizeText(bytes)),
    });
    return { clusterId, index: info.index, timeMs: info.timeMs, from: info.cluster };
  }
  const { openBackups } = await import("../../src/node/backups/open_store.ts");
  const { KEYS_CACHE_BYTES, restoreMoment } = await import("../../src/node/restores/restore.ts");
  return await restoreMoment({
    objects: openBackups(source),
    path,
    driver,
    until: at ?? "latest",
    cluster,
    chain,
    target,
    logger: LOGGER,
    look,
    // Reading is also allowed on the machine of a node.
    cacheBytes: look && KEYS_CACHE_BYTES,
    copied: (bytes, total) => progress.update(bytes / total, sizeText(bytes)),
    progress: (index, last) => progress.update(index / last, `index ${index}`),
  });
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
