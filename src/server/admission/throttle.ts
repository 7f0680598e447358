import type { Bytes } from "../../base/bytes.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import { lengthOf } from "../../commands/strings/parts.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { UnwrittenData } from "../../storage/flush/unwritten_data.ts";
import type { Session } from "../clients/session.ts";

/** Share of the reserve: a client with more unflushed data than this must wait … */
const SHARE_MAX = 1 / 16;
/** … and so must a client whose command writes this much at once, whatever it wrote before. */
const LARGE_BYTES = 1024 * 1024;
/** The number of arguments of a request that are looked up as keys. */
const ARGUMENTS_MAX = 256;
/** The approximate size of a written element. */
const ELEMENT_BYTES = 128;

export interface WriteThrottleOptions {
  readonly ops: Pick<RedisOperations, "findWithoutUse">;
  readonly unwritten: () => UnwrittenData;
  /** Whether commands that add data are accepted at all. */
  readonly takesData: () => boolean;
}

/**
 * Holds back clients that write more than state.db can take, until it has caught up. All other
 * clients continue in the meantime: the reserve is for them.
 */
export class WriteThrottle {
  readonly #ops: WriteThrottleOptions["ops"];
  readonly #unwritten: () => UnwrittenData;
  readonly #takesData: () => boolean;
  readonly #resume: (session: Session) => void;
  readonly #held = new Set<Session>();
  /** The session that sent the latest bulk write. */
  #copier: Session | undefined;

  /** `resume` makes a session retry its waiting command, asynchronously. */
  constructor(
    { ops, unwritten, takesData }: WriteThrottleOptions,
    resume: (session: Session) => void,
  ) {
    this.#ops = ops;
    this.#takesData = takesData;
    this.#unwritten = unwritten;
    this.#resume = resume;
  }

  /** The number of clients that wait until their writes are in state.db. */
  get heldCount(): number {
    return this.#held.size;
  }

  /** A command was applied. `session`: its session, if that is on this node. */
  applied(session: Session | undefined): void {
    const unwritten = this.#unwritten();
    const bytes = unwritten.endCommand();
    if (session !== undefined && bytes > 0) session.unwritten.add(bytes, unwritten);
  }

  /** Whether a request must wait. Its session is resumed when it may try again. */
  holdsBack(session: Session, command: RunnableCommand, argv: readonly Bytes[]): boolean {
    // On a full disk only deletions are accepted, and state.db may catch up only after them.
    if (!writes(session, command) || !this.#takesData()) return false;
    const unwritten = this.#unwritten();
    const isHeld = this.#isLarge(session, command, argv)
      ? this.#holdsCopier(session, unwritten)
      : unwritten.isMuch &&
        (session.unwritten.bytes(unwritten) > unwritten.reserveBytes * SHARE_MAX ||
          bringsMuch(argv));
    if (isHeld) this.#held.add(session);
    return isHeld;
  }

  /** Resumes the sessions that need not wait any more. */
  tick(): void {
    const mustWait = this.#unwritten().isMuch || this.#isCopying;
    if (this.#held.size === 0 || (mustWait && this.#takesData())) return;
    const held = [...this.#held];
    this.#held.clear();
    for (const session of held) this.#resume(session);
  }

  get #isCopying(): boolean {
    return this.#copier !== undefined && this.#copier.pendingLog > 0 && !this.#copier.closed;
  }

  /** Such commands run one at a time: several together could take any amount of memory. */
  #holdsCopier(session: Session, unwritten: UnwrittenData): boolean {
    if (unwritten.isMuch || this.#isCopying || !session.idle) return true;
    this.#copier = session;
    return false;
  }

  #isLarge({ db }: Session, command: RunnableCommand, argv: readonly Bytes[]): boolean {
    if (!copiesData(command, argv)) return false;
    let bytes = 0;
    for (const word of argv.slice(1, ARGUMENTS_MAX)) {
      const record = this.#ops.findWithoutUse(db, word);
      if (record !== undefined) bytes += lengthOf(record) + record.size * ELEMENT_BYTES;
    }
    return bytes > LARGE_BYTES;
  }
}

/** Whether a command writes enough by itself to use up the reserve of the other clients. */
function bringsMuch(argv: readonly Bytes[]): boolean {
  let bytes = argv.length * ELEMENT_BYTES;
  for (let at = 0; at < argv.length && bytes <= LARGE_BYTES; at++) bytes += argv[at].length;
  return bytes > LARGE_BYTES;
}

/** Whether a request writes as much as it reads. */
function copiesData(command: RunnableCommand, argv: readonly Bytes[]): boolean {
  if (command.path === "local" || command.copiesData === undefined) return false;
  return command.copiesData === "always" || argv.some((word) => /^store(dist)?$/i.test(word));
}

/** Whether a request changes data now. Commands after MULTI do so only with EXEC. */
function writes({ transaction }: Session, { path, name }: RunnableCommand): boolean {
  if (transaction === undefined) return path === "write";
  return name === "exec" && transaction.hasWrites;
}
