import { assert } from "../base/assert.ts";
import { Waiters } from "./blocked_clients/waiters.ts";
import type { RunStep, Submit } from "./clients/inner_session.ts";
import type { Pending, Session } from "./clients/session.ts";
import { Touches } from "./clients/touches.ts";
import { Connections } from "./connections.ts";
import { RaftGroup } from "./group.ts";
import type { GroupClients } from "./group_clients.ts";
import type { LoopOptions } from "./options.ts";
import { LongReads } from "./search/long_reads.ts";
import { Server } from "./server.ts";
import { Shards } from "./shards/shards.ts";
import { Tenants } from "./tenants/tenants.ts";
import { TurnScheduler } from "./turn_scheduler.ts";
import { requestOf } from "./clients/request.ts";

/**
 * The main loop of a node, and the one place that connects its clients with its Raft group. Data
 * commands are gathered until the end of a turn, so that all sessions share one log entry, one
 * fsync and one read point. Then committed entries are applied, and the replies delivered.
 */
export class Loop {
  readonly connections: Connections;
  readonly group: RaftGroup;
  readonly tenants: Tenants;
  readonly shards: Shards;
  readonly server: Server;
  readonly longReads: LongReads;
  readonly #clock: LoopOptions["clock"];

  constructor(options: LoopOptions) {
    const { metadata, log: { identity } } = options;
    assert(identity !== undefined, "a node that runs has an identity");
    this.#clock = options.clock;
    const scheduler = new TurnScheduler(options, () => this.#endTurn());
    const touches = new Touches(metadata.changes.recorder);
    const waiters = new Waiters(() => touches.update(), metadata.waiters);
    touches.add(waiters);
    const schedule = () => scheduler.schedule();
    const gatesChanged = () => this.server.admission.gates.review();
    const common = { ...options, identity, touches, waiters, schedule, gatesChanged };
    const submit: Submit = (...request) => this.server.submit(requestOf(...request));
    const runStep: RunStep = (command, argv) => this.server.runStep(command, argv);
    const memoryBytes = () => this.group.memoryBudget.bytes;
    const node = (session: Session) => session.tenant.viewOf(options.node());

    const connections = this.connections = new Connections({
      ...common,
      submit,
      runStep,
      memoryBytes,
      node,
      publishToShards: (...message) => this.shards.publish(...message),
      redirect: (session, moved) => this.shards.gate.redirect(session, moved),
      versions: () => this.group.versions,
      enqueue: (pending) => this.group.writes.enqueue(pending),
      whenDurable: (run) => this.group.memory.whenDurable(this.group.position.index, run),
      setNotifier: (notifier) => this.group.setNotifier(notifier),
    });
    const clients = this.#groupClients(runStep);
    const group = this.group = new RaftGroup({ ...common, scheduler, clients });
    const shards = this.shards = new Shards({ ...common, connections, group });
    this.tenants = new Tenants({ ...common, connections, group, shards, submit });
    this.server = new Server({ ...common, connections, group, shardGate: shards.gate });
    this.longReads = new LongReads({
      ...options,
      catalog: metadata.search,
      resultsMax: () => options.limits.searchResultsMax,
      submit,
      memoryBytes,
      threw: (error) => group.readThrew(error),
    });
    options.config.follow("notify-keyspace-events", (value) => connections.events.configure(value));
    options.config.onChange(() => {
      gatesChanged();
      options.deadlines.review();
    });
  }

  /** Sends everything that was gathered in a turn. */
  #endTurn(): void {
    const { answers, tracking } = this.connections;
    answers.resetTurnClock();
    const startMs = this.#clock.monotonicMs();
    this.group.endTurn(startMs);
    tracking.flush();
    this.connections.deliveries.endTurn();
    this.server.admission.pacing.endTurn();
    this.tenants.endTurn();
    answers.flush();
    answers.metrics.countTurn(this.#clock.monotonicMs() - startMs);
    // The next command may come after a long stall.
    answers.resetTurnClock();
  }

  #groupClients(runStep: RunStep): GroupClients {
    const { answers, blocking, pops, notifications } = this.connections;
    const timedOut = (pending: Pending) => this.server.admission.separationGate.timedOut(pending);
    return {
      blocking,
      pops,
      notifications,
      runStep,
      ownMessages: answers.ownMessages,
      unread: answers.unread,
      reply: (pending, reply, durationMs) => this.server.completeLogged(pending, reply, durationMs),
      complete: (pending, reply, durationMs) =>
        answers.complete(pending, reply, durationMs, "wait"),
      giveUp: (pending, reply) => {
        pending.session.onGiveUp?.();
        answers.complete(pending, reply, 0);
        timedOut(pending);
      },
      timedOut,
      toLog: (pending) => this.server.toLog(pending),
      expired: (durationMs) => answers.expired(durationMs),
      countSourceBytes: (bytes) => answers.metrics.sourceBytesIn += bytes,
      countForTenant: (tenant, event) => this.tenants.count(tenant, event),
      tenantWorked: (tenant, units) => this.tenants.worked(tenant, units),
      isEvictionAwaited: () => this.server.admission.isEvictionAwaited,
      entriesBegin: () => this.server.admission.entriesBegin(),
      applied: (session) => this.server.admission.commandApplied(session),
      entriesApplied: (bytes) => {
        this.shards.applied();
        this.server.admission.entriesApplied(bytes);
      },
      snapshotInstalled: () => {
        this.shards.applied();
        this.server.admission.gates.review();
        this.connections.snapshotInstalled();
      },
    };
  }
}
