import {
  LIBRARIES_BYTES_MAX,
  SCRIPT_IMAGES_BYTES_MAX,
  UNCOMMITTED_BYTES_MAX,
} from "../../constants.ts";
import { IS_AOT } from "../../runtime/runtime.ts";
import { REPLICATED_LIMITS } from "../../storage/meters/replicated_limits.ts";

const MIB = 1024 * 1024;
/** The heaps, threads and code of a busy node whose accounts are empty, with a JIT compiler. */
const JIT_RUNTIME_BYTES = 128 * MIB;
/** The same overhead for this build. Builds differ, so no replicated limit may depend on it. */
const RUNTIME_BYTES = IS_AOT ? 80 * MIB : JIT_RUNTIME_BYTES;
/** The memory of a thread that reads all data. */
export const THREAD_BYTES: number = 24 * MIB;

type ClusterAccount = "scripts" | "pops" | "sessions" | "blocked" | "definitions" | "cursors";
export type AccountName =
  | ClusterAccount
  | "cache"
  | "documents"
  | "tracking"
  | "requests"
  | "writes"
  | "replies"
  | "messages"
  | "clients"
  | "backlog"
  | "connections"
  | "peers"
  | "threads"
  | "slowlog";

/** How a node divides its memory, in bytes. The plan never depends on the currently free memory. */
export interface MemoryPlan {
  readonly totalBytes: number;
  /** The runtime's heap limit. */
  readonly heapBytes: number;
  /**
   * The memory left after the runtime's overhead and an allowance for garbage. The limits add up to
   * more than this, because the accounts are seldom all full at the same time.
   */
  readonly sharedBytes: number;
  /** The most that clients may hold between commands, so that the largest command still fits. */
  readonly heldBytes: number;
  /** The process is measured whenever this much has been allocated. */
  readonly stepBytes: number;
  /** The default of `command-memory-limit`. */
  readonly commandBytes: number;
  readonly limits: Readonly<Record<AccountName, number>>;
}

/** Divides the memory of a machine. `flags`: the limits that the user has set. */
export function planMemory(
  totalBytes: number,
  heapBytes = Infinity,
  flags: { readonly cacheMb?: number; readonly repliesMb?: number } = {},
): MemoryPlan {
  const runtimeBytes = Math.min(RUNTIME_BYTES, totalBytes / 2);
  const sharedBytes = Math.floor(Math.min(totalBytes * 7 / 8 - runtimeBytes, heapBytes / 2));
  // Data take up to eight times their size on the way to disk.
  const commandBytes = wholeMib(Math.min((totalBytes - JIT_RUNTIME_BYTES) / 8, heapBytes / 4), 4);
  const repliesBytes = wholeMib(Math.min(totalBytes / 8, heapBytes / 2), 64);
  return {
    totalBytes,
    heapBytes,
    sharedBytes,
    stepBytes: totalBytes / 256,
    heldBytes: 3 * commandBytes + 32 * MIB,
    commandBytes,
    limits: {
      cache: flags.cacheMb === undefined ? wholeMib(totalBytes / 16, 8, 128) : flags.cacheMb * MIB,
      documents: commandBytes,
      tracking: commandBytes,
      requests: commandBytes,
      writes: Math.min(UNCOMMITTED_BYTES_MAX, commandBytes) / 2,
      replies: flags.repliesMb === undefined ? repliesBytes : flags.repliesMb * MIB,
      messages: Math.min(64 * MIB, commandBytes),
      clients: 2 * commandBytes,
      backlog: Math.min(256 * MIB, 2 * commandBytes),
      connections: wholeMib(sharedBytes * 2 / 3, 16),
      slowlog: commandBytes / 4,
      // Nothing enforces these two limits: they are the expected maximum, given that large commands
      // and threads run only a few at a time.
      peers: 2 * commandBytes,
      threads: 3 * THREAD_BYTES,
      ...clusterLimits(commandBytes),
    },
  };
}

/**
 * The limits that derive from the cluster's `command-memory-limit`. Each is the sum of the limits
 * of the account's owners.
 */
export function clusterLimits(commandBytes: number): Record<ClusterAccount, number> {
  const { texts, pops, sessions, blocked } = REPLICATED_LIMITS;
  return {
    // Loaded, evaluated, read-only and compiled scripts.
    scripts: 3 * texts(commandBytes) + SCRIPT_IMAGES_BYTES_MAX,
    pops: pops(commandBytes),
    sessions: 2 * sessions(commandBytes),
    blocked: blocked(commandBytes),
    // Users, search indexes, and the code and the functions of libraries.
    definitions: 2 * texts(commandBytes) + 2 * LIBRARIES_BYTES_MAX,
    // Open cursors count toward the command that reads one.
    cursors: commandBytes,
  };
}

/** Rounds `bytes` down to whole MiB, between `minMib` and `maxMib` MiB. Returns bytes. */
function wholeMib(bytes: number, minMib: number, maxMib = Infinity): number {
  return Math.min(maxMib, Math.max(minMib, Math.floor(bytes / MIB))) * MIB;
}

/** The plan of a node that does not have a process to itself. */
export const AMPLE_MEMORY: MemoryPlan = planMemory(2 ** 40);
