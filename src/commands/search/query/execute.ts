import type { Bytes } from "../../../base/bytes.ts";
import type { EntryRange } from "../../../storage/pages/paged_value.ts";
import { CODES, postings, vectorRange, VECTORS } from "../index/layout.ts";
import { hasCodes, type SearchIndex } from "../index/search_index.ts";
import { untilIndexed } from "../lookup.ts";
import { COST, Outdated, type Task, type TaskContext } from "../task.ts";
import { Candidate } from "./match.ts";
import { type IdSource, type Plan, planOf } from "./plan.ts";
import { fieldsOf, type Query, type Selection, type VectorTerm } from "./query.ts";
import { scanNearest, type Scanner, scanRange, takeAll, termsIn } from "./scan.ts";
import { hasScoredWords, Scorer, type Scoring, WORDS_ONLY } from "./score.ts";
import { TopItems } from "./top.ts";

/** What a match is sorted by. Null sorts last. */
export type SortKey = number | Bytes | null;

/** A request for a page of the matches. */
export interface SearchRequest<Row> extends Selection {
  readonly offset: number;
  readonly count: number;
  /** By default, only words are scored, by BM25STD. With null, all scores are 0. */
  readonly scorer?: Scorer | null;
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

/** A match that is kept for ranking. */
interface Hit<Row> {
  readonly id: number;
  readonly score: number;
  readonly distance: number;
  readonly sortKey: SortKey;
  /** The result of `SearchRequest.load`; undefined until the match is on the page. */
  row: Row | undefined;
}

/**
 * The most matches that are visited one by one if they form a single range of the tree and need no
 * sorting. With more, the page is read directly by rank (`#pageOfRange`).
 */
const VISITED_MAX = 256;
/** The initial number of extra matches kept beyond a page, in case matches of the page change. */
const SPARE_HITS = 8;
/** Reading one vector by its id takes about as long as scanning this many. */
const SEEK_COST = 4;
/**
 * The steps charged for reading a document: enough to trigger a clock check, as it may be large.
 */
const DOCUMENT_STEPS = 16;
/**
 * The minimum number of documents for approximate vector search. Below it, exact search is fast.
 */
const APPROXIMATED_MIN = 1000;
/** The part of a request that asks for no rows. */
const NO_PAGE = { offset: 0, count: 0, scorer: null, load: () => null };

/**
 * Runs a search in time slices. The result reflects the moment when the search ends, because a
 * document that changes between slices is examined again. If too many matches of the page change,
 * the search restarts with more spare matches. With `listsAll`, the result has `ids`.
 */
export function* search<Row>(
  context: TaskContext,
  index: SearchIndex,
  request: SearchRequest<Row>,
  listsAll = false,
): Task<SearchResult<Row>> {
  yield* untilIndexed(index, fieldsOf(request.query));
  if (request.nearest !== undefined) yield* untilIndexed(index, [request.nearest.field]);
  for (let spare = SPARE_HITS;; spare *= 8) {
    const run = new SearchRun(context, index, request, spare);
    index.watchers.add(run.onDocumentChanged);
    try {
      const result = yield* run.run(listsAll);
      if (result !== undefined) return result;
    } finally {
      index.watchers.delete(run.onDocumentChanged);
    }
  }
}

/** The number of matches of a query. */
export function* countMatches(
  context: TaskContext,
  index: SearchIndex,
  query: Query,
): Task<number> {
  return (yield* search(context, index, { query, ...NO_PAGE })).total;
}

/** The ids of all matches, as of one log index. */
export function* matchingIds(
  context: TaskContext,
  index: SearchIndex,
  selection: Selection,
): Task<Iterable<number>> {
  return (yield* search(context, index, { ...selection, ...NO_PAGE }, /* listsAll */ true)).ids!;
}

/** The scorer for the matches of a query; null if all scores are 0. */
export function* scorerOf(
  context: TaskContext,
  index: SearchIndex,
  { query, nearest }: Selection,
  scoring: Scoring,
): Task<Scorer | null> {
  // In `*=>[KNN …]`, the star is no condition.
  if (nearest !== undefined && query.kind === "all" && scoring.name !== "DOCSCORE") return null;
  // Wait for the scan first, because a scorer captures the totals of the index.
  yield* untilIndexed(index, fieldsOf(query));
  const scorer = new Scorer(index, scoring);
  if (scoring.name !== "BM25STD.NORM") return scorer;
  const load = (_: Candidate, score: number) => score;
  const { rows } = yield* search(context, index, { query, offset: 0, count: 1, scorer, load });
  return rows[0] > 0 ? new Scorer(index, scoring, rows[0]) : null;
}

/**
 * One run of a search. It scans the candidates of the plan, keeps the best matches in `#top`, and
 * loads the rows of the page.
 *
 * When a document changes between time slices, `onDocumentChanged` removes it from all results and
 * queues it to be examined again. The run returns only when that queue is empty, so its result is
 * true of the index at that moment.
 */
class SearchRun<Row> implements Scanner {
  readonly #context: TaskContext;
  readonly #index: SearchIndex;
  readonly #request: SearchRequest<Row>;
  readonly #scorer: Scorer | null;
  /** The best matches so far: the nearest for a KNN query, otherwise the first in reply order. */
  readonly #top: TopItems<Hit<Row>>;
  /** For a KNN query: the nearest matches so far, in the order of the reply. */
  readonly #nearestInReplyOrder: TopItems<Hit<Row>> | undefined;
  /** The ids of all matches so far. */
  readonly #matchedIds = new IdSet();
  /** The documents that have changed during the search and must be examined again. */
  readonly #changedIds = new Set<number>();
  /** Whether each candidate of the running scan is known to match. */
  #isExact = false;
  /** The work of `take` that has not been reported to `TaskContext.shouldYield` yet. */
  #unreportedSteps = 0;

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
    this.#scorer = request.scorer === undefined && hasScoredWords(query)
      ? new Scorer(index, WORDS_ONLY)
      : request.scorer ?? null;
    this.#top = nearest === undefined
      ? new TopItems(count === 0 ? 0 : offset + count, spare, this.#compareForReply)
      : new TopItems<Hit<Row>>(nearest.count, spare, byDistance);
    this.#nearestInReplyOrder = nearest && new TopItems(Infinity, 0, this.#compareForReply);
  }

  get tree(): SearchIndex["tree"] {
    return this.#index.tree;
  }

  shouldYield(steps = 1): boolean {
    steps += this.#unreportedSteps;
    this.#unreportedSteps = 0;
    return this.#context.shouldYield(steps);
  }

  *pause(): Task<void> {
    yield;
    if (this.#index.isClosed) throw new Outdated();
  }

  /** The index calls this for each document that changes during the run. */
  readonly onDocumentChanged = (id: number): void => {
    this.#matchedIds.delete(id);
    this.#top.delete(id);
    this.#nearestInReplyOrder?.delete(id);
    this.#changedIds.add(id);
  };

  /** Examines a candidate, and records it if it matches and the client may read it. */
  take(id: number, isStale: boolean): void {
    if (this.#matchedIds.has(id)) return;
    const { query, nearest, sort, count } = this.#request;
    const context = this.#context;
    const candidate = new Candidate(this.#index, id);
    // A changed document is examined at the end.
    if (isStale && this.#changedIds.has(id)) return;
    const isRanked = sort !== undefined || nearest !== undefined || this.#scorer !== null;
    const readsDocument = isRanked || !this.#isExact || !context.seesAllKeys;
    if (readsDocument) this.#unreportedSteps += DOCUMENT_STEPS;
    if (!this.#isExact && !candidate.exists) return;
    // Check visibility first, because an error from matching would reveal the key.
    if (!context.seesAllKeys && !context.isVisible(candidate.key)) return;
    const hasExpiredFields = !context.seesAllKeys && candidate.dropExpiredFields();
    if ((hasExpiredFields || !this.#isExact) && !candidate.matches(query)) return;
    const distance = nearest === undefined ? 0 : candidate.distance(nearest);
    if (distance === Infinity) return;
    this.#matchedIds.add(id);
    if (count === 0 && nearest === undefined) return;
    const score = this.#scorer?.score(candidate, query) ?? 0;
    const sortKey = sort?.keyOf(candidate, score) ?? null;
    this.#top.add({ id, score, distance, sortKey, row: undefined });
  }

  readonly #compareForReply = (a: Hit<Row>, b: Hit<Row>): number => {
    const { sort } = this.#request;
    if (sort === undefined) return a.distance - b.distance || b.score - a.score || a.id - b.id;
    const order = compareKeys(a.sortKey, b.sortKey) || a.id - b.id;
    // A match without a sort key comes last in both directions.
    return sort.isDescending && (a.sortKey === null) === (b.sortKey === null) ? -order : order;
  };

  /** Returns undefined if too many matches of the page have changed. */
  *run(listsAll: boolean): Task<SearchResult<Row> | undefined> {
    const { query, nearest, offset, count } = this.#request;
    const plan = yield* planOf(this.#index, query, this);
    const rangePage = listsAll ? undefined : yield* this.#pageOfRange(plan);
    if (rangePage !== undefined) return rangePage;
    if (nearest !== undefined && nearest.count === 0) return { total: 0, rows: [], ids: [] };
    yield* this.#scan(plan);
    this.#isExact = false;
    for (;;) {
      yield* takeAll(this, drain(this.#changedIds), /* isStale */ false);
      const bestHits = this.#top.topItems();
      if (bestHits === undefined) return undefined;
      const hits = nearest === undefined ? bestHits : yield* this.#reorder(bestHits);
      const page = hits.slice(offset, offset + count);
      for (const hit of page) {
        if (hit.row !== undefined || this.#changedIds.has(hit.id)) continue;
        hit.row = this.#request.load(new Candidate(this.#index, hit.id), hit.score);
        if (this.shouldYield(DOCUMENT_STEPS)) yield* this.pause();
      }
      if (this.#changedIds.size > 0) continue;
      const rows = page.map(({ row }) => row as Row);
      return nearest === undefined
        ? { total: this.#matchedIds.size, rows, ids: this.#matchedIds }
        : { total: hits.length, rows, ids: hits.map(({ id }) => id) };
    }
  }

  /** Sorts the nearest matches for the reply. Later calls insert only the new matches. */
  *#reorder(nearest: readonly Hit<Row>[]): Task<Hit<Row>[]> {
    const reordered = this.#nearestInReplyOrder!;
    for (const hit of nearest) {
      if (reordered.has(hit.id) || this.#changedIds.has(hit.id)) continue;
      reordered.add(hit);
      if (this.shouldYield(COST.small)) yield* this.pause();
    }
    const farthest = nearest.at(-1);
    if (farthest === undefined) return [];
    // Omit the matches of earlier calls that are no longer among the nearest.
    return reordered.topItems()!.filter((hit) => byDistance(hit, farthest) <= 0);
  }

  /** Answers in logarithmic time if the matches are many entries of one range and need no order. */
  *#pageOfRange(plan: Plan): Task<SearchResult<Row> | undefined> {
    const { query, nearest, sort, offset, count, load } = this.#request;
    const isUnordered = nearest === undefined && sort === undefined && this.#scorer === null;
    if (!isUnordered || !this.#context.seesAllKeys || count > VISITED_MAX) return undefined;
    const rows = new Map<number, Row>();
    while (plan.isCounted && plan.size > VISITED_MAX) {
      for (const id of drain(this.#changedIds)) rows.delete(id);
      const { section, key, from } = (plan.sources[0] as { range: EntryRange }).range;
      const walk = this.tree.walk(section, this.tree.rankOf(section, key, from) + offset);
      const ids: number[] = [];
      while (ids.length < Math.min(count, plan.size - offset) && walk.next()) ids.push(walk.tag);
      for (const id of ids) {
        if (rows.has(id) || this.#changedIds.has(id)) continue;
        rows.set(id, load(new Candidate(this.#index, id), 0));
        if (this.shouldYield(DOCUMENT_STEPS)) yield* this.pause();
      }
      if (this.#changedIds.size === 0) {
        return { total: plan.size, rows: ids.map((id) => rows.get(id) as Row), ids: undefined };
      }
      plan = yield* planOf(this.#index, query, this);
    }
    return undefined;
  }

  /**
   * Passes the plan's candidates to `take`. A KNN query with many candidates scans all vectors
   * instead, because that is faster than seeking the vector of each candidate.
   */
  *#scan({ sources, size, isExact }: Plan): Task<void> {
    const { nearest, query } = this.#request;
    if (nearest !== undefined && size * SEEK_COST >= this.#index.progress.documents) {
      this.#isExact = query.kind === "all";
      const { field, probe, count } = nearest;
      const isApproximate = hasCodes(field) && this.#index.progress.documents >= APPROXIMATED_MIN;
      return yield* scanNearest(this, {
        probe,
        vectors: vectorRange(VECTORS, field),
        codes: isApproximate ? vectorRange(CODES, field) : undefined,
        count,
        distanceMax: () => scannedDistance(nearest, this.#top.bound?.distance ?? Infinity),
      });
    }
    this.#isExact = isExact;
    for (const source of sources) yield* this.#scanSource(source);
  }

  *#scanSource(source: IdSource): Task<void> {
    if ("near" in source) {
      const { field, probe, radius } = source.near;
      const scan = { probe, vectors: vectorRange(VECTORS, field), codes: undefined, count: 0 };
      const distanceMax = scannedDistance(source.near, radius);
      return yield* scanNearest(this, { ...scan, distanceMax: () => distanceMax });
    }
    const { range, test } = source;
    if (test === undefined) return yield* scanRange(this, range);
    for (const term of termsIn(this.tree, range)) {
      if (test(term)) yield* scanRange(this, postings(range.key, term));
      if (this.shouldYield(COST.medium)) yield* this.pause();
    }
  }
}

/** How far a scan of the stored vectors must reach to find all matches within a distance. */
function scannedDistance({ doubleProbe }: VectorTerm, distance: number): number {
  return doubleProbe?.withMargin(distance) ?? distance;
}

function byDistance(a: Hit<unknown>, b: Hit<unknown>): number {
  return a.distance - b.distance || a.id - b.id;
}

/** Removes and yields the items of a set, including items that are added during the iteration. */
function* drain(ids: Set<number>): Generator<number> {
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

/**
 * The number of ids in one block, a bit mask. 30 bits fit a small integer in every JavaScript
 * engine, so a block needs no allocation.
 */
const BLOCK_IDS = 30;

/** A set of document ids, with one bit for each. Blocks are small because ids may be far apart. */
export class IdSet {
  size = 0;
  readonly #blocks = new Map<number, number>();

  has(id: number): boolean {
    return ((this.#blocks.get(Math.floor(id / BLOCK_IDS)) ?? 0) & 1 << id % BLOCK_IDS) !== 0;
  }

  add(id: number): void {
    if (!this.has(id)) this.#flip(id, 1);
  }

  delete(id: number): void {
    if (this.has(id)) this.#flip(id, -1);
  }

  /** The ids in ascending order. */
  *[Symbol.iterator](): Generator<number> {
    for (const block of Float64Array.from(this.#blocks.keys()).sort()) {
      for (let at = 0, bits = this.#blocks.get(block)!; bits !== 0; at++, bits >>= 1) {
        if ((bits & 1) !== 0) yield block * BLOCK_IDS + at;
      }
    }
  }

  #flip(id: number, sizeChange: number): void {
    const block = Math.floor(id / BLOCK_IDS);
    this.#blocks.set(block, (this.#blocks.get(block) ?? 0) ^ 1 << id % BLOCK_IDS);
    this.size += sizeChange;
  }
}
