import type { Bytes } from "../../../base/bytes.ts";
import { type SlotRange, slotTest } from "../../../base/slots.ts";
import { commandMemoryBytes } from "../../../commands/memory_limit.ts";
import { PIECE_BYTES } from "../../../constants.ts";
import { holdsReplies, isInternal, tenantOf } from "../../../storage/databases.ts";
import { isExpiredAt } from "../../../storage/expiry_rule.ts";
import type { RawKey, RawObserver } from "../../../storage/keys/raw_keys.ts";
import type { TimeShift } from "../../../storage/keys/time_shift.ts";
import type { KeyCounts } from "../../../storage/metadata/shard_state.ts";
import { addCount } from "../../../storage/metadata/shards.ts";
import type { Position } from "../../../storage/pages/tree.ts";
import { NO_EXPIRY, type RedisOperations } from "../../../storage/redis_operations.ts";
import { ChunkWriter } from "./chunks.ts";
import type { ShardOptions } from "./options.ts";
import { DefinitionCopy } from "./tenant_definitions.ts";
import { ReplyCopy } from "./reply_copy.ts";
import { UNCOUNTED_BYTES } from "../../../storage/groups.ts";

/**
 * A chunk's target size, as a fraction of the size at which a command is split across log entries.
 * The rest leaves space for the last item, which may overshoot.
 */
const CHUNK_SHARE = 3 / 4;
/**
 * Also limits a chunk to this fraction of `command-memory-limit`, because short elements take many
 * times their size while the target applies the chunk.
 */
const CHUNK_MEMORY_SHARE = 1 / 20;
/** The scan for a chunk assumes keys of this size. */
const KEY_BYTES = 96;
/**
 * Writers are throttled above `BACKLOG_HIGH` unsent keys and entries. Above the max, the copy
 * fails.
 */
const BACKLOG_HIGH = 8192;
const BACKLOG_MAX = 100_000;
const WHOLE_TREE = {
  from: [0, -Infinity, ""],
  to: [Infinity, 0, ""],
  isEmptied: true,
  weight: 1,
} as const;
/** The id of WHOLE_TREE in `StaleKey.ranges`. */
const WHOLE_ID = "";

/** A range of tree entries to send. Their values are read only when they are sent. */
interface EntryRange {
  readonly from: Position;
  readonly to: Position;
  /** Whether the target has already removed its old entries in this range. */
  readonly isEmptied: boolean;
  /** The range's contribution to the backlog. */
  readonly weight: number;
}

/** A key that differs from the target's copy. */
interface StaleKey {
  readonly db: number;
  readonly key: Bytes;
  /** The ranges of the key's tree that differ, in sending order. Undefined: the whole key. */
  ranges: Map<string, EntryRange> | undefined;
}

/**
 * Copies the keys of some slots from the live data. It scans each database once, and remembers
 * which keys and tree entries have changed since they were sent. It holds only their names, and
 * reads the values when it builds a chunk.
 */
export class SlotCopy implements RawObserver {
  /**
   * Counts the keys that were sent and are unchanged since. Once `isDrained`, these are all keys.
   */
  readonly counts: Record<number, KeyCounts[number]> = {};
  /** Whether the last chunk has left nothing to send. */
  isDrained = false;
  /** The number of chunks since the initial scan was completely sent. */
  catchUpChunks = 0;
  sentBytes = 0;
  /** Why the copy cannot be completed. */
  failure: string | undefined;
  readonly #ops: RedisOperations;
  readonly #replies: ReplyCopy;
  readonly #chunkBytes: number;
  readonly #definitions: DefinitionCopy;
  readonly #slots: readonly SlotRange[];
  readonly #isMoving: (slot: number) => boolean;
  readonly #shift: TimeShift;
  /** By database: keys with a lower id are still to be scanned. */
  readonly #cursors = new Map<number, number>();
  /** In the order of sending. */
  readonly #staleKeys = new Map<string, StaleKey>();
  /** The scanned keys whose first copy is not complete. */
  readonly #firstCopyKeys = new Set<StaleKey>();
  readonly #sentDatabases = new Set<number>();
  /** The weight of all stale keys and their ranges. */
  #staleWeight = 0;
  #lastRangeId = 0;
  /** Whether the definitions were completely sent once. Their changes follow after the scan. */
  #hasSentDefinitions = false;
  /** The applied index at the last chunk. Changes before it, which an undo replays, are ignored. */
  #lastChunkIndex: number;

  constructor(
    { ops, metadata, pieceBytes = PIECE_BYTES }: Pick<
      ShardOptions,
      "ops" | "metadata" | "pieceBytes"
    >,
    slots: readonly SlotRange[],
    shift: TimeShift,
  ) {
    this.#ops = ops;
    this.#chunkBytes = Math.min(
      pieceBytes * CHUNK_SHARE,
      commandMemoryBytes(metadata.settings) * CHUNK_MEMORY_SHARE,
    );
    this.#slots = slots;
    this.#isMoving = slotTest(slots);
    this.#replies = new ReplyCopy(ops, metadata.idempotency, slots);
    this.#definitions = new DefinitionCopy(ops, metadata, slots);
    this.#shift = shift;
    this.#lastChunkIndex = ops.applied.index;
    for (const db of ops.databases()) {
      if (this.#mayHaveMovingKeys(db) && ops.size(db) > 0) this.#cursors.set(db, Infinity);
    }
  }

  #mayHaveMovingKeys(db: number): boolean {
    return !isInternal(db) && this.#ops.shards.hasSlotsAmong(tenantOf(db), this.#slots);
  }

  #isKeyMoving(db: number, key: Bytes): boolean {
    return !isInternal(db) && this.#isMoving(this.#ops.shards.slotOf(db, key));
  }

  /** Whether changes of this slot come faster than they are sent. */
  isBehindOn(slot: number): boolean {
    const isCatchingUp = this.catchUpChunks > 1 && !this.isDrained;
    return this.#isMoving(slot) && (isCatchingUp || this.#backlog > BACKLOG_HIGH);
  }

  get #backlog(): number {
    return this.#staleWeight + this.#replies.backlog;
  }

  /** Whether changes are still recorded. Fails the copy if the backlog has grown too large. */
  get #isObserving(): boolean {
    if (this.#backlog > BACKLOG_MAX) this.failure ??= "the keys change faster than they are sent";
    return this.failure === undefined && this.#ops.applied.index >= this.#lastChunkIndex;
  }

  #isUnscanned(db: number, { id }: Pick<RawKey, "id">): boolean {
    return id < (this.#cursors.get(db) ?? 0);
  }

  willChange(...[db, key, before, isWhole]: Parameters<RawObserver["willChange"]>): void {
    if (holdsReplies(db) && before !== undefined && this.#isObserving) {
      this.#replies.willChange(tenantOf(db), key, before.id);
    }
    if (!this.#isKeyMoving(db, key) || !this.#isObserving) return;
    let stale = this.#staleKeys.get(idOf(db, key));
    if (stale === undefined) {
      if (before !== undefined && this.#isUnscanned(db, before)) return;
      if (before !== undefined) addCount(this.counts, db, -1, before.expireAtMs !== NO_EXPIRY);
      stale = { db, key, ranges: isWhole ? undefined : new Map() };
      this.#staleKeys.set(idOf(db, key), stale);
      this.#staleWeight += weightOf(key);
    }
    if (isWhole) this.#forgetRanges(stale);
  }

  willEdit(db: number, key: Bytes, from: Position, to: Position): void {
    const ranges = this.#staleKeys.get(idOf(db, key))?.ranges;
    if (ranges === undefined || !this.#isObserving) return;
    // Edits of the same single entry share an id, so that the entry is sent once.
    const id = from.every((part, at) => part === to[at]) ? from.join() : `${++this.#lastRangeId}`;
    const weight = weightOf(/* name */ from[2], /* name */ to[2]);
    if (!ranges.has(id)) this.#staleWeight += weight;
    ranges.set(id, { from, to, isEmptied: false, weight });
  }

  onDatabaseEmptied(db: number): void {
    if (!this.#mayHaveMovingKeys(db) || !this.#isObserving) return;
    if (this.#sentDatabases.has(db)) this.failure = "a database was flushed on the source";
    // Restart the scan, because key ids start again after a flush.
    else if (this.#cursors.has(db) || this.#ops.size(db) > 0) this.#cursors.set(db, Infinity);
  }

  /** Queues keys that the target reports as missing: `db, key, …`. */
  resend(missing: readonly Bytes[]): void {
    for (let at = 0; at < missing.length; at += 2) {
      const db = Number(missing[at]);
      const key = missing[at + 1];
      this.willChange(db, key, this.#ops.raw.find(db, key), /* isWhole */ true);
      this.isDrained = false;
    }
  }

  /** Returns the next chunk, which may be empty. Call it between log entries. */
  takeChunk(): readonly Bytes[] {
    const chunk = new ChunkWriter(this.#shift, this.#chunkBytes);
    this.#lastChunkIndex = this.#ops.applied.index;
    this.#ops.readTogether(() => {
      // Indexes go first, so that the target indexes the keys as they arrive.
      this.#hasSentDefinitions ||= this.#definitions.write(chunk);
      if (this.#firstCopyKeys.size === 0) this.#scan();
      const isCatchingUp = this.#cursors.size + this.#firstCopyKeys.size === 0;
      const hasAllReplies = isCatchingUp && this.#replies.write(chunk);
      if (isCatchingUp && this.#replies.hasCaughtUp) this.catchUpChunks++;
      for (const [id, stale] of this.#staleKeys) {
        if (chunk.isFull) break;
        this.#staleKeys.delete(id);
        if (this.#write(chunk, stale)) {
          this.#forgetRanges(stale);
          this.#staleWeight -= weightOf(stale.key);
        } else this.#staleKeys.set(id, stale);
      }
      this.isDrained = hasAllReplies && !chunk.isFull && this.#definitions.write(chunk);
    });
    this.sentBytes += chunk.bytes;
    return chunk.args;
  }

  #forgetRanges(stale: StaleKey): void {
    for (const { weight } of stale.ranges?.values() ?? []) this.#staleWeight -= weight;
    stale.ranges = undefined;
    this.#firstCopyKeys.delete(stale);
  }

  #scan(): void {
    let count = Math.ceil(this.#chunkBytes / KEY_BYTES);
    for (const [db, before] of this.#cursors) {
      const { next, found } = this.#ops.raw.page(db, { before, count, gapsMax: count });
      for (const { key } of found) {
        if (!this.#isKeyMoving(db, key) || this.#staleKeys.has(idOf(db, key))) continue;
        const stale = { db, key, ranges: undefined };
        this.#staleKeys.set(idOf(db, key), stale);
        this.#firstCopyKeys.add(stale);
        this.#staleWeight += weightOf(key);
      }
      if (next !== 0) {
        this.#cursors.set(db, next);
        return;
      }
      this.#cursors.delete(db);
      count -= found.reduce((sum, { key }) => sum + weightOf(key), 1);
      if (count <= 0) return;
    }
  }

  /** Returns false if the rest of the key does not fit into the chunk. */
  #write(chunk: ChunkWriter, stale: StaleKey): boolean {
    const { db, key } = stale;
    const { raw, applied, shards } = this.#ops;
    const found = raw.find(db, key);
    if (found !== undefined && this.#isUnscanned(db, found)) return true;
    this.#sentDatabases.add(db);
    chunk.select(db);
    // An expired key of a whole tenant still owes its subscribers an event.
    const isGone = found === undefined ||
      (shards.isSpread(tenantOf(db)) && isExpiredAt(applied, found.expireAtMs, applied.logTimeMs));
    if (isGone) chunk.delete(key);
    else if (typeof found.value === "string") chunk.string(key, found.value, found);
    else if (this.#writeEntries(chunk, stale, found)) chunk.close(found.value, found);
    else return false;
    if (found !== undefined) addCount(this.counts, db, 1, found.expireAtMs !== NO_EXPIRY);
    return true;
  }

  /** Returns whether all stale ranges of the key have fit into the chunk. */
  #writeEntries(chunk: ChunkWriter, stale: StaleKey, { type }: RawKey): boolean {
    const { db, key } = stale;
    chunk.open(key, type, stale.ranges === undefined);
    if (stale.ranges === undefined) this.#staleWeight += WHOLE_TREE.weight;
    const ranges = stale.ranges ??= new Map([[WHOLE_ID, WHOLE_TREE]]);
    for (const [id, { from, to, isEmptied, weight }] of ranges) {
      ranges.delete(id);
      if (!isEmptied) chunk.remove(type, from, to);
      const { bytes: bytesBefore } = chunk;
      for (const entry of this.#ops.raw.entries(db, key, from, to)) {
        if (chunk.isFull && chunk.bytes > bytesBefore) {
          ranges.set(id, { from: entry.position, to, isEmptied: true, weight });
          return false;
        }
        chunk.entry(type, entry);
      }
      this.#staleWeight -= weight;
      if (id === WHOLE_ID) this.#firstCopyKeys.delete(stale);
      if (chunk.isFull) break;
    }
    return ranges.size === 0;
  }
}

/** A key or a range with long names counts as several. */
function weightOf(name: Bytes, other: Bytes = ""): number {
  return 1 + Math.floor((name.length + other.length) / UNCOUNTED_BYTES);
}

function idOf(db: number, key: Bytes): string {
  return `${db} ${key}`;
}
