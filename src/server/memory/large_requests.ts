import type { Clock } from "../../base/clock.ts";

/** Waiting requests are checked this often. Time is counted in checks, so a stall adds none. */
const CHECK_MS = 10;
/** On a busy node, the oldest request grows by this share of the account at each check … */
const BUSY_SHARE = 1 / 200;
/** … and freely after this many. */
const BUSY_CHECKS = 50;
/** While others wait, the oldest must grow by so many bytes within so many checks. */
const PROGRESS = { bytes: 64 * 1024, checks: 300 } as const;

/** A connection with a large request. */
export interface RequestSender {
  /** Its request may grow again. */
  proceed(): void;
  /** Its request holds up others. Unless it is released now, it may go to the end of the queue. */
  stalled(): void;
}

export interface LargeRequestsOptions {
  readonly clock: Clock;
  readonly bytesMax: number;
  /** Whether the node should first finish what it has taken. */
  readonly isBusy: () => boolean;
}

/**
 * The account of large requests, on all ports. When it is full, only the oldest request grows, so
 * that incomplete requests cannot wait for each other.
 */
export class LargeRequests {
  bytes = 0;
  readonly #options: LargeRequestsOptions;
  /** The size of each request, oldest first. */
  readonly #held = new Map<RequestSender, number>();
  /** The bytes that each waiting request asks for in addition. */
  readonly #waiting = new Map<RequestSender, number>();
  #first: { sender: RequestSender; bytes: number; checks: number; idleChecks: number } | undefined;
  #isScheduled = false;

  constructor(options: LargeRequestsOptions) {
    this.#options = options;
  }

  get isOverdrawn(): boolean {
    return this.bytes > 2 * this.#options.bytesMax;
  }

  /**
   * Notes that a request has `bytes`, and adds `moreBytes` when it may grow. Returns false if it must
   * wait for `proceed`.
   */
  hold(sender: RequestSender, bytes: number, moreBytes = 0): boolean {
    this.bytes += bytes - (this.#held.get(sender) ?? 0);
    this.#held.set(sender, bytes);
    if (this.#first === undefined) this.#nextFirst();
    if (this.#grant(sender, moreBytes)) return true;
    this.#waiting.set(sender, moreBytes);
    this.#schedule();
    return false;
  }

  release(sender: RequestSender): void {
    this.bytes -= this.#held.get(sender) ?? 0;
    this.#held.delete(sender);
    this.#waiting.delete(sender);
    if (this.#first?.sender === sender) this.#nextFirst();
  }

  /** Ends the newest requests, until the others have at most this size. The oldest goes on. */
  shrink(bytesMax: number): void {
    for (const [sender, bytes] of [...this.#held].slice(1).reverse()) {
      if (this.bytes > bytesMax && bytes > 0) sender.stalled();
    }
  }

  #nextFirst(): void {
    const [sender] = this.#held.keys();
    this.#first = sender && { sender, bytes: 0, checks: 0, idleChecks: 0 };
  }

  #grant(sender: RequestSender, moreBytes: number): boolean {
    const { isBusy, bytesMax } = this.#options;
    const { sender: first, checks } = this.#first!;
    const bytes = this.#held.get(sender)! + moreBytes;
    const mayGrow = first === sender
      ? checks >= BUSY_CHECKS || bytes < checks * BUSY_SHARE * bytesMax || !isBusy()
      : this.bytes + moreBytes <= bytesMax && !isBusy();
    if (!mayGrow) return false;
    this.#waiting.delete(sender);
    this.#held.set(sender, bytes);
    this.bytes += moreBytes;
    return true;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.size === 0) return;
    this.#isScheduled = true;
    this.#options.clock.after(CHECK_MS, () => {
      this.#isScheduled = false;
      this.#checkFirst();
      for (const [sender, moreBytes] of [...this.#waiting]) {
        if (this.#waiting.has(sender) && this.#grant(sender, moreBytes)) sender.proceed();
      }
      this.#schedule();
    });
  }

  #checkFirst(): void {
    const first = this.#first;
    if (first === undefined) return;
    first.checks++;
    const bytes = this.#held.get(first.sender)!;
    if (bytes >= first.bytes + PROGRESS.bytes || this.#waiting.has(first.sender)) {
      first.bytes = bytes;
      first.idleChecks = 0;
    } else if (++first.idleChecks >= PROGRESS.checks) {
      first.idleChecks = 0;
      first.sender.stalled();
      if (this.#first !== first || this.isOverdrawn) return;
      this.#held.delete(first.sender);
      this.#held.set(first.sender, bytes);
      this.#nextFirst();
    }
  }
}
