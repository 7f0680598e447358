import { assert } from "../base/assert.ts";
import { Waiters } from "./features/blocked_clients/waiters.ts";
import type { RunStep, Submit } from "./clients/inner_session.ts";
import { requestOf } from "./clients/request.ts";
import type { Session } from "./clients/session.ts";
import { Touches } from "./clients/touches.ts";
import { Connections } from "./connections.ts";
import { MaxmemoryRule } from "./features/eviction/maxmemory_rule.ts";
import { DeliveryNotices } from "./features/pops/delivery_notices.ts";
import { RaftGroup } from "./group.ts";
import { GroupClients } from "./group_clients.ts";
import type { LoopOptions } from "./options.ts";
import { LongReads } from "./features/search/long_reads.ts";
import { Server } from "./server.ts";
import { Shards } from "./features/shards/shards.ts";
import { Tenants } from "./features/tenants/tenants.ts";
import { TurnScheduler } from "./turn_scheduler.ts";
import { ReplayState } from "./replay_state.ts";
import { openAccounts } from "./open_accounts.ts";

/**
 * The main loop of a node, and the only place that connects its clients with its Raft group. Data
 * commands are gathered until the end of a _turn_ (one iteration of the event loop), so that all
 * sessions share one log entry, one fsync and one read index. Then committed entries are applied,
 * and the replies delivered.
 */
export class Loop {
  readonly connections: Connections;
  readonly group: RaftGroup;
  readonly tenants: Tenants;
  readonly shards: Shards;
  readonly maxmemory: MaxmemoryRule;
  readonly server: Server;
  readonly longReads: LongReads;
  readonly #clock: LoopOptions["clock"];
  #turnStartMs: number | undefined;

  constructor(options: LoopOptions) {
    const { config, limits, clock, deadlines, metadata, log: { identity } } = options;
    assert(identity !== undefined, "a node that runs has an identity");
    this.#clock = clock;
    const scheduler = new TurnScheduler(options, {
      runGroup: this.#runGroup,
      serveClients: this.#serveClients,
    });
    const replay = new ReplayState();
    const touches = new Touches(metadata.changes.recorder, replay);
    const waiters = new Waiters(() => touches.update(), metadata.waiters);
    touches.add(waiters);
    const schedule = () => scheduler.schedule();
    const scheduleOutput = () => scheduler.scheduleOutput();
    const rulesChanged = () => this.server.admission.rules.review();
    const submit: Submit = (...request) => this.server.submit(requestOf(...request));
    const runStep: RunStep = (...step) => this.server.runStep(...step);
    const memoryBytes = () => this.group.commandLimit.bytes;
    const node = (session: Session) => session.tenant.viewOf(options.node(), session);
    const leadership = () => this.group.leadership;
    const notices = new DeliveryNotices({ ...options, identity, leadership });

    const connections = this.connections = new Connections({
      ...options,
      identity,
      touches,
      replay,
      waiters,
      schedule,
      scheduleOutput,
      rulesChanged,
      hasLease: () => this.group.reads.hasLease(),
      position: () => this.group.seenPosition,
      configuration: () => this.group.raft.configuration,
      majorityContactMs: () => {
        const { contactMs, quorumHeardMs } = this.group.raft.status();
        return Math.max(contactMs, quorumHeardMs);
      },
      isAway: () => this.group.absence.isAway && this.group.mayBeDropped,
      notices,
      whenReached: (position) => this.group.whenReached(position),
      submit,
      runStep,
      memoryBytes,
      node,
      publishToShards: (...message) => this.shards.publish(...message),
      redirect: (session, moved) => this.shards.gate.redirect(session, moved),
      enqueue: (pending) => this.group.writes.enqueue(pending),
      whenDurable: (run) => this.group.memoryDurability.whenDurable(this.group.position.index, run),
      isDurable: () => this.group.ops.applied.index <= this.group.raft.durableIndex,
      logWait: (pending) => this.server.sendToLog(pending, /* mayLoadData */ false),
      setNotifier: (notifier) => this.group.setNotifier(notifier),
    });
    const clients = new GroupClients(this, runStep);
    // `LoopOptions` extends `GroupOptions`, so the group can take the same object.
    const group = this.group = new RaftGroup({
      ...options,
      identity,
      scheduler,
      touches,
      waiters,
      notices,
      clients,
    });
    const shards = this.shards = new Shards({ ...options, rulesChanged, connections, group });
    this.tenants = new Tenants({
      ...options,
      connections,
      group,
      shards,
      submit,
      schedule,
      scheduleOutput,
      rulesChanged,
    });
    const maxmemory = this.maxmemory = new MaxmemoryRule({
      ...options,
      limits: group.dataLimits,
      scripting: group.scripting,
      writes: group.writes,
      waiting: connections.waiting,
    });
    this.server = new Server({
      ...options,
      scheduler,
      rulesChanged,
      connections,
      group,
      features: { tenants: this.tenants, shards: shards.gate, maxmemory },
    });
    this.longReads = new LongReads({
      ...options,
      catalog: metadata.search,
      resultsMax: () => limits.searchResultsMax,
      submit,
      memoryBytes,
      onError: (error) => group.replyForReadError(error),
    });
    openAccounts(options, connections, { group, waiters, longReads: this.longReads });
    config.follow("notify-keyspace-events", (value) => connections.events.configure(value));
    config.onChange(() => {
      rulesChanged();
      deadlines.runAllSoon();
    });
  }

  /** Sends the commands that were gathered in a turn, and applies what is committed. */
  readonly #runGroup = (): void => {
    this.connections.answers.resetTurnClock();
    this.#turnStartMs = this.#clock.monotonicMs();
    this.group.endTurn(this.#turnStartMs);
  };

  /** Sends the output of a turn, and resumes the clients that have waited for it. */
  readonly #serveClients = (): void => {
    const { answers, tracking, pops } = this.connections;
    const startMs = this.#turnStartMs ?? this.#clock.monotonicMs();
    this.#turnStartMs = undefined;
    tracking.flush();
    this.connections.channels.kept.endTurn();
    this.connections.deliveries.endTurn();
    this.server.admission.pacing.endTurn();
    this.server.admission.requestMemory.update();
    this.tenants.endTurn();
    const hasPops = !pops.isEmpty;
    if (hasPops) pops.beforeOutput();
    answers.flush();
    if (hasPops) pops.afterOutput();
    this.connections.budget.relieve();
    answers.metrics.countTurn(this.#clock.monotonicMs() - startMs);
    this.group.loopTime.endIteration();
    // Discard the cached time, because the next command may come much later.
    answers.resetTurnClock();
  };
}
