import { Buffer } from "node:buffer";
import { type Clock, sleep } from "../../base/clock.ts";
import { type Entropy, randomHex } from "../../base/entropy.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { BackupConfig } from "../../server/config.ts";
import type { Point } from "./archive.ts";
import { audit, checkOwnChain, COMPARED_ENTRIES, type Unusable } from "./audit.ts";
import {
  type Author,
  descriptorName,
  partName,
  snapshotDirectory,
  type SnapshotRef,
  wholeMs,
} from "./layout.ts";
import type { BackupObjects, StoredSnapshot } from "./objects.ts";
import type { Pruner } from "./pruner.ts";
import type { Shipper } from "./shipper.ts";
import type { BackupSource, SourceSnapshot } from "./source.ts";

/**
 * An audit lists the backup location to detect lost objects. The base pause between audits is this
 * multiple of `logEveryMs`.
 */
const AUDIT_INTERVALS = 15;
/** The longest pause between audits, and the shortest between the idle audits of `isAuditDue`. */
const AUDIT_MS_MAX = 600_000;
/** The pause between audits grows by its base length for every this many objects in the listing. */
const AUDIT_OBJECTS = 2000;
/** Where requests are billed, an idle leader waits a minute for each 1,000 objects it has listed. */
const IDLE_AUDIT_MS_PER_OBJECT = 60;
/**
 * Where requests are billed, the newest snapshot's descriptor is read this often between audits.
 */
const PROBE_MS = 60_000;
/** How often an uploaded snapshot checks whether the uploaded log has reached its index. */
const LOG_WAIT_MS = 20;
/** The largest segment that serves as a sample, which each follower reads repeatedly. */
const SAMPLE_BYTES_MAX = 64 * 1024;

/**
 * The size of the parts in which a snapshot is uploaded. A part is in memory up to three times
 * while it is compressed and encrypted.
 */
const PART_BYTES = 8 * 1024 * 1024;
/** The number of bytes that are read per event loop iteration. */
const STEP_BYTES = 256 * 1024;
/** The longest pause after a part. */
const PAUSE_MS_MAX = 1000;

export interface ChainOptions
  extends Pick<BackupConfig, "keep" | "snapshotEveryMs" | "logEveryMs"> {
  readonly objects: BackupObjects;
  readonly source: BackupSource;
  readonly clock: Clock;
  readonly entropy: Entropy;
  readonly logger: Logger;
  /** Logs a failure that is retried. */
  readonly warn: (message: string, reason: string) => void;
}

/** What a chain needs from the leader that writes its log. */
export interface ChainOwner {
  readonly author: Author;
  /** Counts a failure, and returns when to try again. */
  recordFailure(): number;
  /** Asks for the next segment now, because a snapshot waits for it. */
  hurryLog(): void;
  readonly pruner: Pick<Pruner, "onUploadStart" | "onSnapshotFinished">;
}

/**
 * How the writer begins: with a chain in the location, which has a snapshot, or with a new chain,
 * whose first snapshot this node has opened but not yet uploaded.
 */
type ChainStart =
  | { readonly kind: "stored"; readonly snapshot: SnapshotRef; readonly objectCount: number }
  | { readonly kind: "new"; readonly opened: SourceSnapshot };

/** Thrown to abort work that is no longer wanted. */
export class Abandoned extends Error {
  override name = "Abandoned";

  constructor() {
    super("it is no longer wanted");
  }
}

/**
 * Uploads the snapshots of the chain that this leader appends to, and audits the chain, until it is
 * closed. A chain is a series of snapshots with the log between them; `shipper` uploads the log.
 */
export class ChainWriter {
  readonly kind = "writing";
  readonly shipper: Shipper;
  /** The newest complete snapshot; undefined until a new chain has its first. */
  snapshot: Point | undefined;
  /** Why the last attempt to write a snapshot failed. */
  error: string | undefined;
  /**
   * The log before this index may be pruned if the chain has no snapshot yet, because the next
   * attempt to upload one will not need it.
   */
  neededIndex = 0;
  readonly #options: ChainOptions;
  readonly #owner: ChainOwner;
  /** When each kind of work is due, on the monotonic clock. */
  readonly #dueMs = { snapshot: 0, audit: 0, idleAudit: 0, probe: 0 };
  /** The name of the descriptor of `snapshot`. */
  #descriptor: string | undefined;
  /** The shipper's `segmentCount` at the last listing. */
  #auditedSegments = 0;
  /** The first snapshot of a new chain, until its upload begins. */
  #firstSnapshot: SourceSnapshot | undefined;
  /** Whether this writer has completed a snapshot. */
  #hasPublished = false;
  #isClosed = false;

  constructor(options: ChainOptions, owner: ChainOwner, shipper: Shipper, start: ChainStart) {
    this.#options = options;
    this.#owner = owner;
    this.shipper = shipper;
    if (start.kind === "new") {
      this.#firstSnapshot = start.opened;
      return;
    }
    const { source, clock, snapshotEveryMs } = options;
    this.snapshot = start.snapshot;
    this.#descriptor = start.snapshot.descriptor;
    const waitMs = start.snapshot.logTimeMs! + snapshotEveryMs - source.logTimeMs();
    this.#dueMs.snapshot = clock.monotonicMs() + Math.min(snapshotEveryMs, waitMs);
    this.#scheduleAudit(start.objectCount);
  }

  /**
   * The name of a small object of the chain, by which followers recognize the location. If possible
   * it is one that this leader has written, because those are missing from an outdated copy of the
   * location.
   */
  get sample(): string | undefined {
    if (this.snapshot === undefined) return undefined;
    if (this.#hasPublished) return this.#descriptor;
    const segment = this.shipper.firstSegment;
    if (segment === undefined) return undefined;
    return segment.bytes > SAMPLE_BYTES_MAX ? this.#descriptor : segment.name;
  }

  /** Starts a snapshot, if one is due. The result never rejects. */
  startDueSnapshot(nowMs: number): Promise<void> | undefined {
    const hasNewEntries = this.shipper.position > (this.snapshot?.index ?? -1);
    return nowMs >= this.#dueMs.snapshot && hasNewEntries ? this.#writeSnapshot() : undefined;
  }

  /** Retries a failed first snapshot immediately, because nothing can be restored without it. */
  retryFirstSnapshotNow(): void {
    if (this.snapshot === undefined) this.#dueMs.snapshot = 0;
  }

  /**
   * Whether to list the chain again. Where requests are billed, a regular audit also waits for
   * `AUDIT_INTERVALS` uploaded segments. With fewer uploads, only the rarer idle audit is due.
   */
  isAuditDue(nowMs: number): boolean {
    if (!this.#options.objects.store.billsRequests) return nowMs >= this.#dueMs.audit;
    const isBusy = this.shipper.segmentCount - this.#auditedSegments >= AUDIT_INTERVALS;
    return nowMs >= this.#dueMs.idleAudit || (isBusy && nowMs >= this.#dueMs.audit);
  }

  /** Notices an emptied bucket with one cheap request, and then makes an audit due. */
  async probe(nowMs: number): Promise<void> {
    const { store } = this.#options.objects;
    if (!store.billsRequests || this.#descriptor === undefined) return;
    if (nowMs < this.#dueMs.probe || this.isAuditDue(nowMs)) return;
    this.#dueMs.probe = nowMs + PROBE_MS;
    if (await store.get(this.#descriptor) === undefined) this.#dueMs.idleAudit = 0;
  }

  /** Lists a chain that has a snapshot. Returns the reason if it cannot be continued. */
  async audit(): Promise<Unusable | undefined> {
    const { objects, source } = this.#options;
    const { snapshot, shipper: { chain, position } } = this;
    const list = async (location: BackupObjects) =>
      checkOwnChain(await audit(location, source.cluster(), this.#owner.author), chain, position);
    let found = await list(objects);
    // One wrong listing must not end a chain.
    if (found.kind === "unusable") found = await list(objects.listedTwice());
    this.#throwIfClosed();
    if (found.kind === "unusable") return found;
    this.#scheduleAudit(found.log.objectCount);
    if (this.snapshot === snapshot && found.snapshot.index < snapshot!.index) {
      // The newest snapshot is lost, but an older one and the log restore everything.
      this.snapshot = found.snapshot;
      this.#descriptor = found.snapshot.descriptor;
      this.#dueMs.snapshot = 0;
    }
    return undefined;
  }

  /** Work in progress ends at its next step. */
  close(): void {
    this.#isClosed = true;
    this.#firstSnapshot?.reader.close();
  }

  /** Schedules the next audit and probe, after a listing of `objectCount` objects. */
  #scheduleAudit(objectCount: number): void {
    const { clock, logEveryMs } = this.#options;
    const pauseMs = AUDIT_INTERVALS * logEveryMs * (1 + objectCount / AUDIT_OBJECTS);
    const nowMs = clock.monotonicMs();
    this.#dueMs.audit = nowMs + Math.min(AUDIT_MS_MAX, pauseMs);
    this.#dueMs.idleAudit = nowMs + Math.max(AUDIT_MS_MAX, objectCount * IDLE_AUDIT_MS_PER_OBJECT);
    this.#dueMs.probe = nowMs + PROBE_MS;
    this.#auditedSegments = this.shipper.segmentCount;
  }

  /** Uploads a snapshot. Log segments continue to be written meanwhile. */
  async #writeSnapshot(): Promise<void> {
    const { clock, snapshotEveryMs, warn } = this.#options;
    try {
      await this.#upload();
      this.#throwIfClosed();
      this.error = undefined;
      this.#dueMs.snapshot = clock.monotonicMs() + snapshotEveryMs;
    } catch (error) {
      if (this.#isClosed) return;
      this.error = `a snapshot failed: ${messageOf(error)}`;
      this.neededIndex = this.shipper.position - COMPARED_ENTRIES;
      this.#dueMs.snapshot = this.#owner.recordFailure();
      warn("backup failed, retrying", this.error);
    }
  }

  async #upload(): Promise<void> {
    const { source, clock, entropy, logger } = this.#options;
    const opened = this.#firstSnapshot;
    this.#firstSnapshot = undefined;
    const snapshot = opened ?? await source.snapshot();
    const { index } = snapshot.copy;
    const timeMs = timeOfDayMs(source);
    // A state has no log time before the first write.
    const logTimeMs = snapshot.copy.logTimeMs || source.logTimeMs();
    const timedCopy = { ...snapshot.copy, timeMs, logTimeMs };
    const directory = snapshotDirectory(this.shipper.chain, timedCopy, randomHex(entropy, 4));
    this.#owner.pruner.onUploadStart(directory);
    const stored = await this.#uploadParts(snapshot, directory).finally(() =>
      snapshot.reader.close()
    );
    // Publish the snapshot only once the uploaded log has reached its index. The next leader
    // appends to the chain only if the log continues from the snapshot without a gap.
    while (this.shipper.position < index) {
      this.#throwIfClosed();
      this.#owner.hurryLog();
      await sleep(clock, LOG_WAIT_MS);
    }
    this.#descriptor = await this.#publish({ ...stored, roster: source.roster?.() }, directory);
    this.#hasPublished = true;
    this.#owner.pruner.onSnapshotFinished(directory);
    if (this.snapshot === undefined) this.#scheduleAudit(/* objectCount */ 0);
    this.snapshot = { index, timeMs };
    logger.info("snapshot backed up", { index });
  }

  /** Writes the parts of a snapshot. Rejects if its file is damaged. */
  async #uploadParts(snapshot: SourceSnapshot, directory: string): Promise<StoredSnapshot> {
    const { objects, clock } = this.#options;
    const { copy, reader } = snapshot;
    await reader.verify(clock);
    const parts: string[] = [];
    for (let offset = 0; offset < copy.bytes; offset += PART_BYTES) {
      this.#throwIfClosed();
      const startMs = clock.monotonicMs();
      const part = await readPart(snapshot, offset, clock);
      parts.push(await objects.write(partName(directory, parts.length + 1), part));
      // Pause for as long as the part took, to leave half of the time to the clients.
      await sleep(clock, Math.min(PAUSE_MS_MAX, clock.monotonicMs() - startMs));
    }
    return { copy, parts };
  }

  /** Writes the descriptor of a snapshot, which makes it restorable. Returns its name. */
  async #publish(stored: StoredSnapshot, directory: string): Promise<string> {
    this.#throwIfClosed();
    const name = descriptorName(directory, stored.parts.length);
    return await this.#options.objects.write(name, Buffer.from(JSON.stringify(stored)));
  }

  #throwIfClosed(): void {
    if (this.#isClosed) throw new Abandoned();
  }
}

/** The current Unix time in milliseconds, derived from log time instead of this node's clock. */
export function timeOfDayMs(source: BackupSource): number {
  return wholeMs(source.logTimeMs() + source.applied().wall.offsetMs);
}

async function readPart(
  { copy, reader }: SourceSnapshot,
  offset: number,
  clock: Clock,
): Promise<Uint8Array> {
  const part = new Uint8Array(Math.min(PART_BYTES, copy.bytes - offset));
  for (let at = 0; at < part.length; at += STEP_BYTES) {
    reader.fill(part.subarray(at, at + STEP_BYTES), offset + at);
    await sleep(clock, 0);
  }
  return part;
}
