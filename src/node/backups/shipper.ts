import type { Entry } from "../../raft/types.ts";
import { type Author, type Chain, segmentName, wholeMs } from "./layout.ts";
import { type BackupObjects, type SealedObject, SegmentEncoder } from "./objects.ts";
import { type BackupSource, entryTimeMs } from "./source.ts";
import type { StoredObject } from "./store.ts";

/** The entries of one segment have about this many bytes at most. */
const SEGMENT_BYTES = 8 * 1024 * 1024;

/** Where a chain's log ends. */
export interface LogEnd {
  readonly index: number;
  /** In whole Unix milliseconds. */
  readonly timeMs: number;
}

/**
 * Uploads the committed log to a chain of backups, with one write for each segment. `position`
 * advances only after a write has succeeded, so the uploaded log has no gap.
 */
export class Shipper {
  readonly chain: Chain;
  /** The first segment that this shipper has written. */
  firstSegment: StoredObject | undefined;
  /** The number of segments with entries that it has prepared. */
  segmentCount = 0;
  readonly #objects: BackupObjects;
  readonly #source: BackupSource;
  readonly #author: Author;
  readonly #encoder = new SegmentEncoder();
  #end: LogEnd;
  /** A segment whose upload may have succeeded. A retry writes it again under the same name. */
  #pendingSegment: { readonly sealed: SealedObject; readonly end: LogEnd } | undefined;
  /** The name of the last idle marker that was written, which the next one replaces. */
  #idleMarker: string | undefined;

  constructor(
    objects: BackupObjects,
    source: BackupSource,
    { chain, author, end }: { chain: Chain; author: Author; end: LogEnd },
  ) {
    this.chain = chain;
    this.#objects = objects;
    this.#source = source;
    this.#author = author;
    this.#end = end;
  }

  /** The last index in the chain's log. */
  get position(): number {
    return this.#end.index;
  }

  /** Writes the next segment of applied entries. Returns false if they were compacted. */
  async ship(): Promise<boolean> {
    this.#pendingSegment ??= await this.#sealNextSegment();
    if (this.#pendingSegment === undefined) return false;
    const { sealed, end } = this.#pendingSegment;
    await this.#objects.store.put(sealed.name, sealed.bytes);
    this.firstSegment ??= { name: sealed.name, bytes: sealed.bytes.length };
    this.#pendingSegment = undefined;
    this.#end = end;
    return true;
  }

  /**
   * Writes an idle marker: a segment without entries, which records that the cluster has committed
   * nothing after `position` until this time of day.
   */
  async markIdle(timeMs: number): Promise<void> {
    const last = this.position;
    const segment = { first: last + 1, last, author: this.#author, endMs: wholeMs(timeMs) };
    const formerMarker = this.#idleMarker;
    const name = await this.#objects.write(segmentName(this.chain, segment), new Uint8Array());
    this.#idleMarker = name;
    // A marker that stays does no harm, and is pruned with the log.
    if (formerMarker !== undefined) await this.#objects.store.remove(formerMarker).catch(() => {});
  }

  async #sealNextSegment(): Promise<{ sealed: SealedObject; end: LogEnd } | undefined> {
    const { index, version, digest } = this.#source.applied();
    const entries = this.#source.log.entries(this.position + 1, index + 1, SEGMENT_BYTES);
    if (entries === undefined || entries.length === 0) return undefined;
    this.segmentCount++;
    const { index: first, term: firstTerm } = entries[0];
    const { index: last, term: lastTerm } = entries[entries.length - 1];
    const content = this.#encoder.encode({
      first,
      last,
      firstTerm,
      lastTerm,
      version,
      digest: last === index ? digest : undefined,
      roster: this.#source.roster?.(),
      entries,
    });
    const endMs = lastTimeMs(entries) ?? this.#end.timeMs;
    const name = segmentName(this.chain, { first, last, author: this.#author, endMs });
    return { sealed: await this.#objects.seal(name, content), end: { index: last, timeMs: endMs } };
  }
}

/** The time of day of the last entry that has one, in whole Unix milliseconds. */
export function lastTimeMs(entries: readonly Entry[]): number | undefined {
  const last = entries.findLast(({ kind }) => kind === "normal");
  return last && entryTimeMs(last);
}
