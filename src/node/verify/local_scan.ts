import { type Clock, sleep } from "../../base/clock.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { damageOf, LogCorruptError } from "../../storage/errors.ts";
import { withCorruptionErrors } from "../../storage/log/database.ts";
import { databasePath, DATABASES_MAX } from "../../storage/log/rotation.ts";
import { findWalDamage, suspectsWalDamage } from "../../storage/sqlite/wal_damage.ts";
import { ScanControl } from "../../storage/verify/task.ts";
import type { Report } from "./messages.ts";

/**
 * A member that has not applied the verification's entry within this time is reported as
 * unverified.
 */
const APPLY_WAIT_MS = 30_000;
/** The log is read on the event loop, with a pause after this many bytes. */
const LOG_STEP_BYTES = 64 * 1024;
/** A row of the log counts as at least this many bytes. */
const LOG_ROW_BYTES = 1024;
/**
 * A scan is aborted if state.db and its -wal file grow by more than this share of the free space.
 */
const HELD_SHARE_MAX = 1 / 3;

export interface LocalScanOptions {
  readonly storage: Pick<
    NodeStorage,
    "scans" | "log" | "ops" | "disk" | "directory" | "stateBytes"
  >;
  readonly clock: Clock;
  readonly index: number;
  readonly bytesPerSecond: number | undefined;
  /** Called when the scan has a result, unless it was stopped. */
  readonly onEnd: () => void;
}

/**
 * This node's part of a verification. It computes the digest of state.db as of one index, for
 * comparison with the other members, and then checks the log's files for damage.
 */
export class LocalScan {
  /** The error that has shown damage. */
  damage: unknown;
  readonly #options: LocalScanOptions;
  readonly #control = new ScanControl();
  readonly #bytesBefore: number;
  /** The time by which the entry at `index` must be applied; Infinity once the scan has begun. */
  #deadlineMs: number;
  #outcome: Pick<Report, "result" | "detail" | "digest"> = { result: "running", detail: "" };

  constructor(options: LocalScanOptions) {
    this.#options = options;
    this.#bytesBefore = options.storage.stateBytes();
    this.#deadlineMs = options.clock.monotonicMs() + APPLY_WAIT_MS;
  }

  report(): Report {
    const { index } = this.#options;
    const detail = this.#outcome.result === "running" ? this.#abortReason() : undefined;
    if (detail !== undefined) {
      this.stop();
      this.#outcome = { result: "unverified", detail };
    }
    const percent = this.#outcome.result === "running" ? this.#control.percent : 100;
    return { kind: "report", index, percent, ...this.#outcome };
  }

  /** Starts the scan. Call it immediately after the entry at `index` is applied. */
  begin(): void {
    const { storage, bytesPerSecond, onEnd } = this.#options;
    if (this.#control.isStopped) return;
    this.#deadlineMs = Infinity;
    void storage.scans.digest(this.#control, bytesPerSecond).then(async (digest) => {
      await this.#scanLog();
      this.#outcome = { result: "ok", detail: "", digest };
    }).catch((error: Error) => {
      const isDamage = damageOf(error) !== undefined;
      if (isDamage) this.damage = error;
      this.#outcome = { result: isDamage ? "damaged" : "unverified", detail: error.message };
    }).then(() => this.#control.isStopped || onEnd());
  }

  stop(): void {
    this.#control.stop();
  }

  /** Why the scan must be aborted; undefined if it may continue. */
  #abortReason(): string | undefined {
    const { storage: { ops, disk, directory, stateBytes }, clock, index } = this.#options;
    const hasMissedIndex = this.#deadlineMs !== Infinity && ops.applied.index > index;
    if (hasMissedIndex || clock.monotonicMs() > this.#deadlineMs) return "it is catching up";
    // The -wal file cannot be reused while the scan reads.
    const heldBytes = stateBytes() - this.#bytesBefore;
    return heldBytes > disk.freeBytes(directory.path) * HELD_SHARE_MAX
      ? "the writes during the scan need the free space: raise verify-rate, or enlarge the volume"
      : undefined;
  }

  async #scanLog(): Promise<void> {
    const { storage, clock, index, bytesPerSecond = Infinity } = this.#options;
    const { log, ops, disk, directory } = storage;
    const pause = async (bytes: number): Promise<void> => {
      await sleep(clock, 1000 * bytes / bytesPerSecond);
      if (this.#control.isStopped) throw new Error("the scan was stopped");
    };
    await pause(0);
    let next = 0;
    let bytes = 0;
    for (;;) {
      // The log may have been compacted during a pause.
      next = Math.max(next, log.firstIndex);
      if (next > index) break;
      const { last, dataBytes } = log.verifyRow(next);
      ops.work.pressure.reportAllocation(dataBytes);
      next = last + 1;
      bytes += Math.max(dataBytes, LOG_ROW_BYTES);
      if (bytes < LOG_STEP_BYTES) continue;
      await pause(bytes);
      bytes = 0;
    }
    // A restart reads every frame of a -wal file, including those that SQLite no longer reads now.
    for (let number = 0; number < DATABASES_MAX; number++) {
      const path = databasePath(directory.logPath, number);
      // Ignore an error here. The check below throws it again, as an error of the log.
      const isSuspect = await suspectsWalDamage(disk, path, pause).catch(() => true);
      if (this.#control.isStopped) throw new Error("the scan was stopped");
      if (!isSuspect) continue;
      log.settle();
      const offset = withCorruptionErrors(path, () => findWalDamage(disk, path));
      if (offset === undefined) continue;
      throw new LogCorruptError(`${path}-wal`, `offset ${offset}`, "it is damaged");
    }
  }
}
