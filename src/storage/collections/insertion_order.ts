import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import { assertStored } from "../errors.ts";
import { PagedValue } from "../pages/paged_value.ts";
import type { Page, PageRequest } from "../types.ts";
import type { ElementPage } from "./types.ts";

/*
 * Versions 1 to 5 of the state machine draw random elements, and list and scan hashes and sets, in
 * the order of insertion. Old logs and clusters with old members need the same results. This module
 * sorts the insertion numbers of a collection in memory when they are first needed.
 */

/** The elements by ascending insertion number, each with the key of its name. */
interface InsertionOrder {
  readonly insertions: number[];
  readonly keys: number[];
}

/** The section in which the tags are insertion numbers. */
const SECTION = 0;

function orderOf(value: PagedValue): InsertionOrder {
  const known = value.record?.attachment;
  if (known !== undefined) return known.value as InsertionOrder;
  const insertions: number[] = [];
  const keys: number[] = [];
  for (const walk = value.walk(SECTION, 0); walk.next();) {
    insertions.push(walk.tag);
    keys.push(walk.key);
    value.work.step();
  }
  const sorted = value.work.sorted(
    insertions.map((_, at) => at),
    (a, b) => insertions[a] - insertions[b],
  );
  const order = {
    insertions: sorted.map((at) => insertions[at]),
    keys: sorted.map((at) => keys[at]),
  };
  keep(value, order);
  return order;
}

function keep(value: PagedValue, order: InsertionOrder): void {
  const { record } = value;
  const bytes = 200 + 16 * order.insertions.length;
  if (record !== undefined) value.context.cache.attach(record, { value: order, bytes });
}

/** The index of the first element whose number is at least `insertion`. */
function search({ insertions }: InsertionOrder, insertion: number): number {
  let low = 0;
  for (let high = insertions.length; low < high;) {
    const middle = (low + high) >> 1;
    if (insertions[middle] < insertion) low = middle + 1;
    else high = middle;
  }
  return low;
}

function elementAt(value: PagedValue, { insertions, keys }: InsertionOrder, at: number) {
  const walk = value.walkFrom(SECTION, keys[at]);
  do assertStored(walk.next(), "a collection has all its elements"); while (
    walk.tag !== insertions[at]
  );
  return { name: walk.name, insertion: insertions[at], value: walk.value };
}

/**
 * Notes a new element. If the same log entry has removed it, it has changed its position unnoticed,
 * and iterations in progress must start again.
 */
export function noteAdded(value: PagedValue, key: number, name: Bytes, insertion: number): void {
  const record = value.edit();
  const { removed } = value.context;
  if (removed.get(record.owner)?.has(name)) {
    record.cursorEpoch++;
    removed.delete(record.owner);
  }
  const order = record.attachment?.value as InsertionOrder | undefined;
  if (order === undefined) return;
  const at = search(order, insertion);
  order.insertions.splice(at, 0, insertion);
  order.keys.splice(at, 0, key);
  keep(value, order);
}

/** Notes a removed element. The next new element gets the number after the greatest present one. */
export function noteRemoved(value: PagedValue, name: Bytes, insertion: number): void {
  const { owner, lastInsertion, attachment } = value.edit();
  const { removed, stateVersion } = value.context;
  if (stateVersion >= SINCE.stableCursors) {
    removed.set(owner, (removed.get(owner) ?? new Set<Bytes>()).add(name));
  }
  const order = attachment?.value as InsertionOrder | undefined;
  if (order !== undefined) {
    const at = search(order, insertion);
    order.insertions.splice(at, 1);
    order.keys.splice(at, 1);
  }
  if (insertion !== lastInsertion) return;
  const greatest = orderOf(value).insertions.at(-1) ?? 0;
  value.edit().lastInsertion = greatest;
}

export function* elementsByInsertion(
  value: PagedValue,
): Iterable<{ name: Bytes; insertion: number; value: Bytes }> {
  const order = orderOf(value);
  for (let at = 0; at < order.insertions.length; at++) yield elementAt(value, order, at);
}

/** The name of the element that has `rank` older ones. */
export function nameByInsertion(value: PagedValue, rank: number): Bytes {
  return elementAt(value, orderOf(value), rank).name;
}

/** A page of names, the newest first. */
export function pageByInsertion(value: PagedValue, { before, count }: PageRequest): Page<Bytes> {
  const order = orderOf(value);
  const end = search(order, before);
  const start = Math.max(0, end - count);
  const found: Bytes[] = [];
  for (let at = end - 1; at >= start; at--) found.push(elementAt(value, order, at).name);
  return { next: start === 0 ? 0 : order.insertions[start], found };
}

/** A page of names with numbers above `cursor`, the oldest first, as in version 1. */
export function scanByInsertion(value: PagedValue, cursor: number, count: number): ElementPage {
  const order = orderOf(value);
  const start = search(order, cursor + 1);
  const end = Math.min(order.insertions.length, start + count);
  const elements: Bytes[] = [];
  for (let at = start; at < end; at++) elements.push(elementAt(value, order, at).name);
  return { cursor: end === order.insertions.length ? 0 : order.insertions[end - 1], elements };
}

/** Up to this many elements are sorted by insertion, which saves the calls of a comparison. */
const FEW = 16;

/** The most numbers for each element with which counting them is faster than comparing. */
const COUNTED_SPAN = 16;
/** The most in all, which bounds the memory for the counts. */
const COUNTED_MAX = 65_536;

/** Returns elements in the order of their insertion numbers. It may change the array. */
export function sortByInsertion<T extends { readonly insertion: number }>(elements: T[]): T[] {
  if (elements.length > FEW) return sortMany(elements);
  for (let next = 1; next < elements.length; next++) {
    const element = elements[next];
    let at = next;
    for (; at > 0 && elements[at - 1].insertion > element.insertion; at--) {
      elements[at] = elements[at - 1];
    }
    elements[at] = element;
  }
  return elements;
}

/** A counting sort, unless removals have left long gaps between the numbers. */
function sortMany<T extends { readonly insertion: number }>(elements: T[]): T[] {
  let least = elements[0].insertion;
  let greatest = least;
  for (const { insertion } of elements) {
    if (insertion < least) least = insertion;
    if (insertion > greatest) greatest = insertion;
  }
  const isDense = greatest - least <= Math.min(COUNTED_SPAN * elements.length, COUNTED_MAX);
  if (!isDense) return elements.sort((a, b) => a.insertion - b.insertion);
  const places = new Int32Array(greatest - least + 2);
  for (const { insertion } of elements) places[insertion - least + 1]++;
  for (let at = 1; at < places.length; at++) places[at] += places[at - 1];
  const sorted = elements.slice();
  for (const element of elements) sorted[places[element.insertion - least]++] = element;
  return sorted;
}
