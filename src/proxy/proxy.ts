import type { Timer } from "../base/clock.ts";
import type { Hello } from "../listeners/proxied/wire.ts";
import { ownResponse, ProxyCounts } from "./pages.ts";
import { Relay, type RelayOptions } from "./relay.ts";
import { Nodes } from "./nodes.ts";
import type { ProxyOutside } from "./outside.ts";
import type { StreamSocket } from "../sockets/types.ts";

/** The interval of the probes. */
const TICK_MS = 100;
/** A proxy that has had no node for this long says so, and again at the second interval. */
const REPORT_MS = 3000;
const REPEAT_MS = 60_000;

export interface ProxySettings
  extends Pick<RelayOptions, "requestTimeoutMs" | "closesSubscribers"> {
  /** Beyond this memory of all buffers, the client with the largest is closed. */
  readonly bufferBytes: number;
  /** Set by a program that runs the nodes too, and reports their start and failures itself. */
  readonly areNodesWatched?: boolean;
}

/** A proxy without its listeners: the nodes, and a relay for each client. */
export class ProxyCore {
  readonly nodes: Nodes;
  readonly counts: ProxyCounts = new ProxyCounts();
  heldBytes = 0;
  readonly #relays = new Set<Relay>();
  readonly #options: RelayOptions & ProxySettings;
  #timer: Timer | undefined;
  #logged = new ProxyCounts();
  #unservedMs = 0;

  constructor(outside: ProxyOutside, settings: ProxySettings) {
    this.nodes = new Nodes(outside, () => this.#relays.forEach((relay) => relay.pump()));
    this.#options = {
      ...settings,
      outside,
      nodes: this.nodes,
      counts: this.counts,
      ownResponse: (request) => ownResponse(request, this),
      grew: (bytes) => this.#grew(bytes),
      ended: (relay) => this.#relays.delete(relay),
    };
    this.#timer = outside.clock.after(0, () => this.#tick());
  }

  get clients(): number {
    return this.#relays.size;
  }

  accept(client: StreamSocket, about: Pick<Hello, "protocol" | "client">): void {
    this.counts.connections++;
    this.#relays.add(new Relay(client, about, this.#options));
  }

  /** Closes each client once the requests that it has sent so far are answered. */
  finish(): void {
    for (const relay of this.#relays) relay.finish();
  }

  stop(): void {
    this.#timer?.cancel();
    this.nodes.stop();
    for (const relay of this.#relays) relay.drop();
  }

  #tick(): void {
    const { clock } = this.#options.outside;
    const nowMs = clock.monotonicMs();
    this.nodes.tick(TICK_MS);
    for (const relay of this.#relays) relay.tick(TICK_MS, nowMs);
    this.#log();
    this.#timer = clock.after(TICK_MS, () => this.#tick());
  }

  #grew(bytes: number): void {
    this.heldBytes += bytes;
    if (bytes <= 0 || this.heldBytes <= this.#options.bufferBytes) return;
    const largest = [...this.#relays].reduce((a, b) => b.heldBytes > a.heldBytes ? b : a);
    this.#options.outside.logger.warn("closed a client, as the buffers exceed --buffer-mb", {
      bytes: largest.heldBytes,
    });
    this.counts.dropped++;
    largest.drop("UNKNOWN The request or its reply exceeds the proxy's memory: raise --buffer-mb");
  }

  #log(): void {
    const { outside: { logger }, closesSubscribers } = this.#options;
    const connections = this.counts.moves - this.#logged.moves;
    const subscribers = this.counts.movedSubscribers - this.#logged.movedSubscribers;
    this.#logged = { ...this.counts };
    if (connections > 0) logger.info("connections have lost their node, and move", { connections });
    if (subscribers > 0) {
      logger.warn(`subscribers may miss messages${closesSubscribers ? ", and are closed" : ""}`, {
        subscribers,
      });
    }
    this.#unservedMs = this.nodes.isServing ? 0 : this.#unservedMs + TICK_MS;
    if (this.#unservedMs % REPEAT_MS === REPORT_MS && !this.#options.areNodesWatched) {
      logger.error("no node can serve", { reasons: this.nodes.reasons });
    }
  }
}
