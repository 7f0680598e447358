/** A node that founds a cluster. */
export interface Founder {
  readonly bootId: string;
  readonly address: string;
}

/** What a node without a cluster reports to other nodes that use the same DNS name. */
export interface Candidate extends Founder {
  /** The sorted boot ids that it has seen, its own included. */
  readonly seen: readonly string[];
  /** The founders that it has promised to found a cluster with; empty without a promise. */
  readonly promised: readonly Founder[];
}

/** What a node has observed in one round of requests. */
export interface Observation {
  readonly own: Candidate;
  /** The other candidates that answered in this round. */
  readonly others: readonly Candidate[];
  /** An upper bound on the number of nodes behind the DNS records. */
  readonly nodeCount: number;
  /** The time since DNS last returned a new address. */
  readonly quietMs: number;
  readonly nowMs: number;
}

/** What a node must do next. */
export type Step =
  | { readonly kind: "wait"; readonly why: string }
  /** The node must make the promise durable before it announces it. */
  | { readonly kind: "promise" | "found"; readonly founders: readonly Founder[] };

/**
 * A node proposes founders only after all nodes have seen the same set, and DNS has returned no new
 * address, for this long.
 */
const AGREED_MS = 2000;

/**
 * The protocol by which nodes that discover each other by DNS agree on the founders. DNS may give
 * each node a different answer, and its answers change, so seeing the same nodes is not enough.
 *
 * Each node makes one permanent promise to a group of founders. A group founds a cluster when all
 * its nodes have promised. Only one group can succeed:
 * - Two groups that share a node cannot both have that node's promise.
 * - Two disjoint groups cannot both have more than half of the nodes that DNS lists.
 */
export class FoundingPact {
  readonly #expectedCount: number;
  /** The boot ids that all nodes have seen, joined by commas; "" while the nodes disagree. */
  #agreedIds = "";
  /** When `#agreedIds` last changed. */
  #agreedSinceMs = 0;

  constructor(expected: number) {
    this.#expectedCount = expected;
  }

  /** Decides the next step. A node that another node's promise includes makes the same promise. */
  next(sight: Observation): Step {
    const { own, others } = sight;
    if (own.promised.length > 0) return keepPromise(own, others);
    const invitation = others.find(({ promised }) => includes(promised, own.bootId));
    if (invitation !== undefined) return { kind: "promise", founders: invitation.promised };
    return this.#propose(sight);
  }

  #propose({ own, others, nodeCount, quietMs, nowMs }: Observation): Step {
    const all = [own, ...others].sort((a, b) => a.bootId < b.bootId ? -1 : 1);
    const seen = all.map(({ bootId }) => bootId).join();
    const isAgreed = others.every((other) => other.seen.join() === seen);
    if (!isAgreed || seen !== this.#agreedIds) {
      this.#agreedIds = isAgreed ? seen : "";
      this.#agreedSinceMs = nowMs;
    }
    const expected = this.#expectedCount;
    if (all.length < expected) return wait(`${all.length} of ${expected} nodes are there`);
    if (nodeCount >= 2 * expected) {
      return wait(
        `DNS names ${nodeCount} nodes: --bootstrap-expect ${expected} must be more than half of them`,
      );
    }
    if (Math.min(quietMs, nowMs - this.#agreedSinceMs) < AGREED_MS || this.#agreedIds === "") {
      return wait("the nodes do not see the same others yet");
    }
    const founders = all.slice(0, expected).map(({ bootId, address }) => ({ bootId, address }));
    if (!includes(founders, own.bootId)) return wait("others found the cluster");
    return { kind: "promise", founders };
  }
}

/**
 * The step of a node that has promised: found the cluster once all others have promised the same.
 */
function keepPromise({ bootId: ownId, promised }: Candidate, others: readonly Candidate[]): Step {
  const promisedIds = idsOf(promised);
  const missing = promised.filter(({ bootId }) =>
    bootId !== ownId &&
    !others.some((other) => other.bootId === bootId && idsOf(other.promised) === promisedIds)
  );
  if (missing.length === 0) return { kind: "found", founders: promised };
  const where = missing.map(({ address }) => address).join(", ");
  return wait(
    `it has promised to found a cluster with the node at ${where}, which has not promised it. If ` +
      "that stays so, empty this node's data directory: it holds no data",
  );
}

function idsOf(founders: readonly Founder[]): string {
  return founders.map(({ bootId }) => bootId).sort().join();
}

function includes(founders: readonly Founder[], bootId: string): boolean {
  return founders.some((founder) => founder.bootId === bootId);
}

function wait(why: string): Step {
  return { kind: "wait", why };
}
