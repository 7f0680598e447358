import type { Buffer } from "node:buffer";
import * as v from "valibot";
import {
  FrameInput,
  type Hello,
  jsonPayload,
  MAGIC,
  type Report,
  TO_NODE,
  TO_PROXY,
  WINDOW_BYTES,
  writeFrame,
} from "./wire.ts";
import type { Viewpoint } from "../../commands/discovery/endpoints.ts";
import { Tunnel, type TunnelOptions } from "./tunnel.ts";
import { SESSION_ID_BYTES } from "../../server/entries/ticket.ts";
import type { StreamSocket } from "../../sockets/types.ts";
import type { BusySigns } from "./busy_signs.ts";

const offset = v.pipe(v.number(), v.safeInteger());
const HelloSchema = v.object({
  protocol: v.picklist(["resp", "http"]),
  clusterId: v.string(),
  name: v.pipe(v.string(), v.maxLength(64)),
  id: v.pipe(v.string(), v.maxLength(SESSION_ID_BYTES)),
  attempt: v.pipe(offset, v.minValue(0), v.maxValue(2 ** 32 - 1)),
  start: offset,
  kept: offset,
  confirmed: offset,
  answered: offset,
  sent: offset,
  sinceMs: offset,
  timeline: offset,
  flags: offset,
  blocked: v.optional(v.object({
    end: offset,
    argv: v.pipe(v.array(v.pipe(v.string(), v.regex(/^[^\u0100-\uffff]*$/))), v.nonEmpty()),
  })),
  client: v.optional(
    v.object({ host: v.pipe(v.string(), v.regex(/^[\w.:%-]{1,64}$/)), port: offset }),
  ),
});

/** What a node offers to proxies. */
export interface ProxyServices {
  /** With a viewpoint, the report has the addresses of the members. */
  report(viewpoint?: Viewpoint): Report;
  /** Serves HTTP in a tunnel. */
  acceptHttp(tunnel: Tunnel): void;
  readonly busySigns?: BusySigns;
}

export interface ProxyAcceptOptions extends TunnelOptions, ProxyServices {
  readonly viewpoint: Viewpoint;
  acceptResp(tunnel: Tunnel): void;
}

export interface ProxyConnection {
  /** Handles its bytes after MAGIC. */
  receive(chunk: Buffer): void;
  /** The size of the buffers that the client inside of it does not count. */
  heldBytes(): number;
  /** Closes it at once. The proxy moves its client. */
  destroy(): void;
}

/** Whether the first bytes of a connection are a proxy's. */
export function isFromProxy(chunk: Buffer): boolean {
  return chunk[0] === MAGIC.charCodeAt(0) && chunk.toString("latin1", 0, MAGIC.length) === MAGIC;
}

/** Serves a proxy's connection. */
export function acceptProxy(socket: StreamSocket, options: ProxyAcceptOptions): ProxyConnection {
  const frames = new FrameInput(WINDOW_BYTES);
  let tunnel: Tunnel | undefined;
  let isRefused = false;
  const refuse = (): void => {
    isRefused = true;
    frames.clear();
    socket.destroy();
  };
  const begin = (): void => {
    if (frames.type === TO_NODE.probe) {
      if (socket.writableLength > WINDOW_BYTES) return refuse();
      options.busySigns?.add(socket);
      const report = options.report(frames.flags === 1 ? options.viewpoint : undefined);
      return writeFrame(socket, { type: TO_PROXY.report }, [], jsonPayload(report));
    }
    const hello = helloOf(frames.payload);
    const { standing, clusterId } = options.report();
    if (hello?.clusterId !== clusterId || standing === "down" || standing === "unsupported") {
      return refuse();
    }
    tunnel = new Tunnel(socket, hello, options);
    if (hello.protocol === "resp") options.acceptResp(tunnel);
    else options.acceptHttp(tunnel);
  };
  socket.on("end", refuse);
  socket.on("error", refuse);
  const receive = (chunk: Buffer): void => {
    if (isRefused) return;
    frames.push(chunk);
    while (!isRefused && frames.next()) {
      if (tunnel === undefined) begin();
      else tunnel.receive(frames);
    }
    if (frames.isTooLong) refuse();
    else if (frames.heldBytes > 0) options.server.budget.receives(chunk.length);
  };
  const heldBytes = (): number =>
    frames.heldBytes + (tunnel?.isClosed === false ? 0 : socket.writableLength);
  return { receive, heldBytes, destroy: refuse };
}

function helloOf(payload: Buffer): Hello | undefined {
  try {
    return v.parse(HelloSchema, JSON.parse(payload.toString()));
  } catch {
    return undefined;
  }
}
