import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import {
  listChains,
  listSegments,
  listSnapshots,
  segmentName,
} from "../../src/node/backups/layout.ts";
import { type BackupObjects, SegmentEncoder } from "../../src/node/backups/objects.ts";
import { Absences } from "../../src/node/backups/absences.ts";
import { openBackups } from "../../src/node/backups/open_store.ts";
import { prune } from "../../src/node/backups/prune.ts";
import { entryTimeMs } from "../../src/node/backups/source.ts";
import { StoredLog } from "../../src/node/backups/stored_log.ts";
import type { Entry } from "../../src/raft/types.ts";
import { encodeBatch, encodeSegment } from "../../src/server/entries/batch.ts";
import { openNodeStorage } from "../../src/server/node_storage.ts";
import { STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { backedUp, call } from "../system/backups/backed_up.ts";
import {
  balsaCommand,
  DEFAULT_RUNTIME,
  runToEnd,
  scratchDirectory,
  startBalsa,
  until,
} from "../system/harness.ts";
import { table } from "./report.ts";

/** A week with a write each second, and a snapshot every six hours. */
const DAYS = 7;
const SNAPSHOTS = 4 * DAYS;
const WRITES_PER_SNAPSHOT = 21_600;
const BATCH = 100;
const HOUR_MS = 3_600_000;

/** Measures restoring and pruning a directory with the files of a week. Resolves to the table. */
export async function benchBackupFiles(scale: number): Promise<string> {
  const [place, data] = [scratchDirectory(), join(scratchDirectory(), "data")];
  const url = `file://${place}`;
  const objects = await openBackups({ url });
  let writes = 0;
  for (let left = SNAPSHOTS; left > 0; left--) {
    const node = await startBalsa({ data, args: ["--backup-to", url, "--backup-every", "1s"] });
    await until(() => node.output().includes("snapshot backed up"), "a snapshot");
    await node.stop();
    const entries = await appendWrites(data, writes, Math.round(WRITES_PER_SNAPSHOT * scale));
    await storeEach(objects, place, entries);
    writes += entries.length;
  }
  const [chain] = await listChains(objects.store);
  const snapshots = await listSnapshots(objects.store, chain);
  console.log(`balsa on ${DEFAULT_RUNTIME}: ${writes} files of log, ${snapshots.length} snapshots`);

  const rows: string[][] = [];
  const measure = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    const startMs = performance.now();
    await work();
    rows.push([name, ((performance.now() - startMs) / 1000).toFixed(1)]);
    console.log(`${rows.at(-1)!.join(": ")} s`);
  };
  const restore = (to: string, ...flags: string[]) => run("restore", url, "--data", to, ...flags);
  await measure("restore the latest data", () => restore(scratchDirectory()));
  const early = String(snapshots[1].index - 1);
  await measure("restore the first day", () => restore(scratchDirectory(), "--at", early));
  await measure("balsa backups", () => run("backups", url));
  await measure("balsa backup-check", () => run("backup-check", url));
  await measure("start a node, and continue the backup", async () => {
    const node = await startBalsa({ data, args: ["--backup-to", url] });
    await backedUp(node);
    console.log(`its ${/VmHWM.*/.exec(readFileSync(`/proc/${node.pid}/status`, "utf8"))}`);
    await node.stop();
  });
  await measure("prune all but the last day", () =>
    prune({
      store: objects.store,
      chain,
      term: Infinity,
      neededIndex: 0,
      uploads: new Set(),
      absences: new Absences(),
      keep: [{ count: 1, periodMs: HOUR_MS }],
      logTimeMs: snapshots.at(-SNAPSHOTS / DAYS)!.logTimeMs! + HOUR_MS,
      wallOffsetMs: 0,
      throwIfDeposed() {},
    }));
  console.log(`${(await Array.fromAsync(listSegments(objects.store, chain))).length} files remain`);

  const restored = scratchDirectory();
  await restore(restored);
  const node = await startBalsa({ data: restored });
  const count = Number(await call(node, "GET", "count"));
  await node.stop();
  if (count !== writes) throw new Error(`The pruned backup has ${count} of ${writes} writes`);
  return table(["step", "seconds"], rows);
}

async function run(...words: readonly string[]): Promise<void> {
  const { code, output } = await runToEnd(
    [...balsaCommand(DEFAULT_RUNTIME)!, ...words],
    "",
    HOUR_MS,
  );
  if (code !== 0) throw new Error(output);
}

/** Appends `count` entries to the log of a stopped node, which is faster than a client could. */
async function appendWrites(path: string, before: number, count: number): Promise<Entry[]> {
  const storage = openNodeStorage(await loadSqlite(), { path, cacheBytes: 1_000_000 });
  const { log, ops: { applied: { term, logTimeMs, wall } } } = storage;
  const commands = [{ db: 0, argv: ["INCR", "count"] }];
  const entries = Array.from({ length: count }, (_, i): Entry => {
    const segment = encodeSegment({
      node: 2,
      incarnation: 1,
      firstSequence: before + i + 1,
      commands,
    });
    const data = encodeBatch(logTimeMs, i, [segment], { wallAheadMs: wall.offsetMs });
    return { index: log.lastIndex + i + 1, term, kind: "normal", data };
  });
  log.append(entries, { term, votedFor: 1, commit: log.lastIndex + count });
  await storage.close();
  return entries;
}

/** Backs up each entry by itself, as if they had come a second apart. */
async function storeEach(
  objects: BackupObjects,
  place: string,
  entries: readonly Entry[],
): Promise<void> {
  const chains = await listChains(objects.store);
  if (chains.length !== 1) throw new Error("The node has not continued its chain");
  const author = (await StoredLog.read(objects.store, chains[0], entries[0].index - 1)).author!;
  const seal = (entry: Entry) => {
    const { index, term } = entry;
    const span = { first: index, last: index, firstTerm: term, lastTerm: term };
    return objects.seal(
      segmentName(chains[0], { ...span, author, endMs: entryTimeMs(entry) }),
      new SegmentEncoder().encode({ ...span, version: STATE_VERSION_NEWEST, entries: [entry] }),
    );
  };
  for (let at = 0; at < entries.length; at += BATCH) {
    for (const { name, bytes } of await Promise.all(entries.slice(at, at + BATCH).map(seal))) {
      mkdirSync(dirname(join(place, name)), { recursive: true });
      writeFileSync(join(place, name), bytes);
    }
  }
}
