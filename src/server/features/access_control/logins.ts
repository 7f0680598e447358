import type { Bytes } from "../../../base/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import type { RunnableCommand } from "../../../commands/command.ts";
import { CONFIG_PARAMETERS } from "../../../commands/config/parameters.ts";
import { readCommand } from "../../../commands/define.ts";
import { ErrorReply, OK } from "../../../resp/reply.ts";
import type { RunStep } from "../../clients/inner_session.ts";
import type { Call, ClientRequest } from "../../clients/request.ts";
import type { ClientConnection, Session } from "../../clients/session.ts";
import { Wait } from "../../clients/wait_queue.ts";
import type { Rule, Verdict } from "../../admission/rule.ts";
import { UNREACHABLE_MS } from "../../../base/failure_detectors.ts";
import { WITHDRAWN } from "../../errors.ts";

/** HTTP requests, and connections without a password, share a confirmation for this long. */
const RECENT_MS = 250;
/** The pause after a failed confirmation. Writes during the pause get that failure's error. */
const RETRY_MS = 200;
/** The most confirmations for new logins that are in flight at a time. */
const IN_FLIGHT_MAX = 16;
/** How long the rejection of a password waits for user changes that this node may be missing. */
const REFUSAL_WAIT_MS = 500;

/** Local commands that change the cluster through its leader. */
const CLUSTER_CHANGES =
  /^(acl\|load|tenant\|(?!list|use|help).*|raft\.(node|shard)\|(add|promote|remove|fix|sync)|raft\.(transfer_leader|cluster\|clear)|(cluster\||sentinel\|)?failover|cluster\|migrateslots|replicaof|slaveof|migrate)$/;

const WAIT_FOR_CONFIRMATION = new Wait("the session's login is not yet confirmed");

/** A login that was checked against user definitions that may have been outdated. */
interface UnconfirmedLogin {
  /** The first _round_ (a numbered call of `catchUp`) that begins after the login. */
  readonly round: number;
  readonly hasPassword: boolean;
  /** Whether the current user definitions would accept the login. */
  readonly isValid: () => boolean;
  /** Since when a command waits for the confirmation. */
  awaitedMs?: number;
  failure?: { readonly reply: ErrorReply; readonly untilMs: number };
}

export interface LoginsOptions {
  readonly clock: Clock;
  readonly runStep: RunStep;
  /** Whether this node is a leader that has applied all acknowledged writes. */
  readonly hasLease: () => boolean;
  /** Whether a request runs a script that is declared read-only. */
  readonly promisesToRead: (request: Call) => boolean;
  readonly resume: (session: Session) => void;
  readonly rulesChanged: () => void;
}

/**
 * Confirms logins with a linearizable read, because this node's copy of the users may be stale.
 * Until a login is confirmed, each change of users checks it again, and the session's writes wait.
 * Other commands do not wait, so a node without a leader still answers its operator and serves
 * stale reads.
 */
export class Logins implements Rule {
  readonly #options: LoginsOptions;
  readonly #unconfirmed = new Map<Session, UnconfirmedLogin>();
  #lastRound = 0;
  #failedRound = 0;
  #requestsInFlight = 0;
  #isRequestDue = false;
  #retryTimer: Timer | undefined;
  #lastRequestMs = -Infinity;
  /** The node has all changes from before this time, on the monotonic clock. */
  #confirmedAtMs = -Infinity;

  constructor(options: LoginsOptions) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#unconfirmed.size > 0;
  }

  /** Whether a session's login is unconfirmed, and the current users would no longer accept it. */
  isRevoked(session: Session): boolean {
    return this.#unconfirmed.get(session)?.isValid() === false;
  }

  /**
   * Whether the users were confirmed within `RECENT_MS`. After half of that time, renews the
   * confirmation in the background, so that it never lapses under steady use.
   */
  areUsersRecent(): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - this.#confirmedAtMs < RECENT_MS / 2) return true;
    if (this.#options.hasLease()) this.#confirmedAtMs = nowMs;
    else if (nowMs - this.#confirmedAtMs >= RECENT_MS) return false;
    else if (nowMs - this.#lastRequestMs >= RECENT_MS / 2) void this.catchUp();
    return true;
  }

  /** A session has logged in. */
  add(session: Session, hasPassword: boolean, isValid: () => boolean): void {
    this.#unconfirmed.delete(session);
    if (hasPassword ? this.#options.hasLease() : this.areUsersRecent()) return;
    this.#unconfirmed.set(session, { round: this.#lastRound + 1, hasPassword, isValid });
    if (this.#unconfirmed.size === 1) this.#options.rulesChanged();
    this.#requestConfirmation();
  }

  /** A session has closed, or its login was revoked. */
  remove(session: Session): void {
    this.#unconfirmed.delete(session);
  }

  /** Requests a confirmation. Beyond `IN_FLIGHT_MAX`, further logins share the next one. */
  #requestConfirmation(): void {
    this.#isRequestDue = this.#requestsInFlight >= IN_FLIGHT_MAX;
    if (this.#isRequestDue) return;
    this.#requestsInFlight++;
    void this.catchUp().then(() => {
      this.#requestsInFlight--;
      if (this.#isRequestDue) this.#requestConfirmation();
    });
  }

  /** Makes a change wait until its session's login is confirmed. */
  check(request: ClientRequest): Verdict {
    const { session } = request;
    const login = this.#unconfirmed.get(session);
    if (login === undefined) return "run";
    const isChange = login.hasPassword ? this.changesCluster(request) : changesUsers(request);
    if (!isChange) return "run";
    const { clock, resume } = this.#options;
    if (login.failure && clock.monotonicMs() < login.failure.untilMs) return login.failure.reply;
    if (login.awaitedMs !== undefined) return WAIT_FOR_CONFIRMATION;
    login.awaitedMs = clock.monotonicMs();
    void this.catchUp().then((reply) => {
      login.awaitedMs = undefined;
      if (reply === undefined) return;
      login.failure = { reply, untilMs: clock.monotonicMs() + RETRY_MS };
      resume(session);
    });
    return WAIT_FOR_CONFIRMATION;
  }

  /** Whether a request makes a change that needs the leader anyway. */
  changesCluster(request: Call): boolean {
    const { command, argv } = request;
    if (command.path === "write") {
      return !command.onlyReads?.(argv) && !this.#options.promisesToRead(request);
    }
    return CLUSTER_CHANGES.test(command.name) ||
      parametersOf(command, argv).some((name) =>
        !CONFIG_PARAMETERS.some((each) => each.isOfNode && each.name === name)
      );
  }

  /**
   * Resolves once this node has applied all earlier changes of users and tenants, or resolves to an
   * error. `writer`: the connection of a write that is waiting for the confirmation.
   */
  async catchUp(writer?: ClientConnection): Promise<ErrorReply | undefined> {
    const { clock, runStep } = this.#options;
    const round = ++this.#lastRound;
    const requestedMs = this.#lastRequestMs = clock.monotonicMs();
    // Confirm within the read, so that a later change of users cannot revoke these logins.
    const confirm = () => {
      this.#confirmedAtMs = Math.max(this.#confirmedAtMs, requestedMs);
      this.#confirm(round);
      return OK;
    };
    const reply = await runStep(readCommand("auth", 1, confirm, { isStep: true }), ["dbsize"]);
    if (!(reply instanceof ErrorReply)) {
      return this.#hasLeft(writer, requestedMs) ? WITHDRAWN : undefined;
    }
    writer?.attempt?.endIfUnavailable(reply);
    this.#retryTimer ??= clock.after(RETRY_MS, () => {
      this.#retryTimer = undefined;
      for (const session of this.#unconfirmed.keys()) {
        if (session.closed) this.#unconfirmed.delete(session);
      }
      // Retry only if no later round has started, because that round confirms these logins too.
      if (this.#failedRound === this.#lastRound && this.#unconfirmed.size > 0) void this.catchUp();
    });
    this.#failedRound = Math.max(this.#failedRound, round);
    return reply;
  }

  /**
   * Before a password is rejected, waits briefly in case another node has just set it. Returns
   * undefined if this node is known to be up to date.
   */
  beforeRefusal(): Promise<void> | undefined {
    if (this.#options.hasLease()) return undefined;
    return new Promise((resolve) => {
      const timer = this.#options.clock.after(REFUSAL_WAIT_MS, resolve);
      void this.catchUp().then(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  /** Whether a client has given up on a write, which it may have repeated elsewhere (absence.ts). */
  #hasLeft(connection: ClientConnection | undefined, sinceMs: number): boolean {
    return connection?.hasEnded === true &&
      this.#options.clock.monotonicMs() - sinceMs >= UNREACHABLE_MS;
  }

  #confirm(round: number): void {
    for (const [session, login] of this.#unconfirmed) {
      if (login.round > round) continue;
      this.#unconfirmed.delete(session);
      if (login.awaitedMs === undefined) continue;
      if (this.#hasLeft(session.connection, login.awaitedMs)) session.close(/* now */ true);
      else this.#options.resume(session);
    }
  }
}

/** Whether a request changes who may log in. */
export function changesUsers({ command, argv }: Call): boolean {
  return /^acl\|(setuser|deluser|load)$/.test(command.name) ||
    parametersOf(command, argv).includes("requirepass");
}

/** The parameters that a request sets. */
function parametersOf({ name }: RunnableCommand, argv: readonly Bytes[]): Bytes[] {
  if (name !== "config|set") return [];
  return argv.filter((_, at) => at >= 2 && at % 2 === 0).map((arg) => arg.toLowerCase());
}
