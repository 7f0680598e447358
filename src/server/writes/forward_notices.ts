import type { NodeId } from "../../raft/types.ts";
import type { Segment } from "../entries/batch.ts";
import type { PeerMessages } from "../peer_link.ts";
import { PIECE_NAME } from "./pieces.ts";

/** Sent by a leader that has dropped a batch of the receiver. */
const DROPPED = "batch-dropped";
/**
 * `WITHDRAWN, incarnation, sequence number…`: sent to the leader. Lists all forwarded commands that
 * the sender has withdrawn (cancelled), because their clients have disconnected.
 */
const WITHDRAWN = "withdrawn";

/** Control messages about forwarded commands. They overtake the commands on a busy link. */
export class ForwardNotices {
  /** Whether a leader has dropped a batch since this node last resent its commands. */
  wasDropped = false;
  readonly #peers: Pick<PeerMessages, "send">;
  /** On the leader: the last WITHDRAWN message of each node. */
  readonly #withdrawn = new Map<NodeId, { incarnation: number; numbers: ReadonlySet<number> }>();

  constructor(peers: Pick<PeerMessages, "on" | "send">) {
    this.#peers = peers;
    peers.on(DROPPED, () => this.wasDropped = true);
    peers.on(WITHDRAWN, (from, args) => {
      const numbers = new Set(args.slice(2).map(Number));
      this.#withdrawn.set(from, { incarnation: Number(args[1]), numbers });
    });
  }

  /** On the leader: reports a dropped batch. The node resends its commands after a delay. */
  reportDropped(node: NodeId): void {
    this.#peers.send(node, [DROPPED], "urgent");
  }

  /**
   * Asks the leader to replace these commands with empty ones if they are still in transit, because
   * their clients have disconnected (protocol.md, A5).
   */
  withdraw(leader: NodeId, incarnation: number, numbers: readonly number[]): void {
    this.#peers.send(leader, [WITHDRAWN, `${incarnation}`].concat(numbers.map(String)), "urgent");
  }

  /** Copies a segment, blanking its withdrawn commands. Returns undefined if it has none. */
  withoutWithdrawn(segment: Segment): Segment | undefined {
    const { node, incarnation, firstSequence, commands } = segment;
    const withdrawn = this.#withdrawn.get(node);
    if (withdrawn?.incarnation !== incarnation) return undefined;
    const isWithdrawn = (at: number): boolean => withdrawn.numbers.has(firstSequence + at);
    if (!commands.some((_, at) => isWithdrawn(at))) return undefined;
    return {
      ...segment,
      commands: commands.map(({ db, argv, ticket }, at) => {
        if (!isWithdrawn(at)) return { db, argv, ticket };
        return { db, argv: argv[0] === PIECE_NAME ? [PIECE_NAME] : [], ticket };
      }),
    };
  }
}
