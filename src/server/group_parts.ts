import { Prng } from "../base/prng.ts";
import { JOINED_ID_BASE } from "./cluster/membership_requests.ts";
import { MemoryDurability } from "./cluster/memory_durability.ts";
import { DiskSpace } from "./disk/disk_space.ts";
import type { RaftGroup, RaftGroupOptions } from "./group.ts";
import { Reads } from "./reads/reads.ts";
import { StreamEffects } from "./features/replication/stream_effects.ts";
import { SourceLinks } from "./features/replication/source_links.ts";
import { StateMachine } from "./state_machine/state_machine.ts";
import { ColdWrites } from "./features/cold_data/cold_writes.ts";
import { PieceTurns } from "./writes/large_commands.ts";
import { Writes } from "./writes/writes.ts";
import { loadData } from "./features/cold_data/needed_data.ts";
import { readRefusal } from "./features/shards/request_route.ts";
import { Absence } from "./clients/absence.ts";
import { tenantOf } from "../storage/databases.ts";
import { ForwardNotices } from "./writes/forward_notices.ts";
import { stopwatchOf } from "../base/clock.ts";

// These functions build the parts of a Raft group. A part may hold the parts that `RaftGroup`
// builds before it, and reaches later ones through callbacks.

export function buildDisk(group: RaftGroup, options: RaftGroupOptions): DiskSpace {
  return new DiskSpace({
    ...options,
    isLogFull: () => group.driver.diskFull,
    transferLeader: (to) => group.transferLeader(to),
  });
}

export function buildMemoryDurability(
  group: RaftGroup,
  options: RaftGroupOptions,
): MemoryDurability {
  return new MemoryDurability({
    ...options,
    driver: group.driver,
    onDurable: () => options.deadlines.noteActivity(),
  });
}

export function buildAbsence(group: RaftGroup, options: RaftGroupOptions): Absence {
  const { logger, clients, scheduler } = options;
  return new Absence({
    ...options,
    onChange: clients.absenceChanged,
    onReturn: () => {
      const commands = group.writes.withdraw();
      if (commands > 0) logger.warn("withdrew commands of clients that have left", { commands });
      if (!group.writes.isIdle || clients.blocking.count > 0) clients.pops.onReturn();
      if (group.quarantines.confirm()) group.writes.outbox.resend();
      scheduler.schedule();
    },
  });
}

export function buildWrites(group: RaftGroup, options: RaftGroupOptions, prng: Prng): Writes {
  const { identity, metadata, scheduler, clients, unwritten } = options;
  const { driver, disk, memoryDurability } = group;
  return new Writes({
    ...options,
    prng,
    notices: new ForwardNotices(options.peers),
    driver,
    unloggedWaits: clients.blocking.unloggedWaits,
    memoryDurability,
    memoryBytes: () => group.commandLimit.bytes,
    turns: new PieceTurns({
      earlier: () => metadata.pieces.commandsBefore(identity.nodeId),
      bytesMax: () => group.commandLimit.bytes,
    }),
    leadership: () => group.leadership,
    schedule: () => scheduler.schedule(),
    mustWithdraw: (pending) => group.absence.mustWithdraw(pending) && group.hasOtherNodes,
    isAtLeastOnce: (db) => group.popDelivery(tenantOf(db)) === "at-least-once",
    defersExpiry: (timeMs, segments) => group.coldExpiry.defersExpiry(timeMs, segments),
    hasSpaceFor: (bytes) => disk.hasSpaceFor(bytes),
    isThrottled: () =>
      disk.state === "crowded" || (unwritten().reserveBytes < 0 && disk.acceptsData),
    stillWaits: (sequence, pending) => clients.blocking.waitsInSnapshot(sequence, pending),
    giveUp: clients.giveUpLogged,
  });
}

export function buildColdWrites({ writes }: RaftGroup, options: RaftGroupOptions): ColdWrites {
  const { scheduler, clients } = options;
  return new ColdWrites({
    ...options,
    schedule: () => scheduler.schedule(),
    send: (pending) => writes.take(pending),
    giveUp: clients.giveUpLogged,
    rulesChanged: clients.rulesChanged,
  });
}

export function buildSources(group: RaftGroup, options: RaftGroupOptions): SourceLinks {
  const { clients, unwritten } = options;
  const { runStep, disk } = group;
  return new SourceLinks({
    ...options,
    runStep,
    onReceived: clients.countSourceBytes,
    limitBytes: () => group.commandLimit.bytes,
    mustWait: () => unwritten().needsThrottling && disk.acceptsData,
  });
}

export function buildMachine(group: RaftGroup, options: RaftGroupOptions): StateMachine {
  const { raft, ops, metadata, waiters, touches, identity, clock, logger, clients } = options;
  const { writes, replicas, dataLimits } = group;
  const effects = new StreamEffects(metadata.streams, {
    onIdleChanged: () => touches.update(),
    onAdded: (tenant, addition) => replicas.of(tenant).backlog.add(addition),
    onFailure: (tenant, error) => replicas.of(tenant).onStreamFailure(error),
    onAllocate: (bytes) => ops.work.pressure.reportAllocation(bytes),
  });
  touches.add(effects);
  return new StateMachine(ops, metadata, waiters, {
    node: identity.nodeId,
    incarnation: identity.incarnation,
    effects,
    polls: group.polls,
    blocking: clients.blocking,
    pops: clients.pops,
    notifications: clients.notifications,
    ownMessages: clients.ownMessages,
    reply: clients.reply,
    recordExpiryPass: clients.recordExpiryPass,
    countForTenant: clients.countForTenant,
    chargeTenantWork: clients.chargeTenantWork,
    onTenantWrite: (tenant) => dataLimits.watch(tenant),
    onDeferred: (isOwn) => writes.onDeferred(isOwn),
    settle: (sequence) => writes.settle(sequence),
    onCommandApplied: clients.commandApplied,
    monotonicMs: stopwatchOf(clock),
  }, { log: raft, logger });
}

export function buildReads(
  group: RaftGroup,
  options: RaftGroupOptions,
  prng: Prng,
  machine: StateMachine,
): Reads {
  const { ops, metadata, identity, scheduler, clients } = options;
  const { blocking, beforeRead, countForTenant, unread } = clients;
  const { completeRead, giveUpRead, toLog } = clients;
  return new Reads({
    ...options,
    prng,
    beforeRead,
    countForTenant,
    unread,
    completeRead,
    giveUpRead,
    toLog,
    scripting: metadata.scripting,
    polls: group.polls,
    incarnation: identity.incarnation,
    admittedAt: identity.nodeId - JOINED_ID_BASE,
    memoryBytes: () => group.commandLimit.bytes,
    leadership: () => group.leadership,
    schedule: () => scheduler.schedule(),
    shardRefusal: (pending) => readRefusal(ops.shards, pending),
    loadData: (attempt, pending) => loadData(attempt, ops, pending, pending.command),
    readWaiting: (context, pending, command) => blocking.read(context, pending, command),
    undo: () => machine.undo,
  });
}
