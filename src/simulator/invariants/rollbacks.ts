import type { Raft } from "../../raft/raft.ts";
import type { Message } from "../../raft/types.ts";

/**
 * Whether a node that is about to handle this message may restart without reporting a loss. The
 * message must be a snapshot that replaces entries which are committed only in memory. It must also
 * end in another term than they do, as the snapshot of their own leader includes them.
 */
export function justifiesRollback(
  raft: Pick<Raft, "status" | "entries">,
  message: Message,
): boolean {
  if (message.type !== "install_snapshot") return false;
  const { index, term } = message.snapshot;
  const { commit, durableCommit, lastIndex } = raft.status();
  if (commit <= durableCommit || index <= durableCommit) return false;
  const hasTerm = (at: number): boolean =>
    at <= lastIndex && raft.entries(at, at + 1, 0)?.[0]?.term === term;
  return !hasTerm(index) && !hasTerm(commit);
}
