// The checks that a leader makes in the backup location before it reports that the latest data are
// there. A chain is a series of snapshots with the log between them. An audit lists the newest
// chain, to find out whether the chain can still restore the latest data.
import { Buffer } from "node:buffer";
import type { Entry, LogReader } from "../../raft/types.ts";
import {
  type Author,
  type Chain,
  compareAuthors,
  listChains,
  listSnapshots,
  type SnapshotRef,
} from "./layout.ts";
import { type BackupObjects, DamagedObject } from "./objects.ts";
import { KeyError } from "./sealer.ts";
import type { LogEnd } from "./shipper.ts";
import { StoredLog } from "./stored_log.ts";

/**
 * How many entries at the end of a chain a new leader compares with its own log. This many are
 * enough to include an entry with commands.
 */
export const COMPARED_ENTRIES = 8;

/** What a listing shows of the chain that a restore of the latest data would use. */
export type Audit =
  | {
    readonly kind: "sound";
    readonly chain: Chain;
    /** The newest complete snapshot. The log has no gap after it. */
    readonly snapshot: SnapshotRef;
    readonly log: StoredLog;
  }
  | Unusable;

/** A chain cannot be continued, or there is none. */
export interface Unusable {
  readonly kind: "unusable";
  readonly reason: string;
  /** The number of the newest chain; undefined if there is none. */
  readonly number: number | undefined;
}

/**
 * Lists the newest chain of a cluster, without reading any object. The chain is sound if it has a
 * complete snapshot, no gap in the log after that snapshot, and no segment of a leader later than
 * `author`.
 */
export async function audit(
  { store }: BackupObjects,
  cluster: string,
  author: Author,
): Promise<Audit> {
  const chain = (await listChains(store, cluster)).at(-1);
  if (chain === undefined) return unusable(chain, NO_BACKUP);
  if (chain.number === 0) return unusable(chain, "the backup has the layout of an earlier release");
  const snapshot = (await listSnapshots(store, chain)).findLast(({ isComplete }) => isComplete);
  if (snapshot === undefined) return unusable(chain, NO_SNAPSHOT);
  const log = await StoredLog.read(store, chain, snapshot.index);
  if (log.author !== undefined && compareAuthors(log.author, author) > 0) {
    return unusable(chain, OTHER_HISTORY);
  }
  if (log.lastReachableIndex(snapshot.index) < log.last) return unusable(chain, LOST_LOG);
  return { kind: "sound", chain, snapshot, log };
}

/**
 * Decides whether a new leader may append to a chain: it must have the chain's key, and the chain's
 * last entries must be those of its own log. Returns where the chain ends.
 */
export async function findContinuation(
  objects: BackupObjects,
  { chain, snapshot, log }: Audit & { readonly kind: "sound" },
  ownLog: LogReader,
): Promise<LogEnd | Unusable> {
  const { last } = log;
  if (last < snapshot.index) return unusable(chain, LOST_LOG);
  if (last > ownLog.lastIndex) return unusable(chain, OTHER_HISTORY);
  if (ownLog.term(last) === undefined) {
    return unusable(chain, `entries after ${last} were compacted before they were backed up`);
  }
  const segments = await log.segments({ first: last - COMPARED_ENTRIES + 1, last });
  try {
    // Reading the descriptor throws if it is damaged or needs another key.
    await objects.snapshot(snapshot.descriptor!);
    for (const { name, last } of segments.toReversed()) {
      const sealed = await objects.fetch(name);
      const entries = (await objects.segment(sealed)).entries.filter(({ index }) => index <= last);
      if (!await objects.isSealedWithCurrentKey(sealed)) return unusable(chain, OTHER_KEY);
      const compared = entries.slice(-COMPARED_ENTRIES);
      if (compared.some((entry) => differs(entry, ownLog))) return unusable(chain, OTHER_HISTORY);
      // An entry with commands has a microsecond timestamp and a random seed, so a match proves the
      // same history.
      if (compared.some(({ kind }) => kind === "normal")) break;
    }
  } catch (error) {
    if (error instanceof KeyError) return unusable(chain, OTHER_KEY);
    if (error instanceof DamagedObject) return unusable(chain, error.message);
    throw error;
  }
  return { index: last, timeMs: log.endingAt(last)!.endMs! };
}

/** Checks that this leader's chain is the newest, and contains everything that it has written. */
export function checkOwnChain(found: Audit, ownChain: Chain, position: number): Audit {
  if (found.kind === "unusable") return found;
  const { chain, log, snapshot } = found;
  if (chain.number > ownChain.number) return unusable(chain, OTHER_HISTORY);
  const hasAll = chain.number === ownChain.number &&
    log.lastReachableIndex(snapshot.index) >= position;
  return hasAll ? found : unusable(chain, LOST_LOG);
}

/**
 * Whether an entry of the backup differs from this node's. If it is compacted here, only a known
 * term is compared.
 */
function differs({ index, term, data }: Entry, log: LogReader): boolean {
  const ownEntry = index < log.firstIndex ? undefined : log.entries(index, index + 1, 1)?.[0];
  if (ownEntry === undefined) return (log.term(index) ?? term) !== term;
  return ownEntry.term !== term || Buffer.compare(ownEntry.data, data) !== 0;
}

/** Whether the reason why a chain is unusable is that the location has no snapshot of it. */
export function isMissing(reason: string): boolean {
  return reason === NO_BACKUP || reason === NO_SNAPSHOT;
}

const NO_BACKUP = "the location has no backup of this cluster";
const NO_SNAPSHOT = "the backup has no complete snapshot";
const LOST_LOG = "the backup has lost a part of its log";
const OTHER_KEY = "the backup key has changed";
const OTHER_HISTORY = "the backup has entries that this cluster does not have: a data directory " +
  "was replaced by an older copy, or a copy of this cluster writes to the same location";

function unusable(chain: Chain | undefined, reason: string): Unusable {
  return { kind: "unusable", reason, number: chain?.number };
}
