// The channels of three nodes, with a network and a clock that a test controls.

import { sleep } from "../../../../src/base/clock.ts";
import { EMPTY_CONFIGURATION, type NodeId } from "../../../../src/raft/types.ts";
import { Channels, type ChannelsOptions } from "../../../../src/server/features/pubsub/channels.ts";
import type { Publisher } from "../../../../src/server/features/pubsub/receipt_queue.ts";
import type { MessageHandler } from "../../../../src/server/peer_link.ts";
import { STATE_VERSION_NEWEST } from "../../../../src/state_versions.ts";
import { FakeClock } from "../../fakes.ts";

const CONFIGURATION = { ...EMPTY_CONFIGURATION, voters: [1, 2, 3] };
export const GENERATION_BYTES = 4096;

/** Its timers run in `advance`, at their time. */
export class ManualClock extends FakeClock {
  readonly #timers = new Set<{ readonly atMs: number; readonly run: () => void }>();

  override after(delayMs: number, run: () => void) {
    const timer = { atMs: this.nowMs + delayMs, run };
    this.#timers.add(timer);
    return { cancel: () => void this.#timers.delete(timer) };
  }

  advance(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs++;
      for (const timer of this.#timers) {
        if (timer.atMs <= this.nowMs && this.#timers.delete(timer)) timer.run();
      }
    }
  }
}

interface FakeNode {
  readonly channels: Channels;
  readonly incarnation: number;
  readonly handlers: Map<string, MessageHandler>;
  readonly connected: Set<NodeId>;
  /** Set while the node's frames wait in the network, and its connections stay open. */
  cutOffAtMs?: number;
}

export class FakeNodes {
  /** The position of each node's last applied entry. */
  readonly positions: Record<NodeId, number> = { 1: 0, 2: 0, 3: 0 };
  readonly #clock = new ManualClock();
  readonly #nodes = new Map<NodeId, FakeNode>();
  #frames: { from: NodeId; to: NodeId; args: readonly string[] }[] = [];

  constructor() {
    for (const id of CONFIGURATION.voters) this.restart(id);
  }

  /** Replaces a node by one that has no connections and no messages. */
  restart(id: NodeId): void {
    this.disconnect(id);
    const incarnation = (this.#nodes.get(id)?.incarnation ?? 0) + 1;
    const handlers = new Map<string, MessageHandler>();
    const connected = new Set<NodeId>();
    const send = (to: NodeId, args: readonly string[]) =>
      connected.has(to) && this.#frames.push({ from: id, to, args }) > 0;
    const deliveries: Pick<ChannelsOptions["deliveries"], "run"> = {
      run: (_tenant, _bytes, deliver) => void deliver(),
    };
    const channels = new Channels({
      peers: {
        on: (name, handler) => void handlers.set(name, handler),
        send,
        broadcast: (args) => connected.forEach((to) => send(to, args)),
        watch() {},
      },
      clock: this.#clock,
      deliveries: deliveries as ChannelsOptions["deliveries"],
      flow: { report() {} } as Partial<ChannelsOptions["flow"]> as ChannelsOptions["flow"],
      onMissed() {},
      self: { nodeId: id, incarnation },
      configuration: () => CONFIGURATION,
      majorityContactMs: () => this.#nodes.get(id)!.cutOffAtMs ?? this.#clock.nowMs,
      position: () => this.positions[id],
      whenReached: async (position) => {
        while (this.positions[id] < position) await sleep(this.#clock, 1);
      },
      startPosition: 0,
      generationBytes: GENERATION_BYTES,
      scheduleOutput() {},
      wake() {},
    });
    this.#nodes.set(id, { channels, incarnation, handlers, connected });
  }

  at(id: NodeId): Channels {
    return this.#nodes.get(id)!.channels;
  }

  /** Opens all missing connections, except those of one node. */
  connectAll(except?: NodeId): Promise<void> {
    for (const [id, { channels, connected }] of this.#nodes) {
      for (const [nodeId, { incarnation }] of this.#nodes) {
        if (nodeId === id || connected.has(nodeId) || id === except || nodeId === except) continue;
        connected.add(nodeId);
        channels.connected({ nodeId, incarnation, knows: STATE_VERSION_NEWEST });
      }
    }
    return this.pass();
  }

  disconnect(id: NodeId): void {
    const node = this.#nodes.get(id);
    for (const peerId of node?.connected ?? []) {
      const peer = this.#nodes.get(peerId)!;
      node!.connected.delete(peerId);
      peer.connected.delete(id);
      node!.channels.disconnected(peerId);
      peer.channels.disconnected(id);
    }
    this.#frames = this.#frames.filter(({ from, to }) => from !== id && to !== id);
  }

  setCutOff(id: NodeId, isCutOff: boolean): void {
    this.#nodes.get(id)!.cutOffAtMs = isCutOff ? this.#clock.nowMs : undefined;
  }

  /** Lets time pass, and delivers frames until none is left. */
  async pass(ms = 30): Promise<void> {
    await this.#exchange();
    this.#clock.advance(ms);
    await this.#exchange();
  }

  async #exchange(): Promise<void> {
    const isCutOff = (id: NodeId) => this.#nodes.get(id)!.cutOffAtMs !== undefined;
    for (;;) {
      await new Promise(setImmediate);
      for (const { channels } of this.#nodes.values()) channels.kept.endTurn();
      const due = this.#frames.filter(({ from, to }) => !isCutOff(from) && !isCutOff(to));
      if (due.length === 0) return;
      this.#frames = this.#frames.filter((frame) => !due.includes(frame));
      for (const { from, to, args } of due) this.#nodes.get(to)!.handlers.get(args[0])!(from, args);
    }
  }

  /** Publishes on the channel "news". `request`: its number, for a client behind a proxy. */
  publish(
    id: NodeId,
    payload: string,
    request?: number,
    session = "session",
  ): { readonly isAnswered: boolean } {
    const attempt = request === undefined ? undefined : { id: session, messageNumber: request };
    const publisher = {
      isAnswered: true,
      attempt: attempt as Publisher["attempt"],
      holdOutput: () => void (publisher.isAnswered = false),
      releaseOutput: () => void (publisher.isAnswered = true),
      abandonOutput() {},
    };
    this.at(id).of(0).publish("channel", "news", payload, publisher);
    return publisher;
  }

  /** Subscribes to a channel, and waits for the confirmation. */
  async subscribe(id: NodeId, route: "direct" | "proxy", channel = "news") {
    const subscriber = { payloads: [] as unknown[], isClosed: false };
    const subscription = this.at(id).of(0).open({
      receive: ({ items }) => subscriber.payloads.push(items.at(-1)),
      missed: () => subscriber.isClosed = true,
      onCursor: route === "proxy" ? () => {} : undefined,
    });
    subscription.add("channel", channel);
    void subscription.whenAnnounced()?.then(() => subscription.confirmed());
    await this.pass(500);
    return Object.assign(subscriber, { leave: () => subscription.close() });
  }
}
