import type { Change, ChangesTable, EntryChanges } from "../../../storage/metadata/changes.ts";
import type { SettingsTable } from "../../../storage/metadata/settings.ts";
import type { ShardTable } from "../../../storage/metadata/shards.ts";
import type { Timelines } from "../../../storage/metadata/timelines.ts";

export type { Change, EntryChanges };

/** Converts between the indexes of the log and the positions that clients see. */
export type Positions = Pick<Timelines, "positionOf" | "indexOf">;

/** Changes are batched for this long before readers are woken, so entries share one wake-up. */
const GATHER_MS = 5;

/** The changes that this node has applied. It wakes any number of readers when new ones come. */
export class ChangeFeed {
  readonly durableIndex: () => number;
  readonly timelines: Timelines;
  readonly #changes: ChangesTable;
  readonly #shards: ShardTable;
  readonly #readers = new Set<() => void>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  /**
   * Readers get no changes after `durableIndex`, because a crash of a majority could lose those.
   */
  constructor(changes: ChangesTable, settings: SettingsTable, durableIndex: () => number) {
    this.durableIndex = durableIndex;
    this.timelines = settings.timelines;
    this.#shards = settings.shards;
    this.#changes = changes;
    changes.onEntry = () => this.#wakeSoon();
  }

  /** With several shards there is no feed, as their logs have no common order. */
  get isSharded(): boolean {
    return this.#shards.isSharded;
  }

  /**
   * The feed cannot serve entries up to this index: their changes were trimmed, their positions are
   * unknown, or the cluster had other shards then.
   */
  get trimmedIndex(): number {
    const { aloneSince } = this.#shards.state;
    return Math.max(this.#changes.trimmedIndex, aloneSince, this.timelines.firstIndex - 1);
  }

  /** The changes of the next entries after an index, oldest first; empty if there are none. */
  read(afterIndex: number): readonly EntryChanges[] {
    const entries = this.#changes.read(afterIndex);
    const durableIndex = this.durableIndex();
    if ((entries.at(-1)?.index ?? 0) <= durableIndex) return entries;
    this.#wakeSoon();
    return entries.filter(({ index }) => index <= durableIndex);
  }

  /** Calls `wake` whenever there is more to read, until the returned function is called. */
  follow(wake: () => void): () => void {
    this.#readers.add(wake);
    this.#changes.hasReaders = true;
    return () => {
      this.#readers.delete(wake);
      this.#changes.hasReaders = this.#readers.size > 0;
    };
  }

  #wakeSoon(): void {
    if (this.#readers.size > 0) this.#timer ??= setTimeout(() => this.#wake(), GATHER_MS);
  }

  #wake(): void {
    this.#timer = undefined;
    for (const wake of [...this.#readers]) wake();
  }
}
