import * as v from "valibot";
import { AddressSchema } from "../../transport/json.ts";
import type { Peers } from "../../transport/peers.ts";
import type { PeerRequests } from "./requests.ts";

/**
 * The pause before the first search for missing members, most of which soon return to their
 * address. The pause doubles after each search.
 */
const PAUSE_MS_MIN = 500;
const PAUSE_MS_MAX = 5_000;

/** The answer to "whereabouts": the members that a node is connected to. */
const WhereaboutsSchema = v.strictObject({
  ok: v.literal(true),
  members: v.array(v.strictObject({ id: v.number(), address: AddressSchema })),
});
export type Whereabouts = v.InferOutput<typeof WhereaboutsSchema>;

export interface MemberSearchOptions {
  readonly peers: () => Peers;
  readonly requests: PeerRequests;
  /** The addresses at which members may be: those that the cluster knows, and those of --join. */
  readonly locations: () => ReadonlySet<string>;
}

/**
 * Looks for members that are not at their recorded address. All nodes may have moved while they
 * were stopped, or may have swapped addresses. Each node that answers reports its identity, and the
 * addresses of the members that it is connected to.
 */
export class MemberSearch {
  readonly #options: MemberSearchOptions;
  /** The addresses with a request in progress. */
  readonly #pendingAddresses = new Set<string>();
  /** When the next search starts; Infinity while no member is missing. */
  #nextSearchMs = Infinity;
  #pauseMs = PAUSE_MS_MIN;

  constructor(options: MemberSearchOptions) {
    this.#options = options;
  }

  /** Does what is due. Returns the next deadline, on the monotonic clock. */
  tick(nowMs: number): number {
    if (this.#options.peers().disconnectedIds().length === 0) {
      this.#nextSearchMs = Infinity;
      this.#pauseMs = PAUSE_MS_MIN;
    } else if (this.#nextSearchMs === Infinity) {
      this.#nextSearchMs = nowMs + this.#pauseMs;
    } else if (nowMs >= this.#nextSearchMs) {
      this.#pauseMs = Math.min(this.#pauseMs * 2, PAUSE_MS_MAX);
      this.#nextSearchMs = nowMs + this.#pauseMs;
      for (const location of this.#options.locations()) void this.#ask(location);
    }
    return this.#nextSearchMs;
  }

  async #ask(location: string): Promise<void> {
    if (this.#pendingAddresses.has(location)) return;
    this.#pendingAddresses.add(location);
    const { peers, requests } = this.#options;
    // The handshake reveals the identity of the node at that location.
    const onHandshake = (id: number) => peers().onMemberFound(id, location);
    const answer = await requests.ask(location, { kind: "whereabouts" }, { onHandshake });
    this.#pendingAddresses.delete(location);
    const parsed = v.safeParse(WhereaboutsSchema, answer);
    if (!parsed.success) return;
    for (const member of parsed.output.members) peers().onMemberFound(member.id, member.address);
  }
}
