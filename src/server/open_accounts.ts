import type { Clock } from "../base/clock.ts";
import { BACKGROUND_CHECK_MS } from "../constants.ts";
import type { PiecesTable } from "../storage/metadata/pieces.ts";
import type { Waiters } from "./features/blocked_clients/waiters.ts";
import type { Connections } from "./connections.ts";
import type { RaftGroup } from "./group.ts";
import { LEVEL } from "./memory/gauge.ts";
import type { LoopOptions } from "./options.ts";
import { PROXY_SESSION_BYTES } from "./features/proxy_sessions/session_commands.ts";
import type { LongReads } from "./features/search/long_reads.ts";

/** Registers the parts of the loop that hold memory as accounts of the memory budget. */
export function openAccounts(
  { budget, ops, metadata, deadlines, clock }: LoopOptions,
  connections: Connections,
  { group, waiters, longReads }: { group: RaftGroup; waiters: Waiters; longReads: LongReads },
): void {
  const { tracking, answers, clientMemory, channels } = connections;
  const { scripting, held, proxySessions, users, tenants, libraries, search, pieces, changes } =
    metadata;
  const { pressure } = ops.work;
  const { unread } = answers;
  // The pressure at which a read is aborted. It is lower if the read can wait for a sizeable amount
  // of other replies to drain, so that it leaves the safety margin of free memory untouched.
  const readAbortLevel = () =>
    unread.canWait && unread.bytes > unread.bytesMax / 8 ? LEVEL.high : LEVEL.alone;
  // `readBytes` is defined only while a read runs.
  pressure.onAllocate = (bytes) =>
    budget.allocates(bytes, pressure.readBytes === undefined ? LEVEL.critical : readAbortLevel());
  scripting.onAllocate = (bytes) => pressure.reportAllocation(bytes);
  changes.entryBytesMax = budget.plan.commandBytes / 2;
  changes.recorder.onAllocate = (bytes) => pressure.reportAllocation(bytes);
  unread.isProcessFull = () => budget.hasReached(LEVEL.alone);
  budget.commandBytes = () => group.commandLimit.bytes;
  budget.onEvicted = () => clientMemory.countEvicted();
  budget.arriving.onStall = budget.running.onStall = () => clientMemory.reportStall();
  // Reserve memory for a large command whose chunks are in the log, or for the one that this node
  // sends next. A command is copied twice while it runs.
  const arrivingBytes = pieceReserve(pieces, clock);
  budget.gauge.reservedBytes = () => Math.max(arrivingBytes(), 2 * group.writes.large.nextBytes);
  connections.monitors.onAllocate = (bytes) => budget.allocates(bytes);
  group.replicas.heldBytesMax = budget.plan.limits.backlog;

  budget.open("documents", {
    bytes: () => changes.recent.bytes,
    shrink: () => changes.recent.clear(),
  });
  budget.open("scripts", { bytes: () => scripting.bytes, shrink: () => scripting.dropCompiled() });
  budget.open("tracking", { bytes: () => tracking.bytes, shrink: (max) => tracking.shrink(max) });
  budget.open("writes", { bytes: () => group.writes.waitingBytes });
  budget.open("replies", {
    bytes: () => unread.bytes,
    shrink: (targetBytes) => clientMemory.shedOutput(unread.bytes - targetBytes),
  });
  budget.open("clients", {
    bytes: () => connections.totals.heldBytes,
    shrink: (targetBytes) => clientMemory.shrink(targetBytes),
  });
  budget.open("pops", { bytes: () => held.bytes + held.table.dataBytes });
  const sessionsBytes = () => proxySessions.replyBytes + proxySessions.size * PROXY_SESSION_BYTES;
  budget.open("sessions", {
    bytes: sessionsBytes,
    shrink: (targetBytes) => proxySessions.shed(sessionsBytes() - targetBytes),
  });
  budget.open("backlog", { bytes: () => group.replicas.backlogBytes });
  budget.open("blocked", { bytes: () => waiters.bytes + connections.blocking.unloggedWaits.bytes });
  budget.open("definitions", {
    bytes: () =>
      users.bytes + tenants.bytes + libraries.dataBytes + scripting.registeredBytes +
      search.definitionBytes,
  });
  budget.open("cursors", { bytes: () => longReads.cursors.heldBytes(clock.monotonicMs()) });
  budget.open("peers", { bytes: () => pieces.bytes + channels.remoteBytes + channels.kept.bytes });
  deadlines.add(() => {
    budget.check();
    return Infinity;
  }, BACKGROUND_CHECK_MS);
}

/** The reserve lapses if no chunk has arrived for this long, because the sender may have failed. */
const RESERVE_LAPSE_MS = 30_000;

/** Returns a function that gives the memory still needed by incomplete commands in the log. */
export function pieceReserve(
  pieces: Pick<PiecesTable, "bytes" | "neededBytes">,
  clock: Pick<Clock, "monotonicMs">,
): () => number {
  let lastChange = { bytes: 0, atMs: 0 };
  return () => {
    const { bytes } = pieces;
    if (bytes !== lastChange.bytes) lastChange = { bytes, atMs: clock.monotonicMs() };
    const isArriving = bytes > 0 && clock.monotonicMs() - lastChange.atMs < RESERVE_LAPSE_MS;
    return isArriving ? pieces.neededBytes : 0;
  };
}
