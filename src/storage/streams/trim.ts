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
  let count = 0;
  let upTo: StreamId | undefined;
  /** The last node that goes as a whole, and the one after it if some of its entries may go. */
  let gone: StreamNode | undefined;
  let cut: StreamNode | undefined;
  for (let node = nodes.first; node !== undefined; node = nodes.first) {
    const size = entries.size - count;
    if ("lengthMax" in request && size <= request.lengthMax) break;
    if (limit > 0 && count + node.live > limit) break;
    if (!isWhole(request, node, size)) {
      if (!isApproximate) cut = node;
      break;
    }
    count += node.live;
    if (node.live > 0) upTo = idOf(node.lastId);
    changed(gone = node, true);
  }
  let heldBytes = gone === undefined ? 0 : entries.takeUpTo(gone.lastId, count);
  if (cut === undefined) return { count, upTo, heldBytes };
  let taken = 0;
  for (; taken < cut.live && isTooOld(request, entries); taken++) {
    upTo = idOf(entries.first as StreamId);
    heldBytes += entries.takeUpTo(upTo, 1);
  }
  if (taken > 0) changed({ ...cut, live: cut.live - taken, deleted: cut.deleted + taken }, false);
  return { count: count + taken, upTo, heldBytes };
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
