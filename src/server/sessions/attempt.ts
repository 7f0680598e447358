import { createHash } from "node:crypto";
import { type Bytes, sliceBytes } from "../../base/bytes.ts";
import type { QueuedCommand } from "../clients/transaction.ts";
import { SESSION_ID_BYTES, type Ticket } from "../entries/ticket.ts";
import { encodeOthers, NOT_KEPT, runsAnywhere } from "./other_commands.ts";
import type { Resume, Settle } from "./session_commands.ts";
import type { OwnSessions } from "./own_sessions.ts";
import { EXEC_NAME } from "../writes/transaction_entry.ts";
import { BEHIND_FOR_SPACE, NOT_DONE, OUTCOME_UNKNOWN, POP_UNDONE, STOPPING } from "../errors.ts";
import { Server } from "../server.ts";
import type { Transactions } from "../transactions.ts";
import type { AttemptView, Pending, Session } from "../clients/session.ts";
import type { ErrorReply, Reply } from "../../resp/reply.ts";
import type { Tracking } from "../clients/tracking.ts";

/** Besides CLUSTERDOWN, the errors that say nothing of the command, but only of this node. */
const NODE_FAILURES: ReadonlySet<ErrorReply> = new Set([
  OUTCOME_UNKNOWN,
  STOPPING,
  BEHIND_FOR_SPACE,
]);
const NO_OTHERS: readonly Bytes[] = [];

/** What a proxy says of a session when it connects. */
export interface AttemptStart extends Omit<Resume, "kind" | "id" | "tenant"> {
  /** Random. The ID is a hash of this and the user, so no other user reaches the session. */
  readonly name: string;
}

export interface AttemptEvents {
  /** Another attempt must go on. No further output may reach the client. */
  failed(): void;
  /** `id`, `awaitsConfirmation` or `isUnsettled` has changed. */
  changed(): void;
}

interface Parts {
  readonly server: Pick<Server, "execute" | "commandOf" | "answers">;
  readonly ownSessions: OwnSessions;
  readonly transactions: Pick<Transactions, "repeat">;
  readonly tracking: Pick<Tracking, "invalidateAll">;
}

/** What the earlier attempts have done. */
interface Earlier {
  readonly last: number;
  readonly replies: Map<number, Reply>;
  readonly pops: ReadonlySet<number>;
}

/**
 * The requests of a proxy's session that come through one connection. It numbers them for the log,
 * and answers those that an earlier attempt has run (docs/protocol.md, S1 to S7).
 */
export class SessionAttempt implements AttemptView {
  /** "" until the first request. */
  id: Bytes = "";
  logsReads = false;
  mayTry = true;
  /** The log time that the proxy has last sent. */
  sentMs = 0;
  /** The proxy cannot confirm anything after this number before the current request ends. */
  confirmable = Infinity;
  readonly #parts: Parts;
  readonly #start: AttemptStart;
  readonly #events: AttemptEvents;
  #session: Session | undefined;
  #owner = { tenant: -1, user: "" };
  #earlier: Earlier | "none" | "unknown" | "asked" = "none";
  #isOver = false;
  /** Of the current request. */
  #number = 0;
  #others = NO_OTHERS;
  #confirmed: number;
  /** The last command in the log, and the last request whose reply the log does not keep. */
  #tail = 0;
  #unkept = 0;
  #isWriteHeld = false;
  /** The last reply that the log should learn is confirmed, and the last that was sent to it. */
  #toSettle = 0;
  #settled = 0;
  #settling = 0;
  /** The first pop whose client has got an error instead. */
  #undone = Infinity;

  constructor(parts: Parts, start: AttemptStart, events: AttemptEvents) {
    this.#parts = parts;
    this.#start = start;
    this.#events = events;
    this.#confirmed = start.confirmed;
  }

  /** Whether the proxy should confirm replies at once, and not only with its next request. */
  get awaitsConfirmation(): boolean {
    return this.#isWriteHeld || this.#toSettle > this.#confirmed;
  }

  /** Whether the log still needs a confirmation, so that the proxy must repeat it after a move. */
  get isUnsettled(): boolean {
    return this.#toSettle > this.#settled || this.#settling > 0;
  }

  /** As `Server.execute`. */
  execute(
    session: Session,
    argv: readonly Bytes[],
    number: number,
    takesNewNames: boolean,
  ): boolean {
    const { server } = this.#parts;
    if (this.#isOver) return server.answers.reject(session, undefined, NOT_DONE);
    this.#identify(session, number);
    if (this.#earlier === "unknown" && session.authenticated) void this.#resume(session);
    if (this.#earlier === "asked") return false;
    if (typeof this.#earlier === "object" && number <= this.#earlier.last) {
      if (!session.idle) return false;
      if (this.#repeat(session, argv, number, this.#earlier)) return true;
    }
    this.#number = number;
    this.#others = NO_OTHERS;
    if (!server.execute(session, argv, takesNewNames)) return false;
    // A local command among logged ones reads no data. A blocked one may end without a kept reply.
    const isKept = session.pendingLog > 0
      ? !session.localRunning
      : session.transaction?.isBroken === false;
    if (!isKept) this.#unkept = number;
    return true;
  }

  holdsWrite(): boolean {
    this.#isWriteHeld = this.#confirmed < Math.min(this.#unkept, this.confirmable);
    if (this.#isWriteHeld) this.#events.changed();
    return this.#isWriteHeld;
  }

  executes(session: Session, queue: readonly QueuedCommand[]): void {
    this.#others = encodeOthers(session, queue);
  }

  ticket(): Ticket {
    const { id, sentMs } = this;
    return {
      id,
      attempt: this.#start.attempt,
      number: this.#number,
      previous: 0,
      confirmed: this.#delivered,
      sentMs,
      others: this.#others,
    };
  }

  logs(pending: Pending): void {
    const { session, command, argv } = pending;
    const ticket = pending.ticket!;
    const isKept = command.path === "write" || argv[0] === EXEC_NAME ||
      (command.waiting === undefined && runsAnywhere(session, command, argv));
    if (isKept) {
      ticket.previous = this.#tail > this.#confirmed ? this.#tail : 0;
      this.#tail = ticket.number;
    } else {
      this.#unkept = Math.max(this.#unkept, ticket.number);
      pending.ticket = undefined;
    }
  }

  holds(pending: Pending): void {
    pending.isPutBack = !this.#delivers(pending.session, pending.ticket!.number) && !pending.silent;
  }

  check(reply: ErrorReply): void {
    if (NODE_FAILURES.has(reply) || reply.text.startsWith("CLUSTERDOWN ")) this.#fail();
  }

  /** The replies so far are long, so the nodes should not keep them until the next request. */
  settleSoon(): void {
    if (this.#tail > this.#confirmed) this.#toSettle = Math.max(this.#toSettle, this.#tail);
  }

  /** The proxy has passed on the replies up to this number. */
  confirm(confirmed: number): void {
    if (!(confirmed > this.#confirmed)) return;
    this.#confirmed = confirmed;
    if (this.#toSettle > this.#settled) {
      this.#settled = confirmed;
      this.#await(this.#settle("confirm"));
    }
    if (!this.#isWriteHeld) return;
    this.#isWriteHeld = false;
    this.#session!.resume();
  }

  /** Repeats the confirmation of an earlier attempt, which had this ID. */
  confirmEarlier(id: Bytes): void {
    this.#await(this.#parts.ownSessions.settleIfKnown(this.#step("confirm", id)));
  }

  /** The client has left. Resolves to whether the log knows. `earlierId`: as for `confirmEarlier`. */
  close(earlierId: Bytes): Promise<boolean> {
    this.end();
    if (this.#tail > 0 || typeof this.#earlier === "object") return this.#settle("close");
    if (earlierId === "") return Promise.resolve(true);
    return this.#parts.ownSessions.settleIfKnown(this.#step("abandon", earlierId));
  }

  /** The connection to the proxy has ended. That says nothing of the client. */
  end(): void {
    this.#isOver = true;
    if (this.#session !== undefined) this.#parts.server.answers.touch(this.#session);
  }

  /** Makes a client forget its cache, as this node does not know what it has read. */
  invalidate(session: Session): void {
    if (session.tracking !== undefined) this.#parts.tracking.invalidateAll(session);
  }

  get #delivered(): number {
    return Math.min(this.#confirmed, this.#undone - 1);
  }

  #identify(session: Session, number: number): void {
    const { tenantId: tenant, user } = this.#session = session;
    if (tenant === this.#owner.tenant && user === this.#owner.user) return;
    const { name, sent, confirmed } = this.#start;
    const mayHaveRun = sent > confirmed &&
      (this.id === "" || number <= sent || this.#earlier === "unknown");
    this.#owner = { tenant, user };
    this.#earlier = mayHaveRun ? "unknown" : "none";
    this.#tail = 0;
    const hash = createHash("sha256").update(JSON.stringify([name, tenant, user])).digest();
    this.id = sliceBytes(hash, 0, SESSION_ID_BYTES);
    this.#events.changed();
  }

  async #resume(session: Session): Promise<void> {
    this.#earlier = "asked";
    const { attempt, answered, sent, sinceMs, timeline } = this.#start;
    const record = await this.#parts.ownSessions.resume({
      kind: "resume",
      id: this.id,
      tenant: session.tenantId,
      attempt,
      confirmed: this.#start.confirmed,
      answered,
      sent,
      sinceMs,
      timeline,
    });
    if (record === undefined) return this.#fail();
    this.#earlier = {
      last: record.last,
      replies: new Map(record.replies.map(({ number, reply }) => [number, reply])),
      pops: new Set(record.pops.map(({ number }) => number)),
    };
    this.#parts.server.answers.touch(session);
  }

  /** Answers a request that must not run again. Returns false for one that reads no data (S5). */
  #repeat(
    session: Session,
    argv: readonly Bytes[],
    number: number,
    { replies, pops }: Earlier,
  ): boolean {
    const { server, transactions } = this.#parts;
    const command = server.commandOf(argv);
    const isQueueing = session.transaction !== undefined;
    if (
      command === undefined ||
      (isQueueing ? command.name !== "exec" : command.path === "local" && !replies.has(number))
    ) return false;
    let reply = replies.has(number) ? replies.get(number) as Reply : NOT_KEPT;
    replies.delete(number);
    if (pops.has(number) && !this.#delivers(session, number)) reply = POP_UNDONE;
    if (isQueueing) transactions.repeat(session, reply);
    else server.answers.give(session, reply);
    this.invalidate(session);
    return true;
  }

  /** Notes a reply with held elements. Returns false if they are put back instead (S6). */
  #delivers(session: Session, number: number): boolean {
    this.#toSettle = Math.max(this.#toSettle, number);
    if (session.connection?.hasEnded) this.#undone = Math.min(this.#undone, number);
    return number < this.#undone;
  }

  #step(kind: Settle["kind"], id: Bytes): Settle {
    return { kind, id, attempt: this.#start.attempt, confirmed: this.#delivered };
  }

  #settle(kind: Settle["kind"]): Promise<boolean> {
    return this.#parts.ownSessions.settle(this.#step(kind, this.id), this.#session!.durability);
  }

  #await(settled: Promise<boolean>): void {
    this.#settling++;
    void settled.then((isApplied) => {
      if (!isApplied) return this.#fail();
      if (--this.#settling === 0) this.#events.changed();
    });
  }

  #fail(): void {
    this.end();
    this.#events.failed();
  }
}
