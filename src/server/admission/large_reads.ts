import type { WaitQueue } from "../clients/wait_queue.ts";
import type { Session } from "../clients/session.ts";
import type { ClientRequest } from "../clients/request.ts";

/** Shorter reads are bounded by their number (backlog.ts). */
const LARGE_BYTES = 4096;

/** Bounds the arguments of the reads in progress, which pile up on a node that lags. */
export class LargeReads {
  /** The size of each session's large reads since it last had none in progress. */
  readonly #bySession = new Map<Session, number>();
  #bytes = 0;
  readonly #bytesMax: number;
  readonly #waiting: WaitQueue;

  constructor(bytesMax: number, waiting: WaitQueue) {
    this.#bytesMax = bytesMax;
    this.#waiting = waiting;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether a read must wait until earlier ones are answered. */
  holdsBack({ session, bytes }: ClientRequest): boolean {
    if (this.#bytes < this.#bytesMax) return false;
    // A counted session must come to the end of its reads.
    if (bytes < LARGE_BYTES && !this.#bySession.has(session)) return false;
    this.#waiting.add(this, session);
    return true;
  }

  admitted({ session, bytes }: ClientRequest): void {
    if (bytes < LARGE_BYTES) return;
    this.#bySession.set(session, (this.#bySession.get(session) ?? 0) + bytes);
    this.#bytes += bytes;
  }

  /** Uncounts the reads that are answered, and resumes the waiting ones. */
  update(): void {
    if (this.#bytes === 0) return;
    for (const [session, bytes] of this.#bySession) {
      // A client that does not read its replies holds up only itself.
      if (session.pendingReads > session.deferredReads.length) continue;
      this.#bySession.delete(session);
      this.#bytes -= bytes;
    }
    if (this.#bytes < this.#bytesMax) this.#waiting.release(this);
  }
}
