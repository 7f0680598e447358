import type { Clock } from "../../base/clock.ts";
import type { BackupStore } from "./store.ts";

/** The time between two checks of a directory, whose share may be unmounted at any time. */
const REPEAT_MS = 5000;
/** Replaces REPEAT_MS where requests are billed. */
const BILLED_REPEAT_MS = 600_000;
/** The pause after a first failure. It doubles with each further one. */
const RETRY_MS = 500;
/** The longest such pause where requests are billed. Elsewhere it is REPEAT_MS. */
const BILLED_RETRY_MS_MAX = 30_000;
/** A check that takes longer counts as failed, because a hung share never answers. */
const TIMEOUT_MS = 30_000;

/** Whether a node has found what another node has written to the backup location. */
export type Finding = "unchecked" | "found" | "missing" | "unreadable";

/** Checks repeatedly that this node's backup location has what other nodes have written. */
export class LocationCheck {
  readonly #store: BackupStore;
  readonly #clock: Clock;
  #finding: Finding = "unchecked";
  #subject = "";
  /** The number of consecutive failed checks. */
  #failures = 0;
  #dueMs = 0;
  /** When the running check began, on the monotonic clock; Infinity if none runs. */
  #startMs = Infinity;

  constructor(store: BackupStore, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  get finding(): Finding {
    return this.#clock.monotonicMs() - this.#startMs > TIMEOUT_MS ? "unreadable" : this.#finding;
  }

  /** Calls `isThere` if a check is due, which it is immediately when `subject` changes. */
  runIfDue(subject: string, isThere: () => Promise<boolean>): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.#startMs !== Infinity || (subject === this.#subject && nowMs < this.#dueMs)) return;
    this.#subject = subject;
    this.#startMs = nowMs;
    isThere().then(
      (isFound) => this.#recordFinding(isFound ? "found" : "missing"),
      () => this.#recordFinding("unreadable"),
    );
  }

  /** Records that this node has written the object itself. */
  assumeFound(): void {
    this.#finding = "found";
    this.#failures = 0;
  }

  #recordFinding(finding: Finding): void {
    this.#startMs = Infinity;
    this.#failures = finding === "found" ? 0 : this.#failures + 1;
    // One failure proves nothing, because the object may just have been pruned.
    if (this.#failures !== 1) this.#finding = finding;
    const { billsRequests } = this.#store;
    const repeatMs = billsRequests ? BILLED_REPEAT_MS : REPEAT_MS;
    const retryMsMax = billsRequests ? BILLED_RETRY_MS_MAX : REPEAT_MS;
    const retryMs = Math.min(RETRY_MS * 2 ** (this.#failures - 1), retryMsMax);
    this.#dueMs = this.#clock.monotonicMs() + (this.#failures === 0 ? repeatMs : retryMs);
  }
}
