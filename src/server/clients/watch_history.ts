import type { Clock } from "../../base/clock.ts";
import type { ChangesTable } from "../../storage/metadata/changes.ts";
import type { SettingsTable } from "../../storage/metadata/settings.ts";
import { qualifiedName, type WatchedKey, type Watches } from "./watches.ts";

/** The number of changes that one step compares, before it lets other work run. */
const CHANGES_PER_STEP = 2000;

/** A watched key that is known to be unchanged up to a position of the log. */
export interface WatchedSince extends WatchedKey {
  readonly position: number;
}

export interface WatchHistoryOptions {
  readonly clock: Pick<Clock, "after">;
  readonly changes: Pick<ChangesTable, "read" | "trimmedIndex" | "lastIndex">;
  readonly settings: Pick<SettingsTable, "timelines">;
  /** Resolves to whether this node reaches a position within the request timeout. */
  readonly whenReached: (position: number) => Promise<boolean>;
  readonly fatal: (error: unknown) => void;
}

/** A key that did not exist after the entry `index`. */
interface MissingKey {
  readonly watches: Watches;
  readonly name: string;
  readonly index: number;
}

/** One pass over the change feed, for all keys that were queued when it began. */
interface Pass {
  readonly keysByName: ReadonlyMap<string, readonly MissingKey[]>;
  readonly keys: readonly MissingKey[];
  /** The watches themselves observe the entries after this index. */
  readonly lastIndex: number;
  /** The entries up to this index are compared. */
  index: number;
}

/**
 * Checks watched keys against changes that this node has not reported to their `Watches`, because
 * the client was at another node, or a snapshot has replaced the entries (protocol.md, W2 and W3).
 *
 * A key that existed needs no check, because EXEC compares its version. A missing key has no
 * version, and may have been created and deleted again. The change feed shows that.
 */
export class WatchHistory {
  readonly #options: WatchHistoryOptions;
  /** The keys for the next pass. Many clients move together, and so share one pass. */
  #queued: MissingKey[] = [];
  #isRunning = false;

  constructor(options: WatchHistoryOptions) {
    this.#options = options;
  }

  /** Watches keys that a client has watched at another node, where it has seen `seenPosition`. */
  resume(watches: Watches, keys: readonly WatchedSince[], seenPosition: number): void {
    const { whenReached, fatal } = this.#options;
    watches.addUnobserved(keys);
    watches.beginCheck();
    // A node that is behind has yet to apply changes that precede the WATCH, and later changes that
    // the client knows of.
    const position = keys.reduce((latest, each) => Math.max(latest, each.position), seenPosition);
    whenReached(position).then((isReached) => {
      watches.observe();
      watches.position = Math.max(watches.position, position);
      if (isReached) this.check(watches, keys);
      else watches.isUncertain = true;
      watches.endCheck();
    }).catch(fatal);
  }

  /** Looks for changes of these keys after their positions, which this node must have reached. */
  check(watches: Watches, keys: readonly WatchedSince[]): void {
    for (const { db, key, version, position } of keys) {
      if (version !== 0) continue;
      const index = this.#options.settings.timelines.indexOf(position);
      // Without an index, the entry at the position is lost.
      if (index === undefined) watches.isUncertain = true;
      else {
        watches.beginCheck();
        this.#queued.push({ watches, name: qualifiedName(db, key), index });
      }
    }
    if (!this.#isRunning) this.#schedulePass();
  }

  #schedulePass(): void {
    this.#isRunning = this.#queued.length > 0;
    if (this.#isRunning) this.#later(() => this.#beginPass());
  }

  #beginPass(): void {
    const keys = this.#queued.splice(0);
    this.#step({
      keys,
      keysByName: Map.groupBy(keys, ({ name }) => name),
      lastIndex: this.#options.changes.lastIndex,
      index: keys.reduce((first, { index }) => Math.min(first, index), Infinity),
    });
  }

  /** Compares some entries, and then schedules the next step or ends the pass. */
  #step(pass: Pass): void {
    const isNeeded = pass.keys.some(({ watches }) => !watches.hasEnded);
    for (let count = 0; isNeeded && pass.index < pass.lastIndex;) {
      if (count >= CHANGES_PER_STEP) return this.#later(() => this.#step(pass));
      count += this.#compareNext(pass);
    }
    for (const { watches } of pass.keys) watches.endCheck();
    this.#schedulePass();
  }

  /** Compares the next entries of the feed. Returns the number of their changes. */
  #compareNext(pass: Pass): number {
    const { changes: feed } = this.#options;
    if (pass.index < feed.trimmedIndex) {
      pass.index = feed.trimmedIndex;
      for (const { watches, index } of pass.keys) watches.isUncertain ||= index < pass.index;
    }
    const entries = feed.read(pass.index);
    pass.index = entries.at(-1)?.index ?? Infinity;
    let count = 0;
    for (const { index, changes } of entries) {
      count += changes.length;
      for (const { kind, db, key } of changes) {
        // The feed has only a command's last change of a key, so a deletion shows a creation too.
        // An expiry does not, because a key that has expired counts as missing.
        if (kind !== "set" && kind !== "del") continue;
        for (const missing of pass.keysByName.get(qualifiedName(db, key)) ?? []) {
          missing.watches.isDirty ||= index > missing.index;
        }
      }
    }
    return count;
  }

  #later(run: () => void): void {
    const { clock, fatal } = this.#options;
    clock.after(0, () => {
      try {
        run();
      } catch (error) {
        fatal(error);
      }
    });
  }
}
