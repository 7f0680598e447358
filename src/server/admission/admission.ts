import type { Clock } from "../../base/clock.ts";
import type { Deadlines } from "../../base/deadlines.ts";
import { PROMPT_CHECK_MS } from "../../constants.ts";
import type { UnwrittenData } from "../../storage/flush/unwritten_data.ts";
import type { RaftGroup } from "../group.ts";
import type { Limits } from "../limits.ts";
import type { PeerMessages } from "../peer_link.ts";
import { FairShare } from "./fair_share.ts";
import { ClientPause } from "./pause.ts";
import { subscriberGate } from "./subscriber_mode.ts";
import { MemoryLimit } from "./memory_limit.ts";
import { DiskLimit } from "./disk_limit.ts";
import { ReplicaLimit } from "./replica_limit.ts";
import { WriteThrottle } from "./throttle.ts";
import { Pacing } from "./pacing.ts";
import { SeparationGate } from "./separation.ts";
import type { Connections } from "../connections.ts";
import type { ClientRequest } from "../clients/request.ts";
import { type Gate, Gates } from "./gates.ts";
import { AbsenceGate } from "./absence_gate.ts";
import { KeyReservations } from "./key_reservations.ts";
import { RequestMemory } from "./request_memory.ts";
import { debuggingRefusal, noteDebugMode } from "./script_debugging.ts";

/** More than socket buffers hold, so reading this much reaches the close of a departed client. */
const READ_AHEAD_BYTES_MAX = 16 * 1024 * 1024;

export interface AdmissionOptions {
  readonly connections: Pick<
    Connections,
    "access" | "logins" | "answers" | "waiting" | "channels" | "hasHadSubscriber" | "budget"
  >;
  readonly group: Pick<
    RaftGroup,
    | "raft"
    | "ops"
    | "scripting"
    | "source"
    | "disk"
    | "dataLimits"
    | "writes"
    | "absence"
    | "loopTime"
    | "hasOtherNodes"
    | "coldWrites"
  >;
  readonly shardGate: Gate;
  readonly clock: Clock;
  readonly deadlines: Deadlines;
  readonly limits: Pick<Limits, "replicasMin">;
  readonly peers: PeerMessages;
  readonly unwritten: () => UnwrittenData;
  readonly requestTimeoutMs: number;
  /** Calls `Gates.review`. */
  readonly gatesChanged: () => void;
}

/** Decides whether a client's request is rejected, waits or runs. */
export class Admission {
  readonly gates: Gates;
  /** CLIENT PAUSE. Clients resume at the end of the turn, after the reply to CLIENT UNPAUSE. */
  readonly pause: ClientPause;
  readonly separationGate: SeparationGate;
  readonly absenceGate: AbsenceGate;
  readonly replicaLimit: ReplicaLimit;
  readonly reservations: KeyReservations;
  readonly share: FairShare;
  readonly pacing: Pacing;
  readonly throttle: WriteThrottle;
  readonly requestMemory: RequestMemory;
  readonly #memoryLimit: MemoryLimit;
  readonly #diskLimit: DiskLimit;
  readonly #options: AdmissionOptions;

  constructor(options: AdmissionOptions) {
    const { connections, group, deadlines, gatesChanged } = this.#options = options;
    const { answers, waiting } = connections;
    const { raft, ops, scripting, disk, writes } = group;
    const common = { ...options, raft, ops, scripting, disk, writes, waiting };
    this.pause = new ClientPause(scripting, waiting, () => {
      group.coldWrites.pause(this.pause.isActive);
      gatesChanged();
    });
    this.separationGate = new SeparationGate();
    const hasOtherNodes = () => group.hasOtherNodes;
    this.absenceGate = new AbsenceGate({
      absence: group.absence,
      readAheadBytes: Math.min(READ_AHEAD_BYTES_MAX, connections.budget.plan.limits.requests),
      scripting,
      waiting,
      hasOtherNodes,
    });
    this.replicaLimit = new ReplicaLimit(scripting, options.limits);
    this.reservations = new KeyReservations({
      ...common,
      loopTime: group.loopTime,
      large: writes.large,
      coldWrites: group.coldWrites,
      onChange: () => {
        deadlines.noteActivity();
        gatesChanged();
      },
    });
    this.share = new FairShare(common);
    this.pacing = answers.pacing = new Pacing(common);
    this.throttle = new WriteThrottle({ ...common, takesData: () => disk.takesData });
    this.requestMemory = new RequestMemory(
      connections.budget,
      connections.answers,
      options.requestTimeoutMs,
    );
    this.#diskLimit = new DiskLimit(common);
    this.#memoryLimit = new MemoryLimit({ ...common, limits: group.dataLimits });
    this.gates = new Gates([
      options.shardGate, // MOVED, CROSSSLOT
      subscriberGate(connections), // RESP2 subscriber mode
      this.absenceGate, // its client may have disconnected
      this.separationGate, // this node is cut off from its cluster
      this.replicaLimit, // min-replicas-to-write
      group.source, // the cluster is a replica
      this.pause, // CLIENT PAUSE
      this.reservations, // an earlier write of the same key is delayed
      this.share, // the client's last write delayed others
      this.#memoryLimit, // maxmemory
      connections.channels.flow, // other nodes lag behind published messages
    ], waiting);
    options.peers.watch(this.replicaLimit);
    deadlines.add((nowMs) => this.#tick(nowMs), PROMPT_CHECK_MS);
  }

  /**
   * Checks a request. Returns the request if it may run, true if it was rejected, and false if it
   * must wait: the session resubmits it when it is resumed. The first check that fails decides.
   */
  admit(sent: ClientRequest): ClientRequest | boolean {
    const { connections: { access, answers, logins }, group, deadlines } = this.#options;
    const { session, command } = sent;
    group.loopTime.running(answers.turnMs());
    deadlines.noteActivity();

    if (!session.authenticated && !(command.path === "local" && command.noAuth === true)) {
      return answers.reject(session, command, access.unauthenticated(session));
    }
    // Do this before redirections, or the client would send its script on a new, unmarked
    // connection.
    if (command.path === "local" && command.name === "script|debug") noteDebugMode(sent);
    const notRun = session.wantsDebugger ? debuggingRefusal(sent) : undefined;
    if (notRun !== undefined) return answers.reject(session, command, notRun);

    const request = session.tenant.permitted(sent, access);
    if (typeof request === "boolean") return request;

    const mayWrite = request.command.path !== "read";
    const refusal = this.gates.refusal(request) ?? this.requestMemory.refusal(request) ??
      (mayWrite ? this.#diskLimit.refusal(request) ?? logins.refusal(request) : undefined);
    if (refusal === "undecided") return false;
    if (refusal !== undefined) {
      if (!answers.reject(session, request.command, refusal)) return false;
      if (refusal.text.startsWith("CLUSTERDOWN ")) this.separationGate.refused(session);
      return true;
    }

    const mustWait = this.gates.holdsBack(request) ||
      (mayWrite && this.throttle.holdsBack(request)) || // state.db lags behind the client's writes
      (mayWrite && this.#diskLimit.holdsBack(request)) || // disk space is being reclaimed
      this.pacing.holdsBack(request); // slow scripts come first
    return mustWait ? false : request;
  }

  /** Whether a client's command waits for an eviction. */
  get isEvictionAwaited(): boolean {
    return this.#options.connections.waiting.count(this.#memoryLimit) > 0;
  }

  /**
   * Rechecks the waiting requests. Call when a pause or partition of this node begins or ends, or
   * when it becomes known whether a client is still connected (../clients/absence.ts).
   */
  absenceChanged(): void {
    this.gates.review();
    this.#options.connections.waiting.release(this.absenceGate);
  }

  /** The node has applied entries of this size. */
  entriesApplied(bytes: number): void {
    this.share.applied(bytes);
    this.#options.connections.budget.running.progressed();
    this.reservations.review();
    this.gates.review();
    this.#options.connections.waiting.retry(this.#memoryLimit);
  }

  /** Ends the pauses that are over. Returns the next deadline. */
  #tick(nowMs: number): number {
    const dueMs = Math.min(
      this.pause.tick(nowMs),
      this.throttle.tick(nowMs),
      this.reservations.review(),
    );
    this.gates.review();
    return Math.min(dueMs, this.requestMemory.tick(nowMs));
  }
}
