import { crc32 } from "node:zlib";
import type { LogReader } from "../../raft/types.ts";

/**
 * The first entry of a term. Its checksum distinguishes two leaders of the same term, which can be
 * elected if nodes have lost their votes (after a disk was restored from a copy). If there is no
 * checksum, the term may have begun at an earlier index.
 */
export type TermStart = readonly [index: number, term: number, checksum?: number];

/** Where the latest terms of the committed log begin. Identifies the log even after compaction. */
export interface History {
  /** Oldest first; at least one. */
  readonly starts: readonly TermStart[];
  readonly lastIndex: number;
}

/** Limits the number of terms, because a history must fit in a handshake message. */
const HISTORY_TERMS_MAX = 24;

/** Continues a history with the entries of `log` up to `lastIndex`. */
export function extendHistory(history: History, log: LogReader, lastIndex: number): History {
  if (lastIndex <= history.lastIndex) return history;
  const [, lastKnownTerm] = history.starts[history.starts.length - 1];
  const newStarts: TermStart[] = [];
  // Find the starts from the last one backwards.
  for (let end = lastIndex; end > history.lastIndex && newStarts.length < HISTORY_TERMS_MAX;) {
    const term = log.term(end) as number;
    if (term === lastKnownTerm) break;
    const first = firstIndexOfTerm(log, term, history.lastIndex + 1, end);
    const [{ data }] = log.entries(first, first + 1, /* bytesMax */ 0) ?? [];
    newStarts.unshift([first, term, data.length === 0 ? 0 : crc32(data)]);
    end = first - 1;
  }
  return { starts: history.starts.concat(newStarts).slice(-HISTORY_TERMS_MAX), lastIndex };
}

/** Bisects the indexes from `first` to `last`, which has `term`. Terms never decrease. */
function firstIndexOfTerm(log: LogReader, term: number, first: number, last: number): number {
  while (first < last) {
    const middle = first + Math.floor((last - first) / 2);
    if (log.term(middle) === term) last = middle;
    else first = middle + 1;
  }
  return first;
}

/** The first index at which two histories are known to have different entries, if there is one. */
export function forkOf(a: History, b: History): number | undefined {
  const first = Math.max(a.starts[0][0], b.starts[0][0]);
  const last = Math.min(a.lastIndex, b.lastIndex);
  const indexes = a.starts.concat(b.starts).map(([index]) => index).sort((x, y) => x - y);
  return indexes.filter((index) => index >= first && index <= last).find((index) => {
    const [, termA, checksumA] = startOf(a, index);
    const [, termB, checksumB] = startOf(b, index);
    return termA !== termB ||
      (checksumA !== undefined && checksumB !== undefined && checksumA !== checksumB);
  });
}

function startOf({ starts }: History, index: number): TermStart {
  return starts.findLast(([first]) => first <= index) as TermStart;
}
