import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import { mayReadAllKeys, mayReadKey } from "../../../commands/acl/check.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { CommandError } from "../../../commands/command_error.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import type { Budget, SearchView } from "../../../commands/local_context.ts";
import { tooMuchMemory } from "../../../commands/memory_limit.ts";
import { Cursors } from "../../../commands/search/aggregate/cursors.ts";
import type { SearchCatalog } from "../../../commands/search/index/catalog.ts";
import {
  type LongRead,
  Outdated,
  type Task,
  type TaskContext,
} from "../../../commands/search/task.ts";
import { Moved } from "../../../commands/sharding/rules.ts";
import { ErrorReply, OK, type Reply } from "../../../resp/reply.ts";
import { measureInSlices } from "../../../resp/reply_slices.ts";
import { expiredThroughMs, isExpiredAt } from "../../../storage/expiry_rule.ts";
import { haveAllFieldsExpired } from "../../../storage/field_expiry.ts";
import { NO_EXPIRY, type RedisOperations } from "../../../storage/redis_operations.ts";
import { InnerSession, type Submit } from "../../clients/inner_session.ts";
import type { Session } from "../../clients/session.ts";
import { ColdTask } from "../cold_data/cold_task.ts";
import { DISK_READ_TIMEOUT } from "../../errors.ts";
import { isGroupFull } from "../../../storage/groups.ts";

/** How long all long reads together may block the loop at a time. */
const SLICE_MS = 4;
/** The steps between two readings of the clock. */
const STEPS_PER_CHECK = 8;
/** A read that holds this much memory may have a long reply, which is measured in slices too. */
const MEASURED_BYTES_MIN = 256 * 1024;
/** The pause of a read that waits for background work. */
const IDLE_MS = 2;
/** The number of due keys among which a read looks for its own. */
const DUE_KEYS_MAX = 64;
/** The limit for the steps of all searches in one transaction. */
const TRANSACTION_STEPS_MAX = 250_000;

export interface LongReadsOptions {
  readonly ops: RedisOperations;
  readonly catalog: SearchCatalog;
  readonly clock: Clock;
  readonly submit: Submit;
  /** Calls `run` in the next iteration of the event loop: see `nextTurn`. */
  readonly schedule: (run: () => void, sliceMs: number) => void;
  readonly requestTimeoutMs: number;
  /** The value of `search-max-search-results`. */
  readonly resultsMax: () => number;
  /** The memory that all long reads together may hold, in bytes. */
  readonly memoryBytes: () => number;
  /** Returns the reply for an unexpected error, or throws it if it must stop the node. */
  readonly onError: (error: unknown) => ErrorReply;
  readonly fatal: (error: unknown) => void;
}

/** A read that has begun. */
interface RunningRead {
  readonly session: Session;
  readonly read: LongRead;
  readonly timeoutMs: number;
  readonly deadlineMs: number;
  readonly resolve: (reply: Reply) => void;
  readonly wasSpread: boolean;
  task: Task<Reply> | undefined;
  /** The identity of the database when the task began. */
  database?: object;
  heldBytes: number;
  /** Set once a read of one key has run on a slow disk. */
  cold?: ColdTask;
}

/**
 * Runs searches. Each waits for a read index like any read, and then runs in time slices between
 * iterations of the event loop. All running searches share one slice per iteration.
 */
export class LongReads implements SearchView {
  readonly catalog: SearchCatalog;
  readonly cursors: SearchView["cursors"] = new Cursors();
  readonly #options: LongReadsOptions;
  #queue: RunningRead[] = [];
  #isScheduled = false;
  #heldBytes = 0;
  /** When the running read must yield. The reads share the rest of a slice equally. */
  #readEndMs = 0;
  #stepsSinceCheck = 0;
  /** Set while a command runs as a step of a transaction. */
  #transactionStep: { readonly context: DataContext; readonly budget: Budget } | undefined;

  constructor(options: LongReadsOptions) {
    this.#options = options;
    this.catalog = options.catalog;
  }

  /** Returns the reply of a read. */
  run(session: Session, read: LongRead): Reply | Promise<Reply> {
    if (this.#transactionStep === undefined) return this.#runInSlices(session, read);
    const { context, budget } = this.#transactionStep;
    readPoint(read).run(context, []);
    const running = { session, heldBytes: 0 };
    const shouldYield = (steps = 1) => {
      budget.spent += steps;
      if (budget.spent <= TRANSACTION_STEPS_MAX) return false;
      throw new CommandError(TOO_MUCH_WORK);
    };
    const task = read.run({ ...this.#contextOf(running, context.nowMs), shouldYield });
    try {
      // Here the task yields only to wait for background work, which a transaction cannot do.
      const step = task.next();
      return step.done ? step.value : INCOMPLETE;
    } catch (error) {
      if (error instanceof CommandError) return error.reply;
      throw error;
    } finally {
      task.return(null);
      this.#heldBytes -= running.heldBytes;
    }
  }

  /** Runs a command of a transaction. Its search cannot yield, so `budget` limits the work. */
  inOneStep(context: DataContext, budget: Budget, command: () => Reply): Reply {
    // Bring the indexes up to date with the entry's earlier commands and with expired keys. As at
    // the end of an entry, this work counts toward no limit.
    const memory = context.ops.work.memory;
    memory.uncounted(() => this.catalog.endEntry());
    this.#transactionStep = { context, budget };
    try {
      return command();
    } finally {
      this.#transactionStep = undefined;
    }
  }

  async #runInSlices(session: Session, read: LongRead): Promise<Reply> {
    const { clock, submit, requestTimeoutMs } = this.#options;
    const startMs = clock.monotonicMs();
    const wasSpread = this.#options.ops.shards.isSpread(session.tenantId);
    const inner = new InnerSession(submit, session.db, startMs);
    inner.consistency = session.consistency;
    const [readPointReply] = await inner.run([[readPoint(read), ["dbsize"]]]);
    if (readPointReply instanceof ErrorReply) return readPointReply;
    const timeoutMs = read.timeoutMs ?? requestTimeoutMs;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    return await new Promise((resolve) => {
      this.#enqueue({
        session,
        read,
        timeoutMs,
        deadlineMs,
        resolve,
        wasSpread,
        task: undefined,
        heldBytes: 0,
      });
    });
  }

  /** A new read goes first, as most end in their first slice. */
  #enqueue(running: RunningRead): void {
    if (running.task === undefined) this.#queue.unshift(running);
    else this.#queue.push(running);
    this.#schedule(running.task === undefined ? 0 : SLICE_MS);
  }

  #schedule(sliceMs: number): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#options.schedule(() => {
      this.#isScheduled = false;
      try {
        this.#options.ops.readTogether(() => this.#runSlice());
      } catch (error) {
        this.#options.fatal(error);
      }
    }, sliceMs);
  }

  #runSlice(): void {
    const { clock } = this.#options;
    const reads = this.#queue.splice(0);
    const allEndMs = clock.monotonicMs() + SLICE_MS;
    for (const [at, running] of reads.entries()) {
      const nowMs = clock.monotonicMs();
      if (nowMs >= allEndMs) {
        this.#queue = reads.slice(at).concat(this.#queue);
        return this.#schedule(SLICE_MS);
      }
      this.#readEndMs = nowMs + (allEndMs - nowMs) / (reads.length - at);
      const reply = this.#advance(running, nowMs);
      if (reply === undefined) continue;
      this.#end(running);
      running.resolve(reply);
    }
  }

  /** Returns the reply, or undefined if the read continues later. */
  #advance(running: RunningRead, nowMs: number): Reply | undefined {
    if (running.session.closed) return null;
    if (running.task !== undefined && nowMs > running.deadlineMs) {
      return timeoutError(running.timeoutMs, running.read.remedy);
    }
    const { ops } = this.#options;
    const { key } = running.read;
    const { shards } = ops;
    const { tenantId, db } = running.session;
    if (key === undefined && shards.isSpread(tenantId)) {
      if (!running.wasSpread) return NOW_SPREAD;
    } else if (!shards.ownsKey(db, key ?? "")) return new Moved(shards.slotOf(db, key ?? ""));
    try {
      // FLUSHDB, SWAPDB or a snapshot invalidates everything that the task holds.
      const database = ops.identity(running.session.db);
      const isOutdated = running.task !== undefined && running.database !== database;
      running.database = database;
      running.task ??= this.#start(running);
      const step = isOutdated ? running.task.throw(new Outdated()) : this.#runNextStep(running);
      if (step === undefined) return undefined;
      if (step.done) return step.value;
      if (step.value === "idle") this.#options.clock.after(IDLE_MS, () => this.#enqueue(running));
      else this.#enqueue(running);
    } catch (error) {
      if (error instanceof CommandError) return error.reply;
      if (!(error instanceof Outdated)) return this.#options.onError(error);
      this.#end(running);
      running.task = this.#start(running);
      this.#enqueue(running);
    }
    return undefined;
  }

  /**
   * Runs the task's next step. Returns undefined if it stopped for a slow disk, in which case it
   * restarts when its pages are loaded.
   */
  #runNextStep(running: RunningRead): ReturnType<Task<Reply>["next"]> | undefined {
    const { ops: { misses }, clock } = this.#options;
    const task = running.task!;
    // Only single-key reads restart. An index search would repeat too much work.
    if (running.read.key === undefined || !misses.isSlow) return task.next();
    running.cold ??= new ColdTask(misses, clock, running.deadlineMs, (isLoaded) => {
      if (isLoaded) this.#enqueue(running);
      else running.resolve(DISK_READ_TIMEOUT);
    });
    const step = running.cold.run(() => task.next());
    if (step !== undefined) return step;
    this.#end(running);
    running.task = undefined;
    return undefined;
  }

  *#start(running: RunningRead): Task<Reply> {
    const context = this.#contextOf(running);
    const reply = yield* running.read.run(context);
    if (running.heldBytes < MEASURED_BYTES_MIN || reply instanceof ErrorReply) return reply;
    return yield* measureInSlices(reply, running.session.protocol, context.shouldYield);
  }

  #end(running: RunningRead): void {
    running.task?.return(null);
    this.#heldBytes -= running.heldBytes;
    running.heldBytes = 0;
  }

  /** `nowMs`: the log time of a transaction. */
  #contextOf(running: Pick<RunningRead, "session" | "heldBytes">, nowMs?: number): TaskContext {
    const { ops, clock, resultsMax, memoryBytes } = this.#options;
    const bytesMax = memoryBytes();
    const { db, restriction: user } = running.session;
    // Expired keys may still exist, because each entry deletes only a limited number of them.
    const hasExpiredKeys =
      ops.nextExpiryMs(db) <= expiredThroughMs(ops.applied.version, nowMs ?? ops.applied.logTimeMs);
    return {
      ops,
      db,
      resultsMax: resultsMax(),
      seesAllKeys: !hasExpiredKeys && (user === undefined || mayReadAllKeys(user, db)),
      isVisible(key: Bytes): boolean {
        if (user !== undefined && !mayReadKey(user, db, key)) return false;
        if (!hasExpiredKeys) return true;
        const { applied } = ops;
        const record = ops.findWithoutUse(db, key);
        const timeMs = nowMs ?? applied.logTimeMs;
        if (record === undefined || isExpiredAt(applied, record.expireAtMs, timeMs)) return false;
        return !isExpiredAt(applied, record.nextExpiryMs ?? NO_EXPIRY, timeMs) ||
          !haveAllFieldsExpired(applied, ops.collection(db, key, "hash")!, timeMs);
      },
      shouldYield: (steps = 1) => {
        this.#stepsSinceCheck += steps;
        if (this.#stepsSinceCheck < STEPS_PER_CHECK) return false;
        this.#stepsSinceCheck = 0;
        return clock.monotonicMs() >= this.#readEndMs;
      },
      hold: (bytes) => {
        if (bytes > 0 && bytes <= bytesMax) ops.work.pressure.reportAllocation(bytes);
        running.heldBytes += bytes;
        this.#heldBytes += bytes;
        if (this.#heldBytes <= bytesMax) return;
        throw new CommandError(running.heldBytes > bytesMax ? tooMuchMemory(bytesMax) : BUSY);
      },
    };
  }
}

const BUSY = new ErrorReply(
  "TRYAGAIN the searches that run together have used up 'command-memory-limit'",
);

const NOW_SPREAD = new ErrorReply("TRYAGAIN the tenant was spread over shards during the query");

const TOO_MUCH_WORK =
  `The searches of a transaction may take ${TRANSACTION_STEPS_MAX} steps of work: narrow ` +
  "the query, or send it outside MULTI";
const INCOMPLETE = new ErrorReply(
  "TRYAGAIN the index is not complete yet, and a transaction cannot wait: send the search " +
    "outside MULTI",
);

const SEARCH_REMEDY =
  "narrow the query, raise TIMEOUT, or wait until FT.INFO shows that the index is complete";

function timeoutError(timeoutMs: number, remedy = SEARCH_REMEDY): ErrorReply {
  return new ErrorReply(`ERR Timeout limit was reached (${timeoutMs} ms): ${remedy}`);
}

/**
 * A read without effect, which obtains a read index. If a key that `read` covers has expired, it
 * goes through the log, so that the key is deleted first.
 */
function readPoint(read: LongRead): DataCommand {
  const run = (context: DataContext) => {
    const { ops, db } = context;
    const throughMs = expiredThroughMs(context.version, context.nowMs);
    if (ops.nextExpiryMs(db) > throughMs) return OK;
    const due = ops.expired(throughMs, DUE_KEYS_MAX, db);
    // If the list is cut off, a covered key may be among the rest.
    context.dueSeen = isGroupFull(due, DUE_KEYS_MAX) ||
      due.some(({ key }) => read.covers(key));
    return OK;
  };
  return { name: "dbsize", arity: 1, path: "read", isStep: true, run };
}
