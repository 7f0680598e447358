import { Prng } from "../base/prng.ts";
import { JOINED_ID_BASE } from "./cluster/membership_requests.ts";
import { MemoryDurability } from "./cluster/memory_durability.ts";
import { StateVersions } from "./cluster/state_versions.ts";
import { DiskSpace } from "./disk/disk_space.ts";
import type { RaftGroup, RaftGroupOptions } from "./group.ts";
import { Reads } from "./reads/reads.ts";
import { Effects } from "./features/replication/effects.ts";
import { Replicas } from "./features/replication/replicas.ts";
import { SourceLink } from "./features/replication/source_link.ts";
import { StateMachine } from "./state_machine/state_machine.ts";
import { ColdWrites } from "./features/cold_data/cold_writes.ts";
import { CommandLimit } from "./writes/command_limit.ts";
import { PieceTurns } from "./writes/large_commands.ts";
import { Writes } from "./writes/writes.ts";
import { loadData } from "./features/cold_data/needed_data.ts";
import { shardRefusal } from "./features/shards/request_route.ts";
import { Absence } from "./clients/absence.ts";
import { tenantOf } from "../storage/databases.ts";
import { popDeliveryOf } from "./features/pops/mode.ts";
import { ForwardNotices } from "./writes/forward_notices.ts";
import { stopwatchOf } from "../base/clock.ts";

// These functions build the parts of a Raft group. A part may hold the parts that `RaftGroup`
// builds before it, and reaches later ones through callbacks.

export function buildDisk(group: RaftGroup, options: RaftGroupOptions): DiskSpace {
  const { raft, link, deadlines, logger, localDisk } = options;
  return new DiskSpace({
    raft,
    link,
    deadlines,
    logger,
    localDisk,
    isLogFull: () => group.driver.diskFull,
    transferLeader: (to) => group.transferLeader(to),
  });
}

export function buildMemoryDurability(
  group: RaftGroup,
  options: RaftGroupOptions,
): MemoryDurability {
  const { raft, log, ops, metadata, deadlines } = options;
  return new MemoryDurability({
    raft,
    log,
    ops,
    metadata,
    driver: () => group.driver,
    onDurable: () => deadlines.noteActivity(),
  });
}

export function buildAbsence(group: RaftGroup, options: RaftGroupOptions): Absence {
  const { clock, loopTime, logger, clients, scheduler } = options;
  return new Absence({
    clock,
    loopTime,
    logger,
    onChange: clients.absenceChanged,
    onReturn: () => {
      const commands = group.writes.withdraw();
      if (commands > 0) logger.warn("withdrew commands of clients that have left", { commands });
      if (group.quarantines.confirm()) group.writes.outbox.resend();
      scheduler.schedule();
    },
  });
}

export function buildWrites(group: RaftGroup, options: RaftGroupOptions, prng: Prng): Writes {
  const { raft, ops, clock, time, link, identity, pieceBytes, scheduler, clients, unwritten } =
    options;
  const { disk, memoryDurability } = group;
  return new Writes({
    raft,
    ops,
    clock,
    time,
    prng,
    link,
    notices: new ForwardNotices(options.peers),
    identity,
    pieceBytes,
    memoryDurability,
    memoryBytes: () => group.commandLimit.bytes,
    turns: new PieceTurns({
      earlier: () => options.metadata.pieces.before(identity.nodeId),
      bytesMax: () => group.commandLimit.bytes,
    }),
    leadership: () => group.leadership,
    schedule: () => scheduler.schedule(),
    advance: () => group.driver.advance(),
    withdraws: (pending) => group.absence.withdraws(pending) && group.hasOtherNodes,
    isAtLeastOnce: (db) =>
      popDeliveryOf(options.metadata, tenantOf(db), ops.applied.version) === "at-least-once",
    isLogSlow: () => group.driver.isLogSlow,
    defersExpiry: (timeMs, segments) => group.coldExpiry.defers(timeMs, segments),
    hasSpaceFor: (bytes) => disk.hasSpaceFor(bytes),
    isThrottled: () => disk.state === "crowded" || (unwritten().reserveBytes < 0 && disk.takesData),
    stillWaits: (sequence, pending) => clients.blocking.waitsInSnapshot(sequence, pending),
    giveUp: clients.giveUpLogged,
  });
}

export function buildColdWrites({ writes }: RaftGroup, options: RaftGroupOptions): ColdWrites {
  const { ops, clock, scheduler, clients, requestTimeoutMs } = options;
  return new ColdWrites({
    requestTimeoutMs,
    ops,
    clock,
    schedule: () => scheduler.schedule(),
    send: (pending) => writes.take(pending),
    giveUp: clients.giveUpLogged,
    rulesChanged: clients.rulesChanged,
  });
}

export function buildVersions({ writes }: RaftGroup, options: RaftGroupOptions): StateVersions {
  const { raft, ops, identity, logger, stateVersion, holdsUpgrade } = options;
  return new StateVersions({ raft, ops, writes, identity, logger, stateVersion, holdsUpgrade });
}

export function buildCommandLimit(options: RaftGroupOptions): CommandLimit {
  const { raft, config, metadata, identity } = options;
  return new CommandLimit({
    raft,
    config,
    settings: metadata.settings,
    self: identity.nodeId,
    ownBytes: options.commandMemoryBytes,
  });
}

export function buildSource(group: RaftGroup, options: RaftGroupOptions): SourceLink {
  const { config, sourceSetup, clock, logger, metadata, clients, unwritten } = options;
  const { runStep, disk } = group;
  return new SourceLink({
    config,
    sourceSetup,
    clock,
    logger,
    runStep,
    table: metadata.source,
    received: clients.countSourceBytes,
    limitBytes: () => group.commandLimit.bytes,
    databaseCount: () => metadata.settings.databaseCount,
    mustWait: () => unwritten().isMuch && disk.takesData,
  });
}

export function buildReplicas(group: RaftGroup, options: RaftGroupOptions): Replicas {
  const { config, rdb, clock, logger, identity, metadata, time } = options;
  const { runStep } = group;
  return new Replicas({
    config,
    rdb,
    clock,
    logger,
    identity,
    metadata,
    runStep,
    logTimeMs: () => time.nowMs(),
  });
}

export function buildMachine(group: RaftGroup, options: RaftGroupOptions): StateMachine {
  const { raft, ops, metadata, waiters, touches, identity, clock, logger, clients } = options;
  const { writes, replicas, dataLimits } = group;
  const effects = new Effects(metadata.stream, replicas.backlog, {
    idleChanged: () => touches.update(),
    failed: (error) => replicas.failed(error),
    onAllocate: (bytes) => ops.work.pressure.grows(bytes),
  });
  touches.add(effects);
  return new StateMachine(ops, metadata, waiters, {
    node: identity.nodeId,
    incarnation: identity.incarnation,
    effects,
    blocking: clients.blocking,
    pops: clients.pops,
    notifications: clients.notifications,
    ownMessages: clients.ownMessages,
    reply: clients.reply,
    expired: clients.expired,
    countForTenant: clients.countForTenant,
    tenantWorked: clients.tenantWorked,
    tenantWrites: (tenant) => dataLimits.watch(tenant),
    deferred: (isOwn) => writes.deferred(isOwn),
    settle: (sequence) => writes.settle(sequence),
    applied: (session) => {
      writes.large.otherApplied();
      clients.commandApplied(session);
    },
    monotonicMs: stopwatchOf(clock),
  }, { log: raft, logger });
}

export function buildReads(
  group: RaftGroup,
  options: RaftGroupOptions,
  prng: Prng,
  machine: StateMachine,
): Reads {
  const { raft, ops, clock, time, metadata, link, identity, scheduler, clients } = options;
  const { blocking, countForTenant, unread, complete, giveUp, toLog } = clients;
  return new Reads({
    beforeRead: clients.beforeRead,
    raft,
    ops,
    clock,
    time,
    prng,
    metadata,
    link,
    countForTenant,
    unread,
    complete,
    giveUp,
    toLog,
    scripting: metadata.scripting,
    incarnation: identity.incarnation,
    admittedAt: identity.nodeId - JOINED_ID_BASE,
    memoryBytes: () => group.commandLimit.bytes,
    leadership: () => group.leadership,
    schedule: () => scheduler.schedule(),
    shardRefusal: ({ argv }) => shardRefusal(ops.shards, argv),
    loadData: (attempt, pending) => loadData(attempt, ops, pending, pending.command),
    readWaiting: (context, pending, command) => blocking.read(context, pending, command),
    undo: () => machine.undo,
  });
}
