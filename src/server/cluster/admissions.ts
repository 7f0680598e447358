import type { ClusterRequest } from "../../commands/server/cluster_view.ts";
import type { NodeId, RaftStatus } from "../../raft/types.ts";

interface Admission {
  readonly ok: true;
  readonly id: NodeId;
  /** The entry that admits the node. */
  readonly index: number;
  readonly term: number;
}

/**
 * Makes join requests idempotent within a term: a node whose answer was lost asks again with the
 * same nonce, and gets the same ID. A later leader has no such record, and assigns another ID.
 */
export class Admissions {
  readonly #byNonce = new Map<string, Admission>();

  /** The admission of a node that asks again, if its id is still a member. */
  find(request: ClusterRequest, status: RaftStatus): Admission | undefined {
    const nonce = nonceOf(request);
    if (nonce === undefined) return undefined;
    const known = this.#byNonce.get(nonce);
    return known !== undefined && isCurrent(known, status) ? known : undefined;
  }

  /** Records an admission, and drops the records of earlier terms and removed nodes. */
  record(request: ClusterRequest, admission: Admission, status: RaftStatus): void {
    const nonce = nonceOf(request);
    if (nonce === undefined) return;
    for (const [knownNonce, known] of this.#byNonce) {
      if (!isCurrent(known, status)) this.#byNonce.delete(knownNonce);
    }
    this.#byNonce.set(nonce, admission);
  }
}

function nonceOf(request: ClusterRequest): string | undefined {
  return request.kind === "join" ? request.nonce : undefined;
}

function isCurrent({ id, term }: Admission, status: RaftStatus): boolean {
  return term === status.term && status.configuration.addresses[id] !== undefined;
}
