import type { Entry } from "../../raft/types.ts";
import { SINCE } from "../../state_versions.ts";
import type { AppliedState } from "../../storage/redis_operations.ts";
import { entryChecksum } from "../invariants/shadow_log.ts";
import { Reference } from "./reference.ts";
import type { Violate } from "../violation.ts";

/** One history of committed entries, with the reference interpreter that has applied them. */
export class Timeline {
  readonly reference: Reference;
  readonly entries: Entry[] = [];
  /** By index: the digest of the first node that has applied the entry. */
  readonly digests: number[] = [];
  /** The last entry that the disks of a majority have committed. */
  durable = 0;
  /** The timeline from which this one forked, and the last entry that they share. */
  readonly #origin: { readonly parent: Timeline; readonly index: number } | undefined;

  constructor(reference: Reference, origin?: { parent: Timeline; index: number }) {
    this.reference = reference;
    this.#origin = origin;
  }

  get lastTerm(): number {
    return this.entries.at(-1)?.term ?? 0;
  }

  append({ index, term, kind, data }: Entry): void {
    const entry = { index, term, kind, data: new Uint8Array(data) };
    this.entries.push(entry);
    this.reference.apply(entry);
  }

  /** Whether a node in this state has applied a prefix of this timeline, and nothing else. */
  has({ index, term, digest }: Readonly<AppliedState>): boolean {
    if (index === 0) return true;
    return this.entries[index - 1]?.term === term && (this.digests[index] ?? digest) === digest;
  }

  /** After a loss: a node in `state` knows that disks have committed the entries up to `index`. */
  recordDurable(state: Readonly<AppliedState>, index: number): void {
    if (this.has(state)) this.durable = Math.max(this.durable, index);
  }

  /** The last entry that this timeline shares with another; Infinity with itself. */
  lastSharedIndex(other: Timeline): number {
    if (other === this) return Infinity;
    const own = this.#origin;
    const theirs = other.#origin;
    if (own !== undefined && (theirs === undefined || own.index >= theirs.index)) {
      return Math.min(own.index, own.parent.lastSharedIndex(other));
    }
    return Math.min(theirs!.index, this.lastSharedIndex(theirs!.parent));
  }
}

/** Everything that any node has committed: one timeline until writes are lost, and then a tree. */
export class Timelines {
  /** False once directories have been rolled back. A term may then have a second leader. */
  areDisksIntact = true;
  /**
   * Whether positions and key versions are unique. False after a loss that nodes cannot detect
   * immediately, or in a log before state machine version 9.
   */
  areNumbersUnique = true;
  /** In the order in which they were first seen. */
  readonly all: Timeline[];
  readonly #violate: Violate;

  constructor(violate: Violate) {
    this.#violate = violate;
    this.all = [new Timeline(new Reference(violate))];
  }

  /** The timeline that has replaced all others. */
  get latest(): Timeline {
    return this.all.length === 1 ? this.all[0] : this.#latestOf(this.all)!;
  }

  /** Compares by term while disks are intact, as a deposed leader may commit in memory late. */
  isLater(a: Timeline, b: Timeline): boolean {
    return this.areDisksIntact
      ? a.lastTerm > b.lastTerm
      : this.all.indexOf(a) > this.all.indexOf(b);
  }

  /** The latest timeline that has a state. */
  timelineOf(state: Readonly<AppliedState>): Timeline {
    if (this.all.length === 1) return this.all[0];
    return this.#latestOf(this.all.filter((timeline) => timeline.has(state))) ?? this.latest;
  }

  /** A node in `state` is about to apply entries. Returns their timeline, which may be new. */
  follow(state: Readonly<AppliedState>, entries: readonly Entry[]): Timeline {
    let timeline = this.timelineOf(state);
    for (const entry of entries) {
      const hasEntry = (each: Timeline) =>
        each.lastSharedIndex(timeline) >= entry.index - 1 &&
        isSameEntry(each.entries[entry.index - 1], entry);
      const known = this.#latestOf(this.all.filter(hasEntry));
      if (known !== undefined) timeline = known;
      else {
        if (timeline.entries.length >= entry.index) {
          timeline = this.#fork(timeline, entry.index - 1);
          this.areNumbersUnique &&= this.areDisksIntact && state.version >= SINCE.timelines;
        }
        timeline.append(entry);
      }
    }
    return timeline;
  }

  /**
   * For each other timeline, the index of its first entry that `timeline` is missing. `applied`
   * lists those that a node had applied, and `durable` those that were on a majority's disks.
   */
  missingFrom(timeline: Timeline): { readonly applied: number[]; readonly durable: number[] } {
    const others = this.all.filter((other) => other !== timeline);
    const firstMissing = (other: Timeline) => other.lastSharedIndex(timeline) + 1;
    return {
      applied: others.filter((each) => each.digests.length > firstMissing(each)).map(firstMissing),
      durable: others.filter((each) => each.durable >= firstMissing(each)).map(firstMissing),
    };
  }

  #latestOf(timelines: readonly Timeline[]): Timeline | undefined {
    return timelines.reduce((a, b) => this.isLater(b, a) ? b : a, timelines[0]);
  }

  #fork(parent: Timeline, index: number): Timeline {
    const timeline = new Timeline(new Reference(this.#violate), { parent, index });
    timeline.reference.inheritFrom(parent.reference, index);
    for (const entry of parent.entries.slice(0, index)) timeline.append(entry);
    Object.assign(timeline.digests, parent.digests.slice(0, index + 1));
    timeline.durable = Math.min(parent.durable, index);
    this.all.push(timeline);
    return timeline;
  }
}

function isSameEntry(a: Entry | undefined, b: Entry): boolean {
  return a?.term === b.term && entryChecksum(a) === entryChecksum(b);
}
