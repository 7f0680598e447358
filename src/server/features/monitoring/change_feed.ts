import type { TenantId } from "../../../storage/databases.ts";
import type { Change, ChangesTable, EntryChanges } from "../../../storage/metadata/changes.ts";
import type { SettingsTable } from "../../../storage/metadata/settings.ts";
import { isInRoster, type ShardId, type Stay } from "../../../storage/metadata/shard_state.ts";
import type { ShardTable } from "../../../storage/metadata/shards.ts";
import { tenantPosition } from "../../../storage/metadata/stays.ts";
import type { Timelines } from "../../../storage/metadata/timelines.ts";

export type { Change, EntryChanges, Stay };

/** Where the changes of a tenant after some position are. */
export type FeedPlace =
  | { readonly kind: "here"; readonly stay: Stay }
  /** With `until`, the shard is a former home, whose stay has ended at that position. */
  | { readonly kind: "elsewhere"; readonly shard: ShardId; readonly until?: number }
  | { readonly kind: "gone"; readonly oldest: number }
  /** A spread tenant has no feed, as the logs of its shards have no common order. */
  | { readonly kind: "spread" };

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

  /**
   * Finds a tenant's changes after a position. `until`: that of the `FeedPlace` with which another
   * shard has named this one.
   */
  locate(tenant: TenantId, position: number, until?: number): FeedPlace {
    const shards = this.#shards;
    if (shards.isSpread(tenant)) return { kind: "spread" };
    const stay = shards.staysOf(tenant).find(({ end }) => !end || position < end.position);
    if (until !== undefined && (stay === undefined || stay.after >= until)) {
      return { kind: "gone", oldest: until + 1 };
    }
    if (stay === undefined) return { kind: "elsewhere", shard: shards.homeOf(tenant)! };
    const { after, source, offset, end } = stay;
    // A late report of lost writes may have given the stay's entries the positions of the next one.
    if (end !== undefined && this.timelines.positionOf(end.index) + offset > end.position) {
      return { kind: "gone", oldest: end.position + 1 };
    }
    if (position >= after) return { kind: "here", stay };
    return source !== undefined && isInRoster(shards.state, source)
      ? { kind: "elsewhere", shard: source, until: after }
      : { kind: "gone", oldest: after + 1 };
  }

  /** See `tenantPosition`. */
  positionOf(tenant: TenantId, index: number): number | undefined {
    return tenantPosition({ shards: this.#shards, timelines: this.timelines }, tenant, index);
  }

  /** Whether `read` returns all changes up to this index. If not, the readers are woken again. */
  isReadable(index: number): boolean {
    if (index <= this.durableIndex()) return true;
    this.#wakeSoon();
    return false;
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
