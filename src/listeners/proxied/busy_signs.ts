import { PROXY_MOVE_MS } from "../../constants.ts";
import type { StreamSocket } from "../../sockets/types.ts";
import { TO_PROXY, writeFrame } from "./wire.ts";

const INTERVAL_MS = PROXY_MOVE_MS / 4;

/** Keeps proxies from taking a node in a long command for a frozen one. */
export class BusySigns {
  readonly #probes = new Set<StreamSocket>();
  #sentMs = 0;

  add(probe: StreamSocket): void {
    if (this.#probes.has(probe)) return;
    this.#probes.add(probe);
    probe.on("close", () => this.#probes.delete(probe));
  }

  /** Call it regularly during work that began at `sinceMs`. */
  working(sinceMs: number, nowMs: number): void {
    if (nowMs - Math.max(sinceMs, this.#sentMs) < INTERVAL_MS) return;
    this.#sentMs = nowMs;
    for (const probe of this.#probes) {
      if (probe.writableLength === 0) writeFrame(probe, { type: TO_PROXY.busy }, []);
    }
  }
}
