import type { NodeId } from "../../raft/types.ts";
import { isMajority } from "../../raft/quorum.ts";
import type { RaftGroup } from "../../server/group.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import type { PeerMessages } from "../../server/peer_link.ts";
import { ForkError } from "../../storage/errors.ts";
import { extendHistory, forkOf, type History } from "../../storage/log/history.ts";
import { HistorySchema } from "../../transport/handshake.ts";
import { parseJson } from "../../transport/json.ts";

const MESSAGE = "history";

/**
 * Detects forks: members that have committed different entries at the same index. Members exchange
 * their history, which lists the indexes at which the latest terms of their committed log start.
 *
 * Histories conflict only if a majority has lost entries, for example by starting from older copies
 * of their data directories, and has then committed other entries in their place. A node whose
 * entries conflict with those of a majority has the only copy of the lost entries.
 */
export class Forks {
  readonly #storage: Pick<NodeStorage, "log">;
  readonly #fatal: (error: unknown) => void;
  /** For each node: the first index at which its committed entry differs from this node's. */
  readonly #forkIndexes = new Map<NodeId, number>();
  /** The latest history that each connected member has sent. */
  readonly #peerHistories = new Map<NodeId, History>();
  /** The connected members whose history conflicts with that of another one. */
  #disputed: ReadonlySet<NodeId> = new Set();
  #group: Pick<RaftGroup, "raft" | "durableIndex"> | undefined;
  #peers: PeerMessages | undefined;
  #history: History | undefined;
  #announcedTerm = 0;

  constructor(storage: Pick<NodeStorage, "log">, fatal: (error: unknown) => void) {
    this.#storage = storage;
    this.#fatal = fatal;
  }

  /** The history of this node's committed entries. */
  get history(): History {
    const { log } = this.#storage;
    const committed = Math.max(log.hardState.commit, this.#group?.durableIndex ?? 0);
    const index = Math.min(committed, log.lastIndex);
    const cached = this.#history;
    return this.#history = cached === undefined || cached.lastIndex < log.snapshot.index
      ? log.history(index)
      : extendHistory(cached, log, index);
  }

  attach(group: Pick<RaftGroup, "raft" | "durableIndex">, peers: PeerMessages): void {
    this.#group = group;
    this.#peers = peers;
    const send = (to: NodeId) => peers.send(to, [MESSAGE, JSON.stringify(this.history)]);
    peers.on(MESSAGE, (from, [, json]) => {
      const wasKnown = this.#forkIndexes.has(from);
      const history = parseJson(HistorySchema, json ?? "");
      this.#recordPeerHistory(from, history);
      // Answer a new conflict, because the sender's entries may be newer than its last comparison.
      const conflict = this.compareHistory(from, history);
      if (conflict !== undefined && !wasKnown) send(from);
    });
    // The history in the handshake may be older than the connection.
    peers.watch({
      connected: ({ nodeId }) => send(nodeId),
      disconnected: (node) => this.#recordPeerHistory(node, undefined),
    });
  }

  /**
   * Whether a connected member's history conflicts with that of another one. A node whose log ends
   * before the fork agrees with both, and cannot tell by its own history which entries were lost.
   */
  isDisputed(node: NodeId): boolean {
    return this.#disputed.has(node);
  }

  #recordPeerHistory(node: NodeId, history: History | undefined): void {
    if (history === undefined) this.#peerHistories.delete(node);
    else this.#peerHistories.set(node, history);
    const histories = [...this.#peerHistories];
    const disputed = histories.filter(([, own]) =>
      histories.some(([, other]) => forkOf(own, other) !== undefined)
    );
    this.#disputed = new Set(disputed.map(([id]) => id));
  }

  /** Sends the history to the connected members, if its last term has not been announced yet. */
  announce(): void {
    if (this.#group === undefined || this.#group.raft.status().term === this.#announcedTerm) return;
    const { history } = this;
    const [, term] = history.starts[history.starts.length - 1];
    if (term === this.#announcedTerm) return;
    this.#announcedTerm = term;
    this.#peers?.broadcast([MESSAGE, JSON.stringify(history)]);
  }

  /**
   * Compares another member's history with this node's. Returns the reason for refusing that member
   * if they conflict. Stops this node if a majority of the voters conflicts with it.
   */
  compareHistory(node: NodeId, history: History | undefined): string | undefined {
    const index = history && forkOf(this.history, history);
    if (index === undefined) {
      this.#forkIndexes.delete(node);
      return undefined;
    }
    this.#forkIndexes.set(node, index);
    const configuration = this.#group?.raft.configuration;
    if (configuration !== undefined && isMajority(configuration, [...this.#forkIndexes.keys()])) {
      this.#fatal(new ForkError({ from: index, to: this.#storage.log.lastIndex }));
    }
    return `the two nodes have committed different entries from index ${index} on: ` +
      "start all voters, and delete no data";
  }
}
