import { Buffer } from "node:buffer";
import * as v from "valibot";
import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import { PUBLISHED_NUMBERS_MAX } from "../../base/log_place.ts";
import type { ProxyFront } from "../../commands/client_view.ts";
import type { Viewpoint } from "../../commands/discovery/endpoints.ts";
import { parseConsistency } from "../../commands/levels.ts";
import { MOVED_CLIENTS_FACTOR, SHARDS_MAX } from "../../constants.ts";
import { isLoopback } from "../../runtime/addresses.ts";
import type { AttemptView } from "../../server/clients/session.ts";
import { PROXY_SESSION_ID_BYTES } from "../../server/entries/ticket.ts";
import type { NodeStanding } from "../../server/features/proxy_sessions/standing.ts";
import type { Server } from "../../server/server.ts";
import { sendImmediately } from "../../sockets/immediate.ts";
import type { StreamSocket } from "../../sockets/types.ts";
import { CONNECTION_BYTES, type ConnectionLimit } from "../connection_limit.ts";
import { BULK_CONNECTIONS_MAX, BulkConnection, BulkConnections } from "./bulk.ts";
import { FrameInput } from "./frames.ts";
import { FrameOutput, StreamOutput } from "./output.ts";
import type { Proxies } from "./proxies.ts";
import { Tunnel, type TunnelOptions } from "./tunnel.ts";
import {
  BULK,
  type Hello,
  type Report,
  type ShardPorts,
  TO_NODE,
  TO_PROXY,
  WINDOW_BYTES,
} from "./wire.ts";

/**
 * A proxy always reads, so a connection with this many bytes of unread control frames is closed.
 */
const EXCESS_BYTES_MAX = 1024 * 1024;
/** The limit for frames that wait for a bulk connection, in addition to the streams' windows. */
const DELAYED_BYTES_MAX = 16 * 1024 * 1024;
/** The minimum interval between keepalives on bulk connections. */
const KEEPALIVE_MS = 1500;
const NAME_BYTES_MAX = 64;
/** After handling frames for this long, a connection yields to the node's other sockets. */
const SLICE_MS = 40;
const FRAMES_PER_CLOCK_READ = 32;

export interface ProxyConnectionOptions {
  readonly proxies: Proxies;
  readonly server: Server;
  readonly clock: Pick<Clock, "after">;
  readonly viewpoint: Viewpoint;
  /** Each stream counts as a connection. */
  readonly limit: ConnectionLimit;
  /** Calls back when the current work of the event loop ends. */
  readonly defer: (run: () => void) => void;
  acceptResp(tunnel: Tunnel): void;
  /** Called when handling a client's input has thrown. That client has been closed. */
  onClientError(error: unknown): void;
}

/**
 * A node's end of a proxy's connection. It passes each frame to the tunnel of its stream, which
 * acts as the socket of one client, and reports the node's status ("standing") to the proxy.
 * Reading never pauses for a client, because one slow client would then block the others.
 *
 * One read may bring thousands of new clients, which takes seconds on a small machine. Such input
 * is handled in slices, so that the node keeps hearing from its peers.
 */
export class ProxyConnection {
  readonly tunnels: Map<number, Tunnel> = new Map();
  /** The same for all connections of a proxy to this node; undefined until its first probe. */
  name: string | undefined;
  readonly #socket: StreamSocket;
  readonly #sendsImmediately: boolean;
  readonly #options: ProxyConnectionOptions;
  readonly #input: FrameInput;
  /** The chunks that have arrived since the connection yielded. Undefined unless it has. */
  #backlog: Buffer[] | undefined;
  /** The latest slice. It spans the reads of one iteration, because TLS has many short ones. */
  #slice: { readonly iteration: number; readonly endMs: number } | undefined;
  #framesUntilClockRead = FRAMES_PER_CLOCK_READ;
  readonly #output: FrameOutput;
  readonly #addresses: TunnelOptions["addresses"];
  #members: Report["members"];
  #shardPorts: ShardPorts = { plain: {}, tls: {} };
  /** The JSON of the last status report, so that an unchanged report is not sent again. */
  #lastReportJson = "";
  /** This connection's bulk connections (bulk.ts). */
  #bulk: BulkConnections | undefined;
  /** The secret with which a bulk connection joins this connection. */
  #token: string | undefined;
  #lastKeepaliveMs = -Infinity;
  /** Set if this is itself a bulk connection. */
  #asBulk: { readonly shared: ProxyConnection; readonly own: BulkConnection } | undefined;
  /** "unused" until the first client is accepted. */
  #phase: "unused" | "used" | "closed" = "unused";

  constructor(socket: StreamSocket, options: ProxyConnectionOptions) {
    const { defer, proxies } = this.#options = options;
    const { remoteAddress, remotePort, localAddress, localPort } = this.#socket = socket;
    this.#addresses = { remoteAddress, remotePort, localAddress, localPort };
    this.#sendsImmediately = sendImmediately(socket);
    this.#input = new FrameInput(WINDOW_BYTES);
    this.#output = new FrameOutput(socket, { defer, dataType: TO_PROXY.data });
    proxies.connections.add(this);
    for (const event of ["end", "close"] as const) socket.on(event, () => this.destroy());
    socket.on("error", () => this.destroy());
  }

  /**
   * The buffered bytes that count when connections are evicted. 0 if any client has logged in,
   * because the connection then carries ordinary clients.
   */
  get heldBytes(): number {
    const { tunnels } = this.#asBulk?.shared ?? this;
    for (const { attempt } of tunnels.values()) if (attempt.isAuthenticated) return 0;
    return this.#input.heldBytes + this.#socket.writableLength + (this.#bulk?.heldBytes ?? 0) +
      (this.#asBulk?.own.earlyBytes ?? 0);
  }

  /** Handles received bytes, after MAGIC. */
  receive(chunk: Buffer): void {
    if (this.#phase === "closed") return;
    if (this.#backlog !== undefined) return void this.#backlog.push(chunk);
    this.#input.push(chunk);
    this.#handleFrames();
    if (this.#input.heldBytes > 0) this.#options.server.budget.receives(chunk.length);
  }

  /** Handles the complete frames of the input, or yields when the slice is over. */
  #handleFrames(): void {
    const frames = this.#input;
    while (this.#output.excessBytes <= EXCESS_BYTES_MAX && frames.next()) {
      if (this.#asBulk !== undefined) this.#asBulk.shared.#bulk!.receive(this.#asBulk.own, frames);
      else if (!this.#bulk?.intercepts(frames)) this.#handle(frames);
      if (--this.#framesUntilClockRead > 0 || !this.#isSliceOver()) continue;
      this.#yield();
      break;
    }
    (this.#asBulk?.shared ?? this).#enforceDelayedLimit();
    if (frames.isTooLong || this.#output.excessBytes > EXCESS_BYTES_MAX) this.destroy();
  }

  /** Begins a slice at the first call in an iteration of the event loop. */
  #isSliceOver(): boolean {
    this.#framesUntilClockRead = FRAMES_PER_CLOCK_READ;
    const { server } = this.#options;
    const [iteration, nowMs] = [server.iteration(), server.monotonicMs()];
    if (this.#slice?.iteration !== iteration) this.#slice = { iteration, endMs: nowMs + SLICE_MS };
    return nowMs >= this.#slice.endMs;
  }

  #yield(): void {
    this.#backlog = [];
    this.#socket.pause();
    // The proxy's probes wait behind the unhandled frames.
    this.sendBusy(/* reader */ undefined, /* stalledMs */ 0);
    this.#options.clock.after(0, () => this.#continue());
  }

  #continue(): void {
    const chunks = this.#backlog!;
    this.#backlog = this.#slice = undefined;
    if (this.#phase === "closed") return;
    this.#handleFrames();
    for (const chunk of chunks) this.receive(chunk);
    if (this.#backlog === undefined) this.#socket.resume();
  }

  /** Sends the node's status if it has changed, or in answer to a probe. */
  report({ logTimeMs, ...standing }: NodeStanding, isAnswer: boolean = false): void {
    const report: Report = {
      ...standing,
      isFull: this.#options.limit.isFull,
      acceptsBulk: true,
      takesCursors: true,
      members: this.#members,
      roster: this.#options.proxies.node.roster(this.#options.viewpoint),
    };
    const json = JSON.stringify(report);
    const payload = json === this.#lastReportJson ? undefined : Buffer.from(json);
    if (payload === undefined && !isAnswer) return;
    this.#lastReportJson = json;
    const flags = Number(isAnswer);
    this.#output.writeControl({ type: TO_PROXY.report, flags, numbers: [logTimeMs], payload });
  }

  /** Sends a keepalive during a long command. For its fields, see TO_PROXY.busy. */
  sendBusy(reader: AttemptView | undefined, stalledMs: number): void {
    if (this.name === undefined || this.#socket.writableLength > 0) return;
    let stream = 0;
    if (reader !== undefined) {
      for (const [id, { attempt }] of this.tunnels) if (attempt === reader) stream = id;
    }
    const flags = Number(!this.#sendsImmediately);
    this.#output.writeControl({ type: TO_PROXY.busy, flags, numbers: [stream, stalledMs] });
    this.#output.flush();
  }

  /** Closes the connection immediately. The proxy then moves its clients. */
  destroy(): void {
    if (this.#phase === "closed") return;
    this.#phase = "closed";
    this.#options.proxies.connections.delete(this);
    this.#input.clear();
    for (const tunnel of this.tunnels.values()) tunnel.release();
    assert(this.tunnels.size === 0, "no stream outlives its connection");
    this.#output.flush();
    this.#socket.destroy();
    this.#bulk?.close();
    // If a bulk connection closes while in use, frames may be lost, so close the shared one too.
    const { shared, own } = this.#asBulk ?? {};
    if (shared !== undefined && shared.#bulk!.all.get(own!.id) === own) shared.destroy();
  }

  #handle(frame: FrameInput): void {
    const { type } = frame;
    if (type === TO_NODE.hello) this.#open(frame.stream, parseHello(frame.payload));
    else if (type === TO_NODE.probe) this.#onProbe(frame);
    else if (type === TO_NODE.window) this.#resizeWindow(frame.number(0));
    else if (type === TO_NODE.shardPorts) this.#setShardPorts(frame.payload);
    else if (type === BULK.offer) this.#onBulkOffer(frame);
    else if (type === BULK.join) this.#onBulkJoin(frame);
    else this.#passToTunnel(frame);
  }

  #setShardPorts(payload: Buffer): void {
    const ports = parseJson(ShardPortsSchema, payload);
    if (ports === undefined) this.destroy();
    else this.#shardPorts = ports;
  }

  /** The client's address at the proxy, with the ports that the proxy has at any later time. */
  #frontOf({ isSecure, ...address }: NonNullable<Hello["front"]>): ProxyFront {
    const currentPorts = () => this.#shardPorts[isSecure ? "tls" : "plain"];
    return {
      ...address,
      get shardPorts() {
        return currentPorts();
      },
    };
  }

  #onBulkOffer({ flags, payload }: FrameInput): void {
    this.#token = payload.toString("latin1", 0, NAME_BYTES_MAX);
    this.#bulk ??= new BulkConnections(this.#output, {
      handle: (frame) => this.#handle(frame),
      onFinished: (connection) => this.#bulk!.end(connection),
      onFailed: () => this.destroy(),
    });
    this.#bulk.offer(/* isOffered */ flags === 1);
  }

  #onBulkJoin({ flags: id, payload }: FrameInput): void {
    const token = payload.toString("latin1", 0, NAME_BYTES_MAX);
    const shared = [...this.#options.proxies.connections].find((each) => each.#token === token);
    if (shared === undefined || this.#bulk !== undefined) return this.destroy();
    const bulk = shared.#bulk!;
    if (bulk.all.has(id) || bulk.all.size >= BULK_CONNECTIONS_MAX) return this.destroy();
    const own = new BulkConnection(id, this.#socket, this.#output);
    this.#asBulk = { shared, own };
    this.#output.writeControl({ type: BULK.alive });
    bulk.all.set(id, own);
    bulk.markOpen(own);
  }

  #enforceDelayedLimit(): void {
    const bytesMax = DELAYED_BYTES_MAX + 2 * WINDOW_BYTES * this.tunnels.size;
    if (this.#bulk !== undefined && this.#bulk.heldBytes > bytesMax) this.destroy();
  }

  #onProbe({ flags, payload }: FrameInput): void {
    const { proxies, viewpoint, server } = this.#options;
    this.name ??= payload.toString("latin1", 0, NAME_BYTES_MAX);
    const asksForMembers = flags === 1;
    if (asksForMembers) this.#members = proxies.node.members(viewpoint);
    this.report(proxies.node.standing(), /* isAnswer */ true);
    const nowMs = server.monotonicMs();
    if (nowMs - this.#lastKeepaliveMs < KEEPALIVE_MS) return;
    this.#lastKeepaliveMs = nowMs;
    for (const { socket, output } of this.#bulk?.all.values() ?? []) {
      if (socket.writableLength === 0) output.writeControl({ type: BULK.alive });
    }
  }

  #resizeWindow(windowBytes: number): void {
    this.#output.windowBytes = windowBytes;
    for (const { output } of this.tunnels.values()) output.onAcknowledged(0);
  }

  /** Passes a frame to its tunnel. A frame for an unknown stream raced with that stream's end. */
  #passToTunnel(frame: FrameInput): void {
    const tunnel = this.tunnels.get(frame.stream);
    try {
      tunnel?.receive(frame);
    } catch (error) {
      tunnel!.destroy();
      this.#options.onClientError(error);
    }
  }

  #open(stream: number, hello: Hello | undefined): void {
    const { proxies, server, limit } = this.#options;
    if (hello === undefined || this.tunnels.has(stream)) return this.destroy();
    const status = proxies.node.standing();
    const isDown = hello.clusterId !== status.clusterId || status.standing === "down" ||
      status.standing === "unsupported" || proxies.isClosing;
    if (this.#phase === "unused") proxies.closeEarlierConnections(this);
    const isMovedClient = hello.sent > 0;
    const isFull = limit.reaches(isMovedClient ? MOVED_CLIENTS_FACTOR : 1);
    if (!isDown && !isFull) {
      server.metrics.connectionsReceived++;
      return this.#accept(stream, hello);
    }
    if (!isDown) server.metrics.connectionsRejected++;
    this.report(status);
    this.#output.writeControl({ stream, type: TO_PROXY.refused, flags: Number(!isDown) });
  }

  #accept(stream: number, hello: Hello): void {
    const { proxies, server, clock, limit, acceptResp } = this.#options;
    const addresses = this.#addresses;
    // Only a proxy on this machine may supply its client's address. That is safe, because no
    // address is trusted more than loopback.
    const client = isLoopback(addresses.remoteAddress ?? "::1") ? hello.client : undefined;
    const remoteAddress = client?.host ?? addresses.remoteAddress;
    const preferredPort = client?.port ?? hello.port ?? stream;
    const remotePort = proxies.takePort(remoteAddress, preferredPort);
    const onRelease: (() => void)[] = [];
    const tunnel = new Tunnel(hello, {
      server,
      clock,
      output: new StreamOutput(this.#output, stream),
      addresses: { ...addresses, remoteAddress, remotePort },
      release: () => {
        this.tunnels.delete(stream);
        proxies.freePort(remoteAddress, remotePort);
        for (const listener of onRelease) listener();
        if (this.#phase !== "closed") this.#output.writeControl({ stream, type: TO_PROXY.reset });
      },
    });
    tunnel.attempt.front = hello.front && this.#frontOf(hello.front);
    this.#phase = "used";
    this.tunnels.set(stream, tunnel);
    // The limit counts sockets. Give it one whose `close` event is the tunnel's release.
    const on = (_close: string, listener: () => void) => onRelease.push(listener);
    limit.add({ on, destroy: () => tunnel.destroy() }, CONNECTION_BYTES.plain);
    if (hello.protocol === "resp") acceptResp(tunnel);
    else proxies.node.acceptHttp(tunnel);
  }
}

const OffsetSchema = v.pipe(v.number(), v.safeInteger());
const HostSchema = v.pipe(v.string(), v.regex(/^[\w.:%-]{1,64}$/));
const PortSchema = v.pipe(OffsetSchema, v.minValue(0), v.maxValue(65_535));
const PortsSchema = v.pipe(
  v.record(v.pipe(v.string(), v.regex(/^\w{1,64}$/)), PortSchema),
  v.maxEntries(SHARDS_MAX),
);
const ShardPortsSchema = v.object({ plain: PortsSchema, tls: PortsSchema });
const HelloSchema = v.object({
  protocol: v.picklist(["resp", "http"]),
  clusterId: v.string(),
  name: v.pipe(v.string(), v.maxLength(64)),
  id: v.pipe(v.string(), v.maxLength(PROXY_SESSION_ID_BYTES)),
  attempt: v.pipe(OffsetSchema, v.minValue(0), v.maxValue(2 ** 32 - 1)),
  start: OffsetSchema,
  kept: OffsetSchema,
  confirmed: OffsetSchema,
  answered: OffsetSchema,
  sent: OffsetSchema,
  sinceMs: OffsetSchema,
  timeline: OffsetSchema,
  flags: OffsetSchema,
  blocked: v.optional(v.object({
    end: OffsetSchema,
    argv: v.pipe(v.array(v.pipe(v.string(), v.regex(/^[^\u0100-\uffff]*$/))), v.nonEmpty()),
  })),
  client: v.optional(
    v.object({ host: HostSchema, port: OffsetSchema }),
  ),
  port: v.optional(OffsetSchema),
  wantsNotices: v.optional(v.boolean()),
  waitedMs: v.optional(v.pipe(OffsetSchema, v.minValue(0))),
  position: v.optional(OffsetSchema),
  hasGap: v.optional(v.boolean()),
  delivered: v.optional(v.object({
    position: OffsetSchema,
    ordinal: OffsetSchema,
    published: v.optional(v.pipe(v.array(OffsetSchema), v.maxLength(PUBLISHED_NUMBERS_MAX))),
  })),
  keepsCursors: v.optional(v.boolean()),
  overlaps: v.optional(v.boolean()),
  isRedirected: v.optional(v.boolean()),
  front: v.optional(
    v.object({
      host: HostSchema,
      port: PortSchema,
      isShardPort: v.boolean(),
      isSecure: v.boolean(),
    }),
  ),
  consistency: v.optional(v.pipe(v.string(), v.transform(parseConsistency))),
});

/** Parses the frame that opens a stream. Undefined if it is invalid. */
function parseHello(payload: Buffer): Hello | undefined {
  const hello = parseJson(HelloSchema, payload);
  if (hello === undefined) return undefined;
  const { start, kept, confirmed, answered } = hello;
  return start <= kept && kept <= answered && confirmed <= answered ? hello : undefined;
}

/** Parses a payload, which anyone may send. Undefined if it is invalid. */
function parseJson<Schema extends v.GenericSchema>(
  schema: Schema,
  payload: Buffer,
): v.InferOutput<Schema> | undefined {
  try {
    return v.parse(schema, JSON.parse(payload.toString()));
  } catch {
    return undefined;
  }
}
