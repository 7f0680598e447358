import type { StreamEntries } from "./entries.ts";
import { compareIds, idOf, type StreamId } from "./id.ts";
import type { StreamNode, StreamNodes } from "./nodes.ts";
import type { TrimRequest } from "./types.ts";

/** The result of trimming. */
export interface Trimmed {
  readonly count: number;
  /** All entries up to this id are deleted. Undefined when there were none. */
  readonly upTo: StreamId | undefined;
  /** The memory that the deleted entries took, in bytes. */
  readonly heldBytes: number;
}

/**
 * Removes the oldest entries in the same way as Redis: node by node, and whole nodes first. Calls
 * `changed` with each changed or removed node.
 */
export function trimStream(
  request: TrimRequest,
  entries: StreamEntries,
  nodes: StreamNodes,
  changed: (node: StreamNode, isGone: boolean) => void,
): Trimmed {
  const { isApproximate, limit } = request;
  let [count, heldBytes] = [0, 0];
  let upTo: StreamId | undefined;
  let [whole, last]: [number, StreamNode | undefined] = [0, undefined];
  let node = nodes.first;
  for (; node !== undefined; node = nodes.first) {
    const size = entries.size - whole;
    const isDone = ("lengthMax" in request && size <= request.lengthMax) ||
      (limit > 0 && whole + node.live > limit);
    if (isDone) node = undefined;
    if (node === undefined || !isWhole(request, node, size)) break;
    whole += node.live;
    if (node.live > 0) upTo = idOf(node.lastId);
    last = node;
    changed(node, true);
  }
  if (last !== undefined) {
    heldBytes = entries.takeUpTo(last.lastId, whole);
    count = whole;
  }
  if (node !== undefined && !isApproximate) {
    for (let left = node.live; left > 0 && isTooOld(request, entries); left--, count++) {
      upTo = idOf(entries.first as StreamId);
      heldBytes += entries.takeUpTo(upTo, 1);
    }
    const taken = count - whole;
    if (taken > 0) {
      changed({ ...node, live: node.live - taken, deleted: node.deleted + taken }, false);
    }
  }
  return { count, upTo, heldBytes };
}

/** Whether all entries of the first node must be removed from a stream of this size. */
function isWhole(request: TrimRequest, node: StreamNode, size: number): boolean {
  if ("lengthMax" in request) return size - node.live >= request.lengthMax;
  return compareIds(node.lastId, request.minId) < 0;
}

/** Whether the first entry must be removed. */
function isTooOld(request: TrimRequest, entries: StreamEntries): boolean {
  if ("lengthMax" in request) return entries.size > request.lengthMax;
  const { first } = entries;
  return first !== undefined && compareIds(first, request.minId) < 0;
}
