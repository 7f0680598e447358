/** The default timeout of Jedis, which is the shortest of the common libraries. */
const TIMEOUT_MS = 2000;
/** The timeout of a client that has received FAILING_OVER. */
const RELAXED_TIMEOUT_MS = 10_000;
const NOTICE = /^>\d\r\n\$\d+\r\n(FAILING_OVER|FAILED_OVER)\r\n(?::\d+\r\n)+\$\d+\r\n.*\r\n/;

/**
 * The timeout of a client with CLIENT MAINT_NOTIFICATIONS (protocol.md, F1 and F2). It must never
 * expire, the two kinds of notices must alternate, and no reply may come between them.
 */
export class NotifiedTimeout {
  readonly #violate: (what: string) => void;
  #isRelaxed = false;
  #startMs = 0;
  /** The start of a notice whose end has not arrived. */
  #rest = "";

  constructor(violate: (what: string) => void) {
    this.#violate = violate;
  }

  /** The client has sent requests. With Infinity, they have no timeout. */
  start(nowMs: number): void {
    this.#startMs = nowMs;
  }

  /** Returns the received text without its notices. No reply may contain `>`. */
  receive(text: string, nowMs: number): string {
    const waitedMs = nowMs - this.#startMs;
    if (waitedMs > (this.#isRelaxed ? RELAXED_TIMEOUT_MS : TIMEOUT_MS)) {
      this.#violate(`a timeout: ${Math.round(waitedMs)} ms before ${JSON.stringify(text)}`);
    }
    this.#startMs = Math.max(this.#startMs, nowMs);
    this.#rest += text;
    let replies = "";
    for (;;) {
      const [before] = /^[^>]*/.exec(this.#rest)!;
      if (before !== "" && this.#isRelaxed) this.#violate("a reply before FAILED_OVER");
      replies += before;
      this.#rest = this.#rest.slice(before.length);
      const [notice, kind] = NOTICE.exec(this.#rest) ?? [];
      if (notice === undefined) return replies;
      if (this.#isRelaxed === (kind === "FAILING_OVER")) this.#violate(`${kind} out of turn`);
      this.#isRelaxed = !this.#isRelaxed;
      this.#rest = this.#rest.slice(notice.length);
    }
  }
}
