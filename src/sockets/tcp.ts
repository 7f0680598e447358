import { SYSTEM_CLOCK, type Timer } from "../base/clock.ts";
import { RUNTIME_NAME } from "../runtime/runtime.ts";
import { connectWithBun, listenWithBun } from "./bun.ts";
import { connectWithNode, listenWithNode } from "./node.ts";
import type { ListenOptions, SocketListener, StreamSocket } from "./types.ts";

/** Listens with the fastest sockets of the runtime. Rejects with the system's error if it cannot. */
export function listenTcp(
  options: ListenOptions,
  accept: (socket: StreamSocket) => void,
): Promise<SocketListener> {
  return RUNTIME_NAME === "bun" ? listenWithBun(options, accept) : listenWithNode(options, accept);
}

/** Opens a connection. Writes wait until it is established; a failure is an `error` event. */
export function connectTcp(host: string, port: number, keepAliveMs: number): StreamSocket {
  return RUNTIME_NAME === "bun"
    ? connectWithBun(host, port, keepAliveMs)
    : connectWithNode(host, port, keepAliveMs);
}

/** Closes a connection after `timeoutMs`, unless the returned timer is cancelled. */
export function closeAfter(socket: StreamSocket, timeoutMs: number): Timer {
  const timer = SYSTEM_CLOCK.after(timeoutMs, () => socket.destroy());
  socket.on("close", () => timer.cancel());
  return timer;
}
