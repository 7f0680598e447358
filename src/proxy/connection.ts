import { Buffer } from "node:buffer";
import { assert } from "../base/assert.ts";
import { FrameInput } from "../listeners/proxied/frames.ts";
import { FrameOutput, StreamOutput } from "../listeners/proxied/output.ts";
import {
  jsonPayload,
  MAGIC,
  type Report,
  type ShardPorts,
  TO_NODE,
  TO_PROXY,
} from "../listeners/proxied/wire.ts";
import { hostPort } from "../runtime/addresses.ts";
import type { StreamSocket } from "../sockets/types.ts";
import type { HostPort } from "../transport/address.ts";
import { BulkPool } from "./bulk_pool.ts";
import {
  type Failure,
  failureOfError,
  failureOfReply,
  NOT_A_NODE,
  NOT_ACCEPTED,
  TOO_OLD,
  UNANSWERED,
} from "./failures.ts";
import type { ProxyOutside } from "./outside.ts";

/**
 * How long a node may be silent after a keepalive that it cannot repeat. This applies with TLS, to
 * nodes on Node.js.
 */
const BUSY_MS = 15_000;
/** The timeouts of bulk connections pause while a probe is unanswered for this long. */
const ANSWERS_MS = 1000;
const STREAM_MAX = 2 ** 30 - 1;

/** Receives the frames of one stream. */
export interface StreamReader {
  receive(frame: FrameInput): void;
  /** The connection has ended. */
  onConnectionLost(): void;
}

export interface ConnectionEvents {
  /** `askedMs`: when the probe was sent that this report answers, if it answers one. */
  onReport(connection: NodeConnection, askedMs: number | undefined): void;
  /** Data has arrived after a probe was unanswered for `silentMs`. */
  onSilenceEnded(connection: NodeConnection, silentMs: number): void;
  /** Called before the connection's streams are notified. */
  onClosed(connection: NodeConnection, failure: Failure): void;
}

/**
 * A connection to a node, which carries one stream for each client of the proxy. The proxy never
 * pauses reading, because one slow client would then block the others. The proxy sends "probes",
 * which the node answers with a "report" of its status.
 */
export class NodeConnection {
  /** The node's latest status report. Undefined until the node has answered. */
  report: Report | undefined;
  /** The log time (the clock carried by Raft log entries) in the node's latest report. */
  logTimeMs = 0;
  /**
   * The time since data last arrived. It sums tick intervals instead of reading a clock, so that a
   * pause of the proxy does not count as a failure of the node.
   */
  quietMs = 0;
  /** The part of `quietMs` in which the answer to a probe was due. */
  silentMs = 0;
  /** If the last frame was a keepalive: how long the node's event loop has been blocked. Else 0. */
  stalledMs = 0;
  /** If the last frame was a keepalive: the stream whose read command blocks the node. Else 0. */
  blockingStream = 0;
  /** The bytes of large requests that the node has not answered yet: see link.ts. */
  unansweredBytes = 0;
  readonly #socket: StreamSocket;
  readonly #outside: ProxyOutside;
  readonly #events: ConnectionEvents;
  readonly #input = new FrameInput(Infinity);
  readonly #output: FrameOutput;
  readonly #streams = new Map<number, StreamReader>();
  #bulk: BulkPool | undefined;
  #lastStream = 0;
  /** When the unanswered probe was sent. */
  #probeSentMs: number | undefined;
  /** How long the node may be quiet before that counts as silence: `BUSY_MS` or 0. */
  #allowedQuietMs = 0;
  #phase: "new" | "open" | "closed" = "new";

  constructor(socket: StreamSocket, name: string, outside: ProxyOutside, events: ConnectionEvents) {
    this.#socket = socket;
    this.#outside = outside;
    this.#events = events;
    const { defer } = outside;
    this.#output = new FrameOutput(socket, { dataType: TO_NODE.data, defer });
    // UNANSWERED stands for a close without a reason, which is diagnosed here. `authorized` means
    // that the TLS handshake has succeeded.
    const onEnd = (failure: Failure): void => {
      if (failure !== UNANSWERED) this.close(failure);
      else if (this.report !== undefined) this.close({ reason: "it has closed the connection" });
      else this.close(socket.authorized ? NOT_ACCEPTED : UNANSWERED);
    };
    socket.on("data", (chunk: Buffer) => this.#receive(chunk));
    socket.on("error", (error) => onEnd(failureOfError(error)));
    socket.on("close", () => onEnd(UNANSWERED));
    socket.write(MAGIC, "latin1");
    this.probe(/* withMembers */ true, Buffer.from(name));
  }

  get hasStreams(): boolean {
    return this.#streams.size > 0;
  }

  /** Whether long frames may have filled the link to a distant node. */
  get mayBeCongested(): boolean {
    return this.#bulk?.isBusy === true;
  }

  get bulkConnections(): number {
    return this.#bulk?.connections.all.size ?? 0;
  }

  /** Sets whether long frames use further connections to this address. */
  useBulkConnections(isWanted: boolean, address: HostPort): void {
    if (this.#bulk !== undefined) return this.#bulk.setWanted(isWanted);
    if (!isWanted || this.report === undefined) return;
    this.#bulk = new BulkPool({
      shared: this.#output,
      token: this.#outside.randomName(),
      connect: () => this.#outside.connect(address),
      handle: (frame) => this.#handle(frame),
      onData: () => this.#endSilence(),
      onFailed: () => this.close({ reason: "a bulk connection has failed" }),
      onDialFailed: () =>
        this.#outside.logger.warn(
          "cannot open a bulk connection: large values may delay other clients",
          { node: hostPort(address.host, address.port) },
        ),
    });
  }

  /** Opens a stream. The node learns of the stream from its first frame. */
  open(reader: StreamReader): StreamOutput {
    assert(this.#phase === "open", "a stream needs a node that has answered");
    do {
      this.#lastStream = this.#lastStream % STREAM_MAX + 1;
    } while (this.#streams.has(this.#lastStream));
    this.#streams.set(this.#lastStream, reader);
    return new StreamOutput(this.#output, this.#lastStream);
  }

  /** Ends a stream, and drops its unsent frames. */
  reset(output: StreamOutput): void {
    if (this.#streams.delete(output.stream) && this.#phase === "open") output.abort(TO_NODE.reset);
    else output.clear();
    this.#bulk?.removeStream(output.stream);
  }

  /** Asks for a report, unless a probe is already pending. */
  probe(withMembers: boolean = false, payload?: Buffer): void {
    if (this.#probeSentMs !== undefined) return;
    this.#probeSentMs = this.#outside.clock.monotonicMs();
    this.#output.writeControl({ type: TO_NODE.probe, flags: Number(withMembers), payload });
  }

  /** Sets the output window: the unacknowledged bytes that the node may send on each stream. */
  setWindow(bytes: number): void {
    this.#output.writeControl({ type: TO_NODE.window, numbers: [bytes] });
  }

  setShardPorts(ports: ShardPorts | undefined): void {
    if (ports === undefined) return;
    this.#output.writeControl({ type: TO_NODE.shardPorts, payload: jsonPayload(ports) });
  }

  tick(intervalMs: number): void {
    this.quietMs += intervalMs;
    if (this.#probeSentMs !== undefined && this.quietMs > this.#allowedQuietMs) {
      this.silentMs += intervalMs;
    }
    const nowMs = this.#outside.clock.monotonicMs();
    const isAnswering = this.#probeSentMs === undefined || nowMs - this.#probeSentMs < ANSWERS_MS;
    if (isAnswering) this.#bulk?.tick(intervalMs);
  }

  close(failure: Failure): void {
    if (this.#phase === "closed") return;
    this.#phase = "closed";
    this.#input.clear();
    this.#output.flush();
    this.#socket.destroy();
    this.#bulk?.close();
    this.#events.onClosed(this, failure);
    for (const reader of this.#streams.values()) reader.onConnectionLost();
    assert(this.#streams.size === 0, "no stream outlives its connection");
  }

  #receive(chunk: Buffer): void {
    if (this.#phase === "closed") return;
    if (this.#phase === "new" && chunk[0] !== TO_PROXY.report) {
      return this.close(failureOfReply(chunk));
    }
    this.#phase = "open";
    const frames = this.#input;
    this.#endSilence();
    frames.push(chunk);
    while (frames.next()) if (!this.#bulk?.connections.intercepts(frames)) this.#handle(frames);
  }

  #endSilence(): void {
    const { silentMs } = this;
    this.quietMs = this.silentMs = 0;
    if (silentMs > 0) this.#events.onSilenceEnded(this, silentMs);
  }

  #handle(frame: FrameInput): void {
    const { type, stream } = frame;
    // A `busy` frame is a keepalive. Flags of 1 mean that the node cannot repeat it.
    this.#allowedQuietMs = type === TO_PROXY.busy && frame.flags === 1 ? BUSY_MS : 0;
    this.blockingStream = type === TO_PROXY.busy ? frame.number(0) : 0;
    this.stalledMs = type === TO_PROXY.busy ? frame.number(1) : 0;
    if (type === TO_PROXY.report) this.#handleReport(frame);
    const reader = this.#streams.get(stream);
    const isLast = type === TO_PROXY.reset || type === TO_PROXY.refused || type === TO_PROXY.left;
    if (isLast) this.#streams.delete(stream);
    reader?.receive(frame);
  }

  #handleReport(frame: FrameInput): void {
    const { payload, flags } = frame;
    if (payload.length > 0) this.report = reportOf(payload);
    if (this.report === undefined) return this.close(NOT_A_NODE);
    // Each node from 0.9.0 on reports this field.
    if (this.report.idleTimeoutMs === undefined) return this.close(TOO_OLD);
    this.logTimeMs = frame.number(0);
    const answersProbe = flags === 1;
    const askedMs = answersProbe ? this.#probeSentMs : undefined;
    if (answersProbe) this.#probeSentMs = undefined;
    this.#events.onReport(this, askedMs);
  }
}

function reportOf(payload: Buffer): Report | undefined {
  try {
    return JSON.parse(payload.toString()) ?? undefined;
  } catch {
    return undefined;
  }
}
