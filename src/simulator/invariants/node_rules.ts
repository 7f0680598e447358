import type { Prng } from "../../base/prng.ts";
import type { RaftOptions } from "../../raft/types.ts";
import type { FlushLimits } from "../../storage/flush/schedule.ts";
import type { WorkLimits } from "../../storage/keys/state_store.ts";
import type { LogWriterMode } from "../../storage/log/types.ts";

/**
 * The time for one chunk of a large command on a slow network. While other clients write, the
 * chunks are committed one by one.
 */
export const PIECE_MS = 250;

/** Settings that all nodes of a run have in common. */
export interface NodeRules {
  readonly raft: Partial<RaftOptions>;
  readonly cacheBytes: number;
  readonly workLimits: WorkLimits;
  readonly flushLimits: Partial<FlushLimits>;
  readonly changesBytes: number;
  readonly logCacheBytes: number;
  readonly logBytesMax: number;
  readonly logWriter: LogWriterMode;
  readonly pieceBytes: number;
  readonly snapshotIdleMs: number | undefined;
  readonly requestTimeoutMs: number;
  /** The delay between regions; 0: all machines are in one. */
  readonly regionMs: number;
}

/** The minimum size limit of an append between regions. */
const FAR_APPEND_BYTES = 4096;

/** A majority that may have lost entries waits this many election timeouts for the other voters. */
export const RECOVERY_TIMEOUTS = 4;

/** The settings for one seed. */
export function nodeRules(random: Prng, electionTimeoutMs: number): NodeRules {
  const rules = {
    raft: {
      electionTimeoutMs,
      shortLeaseTimeoutMs: Math.round(0.55 * electionTimeoutMs),
      heartbeatMs: Math.floor(electionTimeoutMs / (4 + random.below(3))),
      inflightMax: 1 + random.below(4),
      appendBytesMax: random.pick([1, 200 + random.below(2000), 1024 * 1024]),
      uncommittedBytesMax: random.next() < 0.2 ? 4096 : 1024 * 1024,
    },
    cacheBytes: random.next() < 0.5 ? 2000 + random.below(8000) : 1024 * 1024,
    workLimits: {
      stepsPerCheck: random.pick([16, 48, 1024]),
      // Only `repeatingScript` exceeds this limit.
      commandUnitsMax: 20_000,
    },
    changesBytes: random.pick([400, 4000, 64 * 1024]),
    logCacheBytes: random.next() < 0.5 ? 2000 : 1024 * 1024,
    logBytesMax: 4096 * (1 + random.below(12)),
    requestTimeoutMs: 300 + random.below(3000),
    logWriter: random.next() < 0.5 ? "inline" : "worker",
    pieceBytes: random.next() < 0.7 ? 16 : 400,
  } as const;
  // The remainders of the random request timeout select the other settings, without more draws.
  const { requestTimeoutMs } = rules;
  // By default, an idle snapshot is kept for longer than any run lasts.
  const snapshotIdleMs = requestTimeoutMs % 3 === 0 ? 50 + requestTimeoutMs / 2 : undefined;
  // In a fifth of the seeds, regions are as far apart as the timeouts of requests allow.
  const regionMs = requestTimeoutMs % 5 === 0
    ? Math.min(electionTimeoutMs / 4, requestTimeoutMs / 12)
    : 0;
  // A window that one entry fills would need a round trip between regions for each.
  const appendBytesMax = Math.max(rules.raft.appendBytesMax, regionMs === 0 ? 0 : FAR_APPEND_BYTES);
  // Most seeds flush far more often than a server does, so that faults meet flushes.
  // A drifting clock adds an entry about every 2 s, and nodes must still become idle.
  const flushLimits = requestTimeoutMs % 4 === 0
    ? { flushIdleMs: 1000 }
    : { flushIdleMs: 50, flushAgeMs: 4000 };
  return {
    ...rules,
    flushLimits,
    raft: {
      ...rules.raft,
      appendBytesMax,
      unsyncedMsMax: requestTimeoutMs % 2 === 0 ? 1000 : 50,
      recoveryWaitMs: RECOVERY_TIMEOUTS * electionTimeoutMs,
    },
    snapshotIdleMs,
    regionMs,
  };
}
