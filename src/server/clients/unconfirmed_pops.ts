import type { Clock, Timer } from "../../base/clock.ts";

/**
 * Checks are counted instead of time: after a pause of the process, the connection's events must be
 * handled before its silence means anything.
 */
const CHECK_MS = 50;
/** A sent reply counts as delivered after this many checks without a reset. */
const QUIET_CHECKS = 10;
/** The same after further input. It may have crossed the reply, whose reset is then on its way. */
const HEARD_CHECKS = 2;

/** Ends the hold on the elements of a pop: releases them, or else puts them back. */
export type SettlePop = (isDelivered: boolean) => void;

/** Finds out whether replies with held elements reach their client. */
export interface PopReceiver {
  /** The reply that the client gets next has such elements. */
  add(settle: SettlePop): void;
  /** A reply that is not sent yet was replaced by an error. */
  replyLost(): void;
}

export interface UnconfirmedPopsOptions {
  readonly clock: Pick<Clock, "after">;
  /** Whether the client's side has ended. */
  readonly hasEnded: () => boolean;
  /** Whether the connection was reset, even if no event has reported that. */
  readonly wasReset: () => boolean;
  /** Called when a check has settled the last pop. */
  readonly onEmpty: () => void;
}

/**
 * The pops of a connection whose replies may not have reached the client. A client that has closed
 * its socket answers a reply with a reset, so the connection must stay open until this is empty.
 */
export class UnconfirmedPops implements PopReceiver {
  readonly #options: UnconfirmedPopsOptions;
  #unsent: SettlePop[] = [];
  /** Oldest first, each with the number of checks before it was sent. */
  readonly #sent: { readonly settle: SettlePop; readonly checks: number }[] = [];
  /** How many of those were followed by input. */
  #heard = 0;
  #checks = 0;
  #timer: Timer | undefined;

  constructor(options: UnconfirmedPopsOptions) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#unsent.length + this.#sent.length === 0;
  }

  add(settle: SettlePop): void {
    if (this.#options.hasEnded()) settle(false);
    else this.#unsent.push(settle);
  }

  replyLost(): void {
    for (const settle of this.#unsent.splice(0)) settle(false);
  }

  /** The socket has taken all replies so far. */
  sent(): void {
    if (this.#unsent.length === 0) return;
    for (const settle of this.#unsent) this.#sent.push({ settle, checks: this.#checks });
    this.#unsent = [];
    this.#plan();
  }

  /** The client has sent something. */
  heard(): void {
    this.#heard = this.#sent.length;
  }

  /** The client has ended its side: it may have read what was sent, and reads no more. */
  ended(): void {
    this.heard();
    this.replyLost();
  }

  /** The connection is gone. */
  closed(): void {
    this.#settle(this.#sent.length, false);
    this.replyLost();
  }

  #plan(): void {
    this.#timer ??= this.#options.clock.after(CHECK_MS, () => this.#check());
  }

  #check(): void {
    this.#timer = undefined;
    if (this.#sent.length === 0) return;
    this.#checks++;
    const early = this.#sent.findIndex(({ checks }, at) =>
      this.#checks - checks < (at < this.#heard ? HEARD_CHECKS : QUIET_CHECKS)
    );
    if (early !== 0 && this.#options.wasReset()) this.closed();
    else this.#settle(early < 0 ? this.#sent.length : early, true);
    if (this.#sent.length > 0) this.#plan();
    else if (this.isEmpty) this.#options.onEmpty();
  }

  #settle(count: number, isDelivered: boolean): void {
    this.#heard = Math.max(0, this.#heard - count);
    for (const { settle } of this.#sent.splice(0, count)) settle(isDelivered);
  }
}
