import type { Bytes } from "../../base/bytes.ts";
import { NAME_KINDS, type NameKind, type RowsByName } from "../flush/rows_by_name.ts";
import type { ScannedKey } from "../redis_operations.ts";
import type { FoldersRequest, NamePage, NameRange, NamesRequest } from "../types.ts";
import { type CachedKeys, type CreatedKeys, scannedKey } from "./created_keys.ts";
import { GROUP_BYTES, isGroupFull, SCAN_BYTES, SHORT_NAME_BYTES } from "../groups.ts";

/** The number of rows in one read when searching for the next folder. */
const ROWS_PER_READ = 32;
/** A page of folders skips at most this many rows of deleted keys, which takes milliseconds. */
const GAPS_MAX = 4096;

/** The maximum number of keys in a page. */
const FOUND_MAX = 5000;

/** The first name after all that begin with a prefix; undefined if there is none. */
export function nameAfter(prefix: Bytes): Bytes | undefined {
  let end = prefix.length;
  while (end > 0 && prefix.charCodeAt(end - 1) === 0xff) end--;
  if (end === 0) return undefined;
  return prefix.slice(0, end - 1) + String.fromCharCode(prefix.charCodeAt(end - 1) + 1);
}

/**
 * The folder (a name prefix that ends with the delimiter) below `prefix` that contains the key, or
 * the key itself if there is none.
 */
function folderOf(key: Bytes, prefix: Bytes, delimiter: Bytes): Bytes {
  const at = key.indexOf(delimiter, prefix.length);
  return at < 0 ? key : key.slice(0, at + delimiter.length);
}

/**
 * Lowers `count` for long names, because the search for the page's end would otherwise step over
 * far more rows than the page can hold.
 */
function rowLimitFor(from: Bytes, count: number): number {
  return from.length > SHORT_NAME_BYTES
    ? Math.min(count, Math.ceil(GROUP_BYTES / from.length))
    : count;
}

/** The keys of one database's storage slot, by name. Records in memory override the rows in SQL. */
export class KeyNames {
  readonly #rows: RowsByName;
  readonly #slot: number;
  readonly #cachedKeys: CachedKeys;
  readonly #created: CreatedKeys;
  readonly #hides: (key: Bytes) => boolean;

  constructor(rows: RowsByName, keys: CachedKeys, hides: (key: Bytes) => boolean) {
    this.#hides = hides;
    this.#rows = rows;
    this.#slot = keys.slot;
    this.#cachedKeys = keys;
    this.#created = keys.created;
  }

  /** A page of the stored keys merged with the unflushed ones. See RedisOperations.names. */
  page(request: NamesRequest): NamePage<ScannedKey> {
    const { from, to, part, count } = request;
    // One name more than the page holds: that name is where the next page begins.
    const limit = Math.min(count, FOUND_MAX) + 1;
    // Each page scans all unflushed keys, so examine as many rows to amortize that cost.
    const unflushed = this.#created.lastId - this.#created.storedLastId;
    const rowCount = part !== "" && unflushed > FOUND_MAX ? Math.max(count, unflushed) : count;
    const { next, found } = this.#storedPage({ ...request, count: rowCount }, limit);
    const nameIfMatching = (name: Bytes) => name.includes(part) ? name : undefined;
    const createdMax = Math.min(limit, rowLimitFor(from, count) + 1);
    const created = this.#firstCreated({ from, to: next ?? to }, createdMax, nameIfMatching);
    const end = created.length === createdMax ? created[createdMax - 1] : next;
    return {
      next: end,
      found: found.concat(created.map((name) => scannedKey(this.#cachedKeys.peek(name)!)))
        .filter(({ key }) => end === undefined || key < end)
        .sort((a, b) => a.key < b.key ? -1 : 1),
    };
  }

  /** See RedisOperations.allNames. */
  *all(request: NamesRequest): Iterable<Iterable<ScannedKey>> {
    for (let from: Bytes | undefined = request.from; from !== undefined;) {
      const page = this.#storedPage({ ...request, from }, FOUND_MAX + 1);
      from = page.next;
      yield from === undefined ? this.#withCreated(page.found, request) : page.found;
    }
  }

  *#withCreated(
    stored: readonly ScannedKey[],
    { from, to, part }: NamesRequest,
  ): Iterable<ScannedKey> {
    yield* stored;
    const { storedLastId, lastId } = this.#created;
    for (let id = storedLastId + 1; id <= lastId; id++) {
      const record = this.#created.at(id);
      const name = record?.name;
      if (name === undefined || name < from || (to !== undefined && name >= to)) continue;
      if (name.includes(part) && !this.#hides(name)) yield scannedKey(record!);
    }
  }

  /** A page of the keys that have a row, unordered. It reads up to `limit` matches of each kind. */
  #storedPage({ from, to, part, count }: NamesRequest, limit: number): NamePage<ScannedKey> {
    count = rowLimitFor(from, count);
    limit = Math.min(limit, count + 1);
    // The page ends before `end`. First lower `end`, so that at most `count` rows of each kind
    // (text or blob) are examined. Lower it again if the matches fill a read.
    let end = to;
    for (const kind of NAME_KINDS) {
      const [row] = this.#rows.names(this.#slot, kind, { from, to: end }, 1, /* skipped */ count);
      if (row !== undefined) end = row.key;
    }
    const found: ScannedKey[] = [];
    for (const kind of NAME_KINDS) {
      const rows = this.#rows.matching(this.#slot, kind, { from, to: end }, part, limit);
      if (rows.length === limit) end = rows[limit - 1].key;
      else if (isGroupFull(rows, limit)) end = `${rows[rows.length - 1].key}\0`;
      for (const row of rows) {
        if (!this.#isCurrentRow(row)) continue;
        const record = this.#cachedKeys.peek(row.key);
        found.push(record === undefined ? row : scannedKey(record));
      }
    }
    if (end === to) return { next: undefined, found };
    return { next: end, found: found.filter(({ key }) => key < end!) };
  }

  /** See RedisOperations.folders. */
  folders({ from, to, prefix, delimiter, count }: FoldersRequest): NamePage<Bytes> {
    const range = { from, to };
    const entryOf = (name: Bytes) => folderOf(name, prefix, delimiter);
    const entries = new Set(this.#firstCreated(range, count + 1, entryOf));
    let end = to;
    for (const kind of NAME_KINDS) {
      const stoppedAt = this.#addStoredFolders(kind, range, count + 1, entryOf, entries);
      if (stoppedAt !== undefined && (end === undefined || stoppedAt < end)) end = stoppedAt;
    }
    const sorted = [...entries].filter((entry) => end === undefined || entry < end).sort();
    if (sorted.length > count) return { next: sorted[count], found: sorted.slice(0, count) };
    if (end === to) return { next: undefined, found: sorted };
    // The read may have stopped inside a folder that is already in the result.
    const last = sorted.at(-1);
    const isInside = last !== undefined && entryOf(end!) === last;
    return { next: isInside ? nameAfter(last) : end, found: sorted };
  }

  /**
   * Adds the first `count` folders and keys of the rows to `entries`. Returns the name at which it
   * stopped early because of too many deleted keys or long names, if it did.
   */
  #addStoredFolders(
    kind: NameKind,
    range: NameRange,
    count: number,
    entryOf: (name: Bytes) => Bytes,
    entries: Set<Bytes>,
  ): Bytes | undefined {
    let { from } = range;
    let foundCount = 0;
    let gaps = 0;
    let bytes = 0;
    while (foundCount < count) {
      const rows = this.#rows.names(this.#slot, kind, { ...range, from }, ROWS_PER_READ);
      for (const row of rows) {
        // Skip the rest of a folder that was already found.
        if (row.key < from) continue;
        if (bytes >= SCAN_BYTES) return from;
        from = `${row.key}\0`;
        if (!this.#isCurrentRow(row)) {
          if (++gaps === GAPS_MAX) return from;
          continue;
        }
        const entry = entryOf(row.key);
        entries.add(entry);
        // Count the whole name, because a substring may keep the whole string in memory.
        bytes += row.key.length;
        if (++foundCount === count) return undefined;
        const isFolder = entry !== row.key;
        if (!isFolder) continue;
        const next = nameAfter(entry);
        if (next === undefined) return undefined;
        from = next;
      }
      if (!isGroupFull(rows, ROWS_PER_READ)) return undefined;
    }
    return undefined;
  }

  /**
   * Whether a row is current: its key is visible, and was not deleted or created again since the
   * last committed flush.
   */
  #isCurrentRow({ id, key }: { readonly id: number; readonly key: Bytes }): boolean {
    if (id > this.#created.storedLastId || this.#hides(key)) return false;
    const record = this.#cachedKeys.peek(key);
    return record === undefined || record.id === id;
  }

  /**
   * The first `count` entries of the keys that are not in SQL yet, in order. `entryOf` returns the
   * name itself, the folder that contains it, or undefined to omit the name.
   */
  #firstCreated(
    { from, to }: NameRange,
    count: number,
    entryOf: (name: Bytes) => Bytes | undefined,
  ): Bytes[] {
    let found = new Set<Bytes>();
    let end = to;
    const keepFirstEntries = () => {
      const first = [...found].sort().slice(0, count);
      if (first.length === count) end = first[count - 1];
      found = new Set(first);
      return first;
    };
    const { storedLastId, lastId } = this.#created;
    for (let id = storedLastId + 1; id <= lastId; id++) {
      const name = this.#created.at(id)?.name;
      if (name === undefined || name < from || (end !== undefined && name >= end)) continue;
      const entry = entryOf(name);
      if (entry === undefined || this.#hides(name)) continue;
      found.add(entry);
      // Sort only after `count` more entries, to amortize the cost.
      if (found.size >= 2 * count) keepFirstEntries();
    }
    return keepFirstEntries();
  }
}
