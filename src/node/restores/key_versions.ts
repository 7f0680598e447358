import type { Bytes } from "../../base/bytes.ts";
import { keySlot } from "../../base/slots.ts";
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

/** Records the values that one key has while a log is replayed. */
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
  #pendingChange: Pick<KeyVersion, "index" | "timeMs" | "changes"> | undefined;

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
    // For "swap", `key` holds the id of the other database.
    const affectsKey = kind === "swap"
      ? db === this.#db || Number(key) === this.#db
      : db === this.#db && (kind === "flush" || (key === this.#key && !isSignalOnly(kind)));
    if (!affectsKey || this.#pendingChange?.index === this.#entry.index) return;
    this.#pendingChange = { ...this.#entry, changes: (this.#pendingChange?.changes ?? 0) + 1 };
  }

  /** Returns the versions, oldest first, once the replay has ended. */
  finish(storage: NodeStorage): readonly KeyVersion[] {
    if (!storage.ops.shards.owns(keySlot(this.#key))) {
      throw new BackupError("the key has just moved to another shard: try again");
    }
    this.#startIfOwned(storage);
    if (this.#pendingChange !== undefined) this.#recordVersion(storage);
    return this.#versions;
  }

  /**
   * Records the first version: the value in the snapshot, or the value when the key's slot arrived.
   */
  #startIfOwned({ ops: { applied, shards } }: NodeStorage): void {
    if (shards.isSharded && !shards.owns(keySlot(this.#key))) {
      this.#versions = [];
      this.#pendingChange = undefined;
      return;
    }
    if (this.#versions.length > 0 || this.#pendingChange !== undefined) return;
    const timeMs = Math.floor(applied.logTimeMs + applied.wall.offsetMs);
    this.#entry = { index: applied.index, timeMs };
    this.#pendingChange = { ...this.#entry, changes: 0 };
  }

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

/**
 * For each collection type: the command for its length, the command for its first elements, and the
 * number of reply items per element.
 */
const COLLECTIONS: Readonly<Record<string, readonly [Bytes, readonly Bytes[], number]>> = {
  list: ["LLEN", ["LRANGE", "0", LAST_PREVIEW_INDEX], 1],
  hash: ["HLEN", ["HSCAN", "0", ...COUNT_OPTION], 2],
  set: ["SCARD", ["SSCAN", "0", ...COUNT_OPTION], 1],
  zset: ["ZCARD", ["ZSCAN", "0", ...COUNT_OPTION], 2],
  stream: ["XLEN", ["XREVRANGE", "+", "-", ...COUNT_OPTION], 1],
};

function describe(
  saved: SavedKeys,
  db: number,
  key: Bytes,
): Omit<KeyVersion, "index" | "timeMs" | "changes"> {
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
  const [lengthCommand, previewCommand, itemsPerElement] = COLLECTIONS[type];
  const reply = run(previewCommand);
  const found = previewCommand[0].endsWith("SCAN") ? (reply as readonly Reply[])[1] : reply;
  const items = (found instanceof BulkArray ? decodeBulkArray(found) : found) as readonly unknown[];
  const preview: Bytes[][] = [];
  for (let at = 0; at < items.length && preview.length < PREVIEW_ELEMENTS; at += itemsPerElement) {
    const cells = items.slice(at, at + itemsPerElement).flat(2).slice(0, PREVIEW_ELEMENTS);
    preview.push(cells.map((cell) => shortened(String(cell))));
  }
  return { ...common, length: Number(run([lengthCommand])), preview };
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
