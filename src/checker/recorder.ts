import { checkKey, type Verdict } from "./check.ts";
import type { State } from "./models.ts";
import type { Operation, Result } from "./operation.ts";
import { unfinishedWrites } from "./search.ts";
import type { Outcome, Request } from "./workload.ts";

/** The history of one key. */
interface KeyHistory {
  readonly request: Request;
  /** What the key held before `operations`. */
  start: State;
  /** The read that saw `start`. */
  baselineRead: Operation | undefined;
  operations: Operation[];
  calls: number;
  /** The calls in progress, whose outcome is still unknown. */
  readonly pendingCalls: Set<Operation>;
  /** The last call, if it was a read that ran while nothing else was in progress. */
  lastIsolatedRead: Operation | undefined;
}

/** A command in progress. */
export interface Call {
  /** Records the outcome. Call it once. */
  end(outcome: Outcome): void;
  /** Call instead of `end` if the command was redirected, which does not count as a refusal. */
  discard(): void;
}

/** Records what clients see, by key, and checks a key when no more commands on it come. */
export class Recorder {
  /** The number of commands by outcome. */
  readonly counts = { reads: 0, writes: 0, notDone: 0, unknown: 0 };
  /** How often each "not done" error was received. */
  readonly refusals = new Map<string, number>();
  readonly #histories = new Map<string, KeyHistory>();
  /** A logical clock. It orders all calls and ends, because every one of them is recorded here. */
  #time = 0;
  #verdict: Verdict = { kind: "linearizable" };

  /** The result so far: the first violation, else a key that could not be decided. */
  get verdict(): Verdict {
    return this.#verdict;
  }

  /** A request for each key. */
  get requests(): Request[] {
    return [...this.#histories.values()].map(({ request }) => request);
  }

  /** Records a command that is about to be sent. `at`: where it is sent. */
  call(request: Request, at?: string): Call {
    const history = this.#historyOf(request);
    const call = ++this.#time;
    const startsAlone = history.pendingCalls.size === 0;
    const callNumber = ++history.calls;
    history.lastIsolatedRead = undefined;
    const pending = { ...request.operation, call, end: call, at };
    history.pendingCalls.add(pending);
    const end = (outcome: Outcome): void => {
      history.pendingCalls.delete(pending);
      const operation = { ...pending, end: ++this.#time };
      if (outcome.kind === "not done") {
        this.counts.notDone++;
        this.refusals.set(outcome.text, (this.refusals.get(outcome.text) ?? 0) + 1);
        return;
      }
      if (outcome.kind === "unknown") {
        this.counts.unknown++;
        if (!request.isRead) history.operations.push(operation);
        return;
      }
      this.counts[request.isRead ? "reads" : "writes"]++;
      const done = { ...operation, result: outcome.result };
      history.operations.push(done);
      const isLatestCall = history.calls === callNumber;
      if (request.isRead && startsAlone && isLatestCall) history.lastIsolatedRead = done;
    };
    return { end, discard: () => void history.pendingCalls.delete(pending) };
  }

  /** Whether no command on the key is in progress, and `settle` would shorten its history. */
  canSettle(key: string): boolean {
    const history = this.#histories.get(key);
    return history !== undefined && history.pendingCalls.size === 0 &&
      history.operations.some(({ result }) => result !== undefined);
  }

  /**
   * Checks a key that was just read while nothing else was in progress. Then shortens its history
   * to the value that was read, and the writes that may still take effect.
   */
  settle(key: string): void {
    const history = this.#histories.get(key);
    if (history?.lastIsolatedRead === undefined) return;
    this.#check(history);
    history.baselineRead = history.lastIsolatedRead;
    history.start = stateOf(history.lastIsolatedRead.result);
    history.operations = unfinishedWrites(history.operations);
  }

  /** Checks all remaining histories, including commands in progress, and returns the verdict. */
  check(): Verdict {
    for (const history of this.#histories.values()) this.#check(history);
    return this.#verdict;
  }

  #check({ operations, pendingCalls, start, baselineRead }: KeyHistory): void {
    if (operations.length === 0 || this.#verdict.kind === "violation") return;
    const verdict = checkKey([...operations, ...pendingCalls], start);
    if (verdict.kind === "linearizable") return;
    this.#verdict = verdict.kind === "violation" ? { ...verdict, before: baselineRead } : verdict;
  }

  #historyOf(request: Request): KeyHistory {
    return this.#histories.getOrInsertComputed(request.operation.key, () => ({
      request,
      start: null,
      baselineRead: undefined,
      operations: [],
      calls: 0,
      pendingCalls: new Set(),
      lastIsolatedRead: undefined,
    }));
  }
}

/** The state of a key whose read returned `result`. */
export function stateOf(result: Result | undefined): State {
  return result === undefined || result === null || result === "" ? null : String(result);
}
