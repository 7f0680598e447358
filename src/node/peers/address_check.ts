import type { Clock, Timer } from "../../base/clock.ts";
import type { NodeId } from "../../raft/types.ts";
import type { WrongAddress } from "../health/report.ts";
import type { PeerRequests } from "./requests.ts";

/** The pause before a failed check is repeated. */
const RETRY_MS = 1000;
/**
 * An address is reported as wrong after this many failed checks. A single failure may only mean
 * that the member is stopping.
 */
const FAILURES_MIN = 2;

interface Check {
  readonly address: string;
  isReached: boolean;
  failures: number;
  reason: string;
  retry?: Timer;
}

/**
 * Checks, once for each connection to a member, that the member is reachable at its advertised
 * address. The connection itself does not prove that, because the member may have opened it.
 * Snapshot transfers and clients need the address to be correct.
 */
export class AddressCheck {
  readonly #requests: Pick<PeerRequests, "ask">;
  readonly #clock: Clock;
  readonly #checks = new Map<NodeId, Check>();

  constructor(requests: Pick<PeerRequests, "ask">, clock: Clock) {
    this.#requests = requests;
    this.#clock = clock;
  }

  /** The connected members that are not reachable at their address. */
  get wrongAddresses(): WrongAddress[] {
    return [...this.#checks]
      .filter(([, { isReached, failures }]) => !isReached && failures >= FAILURES_MIN)
      .map(([node, { address, reason }]) => ({ node, address, reason }));
  }

  /** Whether a connected member has answered at its address. */
  isReached(node: NodeId): boolean {
    return this.#checks.get(node)?.isReached === true;
  }

  onConnected(nodeId: NodeId, address: string): void {
    this.onDisconnected(nodeId);
    const check = { address, isReached: false, failures: 0, reason: "" };
    this.#checks.set(nodeId, check);
    void this.#probe(nodeId, check);
  }

  onDisconnected(node: NodeId): void {
    this.#checks.get(node)?.retry?.cancel();
    this.#checks.delete(node);
  }

  stop(): void {
    for (const node of this.#checks.keys()) this.onDisconnected(node);
  }

  /**
   * Sends a request to the address only for its handshake, which reveals the node that listens
   * there.
   */
  async #probe(node: NodeId, check: Check): Promise<void> {
    await this.#requests.ask(check.address, { kind: "standing" }, {
      onHandshake: (id) => {
        check.isReached = id === node;
        check.reason = `${id === 0 ? "a node without a cluster" : `node ${id}`} answers there`;
      },
      onFailure: (reason) => check.reason = reason,
    });
    if (check.isReached || this.#checks.get(node) !== check) return;
    check.failures++;
    check.retry = this.#clock.after(RETRY_MS, () => void this.#probe(node, check));
  }
}
