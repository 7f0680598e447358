import type { Bytes } from "../../../base/bytes.ts";
import type { EntryRange } from "../../../storage/pages/paged_value.ts";
import { CODES, postings, vectorRange, VECTORS } from "../index/layout.ts";
import { hasCodes, type SearchIndex } from "../index/search_index.ts";
import { Outdated, type Task, type TaskContext } from "../task.ts";
import { IdSet } from "./id_set.ts";
import { Candidate } from "./match.ts";
import { type IdSource, type Plan, planOf } from "./plan.ts";
import { partsOf, type Selection, type VectorTerm } from "./query.ts";
import { scanNearest, type Scanner, scanRange, takeAll, termsIn } from "./scan.ts";
import { Scorer } from "./score.ts";
import { Top } from "./top.ts";

/** What a match is sorted by. Null sorts last. */
export type SortKey = number | Bytes | null;

/** A request for a page of the matches. */
export interface SearchRequest<Row> extends Selection {
  readonly offset: number;
  readonly count: number;
  /** By default, matches are sorted by their distance, or else by their score. */
  readonly sort?: {
    readonly isDescending: boolean;
    keyOf(candidate: Candidate, score: number): SortKey;
  };
  /** Reads a match of the page. It is called again if the key changes before the query ends. */
  load(candidate: Candidate, score: number): Row;
}

/** The result of a search, as of one log index. */
export interface SearchResult<Row> {
  readonly total: number;
  readonly rows: readonly Row[];
  /** The ids of all matches, unless they were only counted. */
  readonly ids: Iterable<number> | undefined;
}

interface Hit<Row> {
  readonly id: number;
  readonly score: number;
  readonly distance: number;
  readonly sortKey: SortKey;
  row: Row | undefined;
}

/** Above this number of matches in one range, a page is taken from the range in its order. */
const VISITED_MAX = 256;
/** The matches beyond a page that are kept at first, in case some of the page change. */
const SPARE_HITS = 8;
/** Reading one vector by its id takes about as long as scanning this many. */
const SEEK_COST = 4;
/** With fewer documents, an exact search is fast enough. */
const APPROXIMATED_MIN = 1000;

/**
 * Runs a search in slices. The result is that of its end: a document that changes meanwhile is
 * examined again. With `listsAll`, the result has `ids`.
 */
export function* search<Row>(
  context: TaskContext,
  index: SearchIndex,
  request: SearchRequest<Row>,
  listsAll = false,
): Task<SearchResult<Row>> {
  for (let spare = SPARE_HITS;; spare *= 8) {
    const run = new SearchRun(context, index, request, spare);
    index.watchers.add(run.changed);
    try {
      const result = yield* run.run(listsAll);
      if (result !== undefined) return result;
    } finally {
      index.watchers.delete(run.changed);
    }
  }
}

/** One attempt of a search. */
class SearchRun<Row> implements Scanner {
  readonly #context: TaskContext;
  readonly #index: SearchIndex;
  readonly #request: SearchRequest<Row>;
  readonly #plan: Plan;
  readonly #scorer: Scorer | undefined;
  readonly #top: Top<Hit<Row>>;
  readonly #matched = new IdSet();
  /** The documents that have changed since they may have been examined. */
  readonly #changed = new Set<number>();
  /** Whether each candidate of the running scan is known to match. */
  #isExact = false;
  #steps = 0;

  constructor(
    context: TaskContext,
    index: SearchIndex,
    request: SearchRequest<Row>,
    spare: number,
  ) {
    const { query, nearest, offset, count } = request;
    this.#context = context;
    this.#index = index;
    this.#request = request;
    this.#plan = planOf(index, query);
    const isScored = [...partsOf(query)].some(({ kind }) => kind === "word" || kind === "constant");
    this.#scorer = isScored ? new Scorer(index) : undefined;
    this.#top = nearest === undefined
      ? new Top(count === 0 ? 0 : offset + count, spare, this.#inOrder)
      : new Top(nearest.count, spare, (a, b) => a.distance - b.distance || a.id - b.id);
  }

  get tree(): SearchIndex["tree"] {
    return this.#index.tree;
  }

  isOver(steps = 1): boolean {
    steps += this.#steps;
    this.#steps = 0;
    return this.#context.isOver(steps);
  }

  *pause(): Task<void> {
    yield;
    if (this.#index.isClosed) throw new Outdated();
  }

  readonly changed = (id: number): void => {
    this.#matched.delete(id);
    this.#top.delete(id);
    this.#changed.add(id);
  };

  take(id: number, isStale: boolean): void {
    if (this.#matched.has(id)) return;
    const { query, nearest, sort, count } = this.#request;
    const context = this.#context;
    const candidate = new Candidate(this.#index, id);
    // A changed document is examined at the end.
    if (isStale && this.#changed.has(id)) return;
    if (!this.#isExact) {
      const isMatch = candidate.exists && candidate.matches(query);
      this.#steps += 8 + candidate.comparisons;
      if (!isMatch) return;
    }
    if (!context.seesAll && !context.isVisible(candidate.document.key)) return;
    const distance = nearest === undefined ? 0 : candidate.distance(nearest);
    if (distance === Infinity) return;
    this.#matched.add(id);
    if (count === 0 && nearest === undefined) return;
    const score = this.#scorer?.score(candidate, query) ?? 0;
    const sortKey = sort?.keyOf(candidate, score) ?? null;
    if (sort !== undefined || nearest !== undefined || this.#scorer !== undefined) {
      this.#steps += 16 + candidate.comparisons;
    }
    this.#top.add({ id, score, distance, sortKey, row: undefined });
  }

  readonly #inOrder = (a: Hit<Row>, b: Hit<Row>): number => {
    const { sort } = this.#request;
    if (sort === undefined) return a.distance - b.distance || b.score - a.score || a.id - b.id;
    const order = compareKeys(a.sortKey, b.sortKey) || a.id - b.id;
    return sort.isDescending && (a.sortKey === null) === (b.sortKey === null) ? -order : order;
  };

  /** Returns undefined if too many matches of the page have changed. */
  *run(listsAll: boolean): Task<SearchResult<Row> | undefined> {
    const { nearest, offset, count } = this.#request;
    const counted = listsAll ? undefined : this.#pageOfRange();
    if (counted !== undefined) return counted;
    if (nearest !== undefined && nearest.count === 0) return { total: 0, rows: [], ids: [] };
    yield* this.#scan();
    this.#isExact = false;
    for (;;) {
      yield* takeAll(this, drained(this.#changed), false);
      const hits = this.#top.first();
      if (hits === undefined) return undefined;
      if (nearest !== undefined) hits.sort(this.#inOrder);
      const page = hits.slice(offset, offset + count);
      for (const hit of page) {
        if (hit.row !== undefined || this.#changed.has(hit.id)) continue;
        hit.row = this.#request.load(new Candidate(this.#index, hit.id), hit.score);
        if (this.isOver(32)) yield* this.pause();
      }
      if (this.#changed.size > 0) continue;
      const rows = page.map(({ row }) => row as Row);
      return nearest === undefined
        ? { total: this.#matched.size, rows, ids: this.#matched }
        : { total: hits.length, rows, ids: hits.map(({ id }) => id) };
    }
  }

  /** Answers in logarithmic time if the matches are many entries of one range, in any order. */
  #pageOfRange(): SearchResult<Row> | undefined {
    const { nearest, sort, offset, count, load } = this.#request;
    const { isCounted, size, sources } = this.#plan;
    const isUnordered = nearest === undefined && sort === undefined && this.#scorer === undefined;
    if (!isCounted || !isUnordered || !this.#context.seesAll) return undefined;
    if (size <= VISITED_MAX || count > VISITED_MAX) return undefined;
    const { section, key, from } = (sources[0] as { range: EntryRange }).range;
    const walk = this.tree.walk(section, this.tree.rankOf(section, key, from) + offset);
    const rows: Row[] = [];
    while (rows.length < Math.min(count, size - offset) && walk.next()) {
      rows.push(load(new Candidate(this.#index, walk.tag), 0));
    }
    return { total: size, rows, ids: undefined };
  }

  *#scan(): Task<void> {
    const { nearest, query } = this.#request;
    const { sources, size, isExact } = this.#plan;
    if (nearest !== undefined && size * SEEK_COST >= this.#index.progress.documents) {
      this.#isExact = query.kind === "all";
      const distanceMax = () => this.#top.bound?.distance ?? Infinity;
      return yield* this.#scanVectors(nearest, nearest.count, distanceMax, true);
    }
    this.#isExact = isExact;
    for (const source of sources) yield* this.#scanSource(source);
  }

  *#scanSource(source: IdSource): Task<void> {
    if ("near" in source) {
      return yield* this.#scanVectors(source.near, 0, () => source.near.radius, false);
    }
    const { range, test } = source;
    if (test === undefined) return yield* scanRange(this, range);
    for (const term of termsIn(this.tree, range)) {
      if (test(term)) yield* scanRange(this, postings(range.key, term));
      if (this.isOver(4)) yield* this.pause();
    }
  }

  #scanVectors(
    { field, probe }: VectorTerm,
    count: number,
    distanceMax: () => number,
    mayApproximate: boolean,
  ): Task<void> {
    const isCoded = mayApproximate && hasCodes(field) &&
      this.#index.progress.documents >= APPROXIMATED_MIN;
    const codes = isCoded ? vectorRange(CODES, field) : undefined;
    const vectors = vectorRange(VECTORS, field);
    return scanNearest(this, { probe, vectors, codes, count, distanceMax });
  }
}

/** Removes and yields the items of a set, also those that are added meanwhile. */
function* drained(ids: Set<number>): Generator<number> {
  for (const id of ids) {
    ids.delete(id);
    yield id;
  }
}

/** Numbers come before texts, and null last. */
export function compareKeys(a: SortKey, b: SortKey): number {
  if (a === b) return 0;
  if (a === null || b === null) return a === null ? 1 : -1;
  if (typeof a !== typeof b) return typeof a === "number" ? -1 : 1;
  return a < b ? -1 : 1;
}
