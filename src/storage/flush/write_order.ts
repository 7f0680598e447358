import type { CachedKey } from "../keys/cached_key.ts";

const RECORDS_PER_STEP = 2048;
/** Each pass sorts by so many bits of the ids. */
const DIGIT_BITS = 11;
const DIGITS = 1 << DIGIT_BITS;
/** Ids that are further apart are scaled down to this. */
const SPAN_MAX = 2 ** 32 - 1;
/** So few records are sorted at once. */
const FEW_RECORDS = 256;

/**
 * Sorts records by row id, in steps. So neighbouring rows are written together, which saves most
 * page reads and writes when the changed keys are scattered. It is a radix sort of the ids: each
 * record is read once, as reading it waits for main memory.
 */
export class WriteOrder {
  readonly #steps: Generator<undefined, CachedKey[]>;

  constructor(records: readonly CachedKey[]) {
    this.#steps = sorted(records);
  }

  /** Does a part of the work, about 0.1 ms. Returns the sorted records when it is complete. */
  step(): CachedKey[] | undefined {
    return this.#steps.next().value;
  }
}

function* sorted(records: readonly CachedKey[]): Generator<undefined, CachedKey[]> {
  const { length } = records;
  if (length <= FEW_RECORDS) return records.toSorted((a, b) => rowOf(a) - rowOf(b));
  const ids = new Float64Array(length);
  let order = new Uint32Array(length);
  let largest = 0;
  yield* inSteps(length, (from, to) => {
    for (let at = from; at < to; at++) {
      ids[at] = rowOf(records[at]);
      largest = Math.max(largest, ids[at]);
      order[at] = at;
    }
  });
  const scale = Math.min(1, SPAN_MAX / largest);
  for (let shift = 0; 2 ** shift <= largest * scale; shift += DIGIT_BITS) {
    order = yield* byDigit(order, (at) => (ids[at] * scale >>> shift) % DIGITS);
  }
  const result: CachedKey[] = [];
  yield* inSteps(length, (from, to) => {
    for (let at = from; at < to; at++) result.push(records[order[at]]);
  });
  return result;
}

/** Sorts numbers by one digit of each. Those with the same digit keep their order. */
function* byDigit(
  order: Uint32Array,
  digitOf: (at: number) => number,
): Generator<undefined, Uint32Array<ArrayBuffer>> {
  const starts = new Uint32Array(DIGITS + 1);
  yield* inSteps(order.length, (from, to) => {
    for (let at = from; at < to; at++) starts[digitOf(at) + 1]++;
  });
  for (let digit = 1; digit < DIGITS; digit++) starts[digit] += starts[digit - 1];
  const next = new Uint32Array(order.length);
  yield* inSteps(order.length, (from, to) => {
    for (let at = from; at < to; at++) next[starts[digitOf(order[at])]++] = order[at];
  });
  return next;
}

function* inSteps(length: number, run: (from: number, to: number) => void): Generator<undefined> {
  for (let from = 0; from < length; from += RECORDS_PER_STEP) {
    run(from, Math.min(length, from + RECORDS_PER_STEP));
    yield;
  }
}

/** The id of the row that writing the record changes. 0 when there is none. */
function rowOf(record: CachedKey): number {
  return record.id === 0 ? record.rowId : record.id;
}
