import type { Bytes } from "../../base/bytes.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import { lengthOf } from "../../commands/strings/parts.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { UnwrittenData } from "../../storage/flush/unwritten_data.ts";
import type { Session } from "../clients/session.ts";
import { PROMPT_CHECK_MS } from "../../constants.ts";
import type { ClientRequest } from "../clients/request.ts";
import { Wait, type WaitQueue } from "../clients/wait_queue.ts";
import type { Rule, Verdict } from "./rule.ts";

/** While flushes lag, a client with more unflushed data than this share of the reserve waits. */
const SHARE_MAX = 1 / 16;
/**
 * While flushes lag, a command that writes more than this waits, whatever its client wrote before.
 */
const BULK_WRITE_BYTES = 1024 * 1024;
/** The number of arguments of a request that are looked up as keys. */
const ARGUMENTS_MAX = 256;
/** The approximate size of a written element. */
const ELEMENT_BYTES = 128;

const WAIT_FOR_FLUSH = new Wait("the client writes faster than state.db is flushed");

export interface WriteThrottleOptions {
  readonly ops: Pick<RedisOperations, "findWithoutUse">;
  readonly unwritten: () => UnwrittenData;
  /** Whether commands that add data are accepted at all. */
  readonly takesData: () => boolean;
  readonly waiting: WaitQueue;
}

/**
 * Throttles the clients that write faster than state.db is flushed, until the flush has caught up.
 * All other clients continue meanwhile. They use the _reserve_: the additional unflushed data that
 * the node allows before it stops proposing entries.
 */
export class WriteThrottle implements Rule {
  readonly #options: WriteThrottleOptions;
  /** The session that sent the latest large copy, such as COPY or SUNIONSTORE of large keys. */
  #copyingSession: Session | undefined;

  constructor(options: WriteThrottleOptions) {
    this.#options = options;
  }

  /** The number of clients that wait until their writes are in state.db. */
  get heldCount(): number {
    return this.#options.waiting.count(WAIT_FOR_FLUSH);
  }

  /** Charges an applied command's unflushed changes to its session, if that is on this node. */
  chargeLastCommand(session: Session | undefined): void {
    const unwritten = this.#options.unwritten();
    const bytes = unwritten.endCommand();
    if (session !== undefined && bytes > 0) session.unwritten.add(bytes, unwritten);
  }

  check(request: ClientRequest): Verdict {
    const { session } = request;
    // Do not throttle on a full disk. Only deletions are accepted then, and the flush may need them
    // before it can catch up.
    if (!writesNow(request) || !this.#options.takesData()) return "run";
    const unwritten = this.#options.unwritten();
    const mustWait = copiesData(request.command, request.argv) && this.#isLargeCopy(request)
      ? !this.#tryBeginCopy(session, unwritten)
      : unwritten.needsThrottling && (exceedsShare(session, unwritten) || isBulkWrite(request));
    return mustWait ? this.#options.waiting.add(WAIT_FOR_FLUSH, session) : "run";
  }

  /** Resumes the sessions that need not wait any more. Returns when to check again. */
  tick(nowMs: number): number {
    if (this.heldCount === 0) return Infinity;
    const { unwritten, takesData, waiting } = this.#options;
    const mustWait = (unwritten().needsThrottling || this.#isCopying) && takesData();
    if (!mustWait) waiting.release(WAIT_FOR_FLUSH);
    return nowMs + PROMPT_CHECK_MS;
  }

  get #isCopying(): boolean {
    return this.#copyingSession !== undefined && this.#copyingSession.pendingLog > 0 &&
      !this.#copyingSession.closed;
  }

  /** Large copies run one at a time, because several together could take unbounded memory. */
  #tryBeginCopy(session: Session, unwritten: UnwrittenData): boolean {
    if (unwritten.needsThrottling || this.#isCopying || !session.idle) return false;
    this.#copyingSession = session;
    return true;
  }

  /** Whether the keys that a copying request names have more than BULK_WRITE_BYTES. */
  #isLargeCopy({ session: { db }, argv }: ClientRequest): boolean {
    let bytes = 0;
    for (const arg of argv.slice(1, ARGUMENTS_MAX)) {
      const record = this.#options.ops.findWithoutUse(db, arg);
      if (record !== undefined) bytes += lengthOf(record) + record.size * ELEMENT_BYTES;
    }
    return bytes > BULK_WRITE_BYTES;
  }
}

function exceedsShare(session: Session, unwritten: UnwrittenData): boolean {
  return session.unwritten.bytes(unwritten) > unwritten.reserveBytes * SHARE_MAX;
}

/** Whether a command writes enough by itself to use up the reserve of the other clients. */
function isBulkWrite({ argv, bytes }: ClientRequest): boolean {
  return bytes + argv.length * ELEMENT_BYTES > BULK_WRITE_BYTES;
}

/** Whether a request writes as much as it reads. */
function copiesData(command: RunnableCommand, argv: readonly Bytes[]): boolean {
  if (command.path === "local" || command.copiesData === undefined) return false;
  return command.copiesData === "always" || argv.some((arg) => /^store(dist)?$/i.test(arg));
}

/** Whether a request changes data now. Commands after MULTI do so only with EXEC. */
function writesNow({ session: { transaction }, command: { path, name } }: ClientRequest): boolean {
  if (transaction === undefined) return path === "write";
  return name === "exec" && transaction.hasWrites;
}
