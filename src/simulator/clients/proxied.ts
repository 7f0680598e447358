import { register } from "../../listeners/resp/listener.ts";
import { MAGIC } from "../../listeners/proxied/wire.ts";
import type { Buffer } from "node:buffer";
import { FREE_DBS } from "../oracle/free_databases.ts";
import { type Conversation, type Exchange, watching } from "../workload/exchanges.ts";
import { ProxyCore } from "../../proxy/proxy.ts";
import type { World } from "../world.ts";
import { ConfigStore } from "../../commands/config/store.ts";
import { ProxyConnection } from "../../listeners/proxied/connection.ts";
import type { Proxies } from "../../listeners/proxied/proxies.ts";
import { noConnectionLimits } from "../../listeners/connection_limit.ts";
import type { NodeCore } from "../../node/core.ts";
import { OutputScheduler } from "../../listeners/output_scheduler.ts";
import type { Prng } from "../../base/prng.ts";
import { encodeRequest } from "../../resp/encoder.ts";
import type { SimNode } from "../nodes/node.ts";
import { serveProxies } from "../../node/proxies.ts";
import { SimStream } from "../nodes/stream.ts";
import { ProxiedSession } from "../../listeners/resp/proxied_session.ts";
import { Limits } from "../../server/limits.ts";
import { SINCE } from "../../state_versions.ts";
import { NotifiedTimeout } from "./notices.ts";
import { NO_LOG } from "../observe.ts";

const REQUEST_TIMEOUT_MS = 60_000;
const THINK_MS_MAX = 150;
const LATE_MS_MAX = 500;
/** Small enough that long replies wait for flow control. */
const BUFFER_BYTES = 64 * 1024;
const FRONT = { host: "proxy", port: 1, isShardPort: false, isSecure: false };

/** What clients behind a proxy need of their simulation. */
export interface ProxyWorld extends Pick<World, "scheduler" | "nextSessionId"> {
  readonly oracle: Pick<World["oracle"], "violate">;
  readonly proxyDistancesMs?: World["proxyDistancesMs"];
}

type ProxiedMachine = Pick<SimNode, "process" | "server" | "core" | "storage" | "name">;

export interface SimProxyOptions {
  readonly bufferBytes?: number;
  /** The nodes that the operator names; by default, all. */
  readonly given?: readonly ProxiedMachine[];
  /** The password of the clients' tenant. */
  readonly password?: string;
}

/** The real proxy and the nodes' real sessions for it, on simulated connections. */
export class SimProxy {
  readonly core: ProxyCore;
  /** The number of exchanges that each client has completed. */
  readonly progress: number[] = [];
  readonly #world: ProxyWorld;
  readonly #random: Prng;
  readonly #nodes: readonly ProxiedMachine[];
  /** The request that each client sends first. Its reply is skipped. */
  readonly #login: readonly string[][];
  readonly #listener = { limits: new Limits(new ConfigStore()), scheduler: new OutputScheduler() };
  readonly #clients: SimStream[] = [];
  /** The proxy's ends of the connections that carry a client. */
  #links: SimStream[] = [];
  readonly #proxies = new WeakMap<NodeCore, Proxies>();
  #isClosingClients = false;

  constructor(
    world: ProxyWorld,
    random: Prng,
    nodes: readonly ProxiedMachine[],
    { bufferBytes = BUFFER_BYTES, given = nodes, password }: SimProxyOptions = {},
  ) {
    const { scheduler } = world;
    this.#world = world;
    this.#random = random;
    this.#nodes = nodes;
    this.#login = password === undefined
      ? []
      : [["CLIENT", "REPLY", "SKIP"], ["AUTH", "default", password]];
    this.core = new ProxyCore({
      clock: {
        monotonicMs: () => scheduler.nowMs,
        after(delayMs, run) {
          const event = scheduler.after(delayMs, run);
          return { cancel: () => event.run = undefined };
        },
      },
      logger: NO_LOG,
      defer: (run) => scheduler.after(random.next(), run),
      randomName: () => `proxied${world.nextSessionId()}`,
      connect: ({ host }) => this.#connect(nodes.find(({ name }) => name === host)!),
    }, {
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
      bufferBytes,
      route: random.next() < 0.5 ? "leader" : "nearest",
    });
    this.core.nodes.setGiven(given.map(({ name }) => ({ host: name, port: 1 })));
  }

  /** Adds a client for which any error, unexpected reply or disconnection is a violation. */
  addClient(conversation: Conversation): void {
    this.#converse(this.progress.push(0) - 1, conversation, () => false);
  }

  /** As `addClient`, for a client that asks for notices of failovers, and must never time out. */
  addNotifiedClient(conversation: Conversation): void {
    const timeout = new NotifiedTimeout((what) =>
      this.#world.oracle.violate("a proxy announces each long wait", what)
    );
    this.#converse(this.progress.push(0) - 1, conversation, () => false, timeout);
  }

  /**
   * Adds a client with optimistic transactions. It may be closed only at an EXEC whose WATCH no
   * node has described, or that is older than a node's change feed (protocol.md, W3).
   */
  addWatchingClient(clientIndex: number = this.progress.push(0) - 1): void {
    const storages = () => this.#nodes.flatMap(({ storage }) => storage ?? []);
    const exchanges = watching(`watched:${this.#world.nextSessionId()}`);
    /** No node has seen the latest WATCH before this entry. */
    let watchedAt = -1;
    let isInExec = false;
    function* conversation(): Conversation {
      for (;;) {
        const exchange = exchanges.next().value;
        isInExec = exchange[0].at(-1)![0] === "EXEC";
        if (!isInExec) {
          const indexes = storages().map(({ ops: { applied } }) =>
            applied.version < SINCE.movedWatches ? -1 : applied.index
          );
          watchedAt = indexes.length === 0 ? -1 : Math.min(...indexes);
        }
        yield exchange;
      }
    }
    this.#converse(clientIndex, conversation(), () => {
      const mayClose = isInExec &&
        storages().some(({ metadata }) => metadata.changes.trimmedIndex > watchedAt);
      if (mayClose) this.addWatchingClient(clientIndex);
      return mayClose;
    });
  }

  /** Connects a client to the proxy. `closeClients` closes it. */
  open(): SimStream {
    const socket = SimStream.open(this.#world.scheduler, this.#random);
    this.#clients.push(socket);
    this.core.accept(socket.peer, { protocol: "resp", front: FRONT });
    if (this.#login.length > 0) socket.write(this.#login.map(encodeRequest).join(""));
    return socket;
  }

  /** `onClose` returns whether the connection was allowed to close. */
  #converse(
    clientIndex: number,
    conversation: Conversation,
    onClose: () => boolean,
    timeout?: NotifiedTimeout,
  ): void {
    const { scheduler, oracle } = this.#world;
    const socket = this.open();
    const violate = (what: string) =>
      oracle.violate("behind a proxy, each command runs once", what);
    let awaited = "";
    let sent = "";
    // No wait can be announced before the client has asked for notices.
    let hasSetUp = false;
    const send = ([requests, replies]: Exchange): void => {
      awaited = replies;
      sent = requests.join(" ");
      timeout?.start(hasSetUp ? scheduler.nowMs : Infinity);
      hasSetUp = true;
      socket.write(requests.map(encodeRequest).join(""));
    };
    socket.on("data", (chunk: Buffer) => {
      const received = chunk.toString("latin1");
      const text = timeout?.receive(received, scheduler.nowMs) ?? received;
      if (text === "") return;
      if (!awaited.startsWith(text)) return violate(JSON.stringify({ sent, text, awaited }));
      awaited = awaited.slice(text.length);
      if (awaited !== "") return;
      this.progress[clientIndex]++;
      scheduler.after(this.#random.next() * THINK_MS_MAX, () => send(conversation.next().value));
    });
    socket.on(
      "close",
      () => this.#isClosingClients || onClose() || violate(`closed after ${sent}`),
    );
    const setup = [
      ["SELECT", `${FREE_DBS[0]}`],
      ["CLIENT", "DURABILITY", "disk"],
      ["CLIENT", "CONSISTENCY", "linearizable"],
    ];
    // The reply to HELLO differs between nodes, so it is skipped.
    const [unanswered, notices] = timeout === undefined ? [[], []] : [
      [["CLIENT", "REPLY", "SKIP"], ["HELLO", "3"]],
      [["CLIENT", "MAINT_NOTIFICATIONS", "ON"]],
    ];
    send([[...unanswered, ...setup, ...notices], "+OK\r\n".repeat(setup.length + notices.length)]);
  }

  /** One connection to a node loses its replies, or delivers its requests late, and then breaks. */
  breakLink(): void {
    const { scheduler } = this.#world;
    this.#links = this.#links.filter(({ isClosed }) => !isClosed);
    if (this.#links.length === 0) return;
    const link = this.#links[this.#random.below(this.#links.length)];
    const delayedEnd = this.#random.next() < 0.5 ? link : link.peer;
    const lateMs = this.#random.next() * LATE_MS_MAX;
    delayedEnd.arrivesMs = Math.max(delayedEnd.arrivesMs, scheduler.nowMs + lateMs);
    scheduler.after(this.#random.next() * lateMs, () => link.destroy());
  }

  closeClients(): void {
    this.#isClosingClients = true;
    for (const socket of this.#clients) socket.destroy();
  }

  #connect({ process, server, core, storage, name }: ProxiedMachine): SimStream {
    const proxyEnd = SimStream.open(this.#world.scheduler, this.#random, server && process);
    proxyEnd.distanceMs = proxyEnd.peer.distanceMs = this.#world.proxyDistancesMs?.get(name) ?? 0;
    if (server === undefined) {
      proxyEnd.peer.destroy();
      return proxyEnd;
    }
    const proxies = this.#proxies.get(core!) ??
      serveProxies(core!, storage!.metadata, (each) => each.destroy());
    this.#proxies.set(core!, proxies);
    const connection = new ProxyConnection(proxyEnd.peer, {
      proxies,
      server,
      clock: process!.clock,
      viewpoint: {},
      limit: noConnectionLimits().served,
      defer: (run) => process!.clock.after(0, run),
      onClientError(error) {
        throw error;
      },
      acceptResp: (tunnel) => {
        const options = {
          id: this.#world.nextSessionId(),
          nowMs: server.monotonicMs(),
          remoteAddress: "proxy",
          localAddress: name,
          // The workload may set `requirepass`, and the clients of `addClient` do not log in.
          passwordRequired: () => this.#clients.length === 0 && server.access.passwordRequired,
        };
        const session = new ProxiedSession(server, tunnel, options, this.#listener);
        register(server, new Set(), session, tunnel);
        tunnel.on("data", (chunk: Buffer) => session.receive(chunk));
        this.#links.push(proxyEnd);
      },
    });
    let receivedBytes = 0;
    proxyEnd.peer.on("data", (chunk: Buffer) => {
      if (core!.server === undefined) return proxyEnd.peer.destroy();
      // A real listener consumes the magic bytes before it hands the connection over.
      receivedBytes += chunk.length;
      if (receivedBytes > MAGIC.length) connection.receive(chunk);
    });
    return proxyEnd;
  }
}
