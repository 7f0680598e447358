import type { Violate } from "../violation.ts";

/** How much log time may fall behind at a change of leader: the longest delay of an entry. */
const LEADER_CHANGE_LAG_MS = 400;
/** The error that log time may have at any moment. */
const TOLERANCE_MS = 25;
/** A restart may move log time by this much: smaller changes are not persisted. */
const RESTART_ERROR_MS = 50;
/**
 * After a leader has guessed log time, another node may keep its own log time if the two differ by
 * at most this much.
 */
const GUESS_ERROR_MS = 500;

/** How far an entry's timestamp was from the true time. */
interface LagSample {
  readonly atMs: number;
  /** How far log time has fallen behind true time since the start. */
  readonly behindMs: number;
}

/**
 * Log time counts elapsed time, whatever the wall clocks do. Otherwise keys would live for less
 * than their TTL, or for longer.
 */
export class TimeInvariants {
  /** The most by which clocks drift apart, as a fraction of the elapsed time. */
  drift = 0;
  /** The delay between regions. A node learns log time this much later, and may then lead. */
  distanceMs = 0;
  /** The timestamps of all proposed entries, which proposals.ts records. */
  readonly timestamps: Map<number, number> = new Map();
  readonly #violate: Violate;
  #start: { readonly logTimeMs: number; readonly atMs: number } | undefined;
  /** Entries of earlier terms are not checked, because their log time precedes the last guess. */
  #termMin = 0;
  /** The term in which the present log time was guessed. */
  #guessTerm = 0;
  /** How far log time may be ahead of true time. */
  #aheadMsMax = TOLERANCE_MS + RESTART_ERROR_MS;
  /**
   * The lag of each term's first entry. Terms are kept apart because a partitioned leader still
   * timestamps entries while its successor does.
   */
  readonly #firstSamples = new Map<number, LagSample>();

  constructor(violate: Violate) {
    this.#violate = violate;
  }

  /** The leader of `term` had to guess how long all machines were down. The check starts afresh. */
  onTimeGuessed(term: number): void {
    if (term < this.#termMin) return;
    this.#termMin = this.#guessTerm = term;
    this.#start = undefined;
    this.#firstSamples.clear();
    this.#aheadMsMax = TOLERANCE_MS + RESTART_ERROR_MS + GUESS_ERROR_MS;
  }

  /**
   * The leader of `term` uses a log time that was guessed in the earlier `guessTerm`. The check
   * starts afresh if the cluster has used another guess since, because this leader cannot know
   * of that guess while all machines that knew it are down.
   */
  onGuessInherited(term: number, guessTerm: number): void {
    if (term < this.#termMin || guessTerm === this.#guessTerm) return;
    this.onTimeGuessed(term);
    this.#guessTerm = guessTerm;
  }

  /**
   * The leader of `term` timestamps an entry, at the true time `atMs`. `isHeld`: its clock may be
   * behind the timestamp, which is that of its last applied entry.
   */
  checkTimestamp(term: number, logTimeMs: number, atMs: number, isHeld: boolean = false): void {
    if (term < this.#termMin) return;
    this.#start ??= { logTimeMs, atMs };
    const start = this.#start;
    const behindMs = atMs - start.atMs - (logTimeMs - start.logTimeMs);
    const firstSample = this.#firstSamples.get(term);
    if (firstSample === undefined && !isHeld) this.#firstSamples.set(term, { atMs, behindMs });
    const sinceMs = firstSample?.atMs ?? start.atMs;
    // A term may inherit the lag of any other term. Its first entry may add to that lag, because
    // the new leader has learned log time from an entry that was delayed.
    const allowedLagMs = this.#mostBehindMs() +
      (firstSample === undefined ? LEADER_CHANGE_LAG_MS : 0);
    const roundTripMs = 2 * this.distanceMs;
    const isLate =
      behindMs > allowedLagMs + TOLERANCE_MS + roundTripMs + this.drift * (atMs - sinceMs);
    const isEarly = -behindMs > this.#aheadMsMax + roundTripMs + this.drift * (atMs - start.atMs);
    if (!isLate && !isEarly) return;
    const what = `log time is ${behindMs.toFixed(0)} ms behind in term ${term}, after ` +
      `${(atMs - start.atMs).toFixed(0)} ms`;
    this.#violate("keys live for their TTL", what);
  }

  #mostBehindMs(): number {
    let mostMs = 0;
    for (const { behindMs } of this.#firstSamples.values()) mostMs = Math.max(mostMs, behindMs);
    return mostMs;
  }
}
