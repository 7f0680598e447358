import type { Clock, Timer } from "../../../base/clock.ts";
import type { NodeId } from "../../../raft/types.ts";

const PING_MS = 200;
/**
 * A node is silent after this many unanswered pings. Pings are counted instead of time, so that a
 * pause of this node does not make another look silent.
 */
const PINGS_UNANSWERED_MAX = 5;

/** The limits after which an exchange ends without an answer. A disconnection always ends it. */
export interface ExchangeLimits {
  readonly waitMsMax?: number;
  /** Whether to keep waiting even if the other node answers no pings. */
  readonly outwaitsSilence?: boolean;
}

interface Exchange {
  readonly id: number;
  readonly deadlineMs: number;
  readonly outwaitsSilence: boolean;
  readonly settle: () => void;
}

interface AwaitedNode {
  /** In ascending order of their ids. */
  exchanges: Exchange[];
  pingsUnanswered: number;
}

/**
 * Barrier requests: the answer arrives after all earlier messages of the other node. It may be
 * behind a long backlog, so a request waits for as long as the other node answers pings, which
 * bypass the backlog.
 */
export class Exchanges {
  readonly #clock: Clock;
  readonly #ping: (node: NodeId) => void;
  readonly #awaitedNodes = new Map<NodeId, AwaitedNode>();
  #timer: Timer | undefined;

  constructor(clock: Clock, ping: (node: NodeId) => void) {
    this.#clock = clock;
    this.#ping = ping;
  }

  /** Resolves when the node answers the request `id`, or one of the limits is reached. */
  wait(node: NodeId, id: number, limits: ExchangeLimits): Promise<void> {
    const { waitMsMax = Infinity, outwaitsSilence = false } = limits;
    const awaited = this.#awaitedNodes.get(node) ?? { exchanges: [], pingsUnanswered: 0 };
    this.#awaitedNodes.set(node, awaited);
    this.#timer ??= this.#clock.after(PING_MS, () => this.#tick());
    const deadlineMs = this.#clock.monotonicMs() + waitMsMax;
    return new Promise((settle) =>
      awaited.exchanges.push({ id, deadlineMs, outwaitsSilence, settle })
    );
  }

  /** The node has answered a ping. */
  onPingAnswered(node: NodeId): void {
    const awaited = this.#awaitedNodes.get(node);
    if (awaited !== undefined) awaited.pingsUnanswered = 0;
  }

  /** The node has answered all requests up to `id`. */
  onAnswer(node: NodeId, id: number): void {
    this.onPingAnswered(node);
    this.#settle(node, (exchange) => exchange.id <= id);
  }

  onDisconnected(node: NodeId): void {
    this.#settle(node, () => true);
  }

  #tick(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [node, awaited] of this.#awaitedNodes) {
      const isSilent = awaited.pingsUnanswered++ >= PINGS_UNANSWERED_MAX;
      this.#settle(node, (each) => (isSilent && !each.outwaitsSilence) || each.deadlineMs <= nowMs);
    }
    for (const node of this.#awaitedNodes.keys()) this.#ping(node);
    this.#timer = this.#awaitedNodes.size === 0
      ? undefined
      : this.#clock.after(PING_MS, () => this.#tick());
  }

  #settle(node: NodeId, isOver: (exchange: Exchange) => boolean): void {
    const awaited = this.#awaitedNodes.get(node);
    if (awaited === undefined) return;
    for (const { settle } of awaited.exchanges.filter(isOver)) settle();
    awaited.exchanges = awaited.exchanges.filter((exchange) => !isOver(exchange));
    if (awaited.exchanges.length === 0) this.#awaitedNodes.delete(node);
  }
}
