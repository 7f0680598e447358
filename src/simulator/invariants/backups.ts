// What a backup location promises, checked by reading the objects that a restore would read.
import { BackupError } from "../../node/backups/copy_file.ts";
import type { BackupObjects } from "../../node/backups/objects.ts";
import { listBackups } from "../../node/backups/overview.ts";
import { type Plan, restorePlans, type Selection } from "../../node/restores/selection.ts";
import type { Entry } from "../../raft/types.ts";

/** What a restore would install, and the entries that it could apply. */
export interface BackupContents {
  readonly plan: Plan;
  readonly parts: readonly Uint8Array[];
  readonly entries: readonly Entry[];
}

/** Reads all objects of a restore. Throws BackupError if it would fail. */
export async function readBackup(
  objects: BackupObjects,
  selection: Selection,
): Promise<BackupContents> {
  const plan = (await restorePlans(objects, selection).next()).value as Plan;
  const { archive, snapshot, log, span } = plan;
  const parts: Uint8Array[] = [];
  for await (const part of archive.parts(snapshot)) parts.push(part);
  const entries: Entry[] = [];
  for await (const segment of archive.segments(log, span)) {
    for (const entry of segment.entries) {
      if (entry.index === span.first + entries.length && entry.index <= span.last) {
        entries.push(entry);
      }
    }
  }
  if (snapshot.index + entries.length !== span.last) throw new BackupError("the log has a gap");
  return { plan, parts, entries };
}

/** Each listed snapshot and the ends of each listed range, by index and by time. */
export async function listedMoments(objects: BackupObjects): Promise<Selection[]> {
  const { backups } = await listBackups(objects);
  return backups.flatMap(({ cluster, chain, snapshots, ranges }) =>
    [...snapshots, ...ranges.flatMap(({ from, to }) => [from, to])].flatMap(({ index, time }) => [
      { cluster, chain, until: { index } },
      { cluster, chain, until: { timeMs: Date.parse(time) } },
    ])
  );
}

/** Returns why something that is listed cannot be restored; undefined if all can. */
export async function findUnrestorable(objects: BackupObjects): Promise<string | undefined> {
  for (const selection of await listedMoments(objects)) {
    try {
      await readBackup(objects, selection);
    } catch (error) {
      return `${JSON.stringify(selection)}: ${error}`;
    }
  }
  return undefined;
}

/** The index that a restore of the latest data reaches, or why it fails. */
export async function latestIndex(objects: BackupObjects): Promise<number | string> {
  try {
    return (await readBackup(objects, { until: "latest" })).plan.span.last;
  } catch (error) {
    if (error instanceof BackupError) return error.message;
    throw error;
  }
}
