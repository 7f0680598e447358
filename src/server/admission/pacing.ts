import type { Bytes } from "../../base/bytes.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import type { RaftCore } from "../../raft/types.ts";
import type { Session } from "../clients/session.ts";
import { runsScript, withoutWrappers } from "../entries/run_as.ts";
import type { ClientRequest } from "../clients/request.ts";
import { Wait, type WaitQueue } from "../clients/wait_queue.ts";
import type { Rule, Verdict } from "./rule.ts";

/**
 * The estimated script time that a session may have in progress. A longer script counts as slow,
 * and only one slow script at a time is in progress on the node.
 */
const SLOW_MS = 20;
/**
 * The estimated duration of an unknown script. Once that script is sent, its estimate is SLOW_MS
 * until the first run has been measured.
 */
const UNKNOWN_SCRIPT_MS = 1;
/** After a faster run, an estimate falls to no less than this fraction of its old value. */
const DECAY = 1 / 4;
/** The limit for the number of estimates. At the limit, all are discarded. */
const SCRIPTS_MAX = 4096;
/** Once commands have run this long in one turn, their sessions wait for the next turn. */
const TURN_MS = 50;
/** A long script is identified by its length, and by this many bytes from each end. */
const END_BYTES = 128;

const OWN_SCRIPTS = new Wait("the session's scripts in progress take long enough");
const SLOW_SCRIPT = new Wait("another session's slow script is in progress");
const NEXT_TURN = new Wait("commands have used up this iteration of the event loop");

export interface PacingOptions {
  readonly raft: Pick<RaftCore, "status">;
  readonly waiting: WaitQueue;
}

/**
 * Lets the event loop run between the slow commands of a pipeline. An entry is applied without
 * interruption, so slow scripts must not share one. The duration of each script is estimated from
 * its latest runs.
 */
export class Pacing implements Rule {
  readonly #options: PacingOptions;
  readonly #estimatesMs = new Map<Bytes, number>();
  /** The duration of the scripts that each session has sent since it was last idle. */
  readonly #sentScriptsMs = new WeakMap<Session, number>();
  /** The session whose slow script is in progress. */
  #slowScriptSession: Session | undefined;
  /** How long commands have run in this turn (iteration of the event loop). */
  #usedInTurnMs = 0;

  constructor(options: PacingOptions) {
    this.#options = options;
  }

  /** A request that may run is counted as sent. */
  check(request: ClientRequest): Verdict {
    const { waiting } = this.#options;
    const { session } = request;
    if (waiting.has(NEXT_TURN, session)) return NEXT_TURN;
    const names = scriptsOf(request);
    if (names.length === 0) return "run";
    let durationMs = 0;
    for (const name of names) durationMs += this.#estimatesMs.get(name) ?? UNKNOWN_SCRIPT_MS;
    const totalMs = durationMs + (session.idle ? 0 : this.#sentScriptsMs.get(session) ?? 0);
    if (totalMs >= SLOW_MS && !session.idle) return OWN_SCRIPTS;
    if (durationMs >= SLOW_MS) {
      if (this.#hasSlowScript) return waiting.add(SLOW_SCRIPT, session);
      this.#slowScriptSession = session;
    }
    this.#sentScriptsMs.set(session, totalMs);
    for (const name of names) if (!this.#estimatesMs.has(name)) this.#setEstimate(name, SLOW_MS);
    return "run";
  }

  /** Records the duration of a command, including a command inside a transaction. */
  ran(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    durationMs: number,
  ): void {
    this.#usedInTurnMs += durationMs;
    if (this.#usedInTurnMs >= TURN_MS) this.#options.waiting.add(NEXT_TURN, session);
    // A slow script is its session's first request in progress. So it is over when any data command
    // has run, even if the script itself was rejected or its transaction was aborted.
    if (session === this.#slowScriptSession && command.path !== "local") {
      this.#slowScriptSession = undefined;
    }
    const name = scriptOf(command, argv);
    if (name === undefined) return;
    this.#setEstimate(name, Math.max(durationMs, (this.#estimatesMs.get(name) ?? 0) * DECAY));
  }

  /** Resumes the waiting sessions, ahead of the sessions that were just answered. */
  endTurn(): void {
    const { waiting } = this.#options;
    this.#usedInTurnMs = 0;
    if (waiting.isEmpty) return;
    waiting.release(NEXT_TURN);
    for (const session of waiting.sessions(SLOW_SCRIPT)) {
      if (this.#hasSlowScript) break;
      waiting.resumeNow(SLOW_SCRIPT, session);
      // The script ran synchronously, as a stale read does, and has used up the turn.
      if (waiting.count(NEXT_TURN) > 0) break;
    }
  }

  /**
   * Whether a slow script is in progress. False without a leader, so that the waiting requests time
   * out together instead of one after another.
   */
  get #hasSlowScript(): boolean {
    const holder = this.#slowScriptSession;
    return holder !== undefined &&
      // A deferred read waits for its own client, and must not delay the others.
      holder.pendingLog + holder.pendingReads > holder.deferredReads.length &&
      this.#options.raft.status().leader !== 0;
  }

  #setEstimate(name: Bytes, durationMs: number): void {
    const estimates = this.#estimatesMs;
    if (estimates.size === SCRIPTS_MAX && !estimates.has(name)) estimates.clear();
    estimates.set(name, durationMs);
  }
}

const NONE: readonly Bytes[] = [];

/** The scripts that a request starts: its own, or those that EXEC finds queued. */
function scriptsOf({ session: { transaction }, command, argv }: ClientRequest): readonly Bytes[] {
  if (transaction === undefined) {
    const name = scriptOf(command, argv);
    return name === undefined ? NONE : [name];
  }
  if (command.name !== "exec") return NONE;
  return transaction.commands.flatMap(({ command, argv }) => scriptOf(command, argv) ?? NONE);
}

/** Names the script or function of a request; undefined if it runs none. */
function scriptOf(command: RunnableCommand, request: readonly Bytes[]): Bytes | undefined {
  if (command.path === "local" || (!command.runsScript && command.name !== "idempotent")) {
    return undefined;
  }
  const argv = withoutWrappers(request);
  if (!runsScript(command, argv)) return undefined;
  // Inside IDEMPOTENT, the script comes three arguments later.
  const text = argv[command.runsScript ? 1 : 4] ?? "";
  if (text.length <= 2 * END_BYTES) return text;
  // The join copies the parts, which would otherwise keep the whole text in memory.
  return [text.length, text.slice(0, END_BYTES), text.slice(-END_BYTES)].join();
}
