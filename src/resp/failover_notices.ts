// The pushes of CLIENT MAINT_NOTIFICATIONS, which Redis documents as "smart client handoffs".

import type { Bytes } from "../base/bytes.ts";
import { encodeReply } from "./encoder.ts";
import { PushReply } from "./reply.ts";

/** A wait is announced after this long, which is well below the default timeouts of clients. */
const ANNOUNCE_MS = 1000;
/** By default, a client that has received FAILING_OVER times out after this long. */
const RELAXED_SECONDS = 10;
/** The interval at which a lasting announcement is renewed. */
const RENEW_MS = RELAXED_SECONDS * 1000 / 2;
/** The affected shards, as JSON. Clients expect this field. */
const SHARDS = '["1"]';

/**
 * Tells one client that a failover delays its reply, so that the client waits instead of sending
 * its request again (protocol.md, F1 and F2). The methods return the bytes to send, if any.
 *
 * FAILING_OVER replaces the client's timeout, even a longer one. So it is renewed for as long as
 * the wait lasts. Each has its own FAILED_OVER, because some clients count the two.
 */
export class FailoverNotices {
  #sequence = 0;
  /** Undefined while no failover is announced. */
  #announcedAtMs: number | undefined;

  /** Call it at least once a second. `waitedMs`: 0 if the client awaits no overdue reply. */
  update(nowMs: number, waitedMs: number): Bytes {
    if (waitedMs < ANNOUNCE_MS) return this.end();
    if (nowMs - (this.#announcedAtMs ?? -Infinity) < RENEW_MS) return "";
    const ending = this.end();
    this.#announcedAtMs = nowMs;
    const start = new PushReply(["FAILING_OVER", ++this.#sequence, RELAXED_SECONDS, SHARDS]);
    return ending + encodeReply(start, 3);
  }

  /** Call it before any other output, so that the client's next command has its usual timeout. */
  end(): Bytes {
    if (this.#announcedAtMs === undefined) return "";
    this.#announcedAtMs = undefined;
    return encodeReply(new PushReply(["FAILED_OVER", ++this.#sequence, SHARDS]), 3);
  }
}

/**
 * The default timeout of a client library that FAILING_OVER does not extend for a command in
 * progress; undefined for other libraries. go-redis 9.24 sets its deadline before it reads.
 */
export function fixedTimeoutMsOf(libName: Bytes): number | undefined {
  return libName.startsWith("go-redis") ? 5000 : undefined;
}
