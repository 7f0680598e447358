import { BackupError } from "./copy_file.ts";
import { type Chain, listSnapshots, type SnapshotRef, wholeMs } from "./layout.ts";
import {
  type BackupObjects,
  DamagedObject,
  MissingObject,
  type SealedObject,
  type Segment,
  type StoredSnapshot,
} from "./objects.ts";
import { lastTimeMs } from "./shipper.ts";
import type { StoredObject } from "./store.ts";
import { type Span, StoredLog } from "./stored_log.ts";

/** The limit on the number of objects that are fetched ahead. */
const AHEAD_MAX = 8;
/** The limit on their total size, unless there is only one. */
const AHEAD_BYTES_MAX = 8 * 1024 * 1024;

/** An index of the log and its time of day, in whole Unix milliseconds. */
export interface Point {
  readonly index: number;
  readonly timeMs: number;
}

/** A snapshot whose objects all exist. */
export interface Snapshot extends Point {
  readonly stored: StoredSnapshot;
  readonly parts: readonly StoredObject[];
  readonly storedBytes: number;
}

/** Any point from `from` to `to` can be restored. They are equal for a snapshot without log. */
export interface Range {
  readonly from: Point;
  readonly to: Point;
}

/**
 * Reads one chain of backups: a series of snapshots with the log between them. It shows only what
 * the existing objects can restore.
 */
export class Archive {
  readonly chain: Chain;
  /** Oldest first. */
  readonly snapshots: readonly Snapshot[];
  /** The snapshots that were finished and have lost an object since. */
  readonly broken: readonly (Point & { readonly problem: string })[];
  readonly #objects: BackupObjects;

  private constructor(
    objects: BackupObjects,
    found: Pick<Archive, "chain" | "snapshots" | "broken">,
  ) {
    this.#objects = objects;
    this.chain = found.chain;
    this.snapshots = found.snapshots;
    this.broken = found.broken;
  }

  /** Reads the descriptors of a chain's snapshots. Throws KeyError. */
  static async open(objects: BackupObjects, chain: Chain): Promise<Archive> {
    const snapshots: Snapshot[] = [];
    const broken: Archive["broken"][number][] = [];
    for (const found of await listSnapshots(objects.store, chain)) {
      try {
        const snapshot = await readSnapshot(objects, found);
        if (snapshot !== undefined) snapshots.push(snapshot);
      } catch (error) {
        if (!(error instanceof DamagedObject)) throw error;
        broken.push({ index: found.index, timeMs: found.timeMs, problem: error.message });
      }
    }
    return new Archive(objects, { chain, snapshots, broken });
  }

  /** Lists the log from an index on. */
  log(from = 0): Promise<StoredLog> {
    return StoredLog.read(this.#objects.store, this.chain, from);
  }

  /** The size of the snapshots and a log, as stored. */
  storedBytes(log: StoredLog): number {
    return this.snapshots.reduce((sum, { storedBytes }) => sum + storedBytes, log.bytes);
  }

  /** The last point that the log reaches from a snapshot. */
  async end(log: StoredLog, from: Point): Promise<Point> {
    const index = log.lastReachableIndex(from.index);
    const last = index === from.index ? undefined : log.endingAt(index);
    const endMs = last === undefined ? 0 : last.endMs ?? await this.#readEndMs(log, from, index);
    const inRange = this.snapshots.filter((s) => s.index >= from.index && s.index <= index);
    const timeMs = inRange.reduce((ms, each) => Math.max(ms, each.timeMs), endMs);
    return { index, timeMs: Math.max(timeMs, log.idleUntilMs(index)) };
  }

  /** What can be restored, oldest first. `log` must be the whole log. */
  async ranges(log: StoredLog): Promise<Range[]> {
    const ranges: Range[] = [];
    for (const { index, timeMs } of this.snapshots) {
      const isInLastRange = index <= (ranges.at(-1)?.to.index ?? -1);
      if (isInLastRange) continue;
      const from = { index, timeMs };
      ranges.push({ from, to: await this.end(log, from) });
    }
    return ranges;
  }

  /** The state.db of a snapshot, in chunks. Throws DamagedObject. */
  parts({ stored: { parts, copy } }: Snapshot): AsyncGenerator<Uint8Array> {
    const bytes = copy.bytes / parts.length;
    return this.#openInOrder(parts.map((name) => ({ name, bytes })), (o) => this.#objects.open(o));
  }

  /** The segments with the entries of a span. Throws DamagedObject, and BackupError at a gap. */
  async *segments(log: StoredLog, span: Span): AsyncGenerator<Segment> {
    const listed = await log.segments(span);
    let index = span.first - 1;
    let at = 0;
    for await (const segment of this.#openInOrder(listed, (o) => this.#objects.segment(o))) {
      if (segment.first > index + 1) break;
      const { last } = listed[at++];
      index = Math.max(index, last);
      yield truncateSegment(segment, last);
    }
    if (index < span.last) throw new BackupError(`entry ${index + 1} was deleted meanwhile`);
  }

  /** Reads the end time from the entries, because the segment names of chain 0 have no time. */
  async #readEndMs(log: StoredLog, from: Point, last: number): Promise<number> {
    const listed = await log.segments({ first: from.index + 1, last });
    for (const { name } of listed.reverse()) {
      const { entries } = await this.#objects.segment(await this.#objects.fetch(name));
      const timeMs = lastTimeMs(entries);
      if (timeMs !== undefined) return timeMs;
    }
    return 0;
  }

  /** Opens objects in order, and fetches the next ones meanwhile. */
  #openInOrder<R>(
    items: readonly StoredObject[],
    open: (object: SealedObject) => Promise<R>,
  ): AsyncGenerator<R> {
    const size = ({ bytes }: StoredObject) => bytes;
    const fetched = prefetchInOrder(items, ({ name }) => this.#objects.fetch(name), size);
    // The opened size is unknown. Counting each object as the whole limit opens only one ahead.
    return prefetchInOrder(fetched, open, () => AHEAD_BYTES_MAX);
  }
}

/**
 * Undefined if the snapshot's upload is unfinished, or it was just pruned. Throws DamagedObject.
 */
async function readSnapshot(
  objects: BackupObjects,
  { index, descriptor, parts }: SnapshotRef,
): Promise<Snapshot | undefined> {
  if (descriptor === undefined) return undefined;
  const stored = await objects.snapshot(descriptor).catch((error) => {
    if (!(error instanceof MissingObject)) throw error;
  });
  if (stored === undefined) return undefined;
  const presentNames = new Set(parts.map(({ name }) => name));
  const missing = stored.parts.find((name) => !presentNames.has(name));
  if (missing !== undefined) throw new MissingObject(missing);
  const storedBytes = parts.reduce((sum, { bytes }) => sum + bytes, 0);
  return { index, timeMs: wholeMs(stored.copy.timeMs), stored, parts, storedBytes };
}

/**
 * Cuts a segment after the entry `last`. The digest is dropped, because it is that of the old end.
 */
function truncateSegment(segment: Segment, last: number): Segment {
  if (segment.last <= last) return segment;
  const entries = segment.entries.filter(({ index }) => index <= last);
  return { ...segment, last, entries, digest: undefined };
}

/** Starts several items ahead, limited by their sizes, and yields the results in order. */
export async function* prefetchInOrder<T, R>(
  items: Iterable<T> | AsyncIterable<T>,
  begin: (item: T) => Promise<R>,
  bytesOf: (item: T) => number,
): AsyncGenerator<R> {
  const inProgress: { readonly result: Promise<R>; readonly bytes: number }[] = [];
  let bytes = 0;
  for await (const item of items) {
    const result = begin(item);
    result.catch(() => {}); // It is awaited below.
    inProgress.push({ result, bytes: bytesOf(item) });
    bytes += bytesOf(item);
    while (inProgress.length > AHEAD_MAX || (inProgress.length > 1 && bytes > AHEAD_BYTES_MAX)) {
      const next = inProgress.shift()!;
      bytes -= next.bytes;
      yield await next.result;
    }
  }
  for (const { result } of inProgress) yield await result;
}
