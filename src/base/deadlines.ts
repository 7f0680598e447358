import type { Clock, Timer } from "./clock.ts";

/**
 * All tasks run at least this often, because no event reports a full disk or a changed wall clock.
 */
const RUN_ALL_INTERVAL_MS = 1000;
/**
 * When the earliest deadline moves later by less than this, the timer is left to fire early,
 * because that is cheaper than replacing it.
 */
const POSTPONE_MS_MIN = 40;

/** Does the work that is due. Returns the task's next deadline; Infinity if it has none. */
export type TaskRun = (nowMs: number) => number;

/** Work that runs at a deadline. */
export interface Task {
  readonly run: TaskRun;
  /**
   * The task runs within this time after `noteActivity`. Infinity: activity does not trigger it.
   */
  readonly afterActivityMs: number;
  dueMs: number;
}

export interface DeadlinesOptions {
  readonly clock: Pick<Clock, "monotonicMs" | "after">;
  /** Called with the error of a task. No task runs after it. */
  readonly fatal: (error: unknown) => void;
  /** Called at each wake-up, with the time by which the timer fired late. */
  readonly onWake?: (lateMs: number) => void;
}

/**
 * The timed work of a node, on one timer that is set to the earliest deadline. All times are on the
 * monotonic clock. A task may run before its deadline, and must then check what is due.
 */
export class Deadlines {
  /**
   * A recent clock reading. After `noteActivity`, it is refreshed within the shortest
   * `afterActivityMs`.
   */
  nowMs: number;
  /** The planned time of the next wake-up; while tasks run, that of the current wake-up. */
  plannedMs: number = Infinity;
  readonly #options: DeadlinesOptions;
  readonly #tasks: Task[] = [];
  #state: "new" | "sleeping" | "running" | "stopped" = "new";
  #timer: Timer | undefined;
  /**
   * The time for which the timer is set, which is never before the moment of setting it. If the
   * process pauses while tasks run, this time is therefore later than `plannedMs`.
   */
  #timerDueMs = Infinity;
  /** When all tasks next run regardless of their deadlines: see `RUN_ALL_INTERVAL_MS`. */
  #nextRunAllMs = -Infinity;
  /** Whether all deadlines already account for activity, so that `noteActivity` has no work. */
  #isActivityScheduled = false;

  constructor(options: DeadlinesOptions) {
    this.#options = options;
    this.nowMs = options.clock.monotonicMs();
  }

  /** Adds a task. With `afterActivityMs`, it also runs within that time after `noteActivity`. */
  add(run: TaskRun, afterActivityMs: number = Infinity): Task {
    const task = { run, afterActivityMs, dueMs: Infinity };
    this.#tasks.push(task);
    this.runSoon(task);
    return task;
  }

  /** Runs all tasks now, and from then on at their deadlines. */
  start(): void {
    if (this.#state === "new") this.#wake();
  }

  stop(): void {
    this.#state = "stopped";
    this.#timer?.cancel();
  }

  /** Call it when a request arrives or entries are applied. Most calls only check a flag. */
  noteActivity(): void {
    if (this.#isActivityScheduled) return;
    this.#isActivityScheduled = true;
    const nowMs = this.nowMs = this.#options.clock.monotonicMs();
    for (const task of this.#tasks) task.dueMs = Math.min(task.dueMs, nowMs + task.afterActivityMs);
    this.#setTimer();
  }

  /**
   * Makes all tasks due now. Call it after a rare event that may affect any task, like an election.
   */
  runAllSoon(): void {
    for (const task of this.#tasks) task.dueMs = -Infinity;
    this.#setTimer();
  }

  runSoon(task: Task): void {
    this.reschedule(task, -Infinity);
  }

  /** Replaces the deadline of a task. */
  reschedule(task: Task, dueMs: number): void {
    const isLater = dueMs > task.dueMs;
    task.dueMs = dueMs;
    // After activity, the timer fires soon in any case, so a later deadline need not postpone it.
    const mayMoveTimer = isLater ? !this.#isActivityScheduled : dueMs < this.#timerDueMs;
    if (mayMoveTimer) this.#setTimer();
  }

  /** Sets the timer to the earliest deadline. `wokeAtMs` is the start of the last wake-up. */
  #setTimer(wokeAtMs?: number): void {
    if (this.#state !== "sleeping") return;
    let dueMs = this.#nextRunAllMs;
    for (const task of this.#tasks) dueMs = Math.min(dueMs, task.dueMs);
    if (dueMs >= this.#timerDueMs && dueMs < this.#timerDueMs + POSTPONE_MS_MIN) return;
    const { clock } = this.#options;
    const nowMs = clock.monotonicMs();
    // Repeated events must not keep replacing a timer that is about to fire.
    if (this.#timerDueMs <= nowMs + 1) return;
    this.#timerDueMs = Math.max(dueMs, nowMs);
    this.plannedMs = Math.max(dueMs, wokeAtMs ?? nowMs);
    this.#timer?.cancel();
    this.#timer = clock.after(Math.max(1, Math.ceil(dueMs - nowMs)), this.#wake);
  }

  readonly #wake = (): void => {
    const { clock, fatal, onWake } = this.#options;
    this.#state = "running";
    this.#timer = undefined;
    const nowMs = this.nowMs = clock.monotonicMs();
    const runsAll = nowMs >= this.#nextRunAllMs;
    if (runsAll) this.#nextRunAllMs = nowMs + RUN_ALL_INTERVAL_MS;
    try {
      onWake?.(Math.max(0, nowMs - this.#timerDueMs));
      for (const task of this.#tasks) {
        if (task.dueMs > nowMs && !runsAll) continue;
        if (task.afterActivityMs !== Infinity) this.#isActivityScheduled = false;
        task.dueMs = Infinity;
        const dueMs = task.run(nowMs);
        if (this.#state !== "running") return;
        // The task may have caused activity, or made all tasks due.
        task.dueMs = Math.min(task.dueMs, dueMs);
      }
    } catch (error) {
      this.stop();
      return fatal(error);
    }
    this.#state = "sleeping";
    this.#timerDueMs = Infinity;
    this.#setTimer(nowMs);
  };
}
