import type { Bytes } from "../../base/bytes.ts";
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
  readonly places: number[];
  readonly keys: number[];
}

/** The section in which the tags are insertion numbers. */
const SECTION = 0;

function orderOf(value: PagedValue): InsertionOrder {
  const known = value.record?.attachment;
  if (known !== undefined) return known.value as InsertionOrder;
  const places: number[] = [];
  const keys: number[] = [];
  for (const walk = value.walk(SECTION, 0); walk.next();) {
    places.push(walk.tag);
    keys.push(walk.key);
    value.work.step();
  }
  const sorted = value.work.sorted(places.map((_, at) => at), (a, b) => places[a] - places[b]);
  const order = { places: sorted.map((at) => places[at]), keys: sorted.map((at) => keys[at]) };
  keep(value, order);
  return order;
}

function keep(value: PagedValue, order: InsertionOrder): void {
  const { record } = value;
  const bytes = 200 + 16 * order.places.length;
  if (record !== undefined) value.context.cache.attach(record, { value: order, bytes });
}

/** The index of the first element whose number is at least `place`. */
function search({ places }: InsertionOrder, place: number): number {
  let low = 0;
  for (let high = places.length; low < high;) {
    const middle = (low + high) >> 1;
    if (places[middle] < place) low = middle + 1;
    else high = middle;
  }
  return low;
}

function elementAt(value: PagedValue, { places, keys }: InsertionOrder, at: number) {
  const walk = value.walkFrom(SECTION, keys[at]);
  do assertStored(walk.next(), "a collection has all its elements"); while (
    walk.tag !== places[at]
  );
  return { name: walk.name, place: places[at], value: walk.value };
}

/**
 * Notes a new element. If the same log entry has removed it, it has changed its position unnoticed,
 * and iterations in progress must start again.
 */
export function noteAdded(value: PagedValue, key: number, name: Bytes, place: number): void {
  const record = value.edit();
  const { removed } = value.context;
  if (removed.get(record.owner)?.has(name)) {
    record.turns++;
    removed.delete(record.owner);
  }
  const order = record.attachment?.value as InsertionOrder | undefined;
  if (order === undefined) return;
  const at = search(order, place);
  order.places.splice(at, 0, place);
  order.keys.splice(at, 0, key);
  keep(value, order);
}

/** Notes a removed element. The next new element gets the number after the greatest present one. */
export function noteRemoved(value: PagedValue, name: Bytes, place: number): void {
  const { owner, lastPlace, attachment } = value.edit();
  const { removed, stateVersion } = value.context;
  if (stateVersion > 1) removed.set(owner, (removed.get(owner) ?? new Set<Bytes>()).add(name));
  const order = attachment?.value as InsertionOrder | undefined;
  if (order !== undefined) {
    const at = search(order, place);
    order.places.splice(at, 1);
    order.keys.splice(at, 1);
  }
  if (place !== lastPlace) return;
  const greatest = orderOf(value).places.at(-1) ?? 0;
  value.edit().lastPlace = greatest;
}

export function* elementsByInsertion(
  value: PagedValue,
): Iterable<{ name: Bytes; place: number; value: Bytes }> {
  const order = orderOf(value);
  for (let at = 0; at < order.places.length; at++) yield elementAt(value, order, at);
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
  return { next: start === 0 ? 0 : order.places[start], found };
}

/** A page of names with numbers above `cursor`, the oldest first, as in version 1. */
export function scanByInsertion(value: PagedValue, cursor: number, count: number): ElementPage {
  const order = orderOf(value);
  const start = search(order, cursor + 1);
  const end = Math.min(order.places.length, start + count);
  const elements: Bytes[] = [];
  for (let at = start; at < end; at++) elements.push(elementAt(value, order, at).name);
  return { cursor: end === order.places.length ? 0 : order.places[end - 1], elements };
}

/** Up to this many elements are sorted by insertion, which saves the calls of a comparison. */
const FEW = 16;

/** Sorts elements by their insertion numbers, in place. */
export function sortByPlace<T extends { readonly place: number }>(elements: T[]): T[] {
  if (elements.length > FEW) return elements.sort((a, b) => a.place - b.place);
  for (let next = 1; next < elements.length; next++) {
    const element = elements[next];
    let at = next;
    for (; at > 0 && elements[at - 1].place > element.place; at--) elements[at] = elements[at - 1];
    elements[at] = element;
  }
  return elements;
}
