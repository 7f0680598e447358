import type { BatchCommand, Origin } from "../../entries/batch.ts";
import {
  type NumberedCommand,
  type ProxySessionRecord,
  type ProxySessionTable,
  SWEEP_MS,
} from "./table.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { keptReplies, runIsolatedRead, runTransaction } from "./other_commands.ts";
import type { Waiter, Waiters } from "../blocked_clients/waiters.ts";
import { ErrorReply, OK, type Reply, TransactionReply } from "../../../resp/reply.ts";
import { NO_LEADER_IN_TIME } from "../../errors.ts";
import { type TenantId, tenantOf } from "../../../storage/databases.ts";
import type { WaitingProxySessions } from "../blocked_clients/waiting_commands.ts";
import type { Ticket } from "../../entries/ticket.ts";
import type { Bytes } from "../../../base/bytes.ts";
import type { PopCommands } from "../pops/pop_commands.ts";
import { type DataCommand, withUniformShape } from "../../../commands/command.ts";
import { pushAll } from "../../../base/arrays.ts";
import type { Metadata } from "../../metadata.ts";
import { PROXY_SESSION_CERTAIN_MS, PROXY_SESSION_LIFE_MS } from "../../../constants.ts";
import { traitsOf } from "../../../storage/tenant_traits.ts";
import { EXEC_NAME } from "../../writes/transaction_entry.ts";
import { readerIn, unpackNumbered } from "./ticket_notes.ts";
import { withoutWrappers } from "../../entries/run_as.ts";
import { REPLICATED_LIMITS } from "../../../storage/meters/replicated_limits.ts";

/** Each session counts as this many bytes of `command-memory-limit`. */
export const PROXY_SESSION_BYTES = 512;
const PROXY_SESSIONS_MAX = 200_000;

const TOO_MANY_SESSIONS = new ErrorReply(
  "BUSY Too many connections of proxies have written recently: retry, or raise 'command-memory-limit'",
);

/** Fences the earlier attempts of a session, and ends their blocked command (S4). */
export interface Resume {
  readonly kind: "resume";
  readonly id: Bytes;
  readonly tenant: TenantId;
  readonly attempt: number;
  readonly confirmed: number;
  /** The proxy has answered the requests after `confirmed`, up to this one, with an error. */
  readonly answered: number;
  /** Earlier attempts may have run the requests up to this number. */
  readonly sent: number;
  /** The earliest log time at which those requests may have run. */
  readonly sinceMs: number;
  /** The timeline on which they ran. A different one means that writes may have been lost. */
  readonly timeline: number;
}

/**
 * Releases the replies and pops up to `confirmed`. `close` also means that the client has left.
 * `abandon` is a `close` that keeps the record as a fence against late commands.
 */
export interface Settle {
  readonly kind: "confirm" | "close" | "abandon";
  readonly id: Bytes;
  readonly attempt: number;
  readonly confirmed: number;
}

/** An argument of PROXY_SESSION_NAME, as JSON. */
export type ProxySessionStep = Resume | Settle;

export interface ProxySessionCommandsOptions {
  readonly metadata: Pick<Metadata, "proxySessions" | "settings">;
  readonly context: DataContext;
  readonly pops: PopCommands;
  readonly waiters: Waiters;
  /** Ends a blocked command without a reply. */
  readonly unblock: (waiter: Waiter) => void;
}

/**
 * The state machine's part in proxy sessions (docs/internals/protocol.md, S1 to S8). It runs on
 * every node: it rejects duplicate commands, keeps replies and holds pops until they are confirmed,
 * and expires sessions.
 */
export class ProxySessionCommands implements WaitingProxySessions {
  readonly #options: ProxySessionCommandsOptions;
  readonly #table: ProxySessionTable;
  readonly #context: DataContext;

  constructor(options: ProxySessionCommandsOptions) {
    this.#options = options;
    this.#table = options.metadata.proxySessions;
    this.#context = options.context;
  }

  /**
   * Returns the session if the command may run, or else an error. A command runs only if no later
   * attempt is known, its number is above the last write's, and its predecessor has run (S2). An
   * old command creates no session, because it may be a late copy from an expired session (S7).
   */
  admit(ticket: Ticket, db: number): ProxySessionRecord | ErrorReply {
    // `record.last` is the number of the last write, and `record.tail` of the last command.
    const { id, attempt, number, previous, confirmed, sentMs } = ticket;
    const record = this.#table.find(id) ??
      (previous === 0 && this.#isRecent(sentMs) ? this.#create(id, tenantOf(db)) : undefined);
    if (record === undefined) return NO_LEADER_IN_TIME;
    if (record instanceof ErrorReply) return record;
    if (attempt < record.attempt || number <= record.last) return NO_LEADER_IN_TIME;
    if (previous !== 0 && previous !== record.tail) return NO_LEADER_IN_TIME;
    record.attempt = attempt;
    record.tail = number;
    this.#confirm(record, confirmed);
    // The notes after the first are earlier replies that the ticket carries.
    if (ticket.notes.length > 1) this.#keepCarried(record, ticket);
    return record;
  }

  /** The variant of a command for nodes other than the client's, which also runs its reads. */
  withoutClient(command: DataCommand, ticket: Ticket): DataCommand {
    if (ticket.others.length === 0) return command;
    return withUniformShape(command, (context, args) => runTransaction(context, args, ticket));
  }

  /** Runs a logged read for the client of another node, and keeps its reply. */
  read(record: ProxySessionRecord, logged: BatchCommand): void {
    const context = this.#context;
    const ticket = logged.ticket!;
    context.beginCommand(logged.db, /* isLocal */ true);
    const bytesMax = this.#table.replyBytesMax(context.memoryBytes);
    const reply = logged.argv[0] === EXEC_NAME
      ? runTransaction(context, logged.argv, ticket)
      : runIsolatedRead(context, logged, readerIn(ticket), bytesMax);
    this.#keep(record, ticket, reply);
  }

  /**
   * Called after a command has run, or has blocked (no `reply`). Returns whether the session now
   * holds elements that the command popped.
   */
  afterCommand(
    record: ProxySessionRecord,
    command: DataCommand,
    logged: BatchCommand,
    origin: Origin,
    reply: Reply | undefined,
  ): boolean {
    const ticket = logged.ticket!;
    const { number } = ticket;
    if (reply !== undefined) this.#keep(record, ticket, reply);
    if (command.path !== "write") return false;
    if (reply === undefined) {
      this.#table.setBlocked(record, { ...origin, number });
      return false;
    }
    record.last = number;
    return command.putBack !== undefined &&
      this.#hold(record, command, logged, { ...origin, number }, reply);
  }

  onServed(command: DataCommand, waiter: Waiter, reply: Reply): "held" | "final" | undefined {
    const record = this.#table.findByBlocked(waiter);
    if (record === undefined) return undefined;
    const blocked = record.blocked!;
    this.#table.setBlocked(record, undefined);
    this.#table.touch(record, this.#context.logTimeMs);
    this.#table.keep(record, blocked.number, reply, this.#context.memoryBytes);
    record.last = Math.max(record.last, blocked.number);
    return this.#hold(record, command, waiter, blocked, reply) ? "held" : "final";
  }

  run(argv: readonly Bytes[]): Reply {
    for (const json of argv.slice(1)) {
      const step: ProxySessionStep = JSON.parse(json);
      if (step.kind === "resume") return this.#resume(step);
      this.#settle(step);
    }
    return OK;
  }

  /**
   * Deletes the sessions that were idle for `PROXY_SESSION_LIFE_MS`, and puts back their held
   * elements (S7). Does nothing unless log time has entered a new sweep period since `beforeMs`.
   */
  expire(beforeMs: number): void {
    const nowMs = this.#context.logTimeMs;
    if (Math.floor(beforeMs / SWEEP_MS) === Math.floor(nowMs / SWEEP_MS)) return;
    const pops: NumberedCommand[] = [];
    for (const record of this.#table.all) {
      if (this.#waiterOf(record) !== undefined) this.#table.touch(record, nowMs);
      if (nowMs - record.usedMs < PROXY_SESSION_LIFE_MS) continue;
      pushAll(pops, this.#table.takePops(record, Infinity));
      this.#table.remove(record);
    }
    this.#context.beginCommand(/* db */ 0);
    this.#options.pops.endForProxySession(pops, "put back");
  }

  /**
   * Fences the earlier attempts. If the record may have expired, or writes may have been lost, the
   * record cannot show which requests ran. All sent requests then count as run, so none runs twice.
   */
  #resume(step: Resume): Reply {
    const existingRecord = this.#table.find(step.id);
    const record = existingRecord ?? this.#create(step.id, step.tenant);
    if (record instanceof ErrorReply) return record;
    if (step.attempt < record.attempt) return NO_LEADER_IN_TIME;
    const isCertain = (existingRecord !== undefined || this.#isRecent(step.sinceMs)) &&
      step.timeline === this.#options.metadata.settings.timelines.skippedVersions;
    this.#confirm(record, step.confirmed);
    this.#fence(record, step.attempt, step.answered);
    this.#table.dropReadReplies(record);
    if (!isCertain) record.last = Math.max(record.last, step.sent);
    return OK;
  }

  /** Applies a confirmation. For a client that has left, also ends the session. */
  #settle({ kind, id, attempt, confirmed }: Settle): void {
    const record = this.#table.find(id);
    if (record === undefined) return;
    this.#confirm(record, confirmed);
    if (kind === "confirm" || attempt < record.attempt) return;
    const mayGetLateCommands = record.isFenced || kind === "abandon";
    this.#fence(record, attempt, Infinity);
    if (!mayGetLateCommands) this.#table.remove(record);
  }

  #confirm(record: ProxySessionRecord, confirmed: number): void {
    this.#table.touch(record, this.#context.logTimeMs);
    this.#table.dropReplies(record, confirmed);
    if (record.pops.length === 0) return;
    this.#options.pops.endForProxySession(this.#table.takePops(record, confirmed), "release");
  }

  /** Fences the earlier attempts. The client will never get the replies up to `lostNumber`. */
  #fence(record: ProxySessionRecord, attempt: number, lostNumber: number): void {
    const waiter = this.#waiterOf(record);
    record.attempt = attempt;
    record.tail = 0;
    record.isFenced = true;
    this.#table.setBlocked(record, undefined);
    this.#table.dropReplies(record, lostNumber);
    if (waiter !== undefined) this.#options.unblock(waiter);
    this.#options.pops.endForProxySession(this.#table.takePops(record, lostNumber), "put back");
  }

  #keepCarried(record: ProxySessionRecord, { notes }: Ticket): void {
    for (const { number, reply } of unpackNumbered(notes)) {
      // A blocked command that was served already has a kept reply.
      if (number > record.last) this.#table.keep(record, number, reply, this.#context.memoryBytes);
    }
  }

  #keep(record: ProxySessionRecord, ticket: Ticket, reply: Reply): void {
    const kept = reply instanceof TransactionReply ? keptReplies(reply, ticket) : reply;
    this.#table.keep(record, ticket.number, kept, this.#context.memoryBytes);
  }

  #hold(
    record: ProxySessionRecord,
    command: DataCommand,
    { db, argv }: BatchCommand,
    pop: NumberedCommand,
    reply: Reply,
  ): boolean {
    const isHeld = this.#options.pops.holdForProxySession(
      pop,
      db,
      command.putBack?.(withoutWrappers(argv), reply),
    );
    if (isHeld) this.#table.addPop(record, pop);
    return isHeld;
  }

  #create(id: Bytes, tenant: TenantId): ProxySessionRecord | ErrorReply {
    const sessionsMax = Math.min(
      PROXY_SESSIONS_MAX,
      REPLICATED_LIMITS.sessions(this.#context.memoryBytes) / PROXY_SESSION_BYTES,
    );
    const isFull = this.#table.size >= sessionsMax ||
      this.#table.countOf(tenant) >= sessionsMax * traitsOf(tenant).spaceShare;
    if (isFull) return TOO_MANY_SESSIONS;
    const record = this.#table.create(id, tenant);
    this.#table.touch(record, this.#context.logTimeMs);
    return record;
  }

  /** Whether a session that was used at this log time cannot have expired yet. */
  #isRecent(timeMs: number): boolean {
    return this.#context.logTimeMs - timeMs < PROXY_SESSION_CERTAIN_MS;
  }

  #waiterOf({ blocked }: ProxySessionRecord): Waiter | undefined {
    return blocked &&
      this.#options.waiters.find(blocked.node, blocked.incarnation, blocked.sequence);
  }
}
