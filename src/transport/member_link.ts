import { Buffer } from "node:buffer";
import type { Clock, Timer } from "../base/clock.ts";
import { FRAME, type Frame } from "./frame.ts";
import type { PeerConnection } from "./peer_connection.ts";

/**
 * - `ordered`: the frame follows all earlier ordered frames.
 * - `urgent`: the frame overtakes a backlog of ordered frames.
 * - `immediate`: like `urgent`, and sent without waiting for the event loop iteration to end.
 */
export type Priority = "ordered" | "urgent" | "immediate";

/** `backlogMs`: how long the oldest undelivered bytes have waited; 0 without a backlog. */
export type Transfer = { readonly isInbound: boolean; readonly backlogMs: number };

/** This many undelivered bytes count as a backlog. Receivers acknowledge at the same interval. */
const BACKLOG_BYTES = 16 * 1024;
/** Socket reads within this interval share one delivery report. */
const REPORT_MS = 10;
/** Bytes younger than this count as in flight, not as a backlog. */
const BACKLOG_MS_MIN = 500;
/** A backlog that does not move for this long is stalled. */
const STALL_MS = 2000;
/**
 * A connection is closed after this many consecutive pings without any data from the peer. TCP
 * alone may need minutes to detect a partition, and as long again to recover from it.
 */
const PINGS_UNHEARD_MAX = 3;
const EMPTY_PAYLOAD = new Uint8Array(0);
/** The payload of the frames `delivered` and `backlog` is one double. */
const NUMBER_BYTES = 8;
/** The reason for a close that needs no explanation. */
const NO_REASON = "";

/**
 * The two TCP connections to a member. The message connection carries frames in order. While it has
 * a backlog of undelivered bytes, urgent frames such as heartbeats use the control connection
 * instead. The kernel does not expose the backlog, so the receiver reports on the control
 * connection how many bytes have arrived.
 */
export class MemberLink {
  readonly messages: PeerConnection;
  /** Whether this node has dialed a control connection that has not ended. */
  hasDialedControl = false;
  #control: PeerConnection | undefined;
  readonly #clock: Clock;
  readonly #onTransfer: (transfer: Transfer) => void;
  /**
   * Dates the backlog: one mark for each `BACKLOG_BYTES` that are sent but not delivered, oldest
   * first. A mark has the value of `messages.sentBytes` at the time `atMs`.
   */
  readonly #marks: { readonly sentBytes: number; readonly atMs: number }[] = [];
  #sentBytesAtLastMark = 0;
  /** The bytes sent on the message connection that the peer has reported as delivered. */
  #deliveredBytes = 0;
  /** The bytes received on the message connection that this node has reported to the peer. */
  #reportedBytes = 0;
  #reportTimer: Timer | undefined;
  /** When the backlog began, or the peer last reported a delivery. */
  #backlogMovedAtMs = -Infinity;
  /** When a report was last sent or received. */
  #lastReportAtMs = -Infinity;
  /** `messages.sentBytes` at the last ping. */
  #sentBytesAtPing = 0;

  /** `onTransfer` is called repeatedly during a large transfer in either direction. */
  constructor(messages: PeerConnection, clock: Clock, onTransfer: (transfer: Transfer) => void) {
    this.messages = messages;
    this.#clock = clock;
    this.#onTransfer = onTransfer;
    messages.onRead = () => {
      if (messages.receivedBytes - this.#reportedBytes < BACKLOG_BYTES) return;
      this.#reportTimer ??= clock.after(REPORT_MS, () => {
        this.#reportTimer = undefined;
        this.#reportDelivery();
        this.#onProgress({ isInbound: true, backlogMs: 0 });
      });
    };
  }

  /** The control connection. Undefined if none is established. */
  get control(): PeerConnection | undefined {
    return this.#control?.isEstablished ? this.#control : undefined;
  }

  /** Takes a new control connection, in place of any other. */
  attach(control: PeerConnection): void {
    this.#control?.close(NO_REASON);
    this.#control = control;
    this.#reportDelivery();
  }

  /** Returns false if the link is closed. */
  send(type: number, payload: Uint8Array, priority: Priority): boolean {
    const control = priority === "ordered" ? undefined : this.control;
    // Urgent frames do not overtake a stalled backlog, because heartbeats must not hide that
    // appends no longer arrive.
    if (control !== undefined && (priority === "immediate" || this.#hasMovingBacklog)) {
      return control.send(type, payload);
    }
    const hadBacklog = this.#hasBacklog;
    const isSent = this.messages.send(type, payload);
    if (!hadBacklog && this.#hasBacklog) this.#backlogMovedAtMs = this.#clock.monotonicMs();
    const { sentBytes } = this.messages;
    if (sentBytes - this.#sentBytesAtLastMark >= BACKLOG_BYTES && this.control !== undefined) {
      this.#sentBytesAtLastMark = sentBytes;
      this.#marks.push({ sentBytes, atMs: this.#clock.monotonicMs() });
    }
    return isSent;
  }

  /** Handles a frame of the control connection. Returns false if it is not about the link. */
  receive({ type, payload }: Frame): boolean {
    if (type === FRAME.busy) {
      // The peer is alive, although it is too busy to answer pings.
      this.messages.pingsUnheard = 0;
      return true;
    }
    const isReport = type === FRAME.delivered || type === FRAME.backlog;
    if (!isReport || payload.length < NUMBER_BYTES) return false;
    const value = payload.readDoubleBE(0);
    if (type === FRAME.delivered) this.#onDeliveryReport(value);
    else this.#onProgress({ isInbound: true, backlogMs: value });
    return true;
  }

  /** Closes silent connections, and pings the others with this payload. Call it regularly. */
  ping(payload: Uint8Array): void {
    const { messages } = this;
    for (const each of [messages, this.#control]) {
      if (each === undefined) continue;
      each.pingsUnheard++;
      if (each.pingsUnheard > PINGS_UNHEARD_MAX) each.close("it does not respond");
    }
    (this.control ?? messages).send(FRAME.ping, payload);
    // The peer must hear something on the message connection too, or it closes that connection.
    const isIdle = messages.sentBytes === this.#sentBytesAtPing;
    if (isIdle) messages.send(FRAME.ping, EMPTY_PAYLOAD);
    this.#sentBytesAtPing = messages.sentBytes;
  }

  /** Sends a keepalive for both connections during a long event loop iteration. */
  pingImmediately(): void {
    if (this.control !== undefined) this.send(FRAME.busy, EMPTY_PAYLOAD, "immediate");
  }

  close(reason: string): void {
    this.#reportTimer?.cancel();
    this.messages.close(reason);
    this.#control?.close(NO_REASON);
  }

  get #hasBacklog(): boolean {
    return this.messages.sentBytes - this.#deliveredBytes >= BACKLOG_BYTES;
  }

  get #hasMovingBacklog(): boolean {
    return this.#hasBacklog && this.#clock.monotonicMs() - this.#backlogMovedAtMs < STALL_MS;
  }

  #reportDelivery(): void {
    this.#reportedBytes = this.messages.receivedBytes;
    this.#sendNumber(FRAME.delivered, this.#reportedBytes);
  }

  /**
   * Handles the peer's delivery report. Answers with the age of the remaining backlog, because only
   * the sending side knows that age.
   */
  #onDeliveryReport(deliveredBytes: number): void {
    const nowMs = this.#clock.monotonicMs();
    this.#backlogMovedAtMs = nowMs;
    this.#deliveredBytes = deliveredBytes;
    const marks = this.#marks;
    while (marks.length > 0 && marks[0].sentBytes <= deliveredBytes) marks.shift();
    const ageMs = this.#hasBacklog && marks.length > 0 ? nowMs - marks[0].atMs : 0;
    const backlogMs = ageMs >= BACKLOG_MS_MIN ? ageMs : 0;
    if (backlogMs > 0) this.#sendNumber(FRAME.backlog, backlogMs);
    this.#onProgress({ isInbound: false, backlogMs });
  }

  #sendNumber(type: number, value: number): void {
    const payload = Buffer.allocUnsafe(NUMBER_BYTES);
    payload.writeDoubleBE(value);
    this.control?.send(type, payload);
  }

  /**
   * Calls `onTransfer`, but only if delivery reports follow each other closely. An occasional
   * report proves no large transfer, because heartbeats alone also add up to `BACKLOG_BYTES`.
   */
  #onProgress(transfer: Transfer): void {
    const previousMs = this.#lastReportAtMs;
    this.#lastReportAtMs = this.#clock.monotonicMs();
    if (this.#lastReportAtMs - previousMs < STALL_MS) this.#onTransfer(transfer);
  }
}
