import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import {
  listChains,
  listSegments,
  listSnapshots,
  segmentName,
} from "../../src/node/backups/layout.ts";
import { type BackupObjects, SegmentEncoder } from "../../src/node/backups/objects.ts";
import { openBackups } from "../../src/node/backups/open_store.ts";
import { prune } from "../../src/node/backups/prune.ts";
import { entryTimeMs } from "../../src/node/backups/source.ts";
import { backedUp, call } from "../system/backups/backed_up.ts";
import {
  balsaCommand,
  DEFAULT_RUNTIME,
  runToEnd,
  scratchDirectory,
  startBalsa,
  until,
} from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { table } from "./report.ts";

/** A week with a write each second, and a snapshot every six hours. */
const DAYS = 7;
const SNAPSHOTS = 4 * DAYS;
const WRITES_PER_SNAPSHOT = 21_600;
const HOUR_MS = 3_600_000;

/** Measures restoring and pruning a directory with the files of a week. Resolves to the table. */
export async function benchBackupFiles(scale: number): Promise<string> {
  const [place, data] = [scratchDirectory(), join(scratchDirectory(), "data")];
  const url = `file://${place}`;
  const objects = openBackups({ url });
  const writes = await writeWeek(objects, data, Math.round(WRITES_PER_SNAPSHOT * scale));
  const files = await splitSegments(objects, place);
  const [chain] = await listChains(objects.store);
  const snapshots = await listSnapshots(objects.store, chain);
  console.log(`balsa on ${DEFAULT_RUNTIME}: ${files} files of log, ${snapshots.length} snapshots`);

  const rows: string[][] = [];
  const measure = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    const startMs = performance.now();
    await work();
    rows.push([name, ((performance.now() - startMs) / 1000).toFixed(1)]);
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
      keep: [{ count: 1, periodMs: HOUR_MS }],
      logTimeMs: snapshots.at(-SNAPSHOTS / DAYS)!.logTimeMs! + HOUR_MS,
      wallOffsetMs: 0,
      check() {},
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

/** Alternates snapshots and `count` entries. Returns the number of writes. */
async function writeWeek({ store }: BackupObjects, data: string, count: number): Promise<number> {
  const start = (...flags: string[]) =>
    startBalsa({ data, args: ["--backup-to", store.place, ...flags] });
  for (let left = SNAPSHOTS; left > 0; left--) {
    let node = await start("--backup-every", "1s");
    await until(() => node.output().includes("snapshot backed up"), "a snapshot");
    await node.stop();
    node = await start();
    const client = await RespClient.open(node.port);
    for (let i = 0; i < count; i++) await client.command("INCR", "count");
    client.close();
    await backedUp(node);
    await node.stop();
  }
  return SNAPSHOTS * count;
}

/** Stores each entry by itself, as if they had come a second apart. Returns their number. */
async function splitSegments(objects: BackupObjects, place: string): Promise<number> {
  const [chain] = await listChains(objects.store);
  const encoder = new SegmentEncoder();
  let files = 0;
  for (const stored of await Array.fromAsync(listSegments(objects.store, chain))) {
    if (stored.first > stored.last) continue;
    const segment = await objects.segment(await objects.fetch(stored.name));
    await objects.store.remove(stored.name);
    for (const entry of segment.entries) {
      const { index, term } = entry;
      const span = { first: index, last: index, firstTerm: term, lastTerm: term };
      const digest = index === segment.last ? segment.digest : undefined;
      const { name, bytes } = await objects.seal(
        segmentName(chain, { ...stored, ...span, endMs: entryTimeMs(entry) ?? stored.endMs }),
        encoder.encode({ ...segment, ...span, digest, entries: [entry] }),
      );
      mkdirSync(dirname(join(place, name)), { recursive: true });
      writeFileSync(join(place, name), bytes);
      files++;
    }
  }
  return files;
}
