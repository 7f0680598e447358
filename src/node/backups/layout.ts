// The names of a backup's objects, and how to find them. README.md shows the layout.
import type { BackupStore, StoredObject } from "./store.ts";

/** Snapshots and the log that connects them, all of one history and under one key. */
export interface Chain {
  readonly cluster: string;
  /**
   * Counts a cluster's chains from 1. Chain 0 has the layout with manifests, which is only read.
   */
  readonly number: number;
}

/**
 * The writer of a segment: a leader in one term. The random id distinguishes copies of a node that
 * have reached the same term.
 */
export interface Author {
  readonly term: number;
  readonly id: string;
}

/** A segment of the log, as its name describes it. */
export interface SegmentRef extends StoredObject {
  /**
   * The index of the first entry. It is `last + 1` in an idle marker: a segment without entries,
   * which says that nothing was written until `endMs`.
   */
  readonly first: number;
  readonly last: number;
  readonly author: Author;
  /** The time of the last entry, in whole Unix milliseconds. Undefined in chain 0. */
  readonly endMs: number | undefined;
}

/** A snapshot, as the names of its objects describe it. */
export interface SnapshotRef {
  /** The directory of the snapshot's objects, with a trailing "/". */
  readonly directory: string;
  readonly term: number;
  readonly index: number;
  /** When it was taken, in whole Unix milliseconds. */
  readonly timeMs: number;
  /** The log time of its last entry. Undefined in chain 0. */
  readonly logTimeMs: number | undefined;
  /** The object that describes it. It is written last, so an unfinished upload has none. */
  readonly descriptor: string | undefined;
  readonly parts: readonly StoredObject[];
  /** Whether the descriptor and all parts exist. */
  readonly isComplete: boolean;
}

const CHAIN = /^([0-9a-f]{32})(?:-([1-9]\d*))?$/;
const SEGMENT = /\/log\/\d+\/(\d+)-(\d+)-(\d+)-([0-9a-f]+)-(\d+)-[0-9a-f]+$/;
const SEGMENT_OF_CHAIN_0 = /\/log\/\d+-\d\d-\d\d\/(\d+)-(\d+)-(\d+)-[0-9a-f]+$/;
/**
 * The first groups are the directory, and within it the term, index, time and log time. The file is
 * `part-NUMBER`, or for the descriptor `parts-NUMBER` with the number of parts.
 */
const SNAPSHOT =
  /^(.*\/(\d+)-(\d+)-(\d+)(?:-(\d+)-[0-9a-f]+)?\/)(?<file>parts?)(?:-(?<number>\d+))?-[0-9a-f]+$/;
const INDEX_DIGITS = 16;
/**
 * A segment's directory is named by this many leading digits of its last index, so that a directory
 * has the segments of 100,000 indexes.
 */
const DIRECTORY_DIGITS = INDEX_DIGITS - 5;

/** The directory of a chain, with its "/". */
export function chainDirectory({ cluster, number }: Chain): string {
  return number === 0 ? `${cluster}/` : `${cluster}-${number}/`;
}

/** The chains of the clusters whose ids begin with `prefix`. Each cluster's oldest comes first. */
export async function listChains(store: BackupStore, prefix = ""): Promise<Chain[]> {
  return (await store.directories(prefix))
    .map((name) => CHAIN.exec(name))
    .filter((match) => match !== null)
    .map(([, cluster, number = "0"]) => ({ cluster, number: Number(number) }))
    .sort((a, b) => a.number - b.number);
}

/** Orders authors: a later term wins. */
export function compareAuthors(a: Author, b: Author): number {
  return a.term - b.term || Number(a.id > b.id) - Number(a.id < b.id);
}

/** The name of a segment, without its hash. Names sort by the last index. */
export function segmentName(
  chain: Chain,
  { first, last, author, endMs }: Omit<SegmentRef, keyof StoredObject>,
): string {
  return `${segmentPrefix(chain, last)}-${first}-${author.term}-${author.id}-${endMs}`;
}

function segmentPrefix(chain: Chain, last: number): string {
  const digits = String(last).padStart(INDEX_DIGITS, "0");
  return `${chainDirectory(chain)}log/${digits.slice(0, DIRECTORY_DIGITS)}/${digits}`;
}

/** The segments whose last index is `from` or later. Except in chain 0, they come in that order. */
export async function* listSegments(
  store: BackupStore,
  chain: Chain,
  from = 0,
): AsyncGenerator<SegmentRef> {
  const after = chain.number === 0 ? undefined : segmentPrefix(chain, Math.max(0, from));
  for await (const object of store.list(`${chainDirectory(chain)}log/`, after)) {
    const segment = parseSegment(object);
    if (segment !== undefined && segment.last >= from) yield segment;
  }
}

function parseSegment(object: StoredObject): SegmentRef | undefined {
  const match = SEGMENT.exec(object.name);
  if (match !== null) {
    const [, last, first, term, , endMs] = match.map(Number);
    const id = match[4];
    return { ...object, first, last, author: { term, id }, endMs };
  }
  const [, term, first, last] = SEGMENT_OF_CHAIN_0.exec(object.name)?.map(Number) ?? [];
  if (last === undefined) return undefined;
  return { ...object, first, last, author: { term, id: "" }, endMs: undefined };
}

/** The directory of a snapshot, with its "/". `uploadId` is random: attempts share no objects. */
export function snapshotDirectory(
  chain: Chain,
  { term, index, timeMs, logTimeMs }: Record<"term" | "index" | "timeMs" | "logTimeMs", number>,
  uploadId: string,
): string {
  const name = [term, index, wholeMs(timeMs), wholeMs(logTimeMs), uploadId].join("-");
  return `${chainDirectory(chain)}snapshots/${name}/`;
}

/** The name of a snapshot's part, counted from 1, without its hash. */
export function partName(directory: string, number: number): string {
  return `${directory}part-${String(number).padStart(6, "0")}`;
}

/** The name of a snapshot's descriptor, without its hash. */
export function descriptorName(directory: string, partCount: number): string {
  return `${directory}parts-${partCount}`;
}

/** The snapshots of a chain, including incomplete ones, oldest first. */
export async function listSnapshots(store: BackupStore, chain: Chain): Promise<SnapshotRef[]> {
  const directories = new Map<string, { object: StoredObject; match: RegExpExecArray }[]>();
  for await (const object of store.list(`${chainDirectory(chain)}snapshots/`)) {
    const match = SNAPSHOT.exec(object.name);
    if (match === null) continue;
    const [, directory] = match;
    if (!directories.has(directory)) directories.set(directory, []);
    directories.get(directory)!.push({ object, match });
  }
  return [...directories.values()].map((found): SnapshotRef => {
    const [, directory, term, index, timeMs, logTimeMs] = found[0].match;
    const descriptor = found.find(({ match }) => match.groups!.file === "parts");
    const parts = found.filter(({ match }) => match.groups!.file === "part");
    // Descriptors of chain 0 do not name the number of parts.
    const count = Number(descriptor?.match.groups?.number ?? parts.at(-1)?.match.groups?.number);
    return {
      directory,
      term: Number(term),
      index: Number(index),
      timeMs: Number(timeMs),
      logTimeMs: logTimeMs === undefined ? undefined : Number(logTimeMs),
      descriptor: descriptor?.object.name,
      parts: parts.map(({ object }) => object),
      isComplete: descriptor !== undefined && parts.length === count,
    };
  }).sort((a, b) => a.index - b.index);
}

/** Rounds a time as in names and listings, so that a printed time selects the same entries. */
export function wholeMs(timeMs: number): number {
  return Math.max(0, Math.floor(timeMs));
}
