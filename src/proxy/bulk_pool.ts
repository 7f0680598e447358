import { Buffer } from "node:buffer";
import {
  BULK_CONNECTIONS_MAX,
  BulkConnection,
  BulkConnections,
  type BulkEvents,
} from "../listeners/proxied/bulk.ts";
import { FrameInput } from "../listeners/proxied/frames.ts";
import { FrameOutput } from "../listeners/proxied/output.ts";
import { BULK, MAGIC } from "../listeners/proxied/wire.ts";
import type { StreamSocket } from "../sockets/types.ts";

/** Demand is the number of open streams that had long frames within this interval. */
const DEMAND_MS = 2000;
/** Connections in excess of the peak demand of this interval are closed. */
const IDLE_MS = 30_000;
/** The limit on connections that are being opened. More TLS handshakes would delay a small node. */
const DIALS_MAX = 4;
/** The timeout for opening a connection. */
const DIAL_MS = 5000;
/** The pause after a connection could not be opened. */
const REDIAL_MS = 30_000;
/**
 * A bulk connection fails after this much silence, if its node answers on the shared connection.
 */
const SILENT_MS = 20_000;
const ID_MAX = 2 ** 16 - 1;

export interface BulkPoolOptions extends Pick<BulkEvents, "handle" | "onFailed"> {
  readonly shared: FrameOutput;
  /** Secret, because anyone who knows the token can receive replies. */
  readonly token: string;
  connect(): StreamSocket;
  /** Bytes have come from the node. */
  onData(): void;
  /** A connection could not be opened. */
  onDialFailed(): void;
}

/**
 * Opens and closes the bulk connections to one distant node. These extra TCP connections carry the
 * long frames of the shared connection, because packet loss limits the throughput of each
 * connection (listeners/proxied/bulk.ts). The pool opens one for each stream with long frames, and
 * closes idle ones.
 */
export class BulkPool {
  readonly connections: BulkConnections;
  readonly #options: BulkPoolOptions;
  /** The streams that have had long frames in the current `DEMAND_MS` interval. */
  readonly #activeStreams = new Set<number>();
  readonly #heardAtMs = new WeakMap<BulkConnection, number>();
  /** The sum of the tick intervals. */
  #nowMs = 0;
  #lastUsedMs = -Infinity;
  #peakDemand = 0;
  /**
   * No connection is opened before this time. Undefined: connections may be opened now. Infinity:
   * bulk connections are not wanted.
   */
  #redialAtMs: number | undefined;
  #lastId = 0;

  constructor(options: BulkPoolOptions) {
    const { shared, handle, onFailed } = this.#options = options;
    this.connections = new BulkConnections(shared, {
      handle,
      onFailed,
      onFinished: ({ socket }) => {
        socket.destroy();
        this.#grow();
      },
      onLongFrame: (stream) => {
        this.#lastUsedMs = this.#nowMs;
        this.#activeStreams.add(stream);
        this.#peakDemand = Math.max(this.#peakDemand, this.#activeStreams.size);
        this.#grow();
      },
    });
    this.#offer(/* redialAtMs */ undefined);
  }

  /**
   * Whether long frames were sent within `DEMAND_MS`. The pool's clock stops while the node is
   * silent, so the result stays true during a silence that follows long frames.
   */
  get isBusy(): boolean {
    return this.#redialAtMs !== Infinity && this.#nowMs - this.#lastUsedMs < DEMAND_MS;
  }

  /**
   * Enables or disables bulk connections. They are disabled again if the node only seemed distant
   * because it was busy.
   */
  setWanted(isWanted: boolean): void {
    const wasWanted = this.#redialAtMs !== Infinity;
    if (isWanted !== wasWanted) this.#offer(isWanted ? undefined : Infinity);
  }

  /** A stream has ended. */
  removeStream(stream: number): void {
    this.#activeStreams.delete(stream);
  }

  /**
   * Advances the pool's clock. Call it only while the node answers, so that a stall of the node
   * does not time out its bulk connections.
   */
  tick(intervalMs: number): void {
    const nowMs = this.#nowMs += intervalMs;
    if (nowMs >= (this.#redialAtMs ?? Infinity)) this.#offer(undefined);
    for (const each of this.connections.all.values()) {
      const limitMs = each.phase === "new" ? DIAL_MS : SILENT_MS;
      if (nowMs - this.#heardAtMs.get(each)! >= limitMs) this.#onConnectionLost(each);
    }
    // Each of the two remainders is below `intervalMs` at one tick in its period.
    if (nowMs % DEMAND_MS < intervalMs) this.#activeStreams.clear();
    if (nowMs % IDLE_MS >= intervalMs) return;
    const neededCount = this.#redialAtMs === Infinity ? 0 : this.#peakDemand;
    const idle = this.#inPhase("open").slice(neededCount);
    this.#peakDemand = 0;
    for (const each of idle) this.connections.end(each);
  }

  close(): void {
    this.#redialAtMs = Infinity;
    this.connections.close();
  }

  #inPhase(phase: BulkConnection["phase"]): BulkConnection[] {
    return [...this.connections.all.values()].filter((each) => each.phase === phase);
  }

  /** Sets `#redialAtMs`, and tells the node whether bulk connections are available. */
  #offer(redialAtMs: number | undefined): void {
    const { shared, token } = this.#options;
    this.#redialAtMs = redialAtMs;
    const isOffered = this.#redialAtMs === undefined;
    const payload = Buffer.from(token);
    shared.writeControl({ type: BULK.offer, flags: Number(isOffered), payload });
    this.connections.offer(isOffered);
  }

  /** Opens connections until their number meets the peak demand. */
  #grow(): void {
    const wanted = Math.min(this.#peakDemand, BULK_CONNECTIONS_MAX);
    const { all } = this.connections;
    while (
      all.size < wanted && this.#redialAtMs === undefined && this.#inPhase("new").length < DIALS_MAX
    ) {
      this.#dial();
    }
  }

  #dial(): void {
    const { shared, token, connect } = this.#options;
    const { all } = this.connections;
    do this.#lastId = this.#lastId % ID_MAX + 1; while (all.has(this.#lastId));
    const socket = connect();
    const output = new FrameOutput(socket, shared.options);
    const connection = new BulkConnection(this.#lastId, socket, output);
    const frames = new FrameInput(Infinity);
    all.set(connection.id, connection);
    this.#heardAtMs.set(connection, this.#nowMs);
    socket.on("data", (chunk: Buffer) => this.#receive(connection, frames, chunk));
    socket.on("error", () => this.#onConnectionLost(connection));
    socket.on("close", () => this.#onConnectionLost(connection));
    socket.write(MAGIC, "latin1");
    output.writeControl({ type: BULK.join, flags: connection.id, payload: Buffer.from(token) });
  }

  #receive(connection: BulkConnection, frames: FrameInput, chunk: Buffer): void {
    if (!this.connections.all.has(connection.id)) return;
    if (connection.phase === "new") {
      if (chunk[0] !== BULK.alive) return this.#onConnectionLost(connection);
      this.connections.markOpen(connection);
      this.#grow();
    }
    this.#heardAtMs.set(connection, this.#nowMs);
    frames.push(chunk);
    while (frames.next()) {
      if (frames.type !== BULK.alive) this.connections.receive(connection, frames);
    }
    // Count these bytes as a sign of life only while the shared connection has announced frames
    // that are still to come. Otherwise they could hide that the shared connection is silent.
    if (connection.awaitedSlots.length > 0) this.#options.onData();
  }

  #onConnectionLost(connection: BulkConnection): void {
    if (!this.connections.all.delete(connection.id)) return;
    connection.socket.destroy();
    const isInUse = connection.phase !== "new" || connection.awaitedSlots.length > 0;
    if (isInUse) return this.#options.onFailed();
    if (this.#redialAtMs === undefined) this.#options.onDialFailed();
    this.#offer(this.#nowMs + REDIAL_MS);
  }
}
