/** The rows of one page. */
export const PAGE = 100;

/** The rows of a page, with the position of the first. */
export interface Page<Row> {
  readonly rows: readonly Row[];
  readonly first: number;
  /** The number of rows of all pages, or of those that are known so far. */
  readonly count: number;
  readonly isCounted: boolean;
}

/** Reads the page that starts at a position. Beyond the end, it reads the last page. */
export type PageReader<Row> = (position: number) => Promise<Page<Row>>;

function startOf(position: number, count: number): number {
  return position < count ? position : Math.max(0, Math.ceil(count / PAGE) - 1) * PAGE;
}

/** An iteration that returns its last batch, so that its end is known without another request. */
export type Batches<Found> = AsyncGenerator<readonly Found[], readonly Found[]>;

/** The pages of a collection that can be read by position. `range` includes both ends. */
export function byPosition<Row>(
  length: () => Promise<number>,
  range: (first: number, last: number) => Promise<readonly Row[]>,
): PageReader<Row> {
  return async (position) => {
    const count = await length();
    const first = startOf(position, count);
    return { rows: await range(first, first + PAGE - 1), first, count, isCounted: true };
  };
}

/**
 * The pages of an iteration, which runs only as far as a page needs, and until `signal` is aborted.
 * Its results are kept for other pages. `load` reads the rows of one page.
 */
export function byIteration<Found, Row>(
  batches: Batches<Found>,
  load: (found: readonly Found[]) => Promise<readonly Row[]>,
  signal: AbortSignal,
): PageReader<Row> {
  const found: Found[] = [];
  let isCounted = false;
  let failure: unknown;
  return async (position) => {
    while (!isCounted && found.length <= position + PAGE && !signal.aborted) {
      // An iterator that has thrown claims to be done.
      const { value, done } = await batches.next().catch((error) =>
        Promise.reject(failure = error)
      );
      if (failure !== undefined) throw failure;
      isCounted ||= done === true;
      for (const each of value ?? []) found.push(each);
    }
    const [first, count] = [startOf(position, found.length), found.length];
    return { first, count, isCounted, rows: await load(found.slice(first, first + PAGE)) };
  };
}
