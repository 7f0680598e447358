import type { Buffer } from "node:buffer";
import { toBuffer } from "../base/bytes.ts";
import type { Clock } from "../base/clock.ts";
import { writeCopy } from "../listeners/socket_writes.ts";
import { FailoverNotices } from "../resp/failover_notices.ts";
import type { StreamSocket } from "../sockets/types.ts";
import { detached } from "./stream_buffer.ts";

/** How long a closed client has to read its last replies. */
const LINGER_MS = 30_000;

/**
 * A client's socket. Replies are queued here instead of in the socket, so that the proxy notices
 * when the client reads a part of them.
 */
export class Client {
  readonly socket: StreamSocket;
  isClosed = false;
  isPaused = false;
  /** For how long the client has read none of its replies. The relay increments it. */
  stalledMs = 0;
  /** The size of the replies that arrived after the connection had closed. */
  lostBytes = 0;
  #queue: Buffer[] | undefined;
  #queuedBytes = 0;
  /** Undefined until a client that wants notices has had to wait. */
  #notices: FailoverNotices | undefined;

  constructor(socket: StreamSocket) {
    this.socket = socket;
  }

  get unreadBytes(): number {
    return this.isClosed ? 0 : this.#queuedBytes + this.socket.writableLength;
  }

  /**
   * Whether the client reads more slowly than its replies arrive, so that replies must be queued.
   */
  get isBehind(): boolean {
    return !this.isClosed && (this.#queue !== undefined || this.socket.writableNeedDrain);
  }

  write(bytes: Buffer): void {
    const ending = this.#notices?.end();
    if (ending) this.#write(toBuffer(ending));
    this.#write(bytes);
  }

  /** Begins, renews or ends the notice of a failover. Call it only between two replies. */
  updateNotice(nowMs: number, waitedMs: number): void {
    if (waitedMs > 0) this.#notices ??= new FailoverNotices();
    const text = this.#notices?.update(nowMs, waitedMs);
    if (text) this.#write(toBuffer(text));
  }

  #write(bytes: Buffer): void {
    if (this.isClosed) {
      this.lostBytes += bytes.length;
      return;
    }
    if (!this.isBehind) return writeCopy(this.socket, bytes, 0, bytes.length);
    this.#queue ??= [];
    this.#queue.push(detached(bytes));
    this.#queuedBytes += bytes.length;
  }

  /** Writes queued replies while the socket accepts them. With `isLast`, writes all of them. */
  writeQueued(isLast: boolean = false): void {
    const queue = this.#queue ?? [];
    let count = 0;
    this.stalledMs = 0;
    for (; count < queue.length && (isLast || !this.socket.writableNeedDrain); count++) {
      this.#queuedBytes -= queue[count].length;
      this.socket.write(queue[count]);
    }
    if (count === queue.length) this.#queue = undefined;
    else queue.splice(0, count);
  }

  /** Stops or continues reading. */
  setPaused(isPaused: boolean): void {
    if (isPaused === this.isPaused) return;
    this.isPaused = isPaused;
    if (isPaused) this.socket.pause();
    else this.socket.resume();
  }

  /** Closes the connection after the queued replies. */
  end(clock: Pick<Clock, "after">): void {
    if (this.isClosed) return;
    const timer = clock.after(LINGER_MS, () => this.socket.destroy());
    this.socket.on("close", () => timer.cancel());
    this.writeQueued(/* isLast */ true);
    this.socket.end();
  }
}
