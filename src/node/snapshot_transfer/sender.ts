import { type Clock, sleep, type Timer } from "../../base/clock.ts";
import { SNAPSHOT_CHUNK_BYTES, SNAPSHOT_WINDOW_BYTES } from "../../constants.ts";
import { crashPoint } from "../../storage/crash_point.ts";
import { SnapshotGivenUp, type SnapshotReader } from "../../storage/snapshots/reader.ts";
import { FRAME, type Frame } from "../../transport/frame.ts";
import { encodeJson } from "../../transport/json.ts";
import type { PeerConnection } from "../../transport/peer_connection.ts";
import type { FrameHandler } from "../../transport/peers.ts";
import { encodeChunk, parseState } from "./frames.ts";

/** Opens a connection to the peer for a snapshot transfer. */
export type OpenConnection = (handler: FrameHandler) => Promise<PeerConnection>;

/** The connection to a receiver that is silent for this long is closed. */
const SILENCE_MAX_MS = 30_000;
/** The pause before the first retry. It doubles with each attempt without progress. */
const RETRY_MS_MIN = 100;
/** After this many attempts in a row without progress, the transfer fails. */
const FAILURES_MAX = 5;

/**
 * Sends one snapshot to one peer, over as many connections as it takes: each continues where the
 * last one ended. At most one window of bytes is unacknowledged, so memory stays bounded.
 */
export class SnapshotSender {
  readonly #open: OpenConnection;
  readonly #reader: SnapshotReader;
  readonly #clock: Clock;
  #connection: PeerConnection | undefined;
  /** The offset that the receiver has acknowledged on the current connection. */
  #acknowledgedOffset = 0;
  /** The offset of the next chunk to send. */
  #nextOffset = 0;
  /** The highest offset that was acknowledged on any connection. */
  #highestAcknowledged = 0;
  #isStopped = false;
  #silenceTimer: Timer | undefined;

  constructor(open: OpenConnection, reader: SnapshotReader, clock: Clock) {
    this.#open = open;
    this.#reader = reader;
    this.#clock = clock;
  }

  /**
   * Resolves once the peer has the whole snapshot. Rejects if the peer cannot receive it now, and
   * with SnapshotGivenUp if this snapshot can never be sent.
   */
  async run(): Promise<void> {
    let failures = 0;
    let retryMs = RETRY_MS_MIN;
    for (;;) {
      const acknowledgedBefore = this.#highestAcknowledged;
      try {
        return await this.#attempt();
      } catch (error) {
        if (this.#isStopped || isFinal(error)) throw error;
        if (this.#highestAcknowledged > acknowledgedBefore) {
          failures = 0;
          retryMs = RETRY_MS_MIN;
        } else if (++failures === FAILURES_MAX) throw error;
      }
      await sleep(this.#clock, retryMs);
      if (this.#isStopped) throw new Error("it was stopped");
      retryMs *= 2;
    }
  }

  /** Whether the peer has acknowledged a part of the snapshot. */
  get hasProgress(): boolean {
    return this.#highestAcknowledged > 0;
  }

  /** Stops the transfer; `run` rejects. */
  stop(): void {
    this.#isStopped = true;
    this.#connection?.close("");
  }

  #attempt(): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = (finish: () => void) => {
        this.#silenceTimer?.cancel();
        finish();
        this.#connection?.close("");
        this.#connection = undefined;
      };
      const fail = (error: Error) => end(() => reject(error));
      this.#open({
        frame: (frame) => this.#receive(frame, () => end(resolve), fail),
        closed: (reason) => fail(new Error(reason === "" ? "the connection was closed" : reason)),
      }).then((connection) => {
        this.#connection = connection;
        this.#acknowledgedOffset = this.#nextOffset = 0;
        if (this.#isStopped) return connection.close("");
        this.#restartSilenceTimer();
        connection.send(FRAME.snapshotOffer, encodeJson(this.#reader.info));
      }, fail);
    });
  }

  #receive({ type, payload }: Frame, done: () => void, fail: (error: Error) => void): void {
    const state = type === FRAME.snapshotState ? parseState(payload) : undefined;
    if (state === undefined) return fail(new Error("the peer violated the protocol"));
    if (state.error !== "") return fail(new PeerRefusal(state.error));
    if (state.isDone) return done();
    if (this.#nextOffset > 0 && state.offset <= this.#acknowledgedOffset) {
      // The peer has discarded what it received, because the hash differs from the offered one.
      this.#silenceTimer?.cancel();
      const connection = this.#connection;
      const ifCurrent = (act: () => void) => this.#connection === connection ? act() : undefined;
      this.#reader.verify(this.#clock)
        .then(() => ifCurrent(() => this.#proceed(state.offset)))
        .catch((error) => ifCurrent(() => fail(error)));
      return;
    }
    try {
      this.#proceed(state.offset);
    } catch (error) {
      fail(error as Error);
    }
  }

  /** Continues the transfer after the receiver has reported this offset. */
  #proceed(offset: number): void {
    this.#restartSilenceTimer();
    // This is the first state of a connection, or the transfer starts over.
    if (offset <= this.#acknowledgedOffset || this.#nextOffset < offset) this.#nextOffset = offset;
    this.#acknowledgedOffset = offset;
    if (offset > this.#reader.info.bytes / 2) crashPoint("send_half");
    this.#highestAcknowledged = Math.max(this.#highestAcknowledged, offset);
    this.#pump();
  }

  /** Sends chunks until the window of unacknowledged bytes is full. */
  #pump(): void {
    const { info } = this.#reader;
    while (this.#nextOffset < info.bytes) {
      const offset = this.#nextOffset;
      if (offset + SNAPSHOT_CHUNK_BYTES - this.#acknowledgedOffset > SNAPSHOT_WINDOW_BYTES) return;
      const length = Math.min(SNAPSHOT_CHUNK_BYTES, info.bytes - offset);
      const fill = (data: Uint8Array) => this.#reader.fill(data, offset);
      this.#connection?.send(FRAME.snapshotChunk, encodeChunk(offset, length, fill));
      this.#nextOffset += length;
    }
  }

  /** Restarts the timer that closes the connection to a silent receiver. */
  #restartSilenceTimer(): void {
    this.#silenceTimer?.cancel();
    const connection = this.#connection;
    this.#silenceTimer = this.#clock.after(SILENCE_MAX_MS, () => connection?.close("it is silent"));
  }
}

/** Whether another attempt would end the same way. */
function isFinal(error: unknown): boolean {
  return error instanceof PeerRefusal || error instanceof SnapshotGivenUp;
}

/** The peer refuses the snapshot for now. The message says why. */
export class PeerRefusal extends Error {
  override name = "PeerRefusal";
}
