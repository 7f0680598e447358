import type { Bytes } from "../../base/bytes.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import type { Session } from "../clients/session.ts";
import type { DiskSpace } from "../disk/disk_space.ts";
import { SMALL_ENTRY_BYTES } from "../cluster/raft_driver.ts";
import { DISK_FULL, NO_SPACE_FOR_IT } from "../errors.ts";
import { addsData } from "./adds_data.ts";
import { commandBytes } from "../entries/batch.ts";
import { SHRINK_WAIT_MS } from "../disk/disk_guard.ts";
import type { Writes } from "../writes/writes.ts";

export interface DiskLimitOptions {
  readonly disk: DiskSpace;
  readonly writes: Pick<Writes, "waitingBytes">;
  /** Makes a session retry its waiting command, later in this turn or in the next. */
  readonly resume: (session: Session) => void;
}

/**
 * Decides which requests a node accepts as its disk fills: none that add data, and all that free
 * space, which may use the reserve. Redis draws the same line when its memory is full.
 *
 * Many clients together, or one large command, could fill a disk before it counts as full. So
 * commands that add data also wait while the free space does not cover all pending writes.
 */
export class DiskLimit {
  readonly #options: DiskLimitOptions;
  /** The sessions that wait for free space, with their deadlines. */
  readonly #held = new Map<Session, number>();

  constructor(options: DiskLimitOptions) {
    this.#options = options;
  }

  /** The number of clients that wait for free space. */
  get heldCount(): number {
    return this.#held.size;
  }

  /** The error for a request that does not fit on the disk; undefined if it may run or wait. */
  refusal(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    nowMs: number,
  ): ErrorReply | undefined {
    const { disk } = this.#options;
    disk.refresh(nowMs);
    const isOverdue = this.#held.size > 0 && (this.#held.get(session) ?? Infinity) <= nowMs;
    // With little free space, this node still accepts data if the cluster does, while it can apply
    // them.
    const isExhausted = disk.state === "exhausted";
    if (isExhausted || !disk.takesData) {
      // A script may add data or free space: it runs for as long as that does no harm.
      const isRisky = isExhausted && isWritingScript(command);
      if (isRisky || addsData(session, command, argv)) {
        this.#held.delete(session);
        return DISK_FULL;
      }
    }
    if (!isOverdue || this.#fits(session, command, argv)) return undefined;
    this.#held.delete(session);
    return NO_SPACE_FOR_IT;
  }

  /** Whether a request must wait for free space. Its session is resumed to retry. */
  holdsBack(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    nowMs: number,
  ): boolean {
    if (this.#fits(session, command, argv)) {
      if (this.#held.size > 0) this.#held.delete(session);
      return false;
    }
    this.#options.disk.requestShrink();
    if (!this.#held.has(session)) this.#held.set(session, nowMs + SHRINK_WAIT_MS);
    return true;
  }

  /** Time has passed: sessions that wait may try again. */
  tick(): void {
    for (const session of this.#held.keys()) {
      if (session.closed) this.#held.delete(session);
      else this.#options.resume(session);
    }
  }

  #fits(session: Session, command: RunnableCommand, argv: readonly Bytes[]): boolean {
    const { writes, disk } = this.#options;
    // Commands after MULTI run with EXEC.
    if (command.path === "read" || (session.transaction !== undefined && command.name !== "exec")) {
      return true;
    }
    const bytes = session.transaction?.bytes ?? commandBytes(argv);
    // The other nodes' clients may have as much pending as this node's.
    if (disk.hasSpaceFor(writes.waitingBytes * disk.votersCount + bytes)) return true;
    if (bytes > SMALL_ENTRY_BYTES) return false;
    return !isWritingScript(command) && !addsData(session, command, argv);
  }
}

function isWritingScript(command: RunnableCommand): boolean {
  return command.path === "write" && command.runsScript === true;
}
