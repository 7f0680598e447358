import type { Bytes } from "../../base/bytes.ts";
import { toInt64, type Uint64 } from "../../base/int64.ts";
import { LISTPACK_EMPTY_BYTES, listpackBytes, listpackIntegerBytes } from "../listpack_size.ts";
import { idOf, type StreamId } from "./id.ts";

/** The number of entries or bytes at which Redis begins another node. 0 means no limit. */
export interface NodeLimits {
  readonly entries: number;
  readonly bytes: number;
}

/** The largest size of a node in Redis, whatever its settings. */
const NODE_BYTES_MAX = 1 << 30;

/** A node as in Redis: consecutive entries, including deleted ones. Its id is its first entry's. */
export interface StreamNode extends StreamId {
  /** The field names of the first entry. Entries with the same names share them. */
  readonly fields: readonly Bytes[];
  readonly live: number;
  readonly deleted: number;
  /** The size of the node's listpack, without the counts of entries. */
  readonly bytes: number;
  /** The id of the node's last entry, which may be deleted. */
  readonly lastId: StreamId;
}

/**
 * The node after adding a new last entry: `last` updated, or a new node. Trimming with `~` removes
 * only whole nodes, so the nodes that Redis would have are part of the replicated state.
 */
export function withEntry(
  last: StreamNode | undefined,
  entry: StreamId & { readonly words: readonly Bytes[] },
  limits: NodeLimits,
): StreamNode {
  const { words } = entry;
  const node = last === undefined || isNodeFull(last, words, limits)
    ? emptyNode(entry, words)
    : last;
  const bytes = node.bytes + entryBytes(node, entry, words);
  const { ms, seq, fields, live, deleted } = node;
  return { ms, seq, fields, live: live + 1, deleted, bytes, lastId: idOf(entry) };
}

/** The size of a node's listpack, in bytes. */
function nodeBytes({ live, deleted, bytes }: StreamNode): number {
  const counts = listpackIntegerBytes(live) + listpackIntegerBytes(deleted);
  return LISTPACK_EMPTY_BYTES + counts + bytes;
}

function isNodeFull(node: StreamNode, words: readonly Bytes[], limits: NodeLimits): boolean {
  let addedBytes = 0;
  for (const word of words) addedBytes += word.length;
  const bytesMax = limits.bytes === 0 ? NODE_BYTES_MAX : Math.min(limits.bytes, NODE_BYTES_MAX);
  if (nodeBytes(node) + addedBytes >= bytesMax) return true;
  return limits.entries !== 0 && node.live + node.deleted >= limits.entries;
}

function emptyNode(id: StreamId, words: readonly Bytes[]): StreamNode {
  const fields = words.filter((_, at) => at % 2 === 0);
  // The count of fields, the fields, and the 0 after them.
  let bytes = listpackIntegerBytes(fields.length) + listpackIntegerBytes(0);
  for (const field of fields) bytes += listpackBytes(field);
  const { ms, seq } = id;
  return { ms, seq, fields, live: 0, deleted: 0, bytes, lastId: idOf(id) };
}

/** Whether an entry has the same fields as the first entry of its node. */
export function hasNodeFields(node: StreamNode, words: readonly Bytes[]): boolean {
  const { fields } = node;
  if (words.length !== fields.length * 2) return false;
  for (let i = 0; i < fields.length; i++) if (words[i * 2] !== fields[i]) return false;
  return true;
}

/** The size of an entry in the listpack of a node, in bytes. */
function entryBytes(node: StreamNode, id: StreamId, words: readonly Bytes[]): number {
  const sharesFields = hasNodeFields(node, words);
  const count = words.length / 2;
  // The flags, both parts of the id, and at the end the number of elements: these first three and
  // the values, and unless the fields are shared, also the fields and their count.
  let bytes = listpackIntegerBytes(0) + differenceBytes(id.ms, node.ms) +
    differenceBytes(id.seq, node.seq) +
    listpackIntegerBytes(sharesFields ? count + 3 : count * 2 + 4);
  if (!sharesFields) bytes += listpackIntegerBytes(count);
  for (let i = sharesFields ? 1 : 0; i < words.length; i += sharesFields ? 2 : 1) {
    bytes += listpackBytes(words[i]);
  }
  return bytes;
}

function differenceBytes(a: Uint64, b: Uint64): number {
  if (typeof a === "number" && typeof b === "number") return listpackIntegerBytes(a - b);
  const difference = BigInt.asIntN(64, BigInt(a) - BigInt(b));
  return listpackIntegerBytes(toInt64(difference) ?? 0);
}

/** Redis's 16-byte key for an id, in hex. */
function radixKey({ ms, seq }: StreamId): string {
  return hexOf(ms) + hexOf(seq);
}

function hexOf(value: Uint64): string {
  return value.toString(16).padStart(16, "0");
}

/** The number of nodes in Redis's radix tree for these ascending ids. */
export function countRadixNodes(ids: Iterable<StreamId>): number {
  const keys = Array.from(ids, radixKey);
  if (keys.length === 0) return 1;
  return countBranch(keys, 0, keys.length, 0);
}

/**
 * The number of radix tree nodes for the keys [from, to), whose first `depth` bytes are equal.
 * There is a node where a key ends or keys diverge, and another for any bytes that lead there.
 */
function countBranch(
  keys: readonly string[],
  from: number,
  to: number,
  depth: number,
): number {
  const bytes = keys[from].length / 2;
  if (to - from === 1) return depth === bytes ? 1 : 2;
  const first = keys[from];
  const last = keys[to - 1];
  let shared = depth;
  const byteAt = (key: string, at: number) => key.slice(at * 2, at * 2 + 2);
  while (byteAt(first, shared) === byteAt(last, shared)) shared++;
  let count = shared > depth ? 2 : 1;
  for (let start = from; start < to;) {
    const digits = byteAt(keys[start], shared);
    let end = start + 1;
    while (end < to && byteAt(keys[end], shared) === digits) end++;
    count += countBranch(keys, start, end, shared + 1);
    start = end;
  }
  return count;
}
