import type { Clock } from "../../base/clock.ts";
import type { Deadlines } from "../../base/deadlines.ts";
import { tooMuchMemory } from "../../commands/memory_limit.ts";
import { COMMAND_BYTES_MAX, PROMPT_CHECK_MS } from "../../constants.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import { DISK_FULL, STOPPING, TOO_LARGE } from "../errors.ts";
import type { UnwrittenData } from "../../storage/flush/unwritten_data.ts";
import type { RaftGroup } from "../group.ts";
import type { Limits } from "../limits.ts";
import type { PeerMessages } from "../peer_link.ts";
import type { Connections } from "../connections.ts";
import { DepartedClients } from "./departed_clients.ts";
import { DiskLimit } from "./disk_limit.ts";
import { FairShare } from "./fair_share.ts";
import { KeyReservations } from "./key_reservations.ts";
import { Pacing } from "./pacing.ts";
import { ClientPause } from "./pause.ts";
import { ReplicaLimit } from "./replica_limit.ts";
import { keptNamesRule, RequestMemory } from "./request_memory.ts";
import { type Rule, Rules } from "./rule.ts";
import { SCRIPT_DEBUGGING } from "./script_debugging.ts";
import { SeparationRule } from "./separation.ts";
import { earlierReadsRule, SessionOrder } from "./session_order.ts";
import { WriteThrottle } from "./throttle.ts";

/** More than socket buffers hold, so reading this much reaches the close of a departed client. */
const READ_AHEAD_BYTES_MAX = 16 * 1024 * 1024;

export interface AdmissionOptions {
  readonly connections: Connections;
  readonly group: RaftGroup;
  /** The rules of the features that neither `connections` nor `group` has. */
  readonly features: Readonly<
    Record<"tenants" | "shards" | "maxmemory" | "keyUse" | "proxyRetry", Rule>
  >;
  readonly clock: Clock;
  readonly deadlines: Deadlines;
  readonly limits: Pick<Limits, "replicasMin">;
  readonly peers: PeerMessages;
  readonly unwritten: () => UnwrittenData;
  readonly requestTimeoutMs: number;
  /** Calls `Rules.review`. */
  readonly rulesChanged: () => void;
}

/** Builds the core's rules, and orders them together with those of the features. */
export class Admission {
  readonly rules: Rules;
  /** CLIENT PAUSE. Clients resume at the end of the turn, after the reply to CLIENT UNPAUSE. */
  readonly pause: ClientPause;
  readonly separation: SeparationRule = new SeparationRule();
  readonly departedClients: DepartedClients;
  readonly replicaLimit: ReplicaLimit;
  readonly reservations: KeyReservations;
  readonly share: FairShare;
  readonly pacing: Pacing;
  readonly throttle: WriteThrottle;
  readonly sessionOrder: SessionOrder;
  readonly requestMemory: RequestMemory;
  readonly #options: AdmissionOptions;

  constructor(options: AdmissionOptions) {
    this.#options = options;
    const { connections, group, features, deadlines, rulesChanged } = options;
    const { answers, waiting, budget } = connections;
    const { raft, ops, scripting, disk, reads, writes, coldWrites } = group;
    const common = { ...options, raft, ops, scripting, disk, writes, waiting };
    this.pause = new ClientPause(scripting, waiting, () => {
      coldWrites.setPaused((tenant) => this.pause.modeOf(tenant) !== "none");
      rulesChanged();
    });
    this.departedClients = new DepartedClients({
      ...common,
      absence: group.absence,
      readAheadBytes: Math.min(READ_AHEAD_BYTES_MAX, budget.plan.limits.requests),
      hasOtherNodes: () => group.hasOtherNodes,
    });
    this.replicaLimit = new ReplicaLimit(scripting, options.limits);
    this.reservations = new KeyReservations({
      ...common,
      loopTime: group.loopTime,
      large: writes.large,
      mayRun: (session, argv) => connections.access.mayRun(session, argv),
      coldWrites,
      onChange: () => {
        deadlines.noteActivity();
        rulesChanged();
      },
    });
    this.share = new FairShare(common);
    this.pacing = answers.pacing = new Pacing(common);
    this.throttle = new WriteThrottle({ ...common, takesData: () => disk.acceptsData });
    this.sessionOrder = new SessionOrder(reads);
    this.requestMemory = new RequestMemory({
      ...common,
      budget,
      unread: answers.unread,
      shortReads: reads.shortReads,
      outbox: writes.outbox,
    });

    // The first verdict other than "run" decides. Rules that reject come before those that only
    // delay, so that a client need not wait for its error.
    this.rules = new Rules([
      // When a request arrives.
      SCRIPT_DEBUGGING, // must see SCRIPT DEBUG even if a later rule rejects or redirects it
      connections.access, // NOAUTH, ACL
      features.tenants, // permissions, max-rate, the tenant's share
      features.shards, // MOVED, CROSSSLOT, moving slots
      connections.subscriberMode, // a RESP2 subscriber
      this.departedClients, // the client may have left while this node was away
      this.separation, // this node is cut off from its cluster
      this.replicaLimit, // min-replicas-to-write
      group.sources, // the tenant is a replica
      this.requestMemory.timeouts, // the request has waited too long for memory
      keptNamesRule(budget), // too many watched keys or channels
      new DiskLimit(common), // before maxmemory, because a full disk may stop the eviction
      features.maxmemory,
      connections.logins, // the login is not yet confirmed
      this.reservations, // an earlier write of the same key is delayed
      this.pause, // CLIENT PAUSE
      this.share.pauses, // the client's last write delayed others
      connections.channels.flow, // other nodes lag behind published messages
      this.throttle, // state.db lags behind the client's writes
      this.pacing, // slow scripts
      features.keyUse, // OBJECT needs the reads of the other nodes

      // Before a data command begins.
      logLimitsRule(group),
      this.sessionOrder, // the session's commands in progress
      coldWrites, // the session's earlier writes wait for a slow disk
      this.share, // the session has its share of the next entry
      earlierReadsRule(reads),
      features.proxyRetry, // the proxy has not confirmed earlier replies
      this.requestMemory, // must be last, because it reserves the memory
    ], waiting);
    options.peers.watch(this.replicaLimit);
    deadlines.add((nowMs) => this.#tick(nowMs), PROMPT_CHECK_MS);
  }

  /**
   * Rechecks the waiting requests. Call when a pause or partition of this node begins or ends, or
   * when it becomes known whether a client is still connected (../clients/absence.ts).
   */
  absenceChanged(): void {
    this.rules.review();
    this.#options.connections.waiting.release(this.departedClients.wait);
  }

  /** The node has applied entries of this size. */
  entriesApplied(bytes: number): void {
    this.share.afterEntries(bytes);
    this.#options.connections.budget.running.recordProgress();
    this.reservations.review();
    this.rules.review();
  }

  /** Ends the pauses that are over. Returns the next deadline. */
  #tick(nowMs: number): number {
    const dueMs = Math.min(
      this.pause.tick(nowMs),
      this.throttle.tick(nowMs),
      this.reservations.review(),
    );
    this.rules.review();
    return Math.min(dueMs, this.requestMemory.tick(nowMs));
  }
}

/** Rejects a command that cannot go into the log. */
function logLimitsRule(group: RaftGroup): Rule {
  return {
    stages: ["log"],
    check({ session, argv, bytes }) {
      if (group.isStopping) return STOPPING;
      // A node that cannot write its log cannot apply it either, and so would never answer.
      if (group.disk.isLogFull) return DISK_FULL;
      if (bytes > COMMAND_BYTES_MAX) return TOO_LARGE;
      // The commands of an EXEC were counted as they were queued.
      if (session.transaction !== undefined) return "run";
      const bytesMax = group.commandLimit.bytes;
      return bytes + argv.length * ITEM_BYTES > bytesMax ? tooMuchMemory(bytesMax) : "run";
    },
  };
}
