import { crc32 } from "node:zlib";
import { decodeConfiguration } from "../../raft/membership.ts";
import type { Configuration, Entry, HardState, SnapshotMeta } from "../../raft/types.ts";
import { configurationText } from "../invariants/raft_invariants.ts";

/** What a node's disk must hold, as its log store has confirmed it. */
export class ShadowLog {
  snapshotIndex = 0;
  snapshotTerm = 0;
  term = 0;
  votedFor = 0;
  /** The terms of the entries from snapshotIndex + 1 on. */
  #terms: number[] = [];
  #checksums: number[] = [];
  /** The encoded members as of an index, the latest last. */
  #configurations: { readonly index: number; readonly text: string }[] = [];
  /** "index/term" of the entries that a truncation or a reset has removed. */
  #removed = new Set<string>();

  get lastIndex(): number {
    return this.snapshotIndex + this.#terms.length;
  }

  /** The term of an entry, or of the snapshot at its own index. */
  termAt(index: number): number | undefined {
    if (index === this.snapshotIndex) return this.snapshotTerm;
    return this.#terms[index - this.snapshotIndex - 1];
  }

  /** Whether this entry is on the disk, or was until it was replaced. Purged entries do not count. */
  hasEverHeld(index: number, term: number): boolean {
    return this.termAt(index) === term || this.#removed.has(`${index}/${term}`);
  }

  /** Whether this log is more up to date than another (section 5.4.1 of the Raft paper). */
  isLaterThan(other: ShadowLog): boolean {
    const termsAhead = this.termAt(this.lastIndex)! - other.termAt(other.lastIndex)!;
    return termsAhead > 0 || (termsAhead === 0 && this.lastIndex > other.lastIndex);
  }

  checksumAt(index: number): number | undefined {
    return this.#checksums[index - this.snapshotIndex - 1];
  }

  /** The latest members in the log, encoded; undefined if they are not known. */
  get configuration(): string | undefined {
    return this.#configurations[this.#configurations.length - 1]?.text;
  }

  /** The encoded members as of an index; undefined if they are not known. */
  configurationAt(at: number): string | undefined {
    return this.#configurations.findLast(({ index }) => index <= at)?.text;
  }

  append(entries: readonly Entry[], hardState: HardState | undefined): void {
    if (hardState !== undefined) this.#setHardState(hardState);
    if (entries.length === 0) return;
    this.#recordRemoval(entries[0].index);
    const keptCount = entries[0].index - this.snapshotIndex - 1;
    this.#terms.length = keptCount;
    this.#checksums.length = keptCount;
    const first = entries[0].index;
    while (this.configurationIndex >= first) this.#configurations.pop();
    for (const entry of entries) {
      this.#terms.push(entry.term);
      this.#checksums.push(entryChecksum(entry));
      if (entry.kind !== "configuration") continue;
      const text = String.fromCharCode(...entry.data);
      this.#configurations.push({ index: entry.index, text });
    }
  }

  compact(meta: SnapshotMeta): void {
    if (meta.index <= this.snapshotIndex) return;
    this.#terms = this.#terms.slice(meta.index - this.snapshotIndex);
    this.#checksums = this.#checksums.slice(meta.index - this.snapshotIndex);
    this.snapshotIndex = meta.index;
    this.snapshotTerm = meta.term;
  }

  reset(meta: SnapshotMeta): void {
    this.#recordRemoval(this.snapshotIndex + 1);
    this.#terms = [];
    this.#checksums = [];
    this.snapshotIndex = meta.index;
    this.snapshotTerm = meta.term;
    const text = configurationText(meta.configuration);
    this.#configurations = [{ index: meta.index, text }];
    if (meta.term > this.term) this.#setHardState({ term: meta.term, votedFor: 0 });
  }

  copy(): ShadowLog {
    const other = new ShadowLog();
    Object.assign(other, {
      snapshotIndex: this.snapshotIndex,
      snapshotTerm: this.snapshotTerm,
      term: this.term,
      votedFor: this.votedFor,
    });
    other.#terms = this.#terms.slice();
    other.#checksums = this.#checksums.slice();
    other.#configurations = this.#configurations.slice();
    other.#removed = new Set(this.#removed);
    return other;
  }

  /** Takes over the first members of another log, if this one does not know any. */
  learnMembers(other: ShadowLog): void {
    if (this.#configurations.length === 0) this.#configurations = other.#configurations.slice();
  }

  /** The index of the latest members; -1 if they are not known. */
  get configurationIndex(): number {
    return this.#configurations[this.#configurations.length - 1]?.index ?? -1;
  }

  /** Describes the positions and the vote. */
  toString(): string {
    const { snapshotIndex, lastIndex, term, votedFor } = this;
    return `(${snapshotIndex}, ${lastIndex}] term ${term} vote ${votedFor}`;
  }

  #recordRemoval(fromIndex: number): void {
    for (let index = fromIndex; index <= this.lastIndex; index++) {
      this.#removed.add(`${index}/${this.termAt(index)}`);
    }
  }

  #setHardState({ term, votedFor }: Pick<HardState, "term" | "votedFor">): void {
    this.term = term;
    this.votedFor = votedFor;
  }
}

export function entryChecksum(entry: Entry): number {
  return crc32(entry.data, entry.kind.length);
}

/** Decodes a `ShadowLog`'s configuration. */
export function decodeConfigurationText(text: string): Configuration {
  return decodeConfiguration(Uint8Array.from(text, (char) => char.charCodeAt(0)));
}
