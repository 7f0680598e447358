import { assert } from "../../base/assert.ts";
import type { Entry, HardState, LogReader, SnapshotMeta } from "../../raft/types.ts";
import { crashPoint } from "../crash_point.ts";
import { SYSTEM_DISK } from "../disk.ts";
import type { Disk } from "../disk_interface.ts";
import { LogCorruptError } from "../errors.ts";
import type { DiskReserve } from "../reserve.ts";
import type { SqliteDriver } from "../sqlite/types.ts";
import { BackgroundAppends } from "./background_appends.ts";
import { LogCommits } from "./commits.ts";
import { ignoringFullDisk, withCorruptionErrors } from "./database.ts";
import { EntryCache } from "./entry_cache.ts";
import type { LogMeta } from "./meta.ts";
import { LogRotation } from "./rotation.ts";
import { STATE_VERSION_NEWEST } from "../../state_versions.ts";
import type { BlockedCheckpoint } from "../blocked_checkpoints.ts";
import type { WitnessFile } from "../witness_file.ts";
import { extendHistory, type History } from "./history.ts";
import { type LogRow, RowMemory } from "./rows.ts";
import type {
  AppendOutcome,
  ClockRecord,
  Identity,
  LogWriter,
  LogWriterMode,
  PeerRecords,
} from "./types.ts";
import type { LogWitness } from "./witness.ts";

const DATABASE_BYTES_DEFAULT = 16 * 1024 * 1024;
const CACHE_BYTES_DEFAULT = 32 * 1024 * 1024;
/** Opening verifies this much of the end of the log, because a crash could have damaged it. */
const OPEN_VERIFY_BYTES = 4 * 1024 * 1024;
/** The maximum number of rows that opening verifies. */
const OPEN_VERIFY_ROWS = 1024;
/**
 * The size of the applied entries that stay cached. With more, entries would live long enough to be
 * promoted to the old generation, which only a full garbage collection frees.
 */
const APPLIED_CACHE_BYTES = 256 * 1024;
/**
 * A limited read ends after this many rows, which take about 30 ms. A megabyte of small appends
 * takes so long that a leader would miss its heartbeats.
 */
const READ_ROWS_MAX = 2048;
/** The buffer for rows that the event loop writes. Only its touched pages take memory. */
const INLINE_ROWS_BYTES = 1.25 * 1024 * 1024;

export interface RaftLogOptions {
  /** The memory for recent entries, in bytes. */
  readonly cacheBytes?: number;
  /** The size in bytes at which the log switches to the next database. */
  readonly databaseBytes?: number;
  readonly disk?: Disk;
  /** Determines which thread writes appends. The default is "inline". */
  readonly writer?: LogWriterMode;
  /** Creates the writer on another thread. Required unless `writer` is "inline". */
  readonly makeWriter?: (driver: SqliteDriver) => LogWriter;
  /** Frees space for essential writes on a full disk. */
  readonly reserve?: DiskReserve;
  /** The sync record, which is updated with the end of the log after each commit. */
  readonly witness?: WitnessFile<LogWitness>;
  /** Whether an earlier run has written a sync record. The first releases had none. */
  readonly hadWitness?: boolean;
  /** The salt for the checksums if the log is new; by default a random one. */
  readonly salt?: number;
  /** Opens an existing log only to check and read it. End it with `abandon`. */
  readonly isReadOnly?: boolean;
  /** Skips the file checks, because the log was just opened and checked. */
  readonly isChecked?: boolean;
}

/**
 * Opens or creates the log whose first database is `path`. Verifies the end of the log immediately,
 * and the rest when it is read. Throws LogCorruptError, StorageFormatError or SqliteError.
 */
export function openRaftLog(
  driver: SqliteDriver,
  path: string,
  options: RaftLogOptions = {},
): RaftLog {
  return new RaftLog(driver, path, options);
}

/**
 * The durable Raft log of one node, in SQLite. README.md in this folder explains the design.
 *
 * The log holds the _live_ entries, from `snapshot.index + 1` to `lastIndex`, without a gap.
 * Invariants:
 * - `lastIndex` advances only after the new entries are durable.
 * - The sync record (witness.ts) is never ahead of the log. It is advanced after an append, and
 *   lowered durably before entries are removed from the end.
 * - The stored commit index is only a hint, and never exceeds the last stored entry.
 */
export class RaftLog implements LogReader {
  readonly #rotation: LogRotation;
  readonly #cache: EntryCache;
  readonly #commits: LogCommits;
  readonly #syncRecordFile: WitnessFile<LogWitness> | undefined;
  #background: BackgroundAppends | undefined;
  #rowMemory: RowMemory | undefined;
  #identity: Identity | undefined;
  #hardState: HardState = { term: 0, votedFor: 0, commit: 0 };
  #snapshot: SnapshotMeta;
  #lastIndex = 0;
  #lastTerm = 0;
  /** The size of all rows since the log began, up to the first live row. */
  #startBytes = 0;
  /** The size of all rows since the log began, up to the end of the log. */
  #endBytes = 0;
  /** The last row read, as a read may need several entries of it. */
  #lastReadRow: LogRow | undefined;
  #hasUnsynced: boolean;
  #isClosed = false;

  constructor(driver: SqliteDriver, path: string, options: RaftLogOptions) {
    const { writer = "inline", makeWriter, reserve, disk = SYSTEM_DISK } = options;
    const { cacheBytes = CACHE_BYTES_DEFAULT, databaseBytes = DATABASE_BYTES_DEFAULT } = options;
    const commits = this.#commits = new LogCommits(reserve);
    const isShareable = writer !== "inline";
    if (isShareable) {
      assert(makeWriter !== undefined, "another thread needs a writer");
      this.#background = new BackgroundAppends(makeWriter(driver), writer, commits);
    }
    this.#cache = new EntryCache(cacheBytes);
    const writeAccess = isShareable ? "shareable" : "exclusive";
    this.#rotation = new LogRotation({
      driver,
      path,
      disk,
      commits,
      reserve,
      databaseBytes,
      access: options.isReadOnly ? "readOnly" : writeAccess,
      isChecked: options.isChecked === true,
      salt: options.salt,
    });
    this.#syncRecordFile = options.witness;
    try {
      this.#snapshot = this.#meta.snapshot;
      withCorruptionErrors(this.#rotation.active.path, () => this.#load());
    } catch (error) {
      this.#rotation.close();
      throw error;
    }
    // A node without a readable sync record must assume that it has lost unsynced entries that
    // counted towards a commit (docs/internals/protocol.md, R1).
    const record = this.#syncRecordFile?.read();
    if (record !== undefined) this.#hasUnsynced = record.hasUnsynced === true;
    else {
      this.#hasUnsynced = this.#identity !== undefined &&
        (this.#syncRecordFile?.hasContent || options.hadWitness === true);
    }
  }

  get metrics(): LogCommits["metrics"] {
    return this.#commits.metrics;
  }

  /** The thread that writes the next append. */
  get writer(): "inline" | "worker" {
    return this.#background?.isWanted() === true ? "worker" : "inline";
  }

  /** Called when `poll` has something to do. */
  set onWritten(run: () => void) {
    if (this.#background !== undefined) this.#background.writer.onDone = run;
  }

  get identity(): Identity | undefined {
    return this.#identity;
  }

  setIdentity(identity: Identity): void {
    this.#commit(() => this.#meta.write("identity", identity));
    this.#identity = identity;
    this.#rotation.stagger(identity.nodeId);
    this.#syncRecordFile?.write(this.#syncRecord());
  }

  /** The term history up to the committed entry `index`, including compacted entries. */
  history(index: number): History {
    const { index: start, term } = this.#snapshot;
    const stored = this.#meta.read("history");
    // An earlier release may have compacted the log without recording its terms.
    const known: History = stored?.lastIndex === start
      ? stored
      : { starts: [[start, term]], lastIndex: start };
    return extendHistory(known, this, Math.min(index, this.#lastIndex));
  }

  /** Whether a copy was written over the directory's files in place, keeping their inodes. */
  get isOverwritten(): boolean {
    return this.#syncRecordFile?.isReplaced === true;
  }

  /**
   * Whether entries that this log has not synced may count as committed. The flag survives a crash,
   * so the next run knows that it may have lost such entries (protocol.md, R1).
   */
  get hasUnsynced(): boolean {
    return this.#hasUnsynced;
  }

  /** Returns false if the value `true` could not be recorded durably. */
  setHasUnsynced(hasUnsynced: boolean): boolean {
    if (hasUnsynced === this.#hasUnsynced) return true;
    this.#hasUnsynced = hasUnsynced;
    const isRecorded = this.#syncRecordFile?.writeDurably(this.#syncRecord()) ?? true;
    this.#hasUnsynced &&= isRecorded;
    return isRecorded;
  }

  get peerRecords(): PeerRecords {
    return this.#meta.read("peers") ?? { clusterId: "", nodes: {} };
  }

  setPeerRecords(records: PeerRecords): void {
    this.#commit(() => this.#meta.write("peers", records));
  }

  get clockRecord(): ClockRecord | undefined {
    return this.#meta.read("clock");
  }

  setClockRecord(record: ClockRecord): void {
    this.#commit(() => this.#meta.write("clock", record));
  }

  get hardState(): HardState {
    return this.#hardState;
  }

  /** The position and configuration of the snapshot before the log's first entry. */
  get snapshot(): SnapshotMeta {
    return this.#snapshot;
  }

  get firstIndex(): number {
    return this.#snapshot.index + 1;
  }

  get lastIndex(): number {
    return this.#lastIndex;
  }

  /** The size of all stored entries, in bytes. */
  get bytes(): number {
    return this.#endBytes - this.#startBytes;
  }

  /** The size of all entries since the log began, in bytes. Its growth shows what was appended. */
  get endBytes(): number {
    return this.#endBytes;
  }

  /** The entries up to `index` are applied, so only the last few need to stay in memory. */
  onApplied(index: number): void {
    this.#cache.trim(APPLIED_CACHE_BYTES, index);
  }

  /** The bytes of memory that recent entries take. */
  get cachedBytes(): number {
    return this.#cache.bytes;
  }

  term(index: number): number | undefined {
    if (index === this.#lastIndex) return this.#lastTerm;
    if (index === this.#snapshot.index) return this.#snapshot.term;
    if (index < this.#snapshot.index || index > this.#lastIndex) return undefined;
    if (index >= this.#cache.firstIndex) return this.#cache.at(index).term;
    const { entries, first } = this.#readRow(index);
    return entries[index - first].term;
  }

  entries(from: number, to: number, bytesMax: number): readonly Entry[] | undefined {
    if (from <= this.#snapshot.index) return undefined;
    const end = Math.min(to, this.#lastIndex + 1);
    if (from >= end) return [];
    if (from >= this.#cache.firstIndex) return this.#cache.slice(from, end, bytesMax);
    const found: Entry[] = [];
    let bytes = 0;
    let rowsLeft = bytesMax === Infinity ? Infinity : READ_ROWS_MAX;
    for (let index = from; index < end && rowsLeft > 0; index++) {
      const row = this.#readRow(index);
      if (index === row.last) rowsLeft--;
      const entry = row.entries[index - row.first];
      bytes += entry.data.length;
      if (bytes > bytesMax && found.length > 0) break;
      found.push(entry);
    }
    return found;
  }

  /** Reads and verifies the row of a live entry. Throws LogCorruptError, which is not fatal. */
  verifyRow(index: number): Pick<LogRow, "last" | "dataBytes"> {
    return this.#rotation.rowContaining(index);
  }

  /**
   * Makes entries and hard state durable in one transaction, after removing all entries from
   * entries[0].index on. Returns true if they are durable.
   *
   * Returns false if another thread writes them, which happens only if `written` is given. They are
   * then durable and in the log once `poll` calls `written`, and nothing else may be appended until
   * then. `inBackground` means that no client waits for the append, so another thread should write
   * it even on a fast disk.
   *
   * SQLITE_FULL means that nothing was written. Any other error is fatal: the node must stop.
   */
  append(
    entries: readonly Entry[],
    hardState: HardState | undefined,
    written?: (outcome: AppendOutcome) => void,
    inBackground = false,
  ): boolean {
    this.#commits.throwIfFailed();
    this.settle();
    const { term, votedFor, commit } = this.#hardState;
    let state = hardState ?? this.#hardState;
    if (state.commit < commit) state = { ...state, commit };
    assert(state.term >= term, "the term of a node never goes back");
    const stateChanged = state.term !== term || state.votedFor !== votedFor;
    let isDurable = true;
    if (entries.length > 0) {
      this.#checkAppend(entries, state);
      this.#rotation.switchIfFull(this.#lastIndex);
      if (stateChanged || entries[0].index <= this.#lastIndex) {
        this.#replaceEnd(entries, state, stateChanged);
      } else {
        const usesWorker = this.#background?.isWanted(inBackground);
        isDurable = this.#appendAtEnd(entries, state, usesWorker ? written : undefined);
      }
    } else if (stateChanged) {
      crashPoint("vote_before");
      this.#commit(() => this.#meta.write("hard_state", this.#withClampedCommit(state)));
      crashPoint("vote_after");
    }
    // A change of only the commit index is a hint, and is written with the next entries. For a
    // background append, adopt the state only once it is written, because on a full disk the append
    // fails and other entries may replace it.
    if (isDurable) this.#hardState = state;
    if (isDurable && (entries.length > 0 || stateChanged)) {
      this.#syncRecordFile?.write(this.#syncRecord());
    }
    return isDurable;
  }

  /** Calls `written` of an append that has ended. Throws the append's error. */
  poll(): void {
    this.#background?.poll();
  }

  /** Blocks until no append is in progress. */
  settle(): void {
    this.#background?.settle();
  }

  /**
   * Calls `write` now or, if an append is in progress, once at its end. Use it for a write that can
   * wait, because a direct write would block the event loop behind an append that hangs.
   */
  betweenAppends(write: () => void): void {
    if (this.#background === undefined) write();
    else this.#background.runBetweenAppends(write);
  }

  /** Starts the thread for background appends, or keeps it alive for some more seconds. */
  prepareWriter(): void {
    this.#background?.writer.prepare?.();
  }

  /** Removes entries up to `snapshot.index`, which a durable state or snapshot contains. */
  compact(snapshot: SnapshotMeta): void {
    this.#commits.throwIfFailed();
    this.settle();
    if (snapshot.index <= this.#snapshot.index) return;
    assert(snapshot.index <= this.#lastIndex, "the log is compacted within its bounds");
    assert(snapshot.term === this.term(snapshot.index), "a snapshot has the term of its entry");
    const liveRow = snapshot.index < this.#lastIndex
      ? this.#readRow(snapshot.index + 1)
      : undefined;
    const history = this.history(snapshot.index);
    this.#commit(() =>
      this.#rotation.active.transaction(() => {
        this.#meta.write("snapshot", snapshot);
        this.#meta.write("history", history);
        crashPoint("purge_in_transaction");
      })
    );
    crashPoint("purge_after");
    this.#snapshot = snapshot;
    const commit = Math.max(this.#hardState.commit, snapshot.index);
    this.#hardState = { ...this.#hardState, commit };
    this.#rotation.onCompacted(snapshot.index);
    this.#startBytes = liveRow ? liveRow.endBytes - liveRow.dataBytes : this.#endBytes;
    this.#cache.compact(snapshot.index);
    this.#lastReadRow = undefined;
  }

  /**
   * Deletes some compacted rows. Returns false when none is left and their space is freed.
   * `isShort` means that the disk is nearly full.
   */
  reclaim(isShort = false): boolean {
    this.settle();
    return this.#rotation.reclaim(this.#snapshot.index, isShort);
  }

  /** The databases whose -wal files grow because another program reads them. */
  blockedCheckpoints(): BlockedCheckpoint[] {
    return this.#commits.failure === undefined ? this.#rotation.blockedCheckpoints() : [];
  }

  /** Replaces the whole log with the position of an installed snapshot. */
  reset(snapshot: SnapshotMeta): void {
    this.#commits.throwIfFailed();
    this.settle();
    const term = Math.max(this.#hardState.term, snapshot.term);
    const votedFor = term === this.#hardState.term ? this.#hardState.votedFor : 0;
    const state = { term, votedFor, commit: snapshot.index };
    this.#syncRecordFile?.writeDurably(this.#syncRecord(/* lastIndex */ 0, /* lastTerm */ 0));
    this.#commit(() =>
      this.#rotation.truncate(0, () => {
        this.#meta.write("snapshot", snapshot);
        this.#meta.write("hard_state", state);
        crashPoint("install_in_transaction");
      })
    );
    this.#hardState = state;
    this.#snapshot = snapshot;
    this.#lastIndex = snapshot.index;
    this.#lastTerm = snapshot.term;
    this.#startBytes = this.#endBytes;
    this.#cache.clear();
    this.#lastReadRow = undefined;
    this.#syncRecordFile?.write(this.#syncRecord());
  }

  /** Stops the thread that writes appends, if there is one. Call this before `close`. */
  async stopWriter(): Promise<void> {
    const writer = this.#background?.writer;
    try {
      this.settle();
    } finally {
      this.#background = undefined;
      await writer?.close();
    }
  }

  /** Closes the log without a further write. */
  abandon(): void {
    this.#commits.failure ??= new Error(`${this.#rotation.active.path} is closed`);
    this.close();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    try {
      if (this.#commits.failure !== undefined) return;
      // All acknowledged entries are already durable. The commit index is only a hint.
      ignoringFullDisk(() =>
        this.#commit(() => this.#meta.write("hard_state", this.#withClampedCommit(this.#hardState)))
      );
    } finally {
      this.#commits.failure ??= new Error(`${this.#rotation.active.path} is closed`);
      this.#rotation.close();
      this.#syncRecordFile?.close();
    }
  }

  #syncRecord(lastIndex = this.#lastIndex, lastTerm = this.#lastTerm): LogWitness {
    const { term, votedFor } = this.#hardState;
    const { clusterId = "", nodeId = 0, incarnation = 0 } = this.#identity ?? {};
    const knows = STATE_VERSION_NEWEST;
    const hasUnsynced = this.#hasUnsynced;
    return {
      lastIndex,
      lastTerm,
      term,
      votedFor,
      clusterId,
      nodeId,
      incarnation,
      knows,
      hasUnsynced,
    };
  }

  get #meta(): LogMeta {
    return this.#rotation.active.meta;
  }

  /** Runs a write that ends in one commit, after the append in progress. */
  #commit(write: () => void): void {
    this.settle();
    this.#commits.run(write);
  }

  #load(): void {
    const { active: { path, meta, rows }, lastSealedIndex } = this.#rotation;
    const identity = meta.read("identity");
    if (identity !== undefined) {
      this.#identity = { ...identity, runs: identity.runs ?? [] };
      this.#rotation.stagger(identity.nodeId);
    }
    this.#hardState = meta.read("hard_state") ?? this.#hardState;
    const lastRow = rows.atOrBefore(Number.MAX_SAFE_INTEGER) ??
      (lastSealedIndex === undefined ? undefined : this.#rotation.rowContaining(lastSealedIndex));
    this.#lastIndex = this.#snapshot.index;
    this.#lastTerm = this.#snapshot.term;
    this.#endBytes = lastRow?.endBytes ?? 0;
    this.#startBytes = this.#endBytes;
    if (lastRow !== undefined && lastRow.last > this.#snapshot.index) {
      const liveRow = this.#rotation.rowContaining(this.firstIndex);
      this.#lastIndex = lastRow.last;
      this.#lastTerm = lastRow.lastTerm;
      this.#startBytes = liveRow.endBytes - liveRow.dataBytes;
      this.#verifyEnd(lastRow);
    }
    const commit = Math.max(this.#hardState.commit, lastRow?.commit ?? 0, this.#snapshot.index);
    this.#hardState = { ...this.#hardState, commit };
    if (commit > this.#lastIndex) {
      const where = `entries ${this.#lastIndex + 1}..${commit}`;
      throw new LogCorruptError(path, where, "they are missing");
    }
    if (this.#hardState.term < this.#lastTerm) {
      const problem = `the last entry has term ${this.#lastTerm}, the node ${this.#hardState.term}`;
      throw new LogCorruptError(path, '"hard_state" of the meta table', problem);
    }
  }

  /** Clamps the commit index to the stored entries. A quorum may have committed later ones. */
  #withClampedCommit(state: HardState): HardState {
    return { ...state, commit: Math.min(state.commit, this.#lastIndex) };
  }

  /** Reads rows backwards from the last one, which verifies them. */
  #verifyEnd({ first, dataBytes: bytes }: LogRow): void {
    for (let rows = 1; first > this.firstIndex && rows < OPEN_VERIFY_ROWS; rows++) {
      const row = this.#rotation.rowContaining(first - 1);
      bytes += row.dataBytes;
      if (bytes > OPEN_VERIFY_BYTES) break;
      first = row.first;
    }
  }

  /** Asserts that these entries may follow the present log, given the state written with them. */
  #checkAppend(entries: readonly Entry[], state: HardState): void {
    const first = entries[0].index;
    const last = entries[entries.length - 1];
    assert(first >= this.firstIndex && first <= this.#lastIndex + 1, "no gap in the log");
    assert(first > this.#hardState.commit, "a committed entry is never replaced");
    assert(last.index === first + entries.length - 1, "entries of a batch are contiguous");
    assert(last.term <= state.term, "no entry is of a later term than the node");
  }

  /** Appends at the end. If `written` is given, the worker writes and this returns false. */
  #appendAtEnd(
    entries: readonly Entry[],
    state: HardState,
    written: ((outcome: AppendOutcome) => void) | undefined,
  ): boolean {
    const { active } = this.#rotation;
    const background = written && this.#background;
    const commit = Math.min(state.commit, entries[entries.length - 1].index);
    const memory = background === undefined
      ? this.#rowMemory ??= new RowMemory(new ArrayBuffer(INLINE_ROWS_BYTES))
      : background.writer.memory;
    const { rows, endBytes } = active.rows.encode(entries, this.#endBytes, commit, memory);
    const rowBytes = endBytes - this.#endBytes;
    const needsCheckpoint = this.#rotation.countAppend(rowBytes);
    if (background !== undefined && written !== undefined) {
      const finish = () => {
        this.#onAppended(entries, endBytes);
        this.#hardState = state;
        this.#syncRecordFile?.write(this.#syncRecord());
      };
      const job = { rows, checkpoints: needsCheckpoint, ...this.#rotation.takePreparation() };
      background.begin(active, job, { rowBytes, finish, written });
      return false;
    }
    this.#commits.run(() => active.append(rows), "append", /* bytes */ 0, rowBytes);
    this.#onAppended(entries, endBytes);
    if (needsCheckpoint) this.#commits.guard(() => active.checkpoint());
    return true;
  }

  /** Appends entries that replace existing ones, or that come with a new term or vote. */
  #replaceEnd(entries: readonly Entry[], state: HardState, stateChanged: boolean): void {
    const { active } = this.#rotation;
    const first = entries[0].index;
    // The row with the first replaced entry is removed. Its earlier entries are written again.
    const cutRow = first <= this.#lastIndex ? this.#readRow(first) : undefined;
    const keptEntries = cutRow?.entries.slice(0, first - cutRow.first) ?? [];
    const startBytes = cutRow === undefined ? this.#endBytes : cutRow.endBytes - cutRow.dataBytes;
    const commit = Math.min(state.commit, entries[entries.length - 1].index);
    // Before the first live entry, the row has only compacted entries, which are not needed.
    const batch = first === this.firstIndex ? entries : [...keptEntries, ...entries];
    const { rows, endBytes } = active.rows.encode(batch, startBytes, commit);
    // Lower the sync record first. Otherwise, after a crash, the shorter log would look as if it
    // had lost synced entries.
    if (cutRow !== undefined) {
      this.#syncRecordFile?.writeDurably(this.#syncRecord(first - 1, this.term(first - 1)));
    }
    crashPoint("append_before");
    this.#commits.run(() =>
      this.#rotation.truncate(cutRow?.first ?? first, () => {
        if (stateChanged) this.#meta.write("hard_state", { ...state, commit });
        for (const row of rows) active.rows.write(row);
        crashPoint("append_in_transaction");
      }), "append");
    crashPoint("append_after");
    if (cutRow !== undefined) this.#cache.truncate(first);
    this.#lastReadRow = undefined;
    this.#onAppended(entries, endBytes);
    const needsCheckpoint = this.#rotation.countAppend(endBytes - startBytes);
    if (needsCheckpoint) this.#commits.guard(() => active.checkpoint());
  }

  /** Notes that the appended entries are durable. */
  #onAppended(entries: readonly Entry[], endBytes: number): void {
    const last = entries[entries.length - 1];
    this.#endBytes = endBytes;
    this.#lastIndex = last.index;
    this.#lastTerm = last.term;
    this.#cache.push(entries);
  }

  #readRow(index: number): LogRow {
    const cached = this.#lastReadRow;
    if (cached !== undefined && cached.first <= index && index <= cached.last) return cached;
    this.#lastReadRow = this.#commits.guard(() => this.#rotation.rowContaining(index));
    return this.#lastReadRow;
  }
}
