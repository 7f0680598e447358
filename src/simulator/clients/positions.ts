import type { Prng } from "../../base/prng.ts";
import { ChangeStream } from "../../listeners/event_streams/change_stream.ts";
import { type Change, ChangeFeed } from "../../server/features/monitoring/change_feed.ts";
import { DEFAULT_TENANT } from "../../storage/databases.ts";
import type { SimNode } from "../nodes/node.ts";
import { MetadataOracle } from "../oracle/metadata.ts";
import type { Timeline } from "../oracle/timelines.ts";
import type { World } from "../world.ts";

/** A _position_ is the number in the header `Balsa-Index`. It names one entry of one timeline. */
interface IssuedPosition {
  readonly position: number;
  readonly index: number;
  readonly term: number;
  readonly timeline: Timeline;
}

/** A client returns with one of this many latest positions. */
const RECENT_POSITIONS = 30;
/** All keys of databases 0 and 1, which the reference models. */
const ALL_KEYS = { tenant: DEFAULT_TENANT, prefix: "", sees: (db: number) => db < 2 };

/** Clients that keep positions, and come back with them to any node: to the feed, or to wait. */
export class PositionClients {
  readonly #world: World;
  readonly #issued: IssuedPosition[] = [];
  readonly #byPosition = new Map<number, IssuedPosition>();
  /** By key version: the entry that assigned it. */
  readonly #byVersion = new Map<number, IssuedPosition>();

  constructor(world: World) {
    this.#world = world;
  }

  /** A node has applied an entry of this timeline. Its position and versions must be new. */
  onApplied({ storage }: SimNode, timeline: Timeline, hasChangedKeys: boolean): void {
    const { index, term } = storage!.ops.applied;
    const position = storage!.metadata.settings.timelines.positionOf(index);
    const known = this.#byPosition.get(position);
    if (known?.index === index && known.term === term) return;
    const issued = { position, index, term, timeline };
    this.#issued.push(issued);
    this.#byPosition.set(position, issued);
    if (!this.#world.oracle.timelines.areNumbersUnique) return;
    const describe = (other: IssuedPosition) =>
      `entries ${other.index}/${other.term} and ${index}/${term}`;
    if (known !== undefined) this.#violate("a position is never used twice", describe(known));
    if (!hasChangedKeys) return;
    const version = storage!.ops.changeCount;
    const earlier = this.#byVersion.get(version);
    this.#byVersion.set(version, issued);
    if (earlier !== undefined) this.#violate("a version is never used twice", describe(earlier));
  }

  /** A client returns with a recent position. */
  visit(node: SimNode, random: Prng): void {
    const issued = this.#issued.at(-1 - random.below(RECENT_POSITIONS));
    if (issued !== undefined) this.#returnWith(issued, node);
  }

  /** Clients return with the positions around each loss. */
  visitAfterLosses(node: SimNode): void {
    const isNearLoss = ({ index, timeline }: IssuedPosition) =>
      Math.abs(index - timeline.lastSharedIndex(node.timeline)) < RECENT_POSITIONS;
    for (const issued of this.#issued.filter(isNearLoss)) this.#returnWith(issued, node);
  }

  #returnWith(issued: IssuedPosition, node: SimNode): void {
    if (node.group === undefined || node.process!.isBlocked || node.hasLostWrite) return;
    node.process!.enter(() => {
      this.#readFeed(issued, node);
      this.#waitFor(issued, node);
    });
  }

  /** Whether the node's timeline has kept or lost the entry; "unknown" if it need not know. */
  #fateOf({ index, timeline }: IssuedPosition, node: SimNode): "kept" | "lost" | "unknown" {
    const { timelines } = this.#world.oracle;
    const lastShared = node.timeline.lastSharedIndex(timeline);
    const isOnLostTimeline = node.timeline !== timelines.latest;
    if (isOnLostTimeline) return "unknown";
    if (index <= lastShared) return timelines.areNumbersUnique ? "kept" : "unknown";
    // A loss has a `folder` if a node that still had the entries has reported it.
    const isLossReported = () =>
      node.group!.lostWrites.all.some((lost) => lost.folder !== undefined && lost.from <= index);
    const hasPassedFork = node.storage!.ops.applied.index > lastShared;
    return hasPassedFork && (timelines.areNumbersUnique || isLossReported()) ? "lost" : "unknown";
  }

  /** The feed must refuse a lost position, and continue from any other that it has not trimmed. */
  #readFeed(issued: IssuedPosition, node: SimNode): void {
    const { changes, settings } = node.storage!.metadata;
    const { durableIndex } = node.group!;
    const feed = new ChangeFeed(changes, settings, () => durableIndex);
    const stream = new ChangeStream(
      feed,
      { index: issued.position, seen: Infinity },
      ALL_KEYS,
      { onClose: () => {}, hasSpace: () => true },
    );
    let text = "";
    // A stream returns its events in chunks.
    for (let chunk; !stream.isOver && (chunk = stream.next()) !== "";) text += chunk;
    const fate = this.#fateOf(issued, node);
    const what = `${node.name}, position ${issued.position} of entry ${issued.index}`;
    if (fate === "lost") {
      this.#world.count("lost positions refused");
      if (!stream.isDropped) this.#violate("the feed refuses a lost position", what);
    } else if (fate === "kept" && !stream.isDropped) {
      this.#checkEvents(node, issued.index, durableIndex, text);
    } else if (fate === "kept" && feed.trimmedIndex <= issued.index) {
      this.#violate("a position that is not lost stays valid", what);
    }
  }

  /** The events must be the changes of the entries (from, to], and come from a majority's disks. */
  #checkEvents(node: SimNode, from: number, to: number, text: string): void {
    const { reference, durable } = node.timeline;
    const byIndex = Map.groupBy(
      [...text.matchAll(/^data: (.*)$/gm)].map(([, json]) => JSON.parse(json) as FeedEvent),
      ({ index: position }) => this.#byPosition.get(position)?.index ?? NaN,
    );
    for (const index of byIndex.keys()) {
      if (index > from && index <= Math.min(to, durable)) continue;
      this.#violate("the feed has only durable changes", `${node.name}: entry ${index}`);
    }
    const oracle = new MetadataOracle(
      reference,
      (invariant, detail) => this.#violate(invariant, detail),
    );
    for (let index = from + 1; index <= to; index++) {
      oracle.compareChanges(node.id, { index, changes: byIndex.get(index) ?? [] });
    }
    if (byIndex.size > 0) this.#world.count("feeds read");
  }

  /** Waits for a position, like a request with `Balsa-Min-Index`. */
  #waitFor(issued: IssuedPosition, node: SimNode): void {
    const { group, storage } = node;
    void group!.whenReached(issued.position).then((isReached) => {
      if (!isReached || node.group !== group) return;
      const isRefused = storage!.metadata.settings.timelines.indexOf(issued.position) === undefined;
      const fate = this.#fateOf(issued, node);
      const hasEntry = storage!.ops.applied.index >= issued.index &&
        node.timeline.lastSharedIndex(issued.timeline) >= issued.index;
      this.#world.count("positions waited for");
      const isRight = isRefused ? fate !== "kept" : hasEntry;
      if (isRight || !this.#world.oracle.timelines.areNumbersUnique) return;
      const what = `${node.name} ${isRefused ? "refuses" : "serves"} ${issued.position}`;
      this.#violate("a minimum index is served only with its entry", what);
    });
  }

  #violate(invariant: string, detail: string): void {
    this.#world.oracle.violateAfterLoss(invariant, detail);
  }
}

type FeedEvent = Change & { readonly index: number };
