import type { Prng } from "../../src/base/prng.ts";
import { Prng as RealPrng } from "../../src/base/prng.ts";
import { resolve } from "../../src/commands/table.ts";
import type { Reply } from "../../src/resp/reply.ts";
import { ErrorReply } from "../../src/resp/reply.ts";
import { type Clock, SYSTEM_CLOCK, type Timer } from "../../src/base/clock.ts";
import type { Logger } from "../../src/base/log.ts";
import type { PeerLink } from "../../src/server/peer_link.ts";
import { LogClock } from "../../src/server/cluster/log_clock.ts";
import type { RaftLog } from "../../src/storage/log/raft_log.ts";
import type { RedisOperations } from "../../src/storage/redis_operations.ts";
import type { LocalBlocking } from "../../src/server/features/blocked_clients/waiting_commands.ts";
import { type Pending, Session } from "../../src/server/clients/session.ts";
import { Deadlines } from "../../src/base/deadlines.ts";
import { requestOf } from "../../src/server/clients/request.ts";
import { WaitQueue } from "../../src/server/clients/wait_queue.ts";

/** A client that records its replies. */
export class FakeSession extends Session {
  readonly queryBufferBytes = 0;
  readonly outputBufferBytes = 0;
  outputBlocked = false;
  readonly replies: Reply[] = [];

  constructor(id = 1) {
    super({
      id,
      nowMs: 0,
      remoteAddress: "",
      localAddress: "",
      passwordRequired: () => false,
    });
  }

  deliver(reply: Reply): boolean | void {
    this.take(reply);
  }

  take(reply: Reply): true {
    this.replies.push(reply);
    return true;
  }

  resume(): void {}
  flush(): void {}
  close(): void {}
}

export class FakeClock implements Clock {
  nowMs = 1000;
  wallMs(): number {
    return this.nowMs;
  }
  wallUs(): number {
    return this.nowMs * 1000;
  }
  monotonicMs(): number {
    return this.nowMs;
  }
  after(delayMs: number, run: () => void): Timer {
    return SYSTEM_CLOCK.after(delayMs, run);
  }
}

/** Records what is sent to other nodes. */
export class FakeLink implements PeerLink {
  isUp = true;
  readonly readRequests: { readonly leader: number; readonly id: number }[] = [];
  readonly readAnswers: (readonly [to: number, id: number, index: number, term: number])[] = [];
  readonly forwarded: {
    readonly leader: number;
    readonly term: number;
    readonly segment: string;
  }[] = [];

  send(): void {}

  forward(leader: number, term: number, segment: string): boolean {
    if (this.isUp) this.forwarded.push({ leader, term, segment });
    return this.isUp;
  }

  requestReadIndex(leader: number, id: number): boolean {
    if (this.isUp) this.readRequests.push({ leader, id });
    return this.isUp;
  }

  answerReadIndex(to: number, id: number, index: number, term = 0): void {
    this.readAnswers.push([to, id, index, term]);
  }

  announceDigest(): void {}

  reportSpace(): void {}
  reportReads(): void {}
}

/** Log time of a node that applies no entries. */
export function fakeTime(
  clock: Clock,
  ops: Pick<RedisOperations, "applied">,
  isKnown = true,
): LogClock {
  const time = new LogClock({
    clock,
    ops: ops as RedisOperations,
    log: { betweenAppends: (write) => write() } as Partial<RaftLog> as RaftLog,
    logger: { debug() {}, info() {}, warn() {}, error() {} },
    uptime: () => undefined,
  });
  if (isKnown) time.onPeerTime({ logTimeMs: clock.wallMs(), guessedIn: 0 }, true, true);
  return time;
}

export function fakePrng(): Prng {
  return new RealPrng(1);
}

/** A wait queue on a clock that only `advance` moves. It records the sessions that it resumes. */
export class FakeWaiting {
  readonly resumed: Session[] = [];
  readonly deadlines: Deadlines;
  readonly queue: WaitQueue;
  #nowMs = 0;
  #timer: { readonly atMs: number; readonly run: () => void } | undefined;

  constructor() {
    const after = (delayMs: number, run: () => void) => {
      this.#timer = { atMs: this.#nowMs + delayMs, run };
      return { cancel: () => this.#timer = undefined };
    };
    const fatal = (error: unknown) => {
      throw error;
    };
    this.deadlines = new Deadlines({ clock: { monotonicMs: () => this.#nowMs, after }, fatal });
    this.queue = new WaitQueue(this.deadlines, (session) => this.resumed.push(session));
    this.deadlines.start();
  }

  advance(ms: number): void {
    this.deadlines.nowMs = this.#nowMs += ms;
    if (this.#timer !== undefined && this.#timer.atMs <= this.#nowMs) this.#timer.run();
  }
}

/** A command in progress, as the server makes it. */
export function pendingOf(
  session: Session,
  argv: readonly string[],
  deadlineMs = Infinity,
): Pending {
  const command = resolve(argv);
  if (command instanceof ErrorReply || command.path === "local") throw new Error(argv.join());
  return {
    ...requestOf(session, command, argv),
    db: 0,
    restriction: undefined,
    piece: undefined,
    inMemory: false,
    silent: false,
    startMs: 0,
    deadlineMs,
    wasSent: false,
    isAbandoned: false,
    isWithdrawn: false,
    isPutBack: false,
    ticket: undefined,
    noopCheck: undefined,
  };
}

/** A node without blocked clients. */
export const NOBODY_POPS = { node: 0, incarnation: 0, beforeReply() {}, onHoldEnded() {} };

export const NOBODY_WAITS: LocalBlocking = {
  node: 1,
  incarnation: 1,
  hasReadyReads: false,
  onServed() {},
  onCancelled() {},
  onRetried() {},
  onDropped() {},
  onBlockedAgain() {},
  onBlocked() {},
  onAnswered() {},
  read: () => undefined,
  serveReads() {},
};

/** Logs nothing. */
export const SILENT: Logger = { debug() {}, info() {}, warn() {}, error() {} };
