import { lowerBound } from "../../base/arrays.ts";
import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import { assertStored } from "../errors.ts";
import { PagedValue } from "../pages/paged_value.ts";
import type { Page, PageRequest } from "../types.ts";
import type { ElementPage } from "./types.ts";

/*
 * Versions 1 to 5 of the state machine draw random elements, and scan hashes and sets, in the order
 * of insertion. Old logs and clusters with old members need the same results. This module
 * sorts the insertion numbers of a collection in memory when they are first needed.
 */

/** The elements by ascending insertion number. `keys` are the hashes of their names. */
interface InsertionOrder {
  readonly insertions: number[];
  readonly keys: number[];
}

/** The section in which the tags are insertion numbers. */
const BY_NAME_SECTION = 0;

function orderOf(tree: PagedValue): InsertionOrder {
  const attachment = tree.record?.attachment;
  if (attachment !== undefined) return attachment.value as InsertionOrder;
  const insertions: number[] = [];
  const keys: number[] = [];
  for (const walk = tree.walk(BY_NAME_SECTION, 0); walk.next();) {
    insertions.push(walk.tag);
    keys.push(walk.key);
    tree.work.step();
  }
  const sorted = tree.work.sorted(
    insertions.map((_, at) => at),
    (a, b) => insertions[a] - insertions[b],
  );
  const order = {
    insertions: sorted.map((at) => insertions[at]),
    keys: sorted.map((at) => keys[at]),
  };
  attachOrder(tree, order);
  return order;
}

function attachOrder(tree: PagedValue, order: InsertionOrder): void {
  const { record } = tree;
  // An estimate: the objects, and two numbers of 8 bytes for each element.
  const bytes = 200 + 16 * order.insertions.length;
  if (record !== undefined) tree.context.cache.attach(record, { value: order, bytes });
}

function nameAt(tree: PagedValue, { insertions, keys }: InsertionOrder, at: number): Bytes {
  const walk = tree.walkFrom(BY_NAME_SECTION, keys[at]);
  do {
    assertStored(walk.next(), "a collection has all its elements");
  } while (walk.tag !== insertions[at]);
  return walk.name;
}

/**
 * Records a new element. If one log entry removes an element and adds it again, the element moves
 * although clients never see it missing. A scan could skip it, so scans in progress must restart.
 */
export function recordAdded(tree: PagedValue, key: number, name: Bytes, insertion: number): void {
  const record = tree.edit();
  const { removedNames } = tree.context;
  if (removedNames.get(record.owner)?.has(name)) {
    record.cursorEpoch++;
    removedNames.delete(record.owner);
  }
  const order = record.attachment?.value as InsertionOrder | undefined;
  if (order === undefined) return;
  const at = lowerBound(order.insertions, insertion);
  order.insertions.splice(at, 0, insertion);
  order.keys.splice(at, 0, key);
  attachOrder(tree, order);
}

/** Records a removed element. The next new element follows the greatest remaining number. */
export function recordRemoved(tree: PagedValue, name: Bytes, insertion: number): void {
  const { owner, lastInsertion, attachment } = tree.edit();
  const { removedNames, stateVersion } = tree.context;
  if (stateVersion >= SINCE.stableCursors) {
    removedNames.set(owner, (removedNames.get(owner) ?? new Set<Bytes>()).add(name));
  }
  const order = attachment?.value as InsertionOrder | undefined;
  if (order !== undefined) {
    const at = lowerBound(order.insertions, insertion);
    order.insertions.splice(at, 1);
    order.keys.splice(at, 1);
  }
  if (insertion !== lastInsertion) return;
  const greatest = orderOf(tree).insertions.at(-1) ?? 0;
  tree.edit().lastInsertion = greatest;
}

/** The name of the element at `rank` in insertion order. */
export function nameByInsertion(tree: PagedValue, rank: number): Bytes {
  return nameAt(tree, orderOf(tree), rank);
}

/** A page of names, the newest first. */
export function pageByInsertion(tree: PagedValue, { before, count }: PageRequest): Page<Bytes> {
  const order = orderOf(tree);
  const end = lowerBound(order.insertions, before);
  const start = Math.max(0, end - count);
  const found: Bytes[] = [];
  for (let at = end - 1; at >= start; at--) found.push(nameAt(tree, order, at));
  return { next: start === 0 ? 0 : order.insertions[start], found };
}

/** A page of names with numbers above `cursor`, the oldest first, as in version 1. */
export function scanByInsertion(tree: PagedValue, cursor: number, count: number): ElementPage {
  const order = orderOf(tree);
  const start = lowerBound(order.insertions, cursor + 1);
  const end = Math.min(order.insertions.length, start + count);
  const elements: Bytes[] = [];
  for (let at = start; at < end; at++) elements.push(nameAt(tree, order, at));
  return { cursor: end === order.insertions.length ? 0 : order.insertions[end - 1], elements };
}
