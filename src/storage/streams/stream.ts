import type { Bytes } from "../../base/bytes.ts";
import { addUint64, type Int64, type Uint64 } from "../../base/int64.ts";
import { unpackNumbers } from "../pages/numbers.ts";
import { PagedValue } from "../pages/paged_value.ts";
import type { SeekHint } from "../pages/tree.ts";
import type { Walk } from "../pages/walk.ts";
import { ELEMENT_BYTES } from "../types.ts";
import { PagedGroup } from "./group.ts";
import { compareIds, ID_MAX, ID_ZERO, idOf, type StreamId } from "./id.ts";
import {
  COUNTERS,
  ENTRIES,
  entryInPlace,
  GROUPS,
  idAt,
  idKey,
  idRest,
  NODES,
  packCounters,
  packFields,
  packNode,
  unpackFields,
  unpackNode,
} from "./layout.ts";
import { countRadixNodes, type NodeLimits, type StreamNode, withEntry } from "./nodes.ts";
import { PagedProducedIds } from "./produced.ts";
import type {
  EntryInPlace,
  StreamContents,
  StreamCounters,
  StreamEntry,
  StreamOperations,
  TrimRequest,
} from "./types.ts";
import { SINCE } from "../../state_versions.ts";
import { SMALL_VALUE_BYTES } from "../meters/memory_meter.ts";
import { escapeBytes } from "../../base/json_size.ts";

/** The units of work charged to a tenant for visiting an entry or a group. */
const VISIT_UNITS = 12;

const NO_COUNTERS: StreamCounters = { lastId: ID_ZERO, maxDeletedId: ID_ZERO, entriesAdded: 0 };

/** What each XADD needs, decoded. The cache keeps it as the attachment of the key. */
interface DecodedStream {
  counters?: StreamCounters;
  lastNode?: StreamNode;
  /** The number of entries in the first node. */
  firstLive?: number;
  readonly countersHint: SeekHint;
  readonly nodeHint: SeekHint;
}

/** The approximate memory of a DecodedStream without the fields of its node, in bytes. */
const DECODED_BYTES = 400;
/** A larger node is not cached in a DecodedStream, because its fields may be long. */
const DECODED_NODE_BYTES_MAX = 8192;

/** From this size on, an entry's stored size is checked before it is converted to JSON. */
const MEASURED_BYTES_MIN = 256 * 1024;
/**
 * Readers share one decoded entry if its size is from this up to SHARED_BYTES_MAX. No memory
 * account counts the shared entry.
 */
const SHARED_BYTES_MIN = 8192;
const SHARED_BYTES_MAX = 1024 * 1024;

/** The long entry that was read last, cached because one XADD may wake any number of groups. */
let sharedEntry: { readonly stream: DecodedStream; readonly entry: StreamEntry } | undefined;

/** A stream. layout.ts describes its sections. */
export class PagedStream extends PagedValue implements StreamOperations {
  get type(): "stream" {
    return "stream";
  }

  protected override get firstEncoding(): Bytes {
    return "stream";
  }

  get length(): number {
    return this.size;
  }

  get lastId(): StreamId {
    return this.#counters.lastId;
  }

  get maxDeletedId(): StreamId {
    return this.#counters.maxDeletedId;
  }

  get entriesAdded(): Uint64 {
    return this.#counters.entriesAdded;
  }

  /** The decoded state. Changes to it are lost if the key does not exist, or at an eviction. */
  get #decoded(): DecodedStream {
    const { record } = this;
    const attached = record?.attachment?.value as DecodedStream | undefined;
    if (attached !== undefined) return attached;
    const value: DecodedStream = {
      counters: undefined,
      lastNode: undefined,
      firstLive: undefined,
      countersHint: { pageId: 0, index: 0 },
      nodeHint: { pageId: 0, index: 0 },
    };
    if (record !== undefined) this.context.cache.attach(record, { value, bytes: DECODED_BYTES });
    return value;
  }

  get #counters(): StreamCounters {
    const decoded = this.#decoded;
    if (decoded.counters !== undefined) return decoded.counters;
    const value = this.valueAt(COUNTERS, 0, "");
    if (value === undefined) return NO_COUNTERS;
    const [ms, seq, deletedMs, deletedSeq, entriesAdded] = unpackNumbers(value, 5).numbers;
    const maxDeletedId = { ms: deletedMs, seq: deletedSeq };
    return decoded.counters = { lastId: { ms, seq }, maxDeletedId, entriesAdded };
  }

  #putCounters(counters: StreamCounters): void {
    const { lastId, maxDeletedId: deleted, entriesAdded } = counters;
    this.put(COUNTERS, 0, "", 0, packCounters(counters));
    this.#decoded.counters = { lastId: idOf(lastId), maxDeletedId: idOf(deleted), entriesAdded };
  }

  setCounters(counters: Partial<StreamCounters>): void {
    const isNew = this.record === undefined;
    const old = this.#counters;
    const { lastId = old.lastId, maxDeletedId = old.maxDeletedId } = counters;
    const { entriesAdded = old.entriesAdded } = counters;
    const node = compareIds(lastId, old.lastId) < 0 ? this.#lastNode : undefined;
    // The node's last entries were deleted, and their ids may be used again.
    if (node !== undefined && compareIds(lastId, node.lastId) < 0) {
      this.#putNode({ ...node, lastId });
    }
    this.#putCounters({ lastId, maxDeletedId, entriesAdded });
    if (isNew) this.changed(/* elements */ 0, /* bytes */ 0);
    else this.signal("aside");
  }

  // --- entries -------------------------------------------------------------------------------

  get first(): StreamEntry | undefined {
    return nextEntry(this.walkFrom(ENTRIES));
  }

  get last(): StreamEntry | undefined {
    return nextEntry(this.walkBefore(ENTRIES));
  }

  get firstEntryId(): StreamId | undefined {
    return nextId(this.walkFrom(ENTRIES));
  }

  get lastEntryId(): StreamId | undefined {
    return nextId(this.walkBefore(ENTRIES));
  }

  has(id: StreamId): boolean {
    this.work.charge(VISIT_UNITS);
    return this.seek(ENTRIES, idKey(id), idRest(id));
  }

  *range(from: StreamId, to: StreamId, reverse = false): Iterable<StreamEntry> {
    const decoded = this.#decoded;
    const walk = this.#walkRange(from, to, reverse);
    for (let id; (id = this.#nextInRange(walk, from, to, reverse)) !== undefined;) {
      yield entryAt(walk, id, decoded);
    }
  }

  visitRange(
    from: StreamId,
    to: StreamId,
    reverse: boolean,
    visit: (entry: StreamEntry | EntryInPlace) => boolean,
  ): void {
    const decoded = this.#decoded;
    const walk = this.#walkRange(from, to, reverse);
    for (let id; (id = this.#nextInRange(walk, from, to, reverse)) !== undefined;) {
      const { bytes, valueAt, valueLength } = walk;
      const entry = entryInPlace(id, bytes, valueAt, valueAt + valueLength);
      if (!visit(entry ?? entryAt(walk, id, decoded))) return;
    }
  }

  #walkRange(from: StreamId, to: StreamId, reverse: boolean): Walk {
    if (reverse) return this.#walkDownFrom(ENTRIES, to);
    return this.walkFrom(ENTRIES, idKey(from), idRest(from));
  }

  /** Moves to the next entry of a range, counts its work, and returns its id. */
  #nextInRange(walk: Walk, from: StreamId, to: StreamId, reverse: boolean): StreamId | undefined {
    const id = nextId(walk);
    if (id === undefined || (reverse ? compareIds(id, from) < 0 : compareIds(id, to) > 0)) {
      return undefined;
    }
    this.work.charge(VISIT_UNITS);
    return id;
  }

  /** The entries or nodes up to an id, in descending order. */
  #walkDownFrom(section: number, id: StreamId): Walk {
    return this.walkBefore(section, idKey(id), idRest(id) + "\0");
  }

  append(entry: StreamEntry, limits: NodeLimits): void {
    const packed = this.#pack(entry);
    const { maxDeletedId, entriesAdded: added } = this.#counters;
    const node = withEntry(this.#lastNode, entry, limits);
    const counters = { lastId: node.lastId, maxDeletedId, entriesAdded: addUint64(added, 1) };
    const root = this.edit();
    const { cursor } = this;
    const decoded = this.#decoded;
    cursor.putAt(decoded.countersHint, root, COUNTERS, 0, "", packCounters(counters));
    cursor.putAt(decoded.nodeHint, root, NODES, idKey(node), idRest(node), packNode(node));
    decoded.counters = counters;
    decoded.lastNode = node.bytes <= DECODED_NODE_BYTES_MAX ? node : undefined;
    // The first node has changed only if it holds all entries.
    if (node.live > root.size) decoded.firstLive = undefined;
    this.changed(/* elements */ 1, this.#putEntry(entry, packed));
  }

  /** Returns an entry as JSON, which takes up to six times its size. Throws TooMuchMemory. */
  #pack({ words }: StreamEntry): Bytes {
    if (this.context.stateVersion < SINCE.countedCopies) return packFields(words);
    const { memory, pressure } = this.work;
    let bytes = 0;
    for (let at = 0; at < words.length; at++) bytes += words[at].length;
    if (bytes >= MEASURED_BYTES_MIN) {
      pressure.reportAllocation(bytes);
      // Count the fields (at even indexes) twice, because a node stores their names once more.
      const storedBytes = (word: Bytes, at: number) =>
        (word.length + escapeBytes(word)) * (2 - at % 2);
      memory.need(words.reduce((sum, word, at) => sum + storedBytes(word, at), bytes));
    }
    const packed = packFields(words);
    if (packed.length - bytes > SMALL_VALUE_BYTES) memory.keep(packed.length - bytes);
    pressure.reportAllocation(packed.length);
    return packed;
  }

  /** Returns the size of the entry, as maxmemory counts it. */
  #putEntry(entry: StreamId, packed: Bytes): number {
    // After XSETID, an ID may be used again.
    sharedEntry = undefined;
    this.put(ENTRIES, idKey(entry), idRest(entry), 0, packed);
    return ELEMENT_BYTES + packed.length;
  }

  remove(id: StreamId): boolean {
    const node = this.nodeOf(id);
    if (node === undefined || !this.has(id)) return false;
    const bytes = this.deleteRanks(this.cursor.rank, 1);
    if (node.live === 1) this.#deleteNodes(this.rankOf(NODES, idKey(node), idRest(node)), 1);
    else this.#putNode({ ...node, live: node.live - 1, deleted: node.deleted + 1 });
    const counters = this.#counters;
    if (compareIds(id, counters.maxDeletedId) > 0) {
      this.#putCounters({ ...counters, maxDeletedId: id });
    }
    this.changed(-1, -ELEMENT_BYTES - bytes);
    return true;
  }

  /** Removes the oldest entries in the same way as Redis: node by node, and whole nodes first. */
  trim(request: TrimRequest): number {
    const { size } = this;
    const lengthMax = "lengthMax" in request ? request.lengthMax : undefined;
    // An approximate trim does nothing until the whole first node can be removed.
    const removedMin = request.isApproximate ? this.#firstLive : 0;
    if (lengthMax !== undefined && (size <= lengthMax || size - removedMin < lengthMax)) return 0;
    let count = 0;
    let removedNodes = 0;
    for (const node of this.#nodes()) {
      if (lengthMax !== undefined && size - count <= lengthMax) break;
      if (request.limit > 0 && count + node.live > request.limit) break;
      const removesWholeNode = "lengthMax" in request
        ? size - count - node.live >= request.lengthMax
        : compareIds(node.lastId, request.minId) < 0;
      if (!removesWholeNode) {
        if (!request.isApproximate) count += this.#trimWithinNode(node, request, count);
        break;
      }
      count += node.live;
      removedNodes++;
    }
    if (count === 0 && removedNodes === 0) return 0;
    this.#deleteNodes(this.rankOf(NODES), removedNodes);
    const bytes = this.deleteRanks(this.rankOf(ENTRIES), count);
    // A removed node may have contained only deleted entries.
    if (count === 0) this.signal("aside", -bytes);
    else this.changed(-count, -bytes - count * ELEMENT_BYTES);
    return count;
  }

  /** Marks a node's trimmed entries as deleted. `alreadyTrimmed` counts those of earlier nodes. */
  #trimWithinNode(node: StreamNode, request: TrimRequest, alreadyTrimmed: number): number {
    const trimmedTotal = "lengthMax" in request
      ? this.size - request.lengthMax
      : this.rankOf(ENTRIES, idKey(request.minId), idRest(request.minId)) - this.rankOf(ENTRIES);
    const count = Math.max(0, Math.min(node.live, trimmedTotal - alreadyTrimmed));
    if (count > 0) {
      this.#putNode({ ...node, live: node.live - count, deleted: node.deleted + count });
    }
    return count;
  }

  // --- the nodes that Redis would have -------------------------------------------------------

  nodeOf(id: StreamId): StreamNode | undefined {
    return nextNode(this.#walkDownFrom(NODES, id));
  }

  get #lastNode(): StreamNode | undefined {
    return this.#decoded.lastNode ?? nextNode(this.walkBefore(NODES));
  }

  get #firstLive(): number {
    return this.#decoded.firstLive ??= nextNode(this.walkFrom(NODES))?.live ?? 0;
  }

  *#nodes(): Iterable<StreamNode> {
    const walk = this.walkFrom(NODES);
    for (let node; (node = nextNode(walk)) !== undefined; this.work.step()) yield node;
  }

  #putNode(node: StreamNode): void {
    this.put(NODES, idKey(node), idRest(node), 0, packNode(node));
    this.#invalidateNodes();
  }

  #deleteNodes(rank: number, count: number): void {
    this.deleteRanks(rank, count);
    this.#invalidateNodes();
  }

  #invalidateNodes(): void {
    const decoded = this.#decoded;
    decoded.lastNode = decoded.firstLive = undefined;
  }

  get nodeCount(): number {
    return this.rankOf(NODES + 1) - this.rankOf(NODES);
  }

  get radixNodeCount(): number {
    return countRadixNodes(this.#nodes());
  }

  // --- groups --------------------------------------------------------------------------------

  groups(): readonly PagedGroup[] {
    return this.collectWithinLimit(this.eachGroup());
  }

  *eachGroup(): Iterable<PagedGroup> {
    for (const walk = this.walkFrom(GROUPS); walk.next();) {
      this.work.charge(VISIT_UNITS);
      yield new PagedGroup(this, walk.name, walk.tag);
    }
  }

  group(name: Bytes): PagedGroup | undefined {
    if (!this.seek(GROUPS, 0, name)) return undefined;
    return new PagedGroup(this, name, this.cursor.leaf.tag(this.cursor.index));
  }

  addGroup(name: Bytes, lastId: StreamId, entriesRead: Int64): void {
    new PagedGroup(this, name, ++this.edit().lastInsertion).setPosition(lastId, entriesRead);
  }

  removeGroup(name: Bytes): boolean {
    const group = this.group(name);
    group?.destroy();
    return group !== undefined;
  }

  get produced(): PagedProducedIds {
    return new PagedProducedIds(this);
  }

  // --- the whole stream ----------------------------------------------------------------------

  contents(): StreamContents {
    const entries: StreamEntry[] = [];
    for (const entry of this.range(ID_ZERO, ID_MAX)) {
      entries.push(entry);
      this.work.step();
    }
    return { ...this.outline(), entries };
  }

  outline(withGroups = true): StreamContents {
    return {
      ...this.#counters,
      entries: [],
      nodes: [...this.#nodes()],
      groups: withGroups ? this.groups().map(contentsOf) : [],
      produced: this.produced.contents(),
    };
  }

  assign(contents: StreamSource): void {
    this.setCounters(contents);
    for (const node of contents.nodes) this.#putNode(node);
    let count = 0;
    let bytes = 0;
    for (const entry of contents.entries) {
      bytes += this.#putEntry(entry, this.#pack(entry));
      count++;
      this.work.step();
    }
    this.changed(count, bytes);
    for (const { name, lastId, entriesRead, consumers, pending } of contents.groups) {
      this.addGroup(name, lastId, entriesRead);
      const group = this.group(name) as PagedGroup;
      for (const each of consumers) group.touchConsumer(each.name, each.seenAtMs, each.activeAtMs);
      for (const entry of pending) group.setPending(entry);
    }
    if (contents.produced !== undefined) this.produced.assign(contents.produced);
  }

  /** The same increment as `assign` causes. */
  protected override get copyVersions(): number {
    return 2;
  }
}

/** The contents of a stream, with the entries as an iterable. */
type StreamSource = Omit<StreamContents, "entries"> & { readonly entries: Iterable<StreamEntry> };

function nextId(walk: Walk): StreamId | undefined {
  return walk.next() ? idAt(walk.key, walk.name) : undefined;
}

function nextEntry(walk: Walk): StreamEntry | undefined {
  const id = nextId(walk);
  return id && entryAt(walk, id);
}

/** The current entry of a walk. If `stream` is given, its readers share a long entry. */
function entryAt(walk: Walk, id: StreamId, stream?: DecodedStream): StreamEntry {
  const bytes = walk.valueLength;
  const isShared = stream !== undefined && bytes >= SHARED_BYTES_MIN && bytes <= SHARED_BYTES_MAX;
  if (isShared && sharedEntry?.stream === stream && compareIds(sharedEntry.entry, id) === 0) {
    return sharedEntry.entry;
  }
  const entry = { ms: id.ms, seq: id.seq, words: unpackFields(walk.value) };
  if (isShared) sharedEntry = { stream, entry };
  return entry;
}

function nextNode(walk: Walk): StreamNode | undefined {
  return walk.next() ? unpackNode(idAt(walk.key, walk.name), walk.value) : undefined;
}

function contentsOf(group: PagedGroup): StreamContents["groups"][number] {
  const { name, lastId, entriesRead } = group;
  const consumers = group.consumers().map(({ name, seenAtMs, activeAtMs }) => ({
    name,
    seenAtMs,
    activeAtMs,
  }));
  // Pending entries share the names of their consumers, which may be long.
  const names = new Map(consumers.map(({ name }) => [name, name]));
  const pending = Array.from(
    group.pendingFrom(ID_ZERO),
    (entry) => ({ ...entry, consumer: entry.consumer && names.get(entry.consumer) }),
  );
  return { name, lastId, entriesRead, consumers, pending };
}
