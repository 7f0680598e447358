import type { TLSSocket } from "node:tls";
import { RUNTIME_NAME } from "./runtime.ts";

interface Handles {
  readonly _handle?: { readonly _parent?: { readStart?(): void; readStop?(): void } };
}

/**
 * Makes `pause` stop the reads of a TLS socket. Deno would go on reading its TCP connection, and
 * keep all that arrives in memory. Its public interface has no way to that connection.
 */
export function withBackpressure(socket: TLSSocket): TLSSocket {
  if (RUNTIME_NAME !== "deno") return socket;
  let isStopped = false;
  const follow = (): void => {
    if (socket.destroyed || socket.connecting || socket.isPaused() === isStopped) return;
    isStopped = !isStopped;
    const tcp = (socket as Handles)._handle?._parent;
    if (isStopped) tcp?.readStop?.();
    else tcp?.readStart?.();
  };
  return socket.on("pause", follow).on("resume", follow);
}
