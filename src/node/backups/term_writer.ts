import { type Clock, sleep } from "../../base/clock.ts";
import { type Entropy, randomHex } from "../../base/entropy.ts";
import type { Logger } from "../../base/log.ts";
import type { BackupConfig } from "../../server/config.ts";
import { audit, COMPARED_ENTRIES, continuation, intact, type Unusable } from "./audit.ts";
import type { Point } from "./archive.ts";
import { type Author, snapshotDirectory, wholeMs } from "./layout.ts";
import type { BackupObjects } from "./objects.ts";
import { prune } from "./prune.ts";
import { Shipper } from "./shipper.ts";
import { publish, uploadParts } from "./snapshot_upload.ts";
import type { BackupSource, SourceSnapshot } from "./source.ts";

const RETRY_MS_MAX = 30_000;
/** The location is listed again after this many intervals, within these limits. */
const AUDIT_INTERVALS = 15;
const AUDIT_MS_MAX = 600_000;
/** The interval between listings grows in proportion to the number of objects, in units of this. */
const AUDIT_OBJECTS = 2000;
const IDLE_MARK_MS = 60_000;
const PRUNE_MS = 3_600_000;
const LOG_WAIT_MS = 20;

export interface TermWriterOptions
  extends Pick<BackupConfig, "keep" | "snapshotEveryMs" | "logEveryMs"> {
  readonly objects: BackupObjects;
  readonly source: BackupSource;
  readonly clock: Clock;
  readonly entropy: Entropy;
  readonly logger: Logger;
  /** Logs a failure that is retried. */
  readonly warn: (message: string, reason: string) => void;
}

/** A chain that this leader appends to. */
interface Writing {
  readonly kind: "writing";
  readonly shipper: Shipper;
  /** The newest complete snapshot; undefined until a new chain has its first. */
  snapshot: Point | undefined;
  /** The first snapshot of a new chain, until its upload begins. */
  opened: SourceSnapshot | undefined;
}

/** The location has not been listed yet, needs a new chain, or has a chain to append to. */
type State = { readonly kind: "unknown" } | Unusable | Writing;

/** Thrown to leave work that is no longer wanted. */
class Abandoned extends Error {
  override name = "Abandoned";
}

/** Writes the backup during one term of this node as the leader: see README.md. */
export class TermWriter {
  readonly author: Author;
  readonly #options: TermWriterOptions;
  #state: State = { kind: "unknown" };
  /** When that state began, on the monotonic clock. */
  #enteredMs = 0;
  /** The log, and snapshots with pruning, each have one task at a time. */
  #isShipping = false;
  #isUploading = false;
  #isEnded = false;
  #isHurried = false;
  /** Whether entries wait that were applied before this term, or during a failure. */
  #isCatchingUp = true;
  /** When each kind of work is due, on the monotonic clock. */
  readonly #dueMs = { round: 0, audit: 0, idleMark: 0, snapshot: 0, prune: 0, chain: 0 };
  /** Segments follow each other without a pause until the log has this index. */
  #roundIndex = 0;
  #chainCount = 0;
  #logError: string | undefined;
  #snapshotError: string | undefined;
  /** Attempts that have failed since the last one that succeeded. */
  failures = 0;

  constructor(options: TermWriterOptions, term: number) {
    this.#options = options;
    this.author = { term, id: randomHex(options.entropy, 4) };
    this.#dueMs.idleMark = options.clock.monotonicMs() + IDLE_MARK_MS;
  }

  /** The last index that can be restored: 0 if none, undefined while that is not known. */
  get index(): number | undefined {
    const state = this.#state;
    if (state.kind === "unknown") return undefined;
    return state.kind === "writing" && state.snapshot !== undefined ? state.shipper.position : 0;
  }

  /** The last index in the chain's log, which continues while its first snapshot is uploaded. */
  get position(): number | undefined {
    return this.#state.kind === "writing" ? this.#state.shipper.position : undefined;
  }

  get snapshot(): Point | undefined {
    return this.#state.kind === "writing" ? this.#state.snapshot : undefined;
  }

  /** Why the backup is unhealthy; undefined if it is. */
  get problem(): string | undefined {
    const state = this.#state;
    const error = this.#logError ?? this.#snapshotError;
    if (error !== undefined) return error;
    if (state.kind === "unknown") return "the backup location has not been checked yet";
    if (state.kind === "unusable") return state.reason;
    if (state.snapshot === undefined) return "the first snapshot is being written";
    return this.#isCatchingUp ? "the backup is catching up with the log" : undefined;
  }

  /** Whether the last attempt has failed, or the chain that is needed cannot be started now. */
  get isStuck(): boolean {
    const { clock, source } = this.#options;
    const mustWait = clock.monotonicMs() < this.#dueMs.chain || source.confirmedMs() === -Infinity;
    return this.failures > 0 || (this.#state.kind === "unusable" && mustWait);
  }

  /** When the next round begins; 0 while work is in progress, whose end may make more work due. */
  get dueMs(): number {
    return this.#isShipping || this.#isUploading ? 0 : this.#dueMs.round;
  }

  /** Starts the work that is due. */
  tick(nowMs: number): void {
    const state = this.#state;
    if (!this.#isShipping && (nowMs >= this.#dueMs.round || this.#mayHurry)) {
      const round = state.kind === "writing"
        ? this.#append(state, nowMs)
        : state.kind === "unknown"
        ? this.#open()
        : this.#mayBegin(nowMs) && this.#begin(state);
      if (round !== false) void this.#ship(round, nowMs);
    }
    if (this.#isUploading || state.kind !== "writing") return;
    const task = this.#isSnapshotDue(state, nowMs)
      ? this.#snapshot(state)
      : state.snapshot !== undefined && nowMs >= this.#dueMs.prune && this.#prune(state);
    if (task === false) return;
    this.#isUploading = true;
    void task.finally(() => this.#isUploading = false);
  }

  /** From now on, applied entries are written at once: the node is about to stop. */
  hurry(): void {
    this.#isHurried = true;
    this.failures = 0;
    if (this.snapshot === undefined) this.#dueMs.snapshot = 0;
  }

  end(): void {
    this.#isEnded = true;
    this.#enter({ kind: "unknown" });
  }

  get #mayHurry(): boolean {
    const { index } = this.#options.source.applied();
    return this.#isHurried && this.failures === 0 && (this.position ?? -1) < index;
  }

  /** A deposed leader takes its successor's entries for another history: it must start no chain. */
  #mayBegin(nowMs: number): boolean {
    return nowMs >= this.#dueMs.chain && this.#options.source.confirmedMs() >= this.#enteredMs;
  }

  async #ship(round: Promise<void>, startMs: number): Promise<void> {
    const { logEveryMs, logger, warn } = this.#options;
    const before = this.#state;
    this.#isShipping = true;
    try {
      await round;
      if (this.#logError !== undefined) logger.info("backup resumed", {});
      this.#logError = undefined;
      if (this.#snapshotError === undefined) this.failures = 0;
      const isPaced = this.#state === before && before.kind === "writing" &&
        before.shipper.position >= this.#roundIndex;
      if (isPaced) this.#isCatchingUp = false;
      this.#dueMs.round = isPaced ? startMs + logEveryMs : 0;
    } catch (error) {
      if (error instanceof Abandoned || this.#isEnded) return;
      this.#logError = messageOf(error);
      this.#isCatchingUp = true;
      this.#roundIndex = 0;
      this.#dueMs.round = this.#retryMs();
      warn("backup failed, retrying", this.#logError);
    } finally {
      this.#isShipping = false;
    }
  }

  /** Continues the newest chain if that is possible. */
  async #open(): Promise<void> {
    const { objects, source, clock, snapshotEveryMs } = this.#options;
    const found = await audit(objects, source.cluster(), this.author);
    this.#check();
    if (found.kind === "unusable") return this.#enter(found);
    const end = await continuation(objects, found, source.log);
    this.#check();
    if ("kind" in end) return this.#enter(end);
    const { chain, snapshot } = found;
    const shipper = new Shipper(objects, source, { chain, author: this.author, end });
    const waitMs = snapshot.logTimeMs! + snapshotEveryMs - source.logTimeMs();
    this.#dueMs.snapshot = clock.monotonicMs() + Math.min(snapshotEveryMs, waitMs);
    this.#planAudit(found.log.objectCount);
    this.#enter({ kind: "writing", shipper, snapshot, opened: undefined });
  }

  /** Starts a new chain. */
  async #begin({ reason, number }: Unusable): Promise<void> {
    const { objects, source, clock, logger, logEveryMs, snapshotEveryMs } = this.#options;
    const opened = await source.snapshot();
    if (this.#isEnded) return opened.reader.close();
    // A long log, or a nearly full disk, is compacted whatever the backup needs.
    if (opened.copy.index < source.log.firstIndex - 1) {
      opened.reader.close();
      throw new Error(COMPACTED);
    }
    const chain = { cluster: source.cluster(), number: (number ?? 0) + 1 };
    // The log begins shortly before the snapshot, so that the next leader has entries to compare.
    const index = Math.max(source.log.firstIndex - 1, opened.copy.index - COMPARED_ENTRIES);
    const end = { index, timeMs: wholeMs(opened.copy.timeMs) };
    const shipper = new Shipper(objects, source, { chain, author: this.author, end });
    const level = number === undefined && this.#chainCount === 0 ? "info" : "warn";
    logger[level]("starting a new chain of backups", { chain: chain.number, reason });
    // Two copies of a cluster replace each other's chains, but ever more rarely.
    const pauseMs = Math.min(logEveryMs, 1000) * 4 ** this.#chainCount++;
    this.#dueMs.chain = clock.monotonicMs() + Math.min(snapshotEveryMs, pauseMs);
    this.#dueMs.snapshot = 0;
    this.#enter({ kind: "writing", shipper, snapshot: undefined, opened });
  }

  /** Writes a segment, or an idle marker, and lists the location when that is due. */
  async #append(state: Writing, nowMs: number): Promise<void> {
    const { source, logEveryMs } = this.#options;
    const { shipper } = state;
    const { index } = source.applied();
    // What is applied meanwhile waits for the next round: each segment costs a write.
    if (shipper.position >= this.#roundIndex) this.#roundIndex = index;
    const idleMarkMs = nowMs + Math.max(IDLE_MARK_MS, logEveryMs);
    if (shipper.position < index) {
      this.#dueMs.idleMark = idleMarkMs;
      if (!await shipper.ship()) return this.#abandon(state, COMPACTED);
    } else if (nowMs >= this.#dueMs.idleMark && source.log.lastIndex === shipper.position) {
      // Since then, another leader may have committed entries.
      const unsureMs = nowMs - source.confirmedMs();
      if (unsureMs < IDLE_MARK_MS) await shipper.markIdle(this.#timeOfDayMs() - unsureMs);
      this.#dueMs.idleMark = idleMarkMs;
    }
    this.#check();
    const isDue = nowMs >= this.#dueMs.audit || this.#logError !== undefined;
    if (isDue && state.snapshot !== undefined) await this.#audit(state);
  }

  async #audit(state: Writing): Promise<void> {
    const { objects, source } = this.#options;
    const { snapshot, shipper: { chain, position } } = state;
    const found = intact(await audit(objects, source.cluster(), this.author), chain, position);
    this.#check();
    if (found.kind === "unusable") return this.#abandon(state, found.reason, found.number);
    this.#planAudit(found.log.objectCount);
    if (state.snapshot !== snapshot || found.snapshot.index >= snapshot!.index) return;
    // The newest snapshot is lost, but an older one and the log restore everything.
    state.snapshot = found.snapshot;
    this.#dueMs.snapshot = 0;
  }

  #planAudit(objectCount: number): void {
    const { clock, logEveryMs } = this.#options;
    const pauseMs = AUDIT_INTERVALS * logEveryMs * (1 + objectCount / AUDIT_OBJECTS);
    this.#dueMs.audit = clock.monotonicMs() + Math.min(AUDIT_MS_MAX, pauseMs);
  }

  #abandon({ shipper: { chain } }: Writing, reason: string, newest = 0): void {
    this.#enter({ kind: "unusable", reason, number: Math.max(chain.number, newest) });
  }

  #enter(state: State): void {
    if (this.#state.kind === "writing") this.#state.opened?.reader.close();
    this.#state = state;
    this.#enteredMs = this.#options.clock.monotonicMs();
    this.#snapshotError = undefined;
  }

  #isSnapshotDue({ snapshot, shipper }: Writing, nowMs: number): boolean {
    return nowMs >= this.#dueMs.snapshot && shipper.position > (snapshot?.index ?? -1);
  }

  /** Writes a snapshot. The log is written meanwhile. */
  async #snapshot(state: Writing): Promise<void> {
    const { clock, snapshotEveryMs, warn } = this.#options;
    try {
      await this.#upload(state);
      this.#check(state);
      this.#snapshotError = undefined;
      this.#dueMs.snapshot = clock.monotonicMs() + snapshotEveryMs;
      this.#dueMs.prune = 0;
    } catch (error) {
      if (state !== this.#state) return;
      this.#snapshotError = `a snapshot failed: ${messageOf(error)}`;
      this.#dueMs.snapshot = this.#retryMs();
      warn("backup failed, retrying", this.#snapshotError);
    }
  }

  /** Counts a failure, and returns when to try again. */
  #retryMs(): number {
    const { clock, logEveryMs } = this.#options;
    const waitMs = Math.min(logEveryMs, 1000) * 2 ** Math.min(++this.failures, 10);
    return clock.monotonicMs() + Math.min(RETRY_MS_MAX, waitMs);
  }

  async #upload(state: Writing): Promise<void> {
    const { objects, source, clock, entropy, logger } = this.#options;
    const { shipper, opened } = state;
    state.opened = undefined;
    const snapshot = opened ?? await source.snapshot();
    const { index } = snapshot.copy;
    const timeMs = this.#timeOfDayMs();
    // A state has no log time before the first write.
    const logTimeMs = snapshot.copy.logTimeMs || source.logTimeMs();
    const taken = { ...snapshot.copy, timeMs, logTimeMs };
    const directory = snapshotDirectory(shipper.chain, taken, randomHex(entropy, 4));
    const options = { objects, clock, directory, check: () => this.#check(state) };
    const stored = await uploadParts(snapshot, options).finally(() => snapshot.reader.close());
    // The log must reach a snapshot before it counts: the next leader continues after both.
    while (shipper.position < index) {
      this.#check(state);
      if (this.#logError === undefined) this.#dueMs.round = 0;
      await sleep(clock, LOG_WAIT_MS);
    }
    await publish({ ...stored, roster: source.roster?.() }, options);
    if (state.snapshot === undefined) this.#planAudit(0);
    state.snapshot = { index, timeMs };
    logger.info("snapshot backed up", { index });
  }

  async #prune(state: Writing): Promise<void> {
    const { objects: { store }, source, keep, clock, warn } = this.#options;
    this.#dueMs.prune = clock.monotonicMs() + PRUNE_MS;
    await prune({
      store,
      chain: state.shipper.chain,
      term: this.author.term,
      keep,
      logTimeMs: source.logTimeMs(),
      wallOffsetMs: source.applied().wall.offsetMs,
      check: () => this.#check(state),
    }).catch((error) => {
      if (state === this.#state) warn("old backups cannot be deleted", messageOf(error));
    });
  }

  /** By the clock that dates the entries. */
  #timeOfDayMs(): number {
    const { source } = this.#options;
    return wholeMs(source.logTimeMs() + source.applied().wall.offsetMs);
  }

  #check(state = this.#state): void {
    if (this.#isEnded || state !== this.#state) throw new Abandoned("it is no longer wanted");
  }
}

const COMPACTED = "entries were compacted before they were backed up";

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
