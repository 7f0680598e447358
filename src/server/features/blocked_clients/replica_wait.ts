import { type Clock, sleep } from "../../../base/clock.ts";
import type { ClusterView } from "../../../commands/server/cluster_view.ts";
import { ErrorReply } from "../../../resp/reply.ts";
import { countKnownHolders } from "../../cluster/log_holders.ts";
import type { RaftGroup } from "../../group.ts";
import type { Session, UnblockReason } from "../../clients/session.ts";
import type { WaitAofArguments } from "../../../commands/local_context.ts";
import { UNBLOCKED } from "./blocking.ts";

/** The polling interval if this node is the leader. */
const POLL_MS = 10;
/** The polling interval if this node must ask the leader. */
const ASK_MS = 50;
/** The longest wait on a connection that is about to close. */
const FINISHING_MS = 500;

export interface ReplicaWaitOptions {
  readonly group: Pick<RaftGroup, "durableIndex" | "leadership" | "ops" | "raft">;
  readonly cluster: ClusterView;
  readonly clock: Clock;
  /** Counts the Redis servers that follow this leader and hold the writes. */
  readonly countFollowers?: () => number;
}

/**
 * WAIT: resolves to the number of other nodes known to have all of the session's writes. It
 * resolves when that number reaches `wanted`, at the timeout (0: never), or on CLIENT UNBLOCK.
 *
 * Every acknowledged write has been applied on this node, so the applied index covers them all. In
 * a transaction, WAIT does not block. With `onDisk`, it also waits until the writes are durable on
 * this node and on a majority.
 */
export async function waitForReplicas(
  options: ReplicaWaitOptions,
  session: Session,
  wanted: number,
  timeoutMs: number,
  onDisk = false,
): Promise<number | ErrorReply> {
  const { group, cluster, clock } = options;
  const { index } = group.ops.applied;
  const isInTransaction = session.localRunning;
  const knownCount = countKnownHolders(group, index);
  const isReached = (count: number) => count >= wanted && (!onDisk || group.durableIndex >= index);
  if (isReached(knownCount) || isInTransaction) return knownCount;
  const waitedMs = session.attempt?.onBlocked() ?? 0;
  // After a proxy session has moved here, leave time to ask the leader at least once.
  const leftMs = Math.max(timeoutMs - waitedMs, Math.min(timeoutMs, FINISHING_MS));
  let endMs = timeoutMs === 0 ? Infinity : clock.monotonicMs() + leftMs;
  let unblockReason: UnblockReason | undefined;
  session.blocked = {
    end: (kind) => {
      if (kind === "close") return Promise.resolve(false);
      const isFirst = unblockReason === undefined;
      unblockReason ??= kind;
      return Promise.resolve(isFirst);
    },
  };
  let count = knownCount;
  let leaderQuery: Promise<void> | undefined;
  const sleepWithinTimeout = (delayMs: number) =>
    sleep(clock, Math.max(0, Math.min(delayMs, endMs - clock.monotonicMs())));
  try {
    for (;;) {
      const { isLeader } = group.leadership;
      if (isLeader) {
        count = countKnownHolders(group, index) + (options.countFollowers?.() ?? 0);
      } else {
        leaderQuery ??= cluster.countHolders(index).then((holderCount) => {
          count = holderCount;
          leaderQuery = undefined;
        });
        // An unreachable leader answers late or never, but the client's timeout must still apply.
        await Promise.race([leaderQuery, sleepWithinTimeout(ASK_MS)]);
      }
      if (session.isFinishing) endMs = Math.min(endMs, clock.monotonicMs() + FINISHING_MS);
      if (unblockReason === "error") return UNBLOCKED;
      const isOver = unblockReason !== undefined || clock.monotonicMs() >= endMs;
      if (isReached(count) || isOver) return count;
      await sleepWithinTimeout(isLeader || group.durableIndex < index ? POLL_MS : ASK_MS);
    }
  } finally {
    session.blocked = undefined;
  }
}

/** WAITAOF: resolves to whether the session's writes are durable here, and to the count of WAIT. */
export async function waitForDisks(
  options: ReplicaWaitOptions,
  session: Session,
  { local, wanted, timeoutMs }: WaitAofArguments,
): Promise<[local: number, others: number] | ErrorReply> {
  const { group } = options;
  const { index } = group.ops.applied;
  const count = await waitForReplicas(options, session, wanted, timeoutMs, local > 0);
  return count instanceof ErrorReply ? count : [Number(group.durableIndex >= index), count];
}
