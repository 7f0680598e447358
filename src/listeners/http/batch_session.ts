import type { Bytes } from "../../base/bytes.ts";
import { OUTPUT_CHUNK_BYTES, OUTPUT_HIGH_WATER_BYTES } from "../../constants.ts";
import type { ErrorReply, Reply } from "../../resp/reply.ts";
import { memoryBytes } from "../../resp/reply_slices.ts";
import { DEFAULT_CLIENT_TENANT } from "../../server/clients/client_tenant.ts";
import { Session, type SessionOptions } from "../../server/clients/session.ts";
import { HeldReplies, NO_SPACE_NOW, type OnNoSpace } from "../../server/clients/unread_replies.ts";
import { READ_VERSION, VERSION_NAME } from "../../server/clients/versions.ts";
import { Watches } from "../../server/clients/watches.ts";
import { OUTCOME_UNKNOWN } from "../../server/errors.ts";
import { SHARD_ADDED } from "../../server/features/shards/request_route.ts";
import type { ExecuteOptions, Outcome, Position } from "./types.ts";
import type { Server } from "../../server/server.ts";
import { LONG_OUTPUT_BYTES } from "../socket_writes.ts";

/** The approximate speed of reading values from disk. */
const READ_BYTES_PER_MS = 256 * 1024;

const START_POSITION: Position = { index: 0, position: 0 };

export type BatchOptions = SessionOptions & Omit<ExecuteOptions, "consistency">;

/**
 * Runs the commands of one HTTP request: a single command, a pipeline or a transaction. To the
 * server it is a client like any other, but it collects its replies instead of writing them to a
 * socket.
 *
 * `run` submits commands until the server accepts no more. The server calls `resume` when it
 * accepts commands again, `deliver` with each reply, and `flush` at the end of an event loop
 * iteration.
 *
 * Invariants:
 * - Each command gets one reply, in order. If MULTI is refused, that error is the only reply.
 * - Collected replies count towards `--replies-mb` until `run` resolves.
 * - After a redirection to another shard, no further command starts here.
 * - A change of the user's permissions applies to the remaining commands.
 */
export class BatchSession extends Session {
  readonly takesBothProtocols = true;
  readonly hasReadOnlyToken: boolean;
  readonly queryBufferBytes = 0;
  readonly outputBufferBytes = 0;
  /** A JSON path with `..` returns inner values first, as at Upstash. */
  override readonly deepestFirst = true;
  /** Set after large reads: further reads wait, so that other clients can run. */
  outputBlocked = false;
  readonly #server: Server;
  #commands: readonly (readonly Bytes[])[];
  #replies: Reply[] = [];
  readonly #onUsersChanged: () => void;
  readonly #readsVersions: boolean;
  readonly #takesRedirects: boolean;
  /** Runs a command for a client behind a proxy. */
  readonly #executeProxied: ((argv: readonly Bytes[]) => boolean) | undefined;
  /** The first redirection. It is also the reply of all commands that have not begun. */
  #redirection: ErrorReply | undefined;
  /** The index of the next command to submit. */
  #nextCommandAt = 0;
  readonly #heldReplies: HeldReplies;
  /** The total size of all replies so far. */
  #heldBytes = 0;
  /** Bytes read since the last pause, including refused replies. */
  #bytesSincePause = 0;
  /** Whether other nodes may be missing the messages that the batch has published. */
  #hasUnconfirmedMessages = false;
  #position: Position = START_POSITION;
  #resolve: ((outcome: Outcome) => void) | undefined;

  constructor(server: Server, commands: readonly (readonly Bytes[])[], options: BatchOptions) {
    super(options);
    this.#server = server;
    this.#commands = commands;
    this.#heldReplies = new HeldReplies(server.answers.unread);
    this.authenticated = true;
    this.db = options.db ?? 0;
    this.enter(options.tenant ?? DEFAULT_CLIENT_TENANT);
    this.hasReadOnlyToken = options.client?.hasReadOnlyToken === true;
    this.skipsCommandLogs = options.skipsCommandLogs ?? options.client?.isConsolePage ?? false;
    let { user } = options;
    this.sender = options.client?.user;
    this.#runAs(user);
    this.#onUsersChanged = () => this.#runAs(user ??= options.userNow?.());
    this.protocol = 3;
    this.#readsVersions = options.readsVersions ?? false;
    this.#takesRedirects = options.takesRedirects ?? false;
    this.connection = options.connection;
    // After a move to another node, a repeated read must not see a later write of the same batch.
    // So the log keeps the replies of reads if a batch has a write among several commands.
    this.#executeProxied = options.skipsProxySession ? undefined : options.connection?.adopt?.(
      this,
      commands.length > 1 && commands.some((argv) => server.commandOf(argv)?.path === "write"),
    );
    if (options.watched !== undefined && options.watched.length > 0) {
      this.watches = new Watches(server.transactions.watchers);
      this.watches.add(options.watched);
    }
  }

  #runAs(user: Bytes | undefined): void {
    if (user === undefined) return;
    this.user = user;
    this.restriction = this.#server.access.restrictionOf(user);
  }

  /** Runs the commands. Resolves to their replies, and the log position after the last. */
  run(): Promise<Outcome> {
    return new Promise((resolve) => {
      this.#resolve = resolve;
      this.#server.access.listeners.add(this.#onUsersChanged);
      this.#submitCommands();
      const { connection } = this;
      const isBatchDone = this.#resolve === undefined;
      if (connection === undefined || isBatchDone) return;
      // If the client disconnects while its writes are delayed, they must reserve their keys.
      connection.onEnd = () => this.#server.admission.reservations.clientLeft(this);
      if (connection.hasEnded) connection.onEnd();
    });
  }

  /**
   * Collects a reply, or an error in its place if there is no memory for it. Returns false if the
   * read should instead wait for memory and run again.
   */
  override deliver(reply: Reply, onNoSpace?: OnNoSpace): boolean {
    const { answers: { unread }, metrics } = this.#server;
    const bytes = memoryBytes(reply);
    const shortBytesMax = this.#server.budget.isShort ? LONG_OUTPUT_BYTES : OUTPUT_CHUNK_BYTES;
    const isLong = this.#heldBytes + bytes > shortBytesMax;
    const refusal = isLong && onNoSpace
      ? unread.errorIfNoSpace(reply, bytes, onNoSpace, this.#heldBytes)
      : undefined;
    if (refusal === NO_SPACE_NOW && onNoSpace === "wait") return false;
    this.#bytesSincePause += bytes;
    if (this.#bytesSincePause > OUTPUT_HIGH_WATER_BYTES) this.#pause();
    if (refusal !== undefined) {
      metrics.countRejected(undefined, refusal);
      this.connection?.popReceiver()?.replyLost();
      return this.deliver(refusal);
    }
    this.#heldBytes += bytes;
    this.#replies.push(this.#heldReplies.add(reply, bytes));
    if (this.#replies.length === this.#commands.length) this.#position = this.#server.position;
    return true;
  }

  /**
   * Pauses for about as long as the last reads took. Yielding once is not enough, because another
   * client's write needs several event loop iterations.
   */
  #pause(): void {
    if (this.outputBlocked) return;
    this.outputBlocked = true;
    setTimeout(() => {
      this.outputBlocked = false;
      this.#bytesSincePause = 0;
      this.#server.resumeReads(this);
      this.#submitCommands();
    }, this.#bytesSincePause / READ_BYTES_PER_MS);
  }

  override redirected(moved: ErrorReply): ErrorReply {
    return this.#redirection ??= this.#takesRedirects ? moved : SHARD_ADDED;
  }

  override waitingRequests(): readonly (readonly Bytes[])[] {
    return this.#commands.slice(this.#nextCommandAt);
  }

  override resume(): void {
    this.#submitCommands();
  }

  override flush(): void {
    if (this.#replies.length < this.#commands.length || this.isOutputHeld) return;
    if (this.#hasUnconfirmedMessages) {
      this.#replies = this.#replies.map((reply, at) =>
        /^(s?publish|exec)$/i.test(this.#commands[at][0]) ? OUTCOME_UNKNOWN : reply
      );
    }
    this.#end();
  }

  override abandonOutput(): void {
    this.attempt?.endIfUnavailable(OUTCOME_UNKNOWN);
    this.#hasUnconfirmedMessages = true;
    this.releaseOutput();
    this.#server.answers.touch(this);
  }

  override close(): void {
    this.closed = true;
  }

  /**
   * Submits commands until one must wait. Ends a batch that is empty or whose MULTI was refused.
   */
  #submitCommands(): void {
    // Checked before each command, as this function is called again after the refusal.
    while (this.#nextCommandAt < this.#commands.length && !this.#isRefusedTransaction()) {
      if (this.outputBlocked || !this.#execute(this.#commands[this.#nextCommandAt])) return;
      this.#nextCommandAt++;
    }
    if (this.#commands.length > 0 && !this.#isRefusedTransaction()) return;
    this.#position = this.#server.position;
    this.#end();
  }

  /** Returns false if the command must wait, and be submitted again. */
  #execute(argv: readonly Bytes[]): boolean {
    if (this.#redirection !== undefined) {
      if (!this.idle) return false;
      this.#server.answers.sendReply(this, this.#redirection);
      return true;
    }
    return this.#readsVersions && argv[0] === VERSION_NAME
      ? this.#server.executeInternal(this, READ_VERSION, argv)
      : this.#executeProxied?.(argv) ?? this.#server.execute(this, argv);
  }

  /** Whether the user may not run MULTI. Then no command of the transaction may run. */
  #isRefusedTransaction(): boolean {
    return this.#nextCommandAt === 1 && this.#commands[0][0] === "MULTI" &&
      this.transaction === undefined;
  }

  #end(): void {
    this.unwatch();
    if (this.connection) this.connection.onEnd = undefined;
    this.#server.access.listeners.delete(this.#onUsersChanged);
    // Release the replies now. The response that contains them charges their memory again before
    // anything else runs.
    this.#heldReplies.release();
    this.#server.onSessionEnded(this);
    this.#resolve?.({ replies: this.#replies, position: this.#position });
    // Drop the references, because parts of the server retain their latest session until the next.
    this.#commands = [];
    this.#replies = [];
    this.#resolve = undefined;
  }
}
