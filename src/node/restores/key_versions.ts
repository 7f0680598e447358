import type { Bytes } from "../../base/bytes.ts";
import { isModuleType, moduleType } from "../../commands/module_types.ts";
import type { KeyVersion } from "../../listeners/console/api_types.ts";
import type { Entry } from "../../raft/types.ts";
import { decodeBulkArray } from "../../resp/bulk_array.ts";
import { BulkArray, MapReply, type Reply, Status } from "../../resp/reply.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { isSignalOnly, type TouchKind } from "../../storage/metadata/change_recorder.ts";
import type { ReplayObserver } from "./replay.ts";
import { SavedKeys } from "./saved_keys.ts";
import { BackupError } from "../backups/copy_file.ts";
import { entryTimeMs } from "../backups/source.ts";

/**
 * The limit on recorded versions. Above it, time is divided into intervals, and only the last
 * version of each interval is kept.
 */
export const VERSIONS_MAX = 200;
const INTERVAL_MS_MIN = 1000;
/** Larger values get no DUMP payload, and must be restored with a key restore. */
const PAYLOAD_BYTES_MAX = 64 * 1024;

/** When a version arose, and how many entries have changed the key since the previous version. */
type Change = Pick<KeyVersion, "index" | "timeMs" | "changes">;

/**
 * Records the values that one key has while a log is replayed. A change is noted when it happens.
 * Its value is read later, before the first entry of another interval, so that all changes of an
 * interval cost one read.
 */
export class KeyVersions implements ReplayObserver {
  readonly isIdle = false;
  readonly #db: number;
  readonly #key: Bytes;
  readonly #sinceMs: number;
  #versions: KeyVersion[] = [];
  /** The length of an interval; 0 while every version is kept. */
  #intervalMs = 0;
  /** The entry that is being applied. */
  #entry = { index: 0, timeMs: 0 };
  /** The latest change, while its value is not read yet. */
  #pendingChange: Change | undefined;

  /** Of the values up to `sinceMs`, only the last is recorded. */
  constructor(db: number, key: Bytes, sinceMs: number) {
    this.#db = db;
    this.#key = key;
    this.#sinceMs = sinceMs;
  }

  beforeEntry(entry: Entry, storage: NodeStorage): void {
    this.#startIfOwned(storage);
    const timeMs = entryTimeMs(entry) ?? this.#entry.timeMs;
    const pendingChange = this.#pendingChange;
    if (pendingChange !== undefined && !this.#isSameInterval(pendingChange.timeMs, timeMs)) {
      this.#recordVersion(storage);
    }
    this.#entry = { index: entry.index, timeMs };
  }

  touched(kind: TouchKind, db: number, key: Bytes): void {
    const isEntryCounted = this.#pendingChange?.index === this.#entry.index;
    if (isEntryCounted || !this.#affectsKey(kind, db, key)) return;
    this.#pendingChange = { ...this.#entry, changes: (this.#pendingChange?.changes ?? 0) + 1 };
  }

  #affectsKey(kind: TouchKind, db: number, key: Bytes): boolean {
    // For "swap", `key` holds the id of the other database.
    if (kind === "swap") return db === this.#db || Number(key) === this.#db;
    if (db !== this.#db) return false;
    return kind === "flush" || (key === this.#key && !isSignalOnly(kind));
  }

  /** Returns the versions, oldest first, once the replay has ended. */
  finish(storage: NodeStorage): readonly KeyVersion[] {
    if (!storage.ops.shards.ownsKey(this.#db, this.#key)) {
      throw new BackupError("the key has just moved to another shard: try again");
    }
    this.#startIfOwned(storage);
    if (this.#pendingChange !== undefined) this.#recordVersion(storage);
    return this.#versions;
  }

  /**
   * Notes the first version: the value in the snapshot, or the value when the key's slot arrived.
   * Discards all versions while another shard owns the slot.
   */
  #startIfOwned({ ops: { applied, shards } }: NodeStorage): void {
    if (!shards.ownsKey(this.#db, this.#key)) {
      this.#versions = [];
      this.#pendingChange = undefined;
      return;
    }
    if (this.#versions.length > 0 || this.#pendingChange !== undefined) return;
    const timeMs = Math.floor(applied.logTimeMs + applied.wall.offsetMs);
    this.#entry = { index: applied.index, timeMs };
    this.#pendingChange = { ...this.#entry, changes: 0 };
  }

  /** All time up to `#sinceMs` is one interval. */
  #isSameInterval(earlierMs: number, laterMs: number): boolean {
    if (earlierMs <= this.#sinceMs) return laterMs <= this.#sinceMs;
    if (this.#intervalMs === 0) return false;
    return Math.floor(earlierMs / this.#intervalMs) === Math.floor(laterMs / this.#intervalMs);
  }

  #recordVersion(storage: NodeStorage): void {
    const description = describe(new SavedKeys(storage), this.#db, this.#key);
    const version = { ...this.#pendingChange!, ...description };
    this.#pendingChange = undefined;
    // FLUSHDB touches keys that do not exist, too.
    if (version.type === "none" && this.#versions.at(-1)?.type === "none") return;
    this.#versions.push(version);
    while (this.#versions.length > VERSIONS_MAX) this.#mergeVersions();
  }

  /**
   * Doubles the interval, and merges the versions of each interval. The first version is always
   * kept.
   */
  #mergeVersions(): void {
    this.#intervalMs = Math.max(INTERVAL_MS_MIN, 2 * this.#intervalMs);
    const [first, ...others] = this.#versions;
    const kept = [first];
    for (const version of others) {
      const last = kept[kept.length - 1];
      if (last === first || !this.#isSameInterval(last.timeMs, version.timeMs)) kept.push(version);
      else kept[kept.length - 1] = { ...version, changes: last.changes + version.changes };
    }
    this.#versions = kept;
  }
}

const PREVIEW_BYTES = 8 * 1024;
const PREVIEW_ELEMENTS = 50;
const CELL_BYTES = 256;
const LAST_PREVIEW_INDEX = `${PREVIEW_ELEMENTS - 1}`;
const COUNT_OPTION = ["COUNT", `${PREVIEW_ELEMENTS}`];

/** How to read a collection. The commands omit the key. */
interface CollectionReads {
  readonly length: Bytes;
  readonly preview: readonly Bytes[];
  /** The number of items in the reply to `preview` that make up one element. */
  readonly itemsPerElement: number;
}

const COLLECTIONS: Readonly<Record<string, CollectionReads>> = {
  list: { length: "LLEN", preview: ["LRANGE", "0", LAST_PREVIEW_INDEX], itemsPerElement: 1 },
  hash: { length: "HLEN", preview: ["HSCAN", "0", ...COUNT_OPTION], itemsPerElement: 2 },
  set: { length: "SCARD", preview: ["SSCAN", "0", ...COUNT_OPTION], itemsPerElement: 1 },
  zset: { length: "ZCARD", preview: ["ZSCAN", "0", ...COUNT_OPTION], itemsPerElement: 2 },
  stream: { length: "XLEN", preview: ["XREVRANGE", "+", "-", ...COUNT_OPTION], itemsPerElement: 1 },
};

/** Reads a key's current type, length, expiry and preview, and its payload if that is small. */
function describe(saved: SavedKeys, db: number, key: Bytes): Omit<KeyVersion, keyof Change> {
  const run = ([name, ...more]: readonly Bytes[]) => saved.runRead(db, [name, key, ...more]);
  const type = saved.typeOf(db, key);
  if (type === "none") return { type, length: 0, expireAtMs: -1, preview: [] };
  // Do not dump a large value. The bound is generous, because a dump may be smaller than the value.
  const isSmall = Number(saved.runRead(db, ["MEMORY", "USAGE", key])) <= 4 * PAYLOAD_BYTES_MAX;
  const dump = isSmall ? run(["DUMP"]) : null;
  const payload = typeof dump === "string" && dump.length <= PAYLOAD_BYTES_MAX ? dump : undefined;
  const common = { type, expireAtMs: Number(run(["PEXPIRETIME"])), payload };
  if (type === "string") {
    const text = String(run(["GETRANGE", "0", `${PREVIEW_BYTES - 1}`]));
    return { ...common, length: Number(run(["STRLEN"])), preview: [[text]] };
  }
  if (isModuleType(type)) {
    const text = summaryText(run([moduleType(type).summaryCommand]));
    return { ...common, length: text.length, preview: [[text.slice(0, PREVIEW_BYTES)]] };
  }
  if (!Object.hasOwn(COLLECTIONS, type)) return { ...common, length: 0, preview: [] };
  const reads = COLLECTIONS[type];
  const preview = previewRows(run(reads.preview), reads);
  return { ...common, length: Number(run([reads.length])), preview };
}

/** Converts the reply to a collection's preview command into one row for each element. */
function previewRows(
  reply: Reply,
  { preview: [name], itemsPerElement }: CollectionReads,
): Bytes[][] {
  // The reply of a scan is [cursor, items].
  const found = name.endsWith("SCAN") ? (reply as readonly Reply[])[1] : reply;
  const items = (found instanceof BulkArray ? decodeBulkArray(found) : found) as readonly unknown[];
  const rows: Bytes[][] = [];
  for (let at = 0; at < items.length && rows.length < PREVIEW_ELEMENTS; at += itemsPerElement) {
    // Flatten, because a stream entry is [id, [field, value, ...]].
    const cells = items.slice(at, at + itemsPerElement).flat(2).slice(0, PREVIEW_ELEMENTS);
    rows.push(cells.map((cell) => shortened(String(cell))));
  }
  return rows;
}

/** A map becomes a line for each entry. */
function summaryText(reply: Reply): Bytes {
  if (reply instanceof Status) return reply.text;
  if (!(reply instanceof MapReply)) return String(reply ?? "none");
  return reply.entries.map((entry) => entry.map(summaryText).join(": ")).join("\n");
}

function shortened(cell: Bytes): Bytes {
  return cell.length > CELL_BYTES ? `${cell.slice(0, CELL_BYTES)}...` : cell;
}
