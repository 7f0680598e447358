import type { Bytes } from "../../base/bytes.ts";
import type { DataContext } from "../../commands/data_context.ts";
import { isSignalOnly, type TouchKind } from "../../storage/metadata/change_recorder.ts";
import type { TouchListener } from "./touches.ts";
import { versionOf } from "./versions.ts";
import { LISTED_NAME_BYTES } from "../../constants.ts";

/** A watched key as it was. `version` 0: the key did not exist, or had expired. */
export interface WatchedKey {
  /** A database ID, or one of the pseudo-databases of versions.ts, such as USERS_DB. */
  readonly db: number;
  readonly key: Bytes;
  readonly version: number;
}

/** The watched keys of this node's sessions. */
export class Watchers implements TouchListener {
  readonly #byKey = new Map<string, Set<Watches>>();
  readonly #idleChanged: () => void;
  /** The watches that the current command has made dirty. */
  #dirtiedWatches: Watches[] = [];

  /** `idleChanged` is called when the first key is watched, and when none is any more. */
  constructor(idleChanged: () => void) {
    this.#idleChanged = idleChanged;
  }

  get isIdle(): boolean {
    return this.#byKey.size === 0;
  }

  get keyCount(): number {
    return this.#byKey.size;
  }

  /** A key or database has changed. For a "swap", `key` is the id of the other database. */
  touched(kind: TouchKind, db: number, key: Bytes): void {
    if (kind === "flush") return this.#databaseTouched(db);
    if (kind === "swap") {
      this.#databaseTouched(db);
      return this.#databaseTouched(Number(key));
    }
    if (isSignalOnly(kind)) return;
    const isGone = kind !== "set";
    const name = qualifiedName(db, key);
    for (const watches of this.#byKey.get(name) ?? []) watches.touched(db, key, isGone);
  }

  /** Call before and after each command, so that `retract` reverts only that command's changes. */
  atCommandBoundary(): void {
    if (this.#dirtiedWatches.length > 0) this.#dirtiedWatches = [];
  }

  /** Reverts the watches that the current command made dirty, because the command was undone. */
  retract(): void {
    for (const watches of this.#dirtiedWatches) watches.isDirty = false;
    this.#dirtiedWatches = [];
  }

  /** Only for Watches: a watched key has changed. */
  recordDirtied(watches: Watches): void {
    this.#dirtiedWatches.push(watches);
  }

  /** The watches of all sessions. */
  get all(): Set<Watches> {
    return new Set([...this.#byKey.values()].flatMap((watchesOfKey) => [...watchesOfKey]));
  }

  /** Dirties the watches on keys that may change unobserved, because they have left the shard. */
  markAllDirty(isAffected: (db: number, key: Bytes) => boolean): void {
    for (const [name, watchesOfKey] of this.#byKey) {
      const db = parseInt(name);
      if (db < 0 || !isAffected(db, name.slice(name.indexOf(":") + 1))) continue;
      for (const watches of watchesOfKey) watches.isDirty = true;
    }
  }

  #databaseTouched(db: number): void {
    for (const watchesOfKey of this.#byKey.values()) {
      for (const watches of watchesOfKey) watches.databaseTouched(db);
    }
  }

  /** Only for Watches. */
  register(db: number, key: Bytes, watches: Watches): void {
    const name = qualifiedName(db, key);
    const watchesOfKey = this.#byKey.get(name);
    if (watchesOfKey !== undefined) {
      watchesOfKey.add(watches);
      return;
    }
    this.#byKey.set(name, new Set([watches]));
    if (this.#byKey.size === 1) this.#idleChanged();
  }

  /** Only for Watches. */
  unregister(db: number, key: Bytes, watches: Watches): void {
    const name = qualifiedName(db, key);
    const watchesOfKey = this.#byKey.get(name);
    watchesOfKey?.delete(watches);
    if (watchesOfKey?.size !== 0) return;
    this.#byKey.delete(name);
    if (this.isIdle) this.#idleChanged();
  }
}

/**
 * The keys that a session watches, with their versions. The deciding check is in the log, where
 * EXEC compares them with the current versions. If this node sees a change earlier (`isDirty`),
 * EXEC fails sooner. That check also detects a key that was created and deleted again, which
 * versions do not show. An object serves one transaction.
 */
export class Watches {
  /** The memory of the keys. */
  bytes = 0;
  /** Whether this node has seen a watched key change, so that EXEC must fail. */
  isDirty = false;
  /** Whether a key may have changed unobserved, so that EXEC has no right reply. */
  isUncertain = false;
  /** Whether the keys are no longer watched. They stay in `keys`. */
  hasEnded = false;
  /** A position of the log up to which this node has observed all changes of the keys. */
  position = 0;
  /** Called when `isChecking` becomes false. */
  onChecked: (() => void) | undefined;
  /** In the order in which they were watched. */
  readonly keys: WatchedKey[] = [];
  readonly #watchers: Watchers;
  readonly #keysByName = new Map<string, WatchedKey>();
  #checkCount = 0;

  constructor(watchers: Watchers) {
    this.#watchers = watchers;
  }

  get isEmpty(): boolean {
    return this.keys.length === 0;
  }

  /** Whether `WatchHistory` may still set `isDirty` or `isUncertain`. */
  get isChecking(): boolean {
    return this.#checkCount > 0;
  }

  /** Watches keys as they are now. If a key is watched already, its earlier version counts. */
  add(keys: readonly WatchedKey[]): void {
    const count = this.keys.length;
    this.addUnobserved(keys);
    this.observe(count);
  }

  /** Like `add`, but changes of the keys are ignored until `observe`. */
  addUnobserved(keys: readonly WatchedKey[]): void {
    if (this.hasEnded) return;
    for (const watched of keys) {
      const name = qualifiedName(watched.db, watched.key);
      if (this.#keysByName.has(name)) continue;
      this.#keysByName.set(name, watched);
      this.keys.push(watched);
      this.bytes += LISTED_NAME_BYTES + 3 * name.length;
    }
  }

  /** Begins to observe the changes of `keys`, from the index `start` on. */
  observe(start = 0): void {
    if (this.hasEnded) return;
    for (const { db, key } of this.keys.slice(start)) this.#watchers.register(db, key, this);
  }

  beginCheck(): void {
    this.#checkCount++;
  }

  endCheck(): void {
    if (--this.#checkCount === 0) this.onChecked?.();
  }

  end(): void {
    this.hasEnded = true;
    for (const { db, key } of this.keys) this.#watchers.unregister(db, key, this);
  }

  touched(db: number, key: Bytes, isGone: boolean): void {
    // The deletion of a key that had expired is not a change.
    if (isGone && this.#keysByName.get(qualifiedName(db, key))?.version === 0) return;
    this.#markDirty();
  }

  databaseTouched(db: number): void {
    for (const watched of this.keys) {
      if (watched.db === db && watched.version !== 0) this.#markDirty();
    }
  }

  #markDirty(): void {
    if (!this.isDirty) this.#watchers.recordDirtied(this);
    this.isDirty = true;
  }
}

/** The key as it is now. */
export function watchedKey(context: DataContext, db: number, key: Bytes): WatchedKey {
  return { db, key, version: versionOf(context, db, key) };
}

/** Whether all watched keys are as they were. */
export function areUnchanged(context: DataContext, keys: readonly WatchedKey[]): boolean {
  return keys.every(({ db, key, version }) => watchedKey(context, db, key).version === version);
}

/** Names a key among those of all databases. */
export function qualifiedName(db: number, key: Bytes): string {
  return `${db}:${key}`;
}
