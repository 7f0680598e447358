import { LIBRARIES_BYTES_MAX, SCRIPT_IMAGES_BYTES_MAX } from "../../constants.ts";
import { textBytesMax } from "../../storage/meters/memory_meter.ts";

const MIB = 1024 * 1024;
/** The heaps, threads and code of a busy node whose accounts are empty. */
const RUNTIME_BYTES = 128 * MIB;
/** The memory of a thread that reads all data. */
export const THREAD_BYTES: number = 24 * MIB;

/** V8 ends a process whose heap stays above this share of its limit, despite collections. */
const HEAP_SHARE = 0.8;

/** Each account, and what happens when it is full. */
export const ACCOUNTS = {
  cache: "evicts",
  documents: "evicts",
  scripts: "evicts",
  tracking: "invalidates",
  requests: "waits",
  writes: "refuses",
  replies: "waits",
  messages: "disconnects",
  clients: "disconnects",
  pops: "refuses",
  sessions: "refuses",
  backlog: "evicts",
  connections: "refuses",
  blocked: "refuses",
  definitions: "refuses",
  cursors: "refuses",
  peers: "waits",
  threads: "waits",
  slowlog: "evicts",
} as const;

export type AccountName = keyof typeof ACCOUNTS;

/** How a node divides its memory, in bytes. */
export interface MemoryPlan {
  /** The sum of the next three. */
  readonly totalBytes: number;
  readonly runtimeBytes: number;
  readonly garbageBytes: number;
  /** What the accounts share. Their limits add up to more, as they are seldom full together. */
  readonly sharedBytes: number;
  /** What clients may hold between commands, so that the largest command finds space. */
  readonly heldBytes: number;
  /** From this size of the process on, the node frees memory and slows down. */
  readonly highBytes: number;
  /** No reply is built beyond this size of the process. */
  readonly criticalBytes: number;
  /** The size that a reserved command may lead to. */
  readonly ceilingBytes: number;
  /** What steps and margins are shares of: the memory, but at most twice the heap's limit. */
  readonly scaleBytes: number;
  /** A heap of `n` bytes is as near its limit as a process of `baseBytes + factor * n`. */
  readonly heap: { readonly baseBytes: number; readonly factor: number };
  /** The default of `command-memory-limit`. */
  readonly commandBytes: number;
  readonly limits: Readonly<Record<AccountName, number>>;
}

/**
 * Divides the memory of a machine. `heapBytes`: the runtime's limit for values. `flags`: the limits
 * that the user has set.
 */
export function planMemory(
  totalBytes: number,
  heapBytes = Infinity,
  flags: { readonly cacheMb?: number; readonly repliesMb?: number } = {},
): MemoryPlan {
  const runtimeBytes = Math.min(RUNTIME_BYTES, totalBytes / 2);
  const sharedBytes = Math.floor(Math.min(totalBytes * 7 / 8 - runtimeBytes, heapBytes / 2));
  // Data take up to eight times their size on the way to disk.
  const commandBytes = wholeMib(Math.min((totalBytes - RUNTIME_BYTES) / 8, heapBytes / 4), 4);
  const repliesBytes = wholeMib(Math.min(totalBytes / 8, heapBytes / 2), 64);
  const scaleBytes = Math.min(totalBytes, 2 * heapBytes);
  const baseBytes = Math.floor((totalBytes - scaleBytes) * 7 / 8);
  const fullBytes = baseBytes + scaleBytes;
  // Space for the pages of the executable, and for what is allocated between two measurements.
  const marginBytes = Math.max(Math.floor(scaleBytes / 8), Math.min(56 * MIB, scaleBytes / 4));
  return {
    totalBytes,
    runtimeBytes,
    garbageBytes: totalBytes - runtimeBytes - sharedBytes,
    sharedBytes,
    heldBytes: 3 * commandBytes + 32 * MIB,
    highBytes: fullBytes - marginBytes,
    criticalBytes: fullBytes - marginBytes * 3 / 4,
    ceilingBytes: fullBytes - scaleBytes / 16,
    scaleBytes,
    heap: { baseBytes, factor: scaleBytes / (HEAP_SHARE * heapBytes) },
    commandBytes,
    limits: {
      cache: flags.cacheMb === undefined ? wholeMib(totalBytes / 16, 8, 128) : flags.cacheMb * MIB,
      documents: commandBytes,
      // Loaded, evaluated, read-only and compiled scripts.
      scripts: 3 * textBytesMax(commandBytes) + SCRIPT_IMAGES_BYTES_MAX,
      tracking: commandBytes,
      requests: commandBytes,
      writes: 2 * commandBytes,
      replies: flags.repliesMb === undefined ? repliesBytes : flags.repliesMb * MIB,
      messages: Math.min(64 * MIB, commandBytes),
      clients: 2 * commandBytes,
      // Half of `command-memory-limit` in elements, and their rows.
      pops: commandBytes,
      // The records of sessions, and their replies.
      sessions: 2 * commandBytes,
      backlog: Math.min(256 * MIB, 2 * commandBytes),
      connections: wholeMib(sharedBytes * 2 / 3, 16),
      blocked: commandBytes,
      // Users, search indexes, and the code and the functions of libraries.
      definitions: 2 * textBytesMax(commandBytes) + 2 * LIBRARIES_BYTES_MAX,
      cursors: commandBytes,
      // The pieces of large commands, and as much for output and subscriptions.
      peers: 2 * commandBytes,
      // An RDB file, a verification, and the check of a snapshot.
      threads: 3 * THREAD_BYTES,
      slowlog: commandBytes / 4,
    },
  };
}

function wholeMib(bytes: number, least: number, most = Infinity): number {
  return Math.min(most, Math.max(least, Math.floor(bytes / MIB))) * MIB;
}

/** For a node that has no process of its own. */
export const AMPLE_MEMORY: MemoryPlan = planMemory(2 ** 40);
