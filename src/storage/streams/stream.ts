import type { Bytes } from "../../base/bytes.ts";
import { ITEM_BYTES } from "../keys/memory_meter.ts";
import type { Int64 } from "../../base/int64.ts";
import { addUint64, type Uint64 } from "../../base/uint64.ts";
import type { AsideKind } from "../beside_keys/change_recorder.ts";
import { CachedGroup, GROUP_OVERHEAD_BYTES, type GroupHost, type GroupTable } from "./group.ts";
import { Collection } from "../collections/collection.ts";
import type { CollectionChanges } from "../collections/unwritten_rows.ts";
import type { CollectionHost } from "../collections/collection_host.ts";
import type { IdOf } from "../collections/element_changes.ts";
import { TABLES_OF } from "../collections/types.ts";
import {
  bytesOf,
  type ElementRow,
  type ElementTables,
  type RowSlice,
} from "../collections/element_tables.ts";
import { ENTRY_BYTES_MIN, heldBytes, StreamEntries } from "./entries.ts";
import { compareIds, ID_MAX, ID_ZERO, idOf, idText, lesser, type StreamId } from "./id.ts";
import { type NodeLimits, type StreamNode, StreamNodes } from "./nodes.ts";
import { CachedProducedIds, type ProducedHost, type ProducedIds } from "./produced.ts";
import * as rows from "./rows.ts";
import { trimStream } from "./trim.ts";
import type {
  StreamContents,
  StreamCounters,
  StreamEntry,
  StreamGroup,
  StreamOperations,
  TrimRequest,
} from "./types.ts";

/** The most entries that `shed` frees at a time. */
const SHED_ENTRIES = 16_384;
/** If all unchanged entries are freed, a stream must grow by this many bytes before another try. */
const SHED_BYTES_MIN = 256 * 1024;

const [COUNTERS, ENTRIES, NODES, GROUPS, CONSUMERS, PENDING, PRODUCERS] = [
  "stream",
  "stream_entry",
  "stream_node",
  "stream_group",
  "stream_consumer",
  "stream_pending",
  "stream_producer",
].map(tableAt);

/** A stream in memory. The entries of a large one stay in SQL, and all other data are loaded. */
export class CachedStream extends Collection implements StreamOperations, GroupHost, ProducedHost {
  readonly type = "stream";
  protected readonly elementOverheadBytes = ENTRY_BYTES_MIN;
  lastId: StreamId = ID_ZERO;
  maxDeletedId: StreamId = ID_ZERO;
  entriesAdded: Uint64 = 0;
  readonly #entries = new StreamEntries({
    read: (from, to, slice) => this.#read(from, to, slice),
    changes: () => this.#hasDeleted || this.#hadDeleted ? this.overlays(ENTRIES) : [],
  });
  readonly #nodes = new StreamNodes();
  readonly #groups = new Map<Bytes, CachedGroup>();
  /** Undefined until IDMP is used. */
  #produced: CachedProducedIds | undefined;
  /**
   * SQL has the entries up to `#settledTo`, and will have those up to `#frozenTo` when the current
   * flush commits.
   */
  #settledTo: StreamId = ID_ZERO;
  #frozenTo: StreamId = ID_ZERO;
  /** `shed` does nothing while the stream takes less memory than this, in bytes. */
  #shedAbove = 0;
  /** Each new entry changes the last node and the counters: their rows are made when taken. */
  #grown: StreamNode | undefined;
  #areCountersNoted = false;
  /** New entries without rows yet. Call `#putAdded` before another change of the entries' rows. */
  #added: StreamEntry[] = [];
  /** Whether single entries were deleted since the last freeze, and in the frozen changes. */
  #hasDeleted = false;
  #hadDeleted = false;

  constructor(host: CollectionHost) {
    super(host, "stream");
  }

  get length(): number {
    return this.#entries.size;
  }

  protected get loadedSize(): number {
    return this.#entries.size;
  }

  /** Only entries are looked up. */
  protected override get idOf(): IdOf {
    return (row) => idText(rows.idOf(row[0], row[1]));
  }

  /** By the nodes: after a trim in SQL, `dataBytes` is an estimate that differs between nodes. */
  override get countedBytes(): number {
    let bytes = this.length * ITEM_BYTES;
    for (const node of this.#nodes.values()) bytes += node.bytes;
    return bytes;
  }

  /** Older entries stay in SQL, and XREADGROUP limits the pending ones. */
  override get residentBytes(): number {
    return 0;
  }

  /** A stream is never deleted for being empty, only by a command that deletes keys. */
  override get isGone(): boolean {
    return false;
  }

  get first(): StreamEntry | undefined {
    return this.#entries.first;
  }

  get last(): StreamEntry | undefined {
    return this.#entries.last;
  }

  has(id: StreamId): boolean {
    return this.#entries.get(id) !== undefined;
  }

  nodeOf(id: StreamId): StreamNode | undefined {
    return this.#nodes.of(id);
  }

  range(from: StreamId, to: StreamId, reverse = false): Iterable<StreamEntry> {
    return this.#entries.range(from, to, reverse);
  }

  append(entry: StreamEntry, limits: NodeLimits): void {
    this.#entries.set(entry);
    this.lastId = idOf(entry);
    this.entriesAdded = addUint64(this.entriesAdded, 1);
    this.#noteEntry(entry);
    this.#noteGrown(this.#nodes.append(entry, entry.words, limits));
    this.#noteCounters();
    this.tell();
  }

  remove(id: StreamId): boolean {
    const node = this.#nodes.of(id);
    const held = this.#entries.remove(id);
    if (held === undefined || node === undefined) return false;
    this.#hasDeleted = true;
    this.#putAdded();
    this.note(ENTRIES, idText(id), rows.idRow(id), -held);
    this.#setNode({ ...node, live: node.live - 1, deleted: node.deleted + 1 }, node.live === 1);
    if (compareIds(id, this.maxDeletedId) > 0) this.maxDeletedId = idOf(id);
    this.#noteCounters();
    this.tell();
    return true;
  }

  trim(request: TrimRequest): number {
    let isChanged = false;
    const changed = (node: StreamNode, isGone: boolean) => {
      this.#setNode(node, isGone);
      isChanged = true;
    };
    const { count, upTo, heldBytes } = trimStream(request, this.#entries, this.#nodes, changed);
    // Entries added later have greater ids, unless `#lower` is called first.
    this.isTrimming = upTo !== undefined;
    if (upTo !== undefined) this.noteTrimmed(ENTRIES, rows.idRow(upTo), count, -heldBytes);
    // A removed node may have contained only deleted entries.
    if (isChanged) this.tell(count === 0 ? "aside" : "set");
    return count;
  }

  setCounters(counters: Partial<StreamCounters>): void {
    const isNew = this.owner === 0;
    if (compareIds(counters.lastId ?? ID_MAX, this.lastId) < 0) this.#lower(counters.lastId!);
    this.lastId = counters.lastId ?? this.lastId;
    this.maxDeletedId = counters.maxDeletedId ?? this.maxDeletedId;
    this.entriesAdded = counters.entriesAdded ?? this.entriesAdded;
    this.#noteCounters();
    this.tell(isNew ? "set" : "aside");
  }

  /** Lowers the last id, so that new entries may have ids that were used before. */
  #lower(lastId: StreamId): void {
    this.#putAdded();
    if (this.length === 0) this.noteCleared(ENTRIES, rows.idRow(ID_MAX));
    this.#entries.lower(lastId);
    this.#settledTo = lesser(this.#settledTo, lastId);
    this.#frozenTo = lesser(this.#frozenTo, lastId);
    const node = this.#nodes.last;
    // The node's last entries were deleted.
    if (node !== undefined && compareIds(lastId, node.lastId) < 0) {
      this.#setNode({ ...node, lastId: idOf(lastId) }, false);
    }
  }

  get nodeCount(): number {
    return this.#nodes.size;
  }

  get radixNodeCount(): number {
    return this.#nodes.radixNodes;
  }

  groups(): readonly StreamGroup[] {
    return this.#groupsByName();
  }

  #groupsByName(): readonly CachedGroup[] {
    return [...this.#groups.values()].sort((a, b) => a.name < b.name ? -1 : 1);
  }

  group(name: Bytes): StreamGroup | undefined {
    return this.#groups.get(name);
  }

  addGroup(name: Bytes, lastId: StreamId, entriesRead: Int64): void {
    const group = new CachedGroup(this, name, lastId, entriesRead);
    this.#groups.set(name, group);
    group.noteAll(GROUP_OVERHEAD_BYTES + name.length);
    this.tellGroup();
  }

  removeGroup(name: Bytes): boolean {
    const group = this.#groups.get(name);
    if (group === undefined) return false;
    this.#groups.delete(name);
    group.noteRemoval();
    this.noteGroup("stream_group", name, [name], -GROUP_OVERHEAD_BYTES - name.length);
    this.tell("wake");
    return true;
  }

  noteGroup(table: GroupTable, id: string, row: ElementRow, held: number): void {
    this.note(table === "stream_group" ? GROUPS : CONSUMERS, id, row, held);
  }

  notePending(slot: number, row: ElementRow, held: number): number {
    return this.noteInSlot(PENDING, slot, row, held);
  }

  tellGroup(kind: AsideKind = "aside"): void {
    this.tell(kind);
  }

  get produced(): ProducedIds {
    return this.#produced ??= new CachedProducedIds(this);
  }

  noteProduced(id: string, row: ElementRow, held: number): void {
    this.note(PRODUCERS, id, row, held);
  }

  contents(): StreamContents {
    const entries: StreamEntry[] = [];
    for (const entry of this.#entries.range(ID_ZERO, ID_MAX)) {
      entries.push(entry);
      this.host.work.step();
    }
    return { ...this.outline(), entries };
  }

  outline(): StreamContents {
    const { lastId, maxDeletedId, entriesAdded } = this;
    return {
      lastId,
      maxDeletedId,
      entriesAdded,
      entries: [],
      nodes: [...this.#nodes.values()],
      groups: this.#groupsByName().map((group) => ({
        name: group.name,
        lastId: group.lastId,
        entriesRead: group.entriesRead,
        consumers: group.consumers().map(({ name, seenAtMs, activeAtMs }) => {
          return { name, seenAtMs, activeAtMs };
        }),
        pending: [...group.allPending()],
      })),
      produced: this.#produced?.contents(),
    };
  }

  assign(contents: StreamContents): void {
    this.#assign(contents, () => {
      for (const entry of contents.entries) {
        this.#entries.set(entry);
        this.#noteEntry(entry);
        this.host.work.step();
      }
      this.tell();
    });
  }

  /** `addEntries` adds the entries and reports the change. */
  #assign(contents: StreamContents, addEntries: () => void): void {
    this.setCounters(contents);
    for (const node of contents.nodes) this.#setNode(node, false);
    addEntries();
    for (const { name, lastId, entriesRead, consumers, pending } of contents.groups) {
      this.addGroup(name, lastId, entriesRead);
      const group = this.#groups.get(name) as CachedGroup;
      for (const { name, seenAtMs, activeAtMs } of consumers) {
        group.see(name, seenAtMs, activeAtMs);
      }
      for (const entry of pending) group.setPending(entry);
    }
    if (contents.produced === undefined) return;
    this.#produced = new CachedProducedIds(this);
    this.#produced.assign(contents.produced);
  }

  copyTo(other: this): void {
    const copied = this.isUnwritten ? undefined : this.shareRows(ENTRIES);
    if (copied === undefined) return other.assign(this.contents());
    other.#assign(this.outline(), () => {
      other.#entries.stand(this.length, this.lastId);
      other.takeRows(this, copied, 1);
    });
  }

  override prepare(elementsMax: number): void {
    if (this.isLoaded || this.elementCount <= elementsMax) return super.prepare(elementsMax);
    const count = this.elementCount;
    const before = this.bytes;
    this.isLoaded = true;
    this.#fillRest(this.host.elements);
    this.#entries.stand(count, this.lastId);
    this.keyspace?.hold(this.bytes - before);
  }

  override shed(elementsMax: number): boolean {
    if (!this.isLoaded || !this.hasRows || this.length <= elementsMax) return false;
    if (this.bytes < this.#shedAbove) return false;
    const held = this.#entries.shed(this.#settledTo, SHED_ENTRIES);
    this.bytes -= held;
    this.keyspace?.hold(-held);
    if (held === 0) this.#shedAbove = this.bytes + SHED_BYTES_MIN;
    return held > 0;
  }

  override get isSparse(): boolean {
    return this.#entries.isPartial;
  }

  override takeChanges(): CollectionChanges {
    this.#putAdded();
    this.#putGrown();
    if (this.#areCountersNoted) this.putCounted(COUNTERS, 0, rows.countersRow(this));
    this.#areCountersNoted = false;
    this.#frozenTo = this.lastId;
    this.#hadDeleted ||= this.#hasDeleted;
    this.#hasDeleted = false;
    return super.takeChanges();
  }

  override release(): void {
    super.release();
    this.#added = [];
    this.#grown = undefined;
    this.#areCountersNoted = false;
  }

  override settled(): void {
    super.settled();
    this.#settledTo = this.#frozenTo;
    this.#hadDeleted = false;
    this.#shedAbove = 0;
  }

  #read(from: StreamId, to: StreamId, slice: RowSlice): StreamEntry[] {
    const [first, last] = [rows.idRow(from), rows.idRow(to)];
    const entries = this.host.elements.sequence("stream_entry");
    return this.readRows((owner) => entries.slice(owner, first, last, slice)).map(rows.entryOf);
  }

  protected fill(elements: ElementTables): void {
    this.#fillRest(elements);
    for (const row of elements.sequence("stream_entry").each(this.owner)) {
      const entry = rows.entryOf(row);
      this.#entries.set(entry);
      this.bytes += heldBytes(entry);
    }
  }

  /** Loads all data except the entries. */
  #fillRest(elements: ElementTables): void {
    const { owner } = this;
    for (const row of elements.read("stream", owner)) {
      const { lastId, maxDeletedId, entriesAdded } = rows.countersOf(row);
      this.lastId = lastId;
      this.maxDeletedId = maxDeletedId;
      this.entriesAdded = entriesAdded;
    }
    this.#settledTo = this.#frozenTo = this.lastId;
    for (const row of elements.read("stream_node", owner)) this.#nodes.set(rows.nodeOf(row));
    for (const row of elements.read("stream_group", owner)) {
      const name = bytesOf(row.name);
      const lastId = rows.idOf(row.last_ms, row.last_seq);
      this.#groups.set(name, new CachedGroup(this, name, lastId, rows.wideOf(row.read)));
    }
    for (const row of elements.read("stream_consumer", owner)) {
      const { name, seenAtMs, activeAtMs } = rows.consumerOf(row);
      this.#groups.get(bytesOf(row.group_name))?.fillConsumer(name, seenAtMs, activeAtMs);
    }
    for (const row of elements.read("stream_pending", owner)) {
      this.#groups.get(bytesOf(row.group_name))?.fillPending(rows.pendingOf(row));
    }
    for (const group of this.#groups.values()) this.bytes += group.heldBytes;
    const produced = elements.read("stream_producer", owner);
    if (produced.length === 0) return;
    this.#produced = new CachedProducedIds(this);
    this.bytes += this.#produced.fill(produced);
  }

  #noteEntry(entry: StreamEntry): void {
    this.#added.push(entry);
    this.count(heldBytes(entry), rows.entryRowBytes(entry), 1);
  }

  /** Adds the new entries to the changed rows, except those that were trimmed meanwhile. */
  #putAdded(): void {
    if (this.#added.length === 0) return;
    const added = this.#entries.untrimmed(this.#added);
    this.#added = [];
    const row = (at: number) => rows.entryRow(added[at]);
    this.changesOf(ENTRIES).addNew({ length: added.length, row });
  }

  #noteNode(node: StreamNode, isGone = false): void {
    this.note(NODES, idText(node), isGone ? rows.idRow(node) : rows.nodeRow(node), 0);
  }

  #noteCounters(): void {
    if (!this.#areCountersNoted) this.note(COUNTERS, 0, rows.countersRow(this), 0);
    this.#areCountersNoted = true;
  }

  /** Notes a node with a new last entry. */
  #noteGrown(node: StreamNode): void {
    if (this.#grown === undefined || compareIds(this.#grown, node) !== 0) {
      this.#putGrown();
      this.#noteNode(node);
    }
    this.#grown = node;
  }

  #putGrown(): void {
    if (this.#grown === undefined) return;
    this.putCounted(NODES, idText(this.#grown), rows.nodeRow(this.#grown));
    this.#grown = undefined;
  }

  #setNode(node: StreamNode, isGone: boolean): void {
    if (isGone) this.#nodes.remove(node);
    else this.#nodes.set(node);
    if (this.#grown !== undefined && compareIds(this.#grown, node) === 0) this.#grown = undefined;
    this.#noteNode(node, isGone);
  }
}

/** The index of a table among the tables of a stream. */
function tableAt(name: string): number {
  return TABLES_OF.stream.findIndex((table) => table === name);
}
