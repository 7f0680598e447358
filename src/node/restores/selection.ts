// Selects the cluster, chain, snapshot and entries for the restore point that a user asks for.
import { minOf } from "../../base/arrays.ts";
import { Archive, type Point, type Range, type Snapshot } from "../backups/archive.ts";
import { BackupError } from "../backups/copy_file.ts";
import { type Chain, listChains, listSnapshots } from "../backups/layout.ts";
import type { BackupObjects } from "../backups/objects.ts";
import type { Moment } from "./replay.ts";
import { KeyError } from "../backups/sealer.ts";
import type { BackupStore } from "../backups/store.ts";
import { type Span, StoredLog } from "../backups/stored_log.ts";

/** What to restore. */
export interface Selection {
  readonly until: Moment;
  /**
   * With "latest": the log is wanted from this Unix time on. If the backup does not reach back so
   * far without a gap, the oldest snapshot after the gap is used.
   */
  readonly sinceMs?: number;
  /** The beginning of a cluster's id. */
  readonly cluster?: string;
  /** The cluster into which keys are restored. It is the default if the location has several. */
  readonly target?: string;
  /**
   * The number of a chain; by default the newest one that has the restore point. "abandoned" is the
   * last chain that was ended by a start on older data, or the newest chain if there is none.
   */
  readonly chain?: number | "abandoned";
}

/** One way to reach a restore point: a snapshot, and the entries that may be needed after it. */
export interface Plan {
  readonly archive: Archive;
  readonly snapshot: Snapshot;
  readonly log: StoredLog;
  readonly span: Span;
  /** Why a newer snapshot is not used. */
  readonly problem: string | undefined;
}

/** A location has no backup of a cluster. */
export class NoSuchCluster extends BackupError {}

/** A backup is intact, but does not contain the wanted restore point. */
export class NotInBackup extends BackupError {
  /** The last restore point before the wanted one. */
  readonly before: { readonly index: number; readonly chain: number } | undefined;

  constructor(message: string, before?: Range & Chain) {
    super(message);
    this.before = before && { index: before.to.index, chain: before.number };
  }
}

export function ambiguousClusterError(ids: readonly string[]): BackupError {
  return new BackupError(
    `there are backups of ${ids.length} clusters: name one with --cluster ` +
      `(${ids.map((id) => id.slice(0, 8)).join(", ")}); balsa backups shows their times`,
  );
}

/** The ways to reach a restore point, fastest first. Throws BackupError if there is none. */
export async function* restorePlans(
  objects: BackupObjects,
  selection: Selection,
): AsyncGenerator<Plan> {
  const { until, sinceMs } = selection;
  const chains = await selectChains(objects.store, selection);
  let keyError: KeyError | undefined;
  for (const chain of until === "latest" ? chains.slice(-1) : chains.toReversed()) {
    const archive = await Archive.open(objects, chain).catch((error) => {
      if (!(error instanceof KeyError)) throw error;
      keyError ??= error;
    });
    let isFound = false;
    let firstLog: StoredLog | undefined;
    let wholeLog: StoredLog | undefined;
    for (const snapshot of inOrderOfUse(archive?.snapshots ?? [], sinceMs)) {
      if (isAfter(snapshot, until)) continue;
      // The first snapshot usually suffices, so list only its log. All others share one full
      // listing.
      const log = firstLog === undefined
        ? firstLog = await archive!.log(snapshot.index)
        : wholeLog ??= await archive!.log();
      const plan = await planFrom({ archive: archive!, snapshot, log }, until);
      // After the wall clock was set back, the log of an older snapshot may reach a later time.
      if (plan === undefined && until !== "latest" && "timeMs" in until) continue;
      // With `sinceMs`, later snapshots follow, and one of them may lie after the gap in the log.
      if (plan === undefined && sinceMs !== undefined) continue;
      // Otherwise only older snapshots follow, whose log has the same gap.
      if (plan === undefined) break;
      if (until === "latest") await checkLatest(objects.store, plan, chains);
      isFound = true;
      yield plan;
    }
    if (isFound) return;
  }
  throw keyError ?? await notInBackupError(objects, chains, until);
}

/** The snapshots up to a time, newest first, and then the later ones, oldest first. */
function inOrderOfUse(snapshots: readonly Snapshot[], sinceMs = Infinity): Snapshot[] {
  const earlier = snapshots.filter(({ timeMs }) => timeMs <= sinceMs);
  return [...earlier.toReversed(), ...snapshots.filter((each) => !earlier.includes(each))];
}

/** The chains of one cluster, oldest first. Throws BackupError unless exactly one is selected. */
export async function selectChains(
  store: BackupStore,
  { cluster = "", target, chain }: Omit<Selection, "until">,
): Promise<Chain[]> {
  let chains = await listChains(store, cluster);
  if (cluster === "" && chains.some((each) => each.cluster === target)) {
    chains = chains.filter((each) => each.cluster === target);
  }
  const clusters = [...new Set(chains.map((each) => each.cluster))];
  if (clusters.length === 0) {
    const whose = cluster === "" ? "" : ` of a cluster ${cluster}`;
    throw new NoSuchCluster(`there is no backup${whose} in ${store.place}`);
  }
  if (clusters.length > 1) throw ambiguousClusterError(clusters);
  if (chain === undefined) return chains;
  if (chain === "abandoned") {
    for (let at = chains.length - 2; at >= 0; at--) {
      if (await isAbandoned(store, chains[at], chains[at + 1])) return [chains[at]];
    }
    return chains.slice(-1);
  }
  const matching = chains.filter(({ number }) => number === chain);
  if (matching.length > 0) return matching;
  const numbers = chains.map(({ number }) => number).join(", ");
  throw new BackupError(`there is no chain ${chain}: the cluster has ${numbers}`);
}

/**
 * Whether `next` begins before the end of `chain`, and so is missing the last entries of `chain`.
 */
async function isAbandoned(store: BackupStore, chain: Chain, next: Chain): Promise<boolean> {
  const indexes = async (of: Chain) => (await listSnapshots(store, of)).map(({ index }) => index);
  const laterIndexes = await indexes(next);
  if (laterIndexes.length === 0) return false;
  const first = minOf(laterIndexes);
  if ((await indexes(chain)).some((index) => index > first)) return true;
  return (await StoredLog.read(store, chain, first)).last > first;
}

/**
 * A warning if the newest chain, which has the latest data, is missing writes of the previous one.
 */
export async function abandonedWarning(
  store: BackupStore,
  selection: Selection,
): Promise<string | undefined> {
  if (selection.until !== "latest" || selection.chain !== undefined) return undefined;
  const [chain, next] = (await selectChains(store, selection)).slice(-2);
  if (next === undefined || !await isAbandoned(store, chain, next)) return undefined;
  return `cluster ${chain.cluster.slice(0, 8)} was started on older data, ` +
    `so chain ${next.number} ` +
    `lacks the last writes of chain ${chain.number}: --chain ${chain.number} restores those instead`;
}

/** Undefined if the log does not reach the restore point from this snapshot. */
async function planFrom(
  { archive, snapshot, log }: Pick<Plan, "archive" | "snapshot" | "log">,
  until: Moment,
): Promise<Plan | undefined> {
  let last = log.lastReachableIndex(snapshot.index);
  if (until === "latest") {
    const hasLater = [...archive.snapshots, ...archive.broken].some(({ index }) => index > last);
    if (hasLater || log.last > last) return undefined;
  } else if ("index" in until) {
    if (until.index > last) return undefined;
    last = until.index;
  } else {
    if (until.timeMs > (await archive.end(log, snapshot)).timeMs) return undefined;
    const next = archive.snapshots.find((each) =>
      each.index > snapshot.index && isAfter(each, until)
    );
    last = Math.min(last, next?.index ?? last);
  }
  const skipped = archive.broken.findLast((each) =>
    each.index > snapshot.index && !isAfter(each, until)
  );
  const span = { first: snapshot.index + 1, last };
  return { archive, snapshot, log, span, problem: skipped?.problem };
}

/**
 * Throws BackupError if chain 0, which has the layout of older releases, has later entries than the
 * newest chain. That happened in upgrades from those releases, whose leaders wrote to chain 0.
 */
async function checkLatest(
  store: BackupStore,
  { archive, snapshot, log }: Plan,
  [oldest]: readonly Chain[],
): Promise<void> {
  if (oldest.number !== 0 || oldest === archive.chain) return;
  const { last, author } = await StoredLog.read(store, oldest, snapshot.index);
  if (last <= log.last || author!.term <= (log.author?.term ?? snapshot.stored.copy.term)) return;
  throw new BackupError(
    `chains 0 and ${archive.chain.number} were written in turn: name one with --chain; ` +
      "balsa backups shows their times",
  );
}

function isAfter({ index, timeMs }: Point, until: Moment): boolean {
  if (until === "latest") return false;
  return "index" in until ? index > until.index : timeMs > until.timeMs;
}

/** An error that names the nearest available restore points. */
async function notInBackupError(
  objects: BackupObjects,
  chains: readonly Chain[],
  until: Moment,
): Promise<BackupError> {
  const ranges: (Range & Chain)[] = [];
  let problem: string | undefined;
  for (const chain of chains) {
    const archive = await Archive.open(objects, chain).catch((error) => {
      if (!(error instanceof KeyError)) throw error;
    });
    if (archive === undefined) continue;
    problem = archive.broken.at(-1)?.problem;
    const found = await archive.ranges(await archive.log());
    for (const range of found) ranges.push({ ...range, ...chain });
  }
  if (ranges.length === 0) return new BackupError(problem ?? "it has no complete snapshot");
  const hint = ({ index, timeMs }: Point, { number }: Chain) =>
    `--at ${index}${chains.length > 1 ? ` --chain ${number}` : ""} (${timeText(timeMs)})`;
  const before = ranges.findLast(({ to }) => !isAfter(to, until));
  const after = ranges.find(({ from }) => isAfter(from, until));
  if (until === "latest") {
    const why = problem ?? "objects are missing";
    const last = hint(before!.to, before!);
    return new BackupError(`the latest data are not complete (${why}): restore with ${last}`);
  }
  const what = "index" in until ? `entry ${until.index}` : timeText(until.timeMs);
  if (before === undefined) {
    const first = after ?? ranges[0];
    return new NotInBackup(`the backup begins later than ${what}: ${hint(first.from, first)}`);
  }
  if (after === undefined) {
    return new NotInBackup(
      `${what} is not in the backup, which ends at ${before.to.index} ` +
        `(${timeText(before.to.timeMs)}): leave out --at for the latest data`,
      before,
    );
  }
  return new NotInBackup(
    `${what} is not in the backup: the nearest moments are ${hint(before.to, before)} and ` +
      hint(after.from, after),
    before,
  );
}

function timeText(unixMs: number): string {
  return new Date(unixMs).toISOString();
}
