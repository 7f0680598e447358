import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { RedisOperations } from "../redis_operations.ts";
import type { NamedTable } from "./named_table.ts";

const SETTING_NAME = "\0timelines";
/** The number of timelines kept. Positions of earlier timelines count as too old. */
const TIMELINES_MAX = 64;

/**
 * A new timeline skips at least this many positions. The gap exceeds the number of entries that can
 * be unsynced (protocol.md, C5, limits their size), so no lost position is used again.
 */
const POSITION_GAP = 1e6;
/** A new timeline skips at least this many key versions: more than the unsynced entries can use. */
const VERSION_GAP = 1e9;
/**
 * Converts the wall clock to a position that no earlier timeline has reached. The rate is more
 * entries than any cluster commits in a millisecond.
 */
const POSITIONS_PER_MS = 100;
/** Like POSITIONS_PER_MS, for key versions: more changes than a cluster makes in a millisecond. */
const VERSIONS_PER_MS = 1000;
/**
 * A later wall clock must be wrong. The cap keeps positions within 15 digits, and versions below
 * 2^53.
 */
const WALL_MS_MAX = Date.UTC(2200, 0);

/** The index of a timeline's first entry, and the position of that entry. */
type TimelineStart = readonly [index: number, position: number];

interface StoredTimelines {
  readonly starts: readonly TimelineStart[];
  readonly skippedVersions: number;
}

const INITIAL_TIMELINES: StoredTimelines = { starts: [[0, 0]], skippedVersions: 0 };

/** A position that no log has reached at this Unix time. */
export function positionAtTime(wallMs: number): number {
  return Math.floor(Math.min(wallMs, WALL_MS_MAX)) * POSITIONS_PER_MS;
}

/**
 * Converts between the indexes of the log and the positions that clients see. Indexes and positions
 * are equal until entries are lost. A possible loss starts a new _timeline_: its entries reuse the
 * indexes, but not the positions, and keys do not get the lost versions again. See
 * docs/internals/protocol.md, T1.
 */
export class Timelines {
  readonly #settings: NamedTable<Bytes>;
  #stored = INITIAL_TIMELINES;

  constructor(settings: NamedTable<Bytes>) {
    this.#settings = settings;
  }

  /** Reads the timelines from the settings, after another state.db was loaded. */
  load(): void {
    const json = this.#settings.find(SETTING_NAME);
    this.#stored = json === undefined ? INITIAL_TIMELINES : JSON.parse(json);
  }

  /** Earlier entries have no known position. */
  get firstIndex(): number {
    return this.#stored.starts[0][0];
  }

  /** The number of key versions that were skipped. */
  get skippedVersions(): number {
    return this.#stored.skippedVersions;
  }

  positionOf(index: number): number {
    const { starts } = this.#stored;
    let at = starts.length - 1;
    while (at >= 0 && starts[at][0] > index) at--;
    if (at < 0) return 0;
    const [firstIndex, firstPosition] = starts[at];
    return firstPosition + index - firstIndex;
  }

  /**
   * The index of the entry at a position, applied or not. Undefined if that entry is lost, and 0 if
   * it is before `firstIndex`. The position just before a timeline stands for the entry before it.
   */
  indexOf(position: number): number | undefined {
    const { starts } = this.#stored;
    const at = starts.findLastIndex(([, first]) => first - 1 <= position);
    if (at < 0) return 0;
    const [firstIndex, firstPosition] = starts[at];
    const nextTimelineIndex = starts[at + 1]?.[0] ?? Infinity;
    const index = firstIndex + position - firstPosition;
    return index < nextTimelineIndex ? index : undefined;
  }

  /**
   * Gives new positions to the entries from `index` on, and new versions to later changes. Pass
   * the time of day if any number of entries may be lost, and not only unsynced ones.
   */
  start(ops: Pick<RedisOperations, "applied" | "skipVersions">, index: number, wallMs = 0): void {
    assert(index > 0 && index <= ops.applied.index + 1, "a timeline starts within the log");
    const ms = Math.floor(Math.min(wallMs, WALL_MS_MAX));
    const lastPosition = this.positionOf(ops.applied.index);
    const position = Math.max(lastPosition + POSITION_GAP, positionAtTime(wallMs));
    const kept = this.#stored.starts.filter(([first]) => first < index);
    this.#stored = {
      starts: [...kept, [index, position] as const].slice(-TIMELINES_MAX),
      skippedVersions: this.skippedVersions + ops.skipVersions(VERSION_GAP, ms * VERSIONS_PER_MS),
    };
    this.#settings.set(SETTING_NAME, JSON.stringify(this.#stored));
    assert(this.indexOf(lastPosition + 1) === undefined, "I8: the next position is never given");
  }
}
