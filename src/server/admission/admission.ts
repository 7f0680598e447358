import type { Bytes } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { Deadlines } from "../../base/deadlines.ts";
import type { DataCommand, RunnableCommand } from "../../commands/command.ts";
import { PROMPT_CHECK_MS } from "../../constants.ts";
import { SINCE } from "../../state_versions.ts";
import type { UnwrittenData } from "../../storage/flush/unwritten_data.ts";
import type { AccessControl } from "../clients/access_control.ts";
import type { Answers } from "../clients/answers.ts";
import type { RaftGroup } from "../group.ts";
import type { Limits } from "../limits.ts";
import type { PeerMessages } from "../peer_link.ts";
import type { ShardGate } from "../shards/gate.ts";
import type { Tenants } from "../tenants/tenants.ts";
import { FairShare } from "./fair_share.ts";
import { ClientPause } from "./pause.ts";
import type { Session } from "../clients/session.ts";
import { notForSubscriber } from "./subscriber_mode.ts";
import { NOT_AUTHENTICATED } from "../errors.ts";
import { MemoryLimit } from "./memory_limit.ts";
import { DiskLimit } from "./disk_limit.ts";
import { ReplicaLimit } from "./replica_limit.ts";
import { WriteThrottle } from "./throttle.ts";
import { Pacing } from "./pacing.ts";
import type { PublishFlow } from "../clients/publish_flow.ts";
import { type Removal, removalRefusal } from "./removal.ts";

export interface AdmissionOptions {
  readonly answers: Answers;
  readonly access: AccessControl;
  readonly publishFlow: Pick<PublishFlow, "holdsBack">;
  readonly group: Pick<
    RaftGroup,
    "raft" | "ops" | "scripting" | "versions" | "source" | "disk" | "dataLimits" | "writes"
  >;
  readonly tenants: Pick<Tenants, "table" | "refusal" | "holdsBack" | "admitted">;
  readonly shardGate: Pick<ShardGate, "check" | "mayBeAwaited">;
  readonly clock: Clock;
  readonly deadlines: Deadlines;
  readonly limits: Pick<Limits, "replicasMin">;
  readonly peers: Pick<PeerMessages, "watch">;
  readonly unwritten: () => UnwrittenData;
  readonly requestTimeoutMs: number;
  /**
   * Runs an admitted request. Returns false if the session's earlier commands must finish first.
   */
  readonly dispatch: (
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
  ) => boolean;
}

/** Decides whether a client's request is rejected, waits or runs. */
export class Admission {
  /** CLIENT PAUSE. Clients resume at the end of the turn, after the reply to CLIENT UNPAUSE. */
  readonly pause: ClientPause;
  readonly replicaLimit: ReplicaLimit;
  readonly memoryLimit: MemoryLimit;
  readonly share: FairShare;
  readonly pacing: Pacing;
  /** Set while this node or its shard is no part of the cluster. */
  removal: Removal | undefined;
  readonly throttle: WriteThrottle;
  readonly #diskLimit: DiskLimit;
  readonly #options: AdmissionOptions;

  constructor(options: AdmissionOptions) {
    const { answers, group, clock, deadlines, unwritten, requestTimeoutMs } = this.#options =
      options;
    const { raft, ops, scripting, disk, writes, dataLimits: limits } = group;
    const resume = (session: Session) => answers.touch(session);
    this.pause = new ClientPause(scripting, resume);
    this.replicaLimit = new ReplicaLimit(scripting, options.limits);
    this.memoryLimit = new MemoryLimit({
      limits,
      scripting,
      writes,
      resume,
      requestTimeoutMs,
      tenants: options.tenants.table,
    });
    this.share = new FairShare({ clock, deadlines, raft, resume });
    this.pacing = answers.pacing = new Pacing({ raft, resume });
    this.throttle = new WriteThrottle({ ops, unwritten, takesData: () => disk.takesData }, resume);
    this.#diskLimit = new DiskLimit({ disk, writes, resume });
    options.peers.watch(this.replicaLimit);
    deadlines.add((nowMs) => this.#resumeWaiting(nowMs), PROMPT_CHECK_MS);
  }

  /** Whether a client's command waits for an eviction. */
  get isEvictionAwaited(): boolean {
    return this.memoryLimit.heldCount > 0;
  }

  /** The node begins to apply entries. */
  entriesBegin(): void {
    this.share.applying();
  }

  /** A command was applied. `session`: its session, if that is on this node. */
  commandApplied(session: Session | undefined): void {
    this.throttle.applied(session);
    this.share.seen(session);
  }

  /** The node has applied entries of this size. */
  entriesApplied(bytes: number): void {
    this.share.applied(bytes);
    this.memoryLimit.resumeWaiting();
  }

  /** Resumes the sessions that may have waited long enough. Returns the next deadline. */
  #resumeWaiting(nowMs: number): number {
    const dueMs = Math.min(this.pause.tick(nowMs), this.share.tick(nowMs));
    const { throttle, memoryLimit } = this;
    if (throttle.heldCount + this.#diskLimit.heldCount + memoryLimit.heldCount === 0) return dueMs;
    throttle.tick();
    this.#diskLimit.tick();
    memoryLimit.resumeWaiting();
    return nowMs + PROMPT_CHECK_MS;
  }

  /**
   * Checks a request, then rejects or dispatches it. Returns false if it must wait: the session
   * sends it again when it is resumed. The first check that fails decides the error.
   */
  admit(session: Session, command: RunnableCommand, argv: readonly Bytes[]): boolean {
    const { answers, access, tenants, group: { versions, source, ops } } = this.#options;
    const { replicaLimit, memoryLimit, pause, share, throttle } = this;
    const diskLimit = this.#diskLimit;
    const { deadlines } = this.#options;
    deadlines.noteActivity();
    const { nowMs } = deadlines;

    if (!session.authenticated && !(command.path === "local" && command.noAuth === true)) {
      return answers.reject(session, command, NOT_AUTHENTICATED);
    }
    const isOfTenant = session.login !== undefined;
    if (isOfTenant) {
      const refusal = tenants.refusal(session, command, argv);
      if (refusal !== undefined) return answers.reject(session, command, refusal);
      if (tenants.holdsBack(session, command)) return false;
    } else if (session.restriction !== undefined) {
      const allowed = access.checked(session, command, argv); // ACL
      if (typeof allowed === "boolean") return allowed;
      [command, argv] = allowed;
    }

    if (ops.shards.isSharded || this.#options.shardGate.mayBeAwaited) {
      const verdict = this.#options.shardGate.check(session, command, argv); // MOVED, CROSSSLOT
      if (verdict !== true) return verdict && answers.reject(session, command, verdict);
    }

    const early = versions.refusal(command, argv);
    if (early !== undefined && versions.holdsBack(command, argv, () => answers.touch(session))) {
      return false;
    }

    const refusal = notForSubscriber(session, command) ?? // RESP2 subscriber mode
      (this.removal && removalRefusal(this.removal, command, argv)) ?? // it would wait for ever
      early ?? // not all nodes know the command
      replicaLimit.refusal(session, command, argv) ?? // min-replicas-to-write
      source.refusal(session, command, argv) ?? // the cluster is a replica
      diskLimit.refusal(session, command, argv, nowMs) ?? // the disk is full
      memoryLimit.refusal(session, command, argv, nowMs); // maxmemory
    if (refusal !== undefined) return answers.reject(session, command, refusal);

    const mustWait = pause.holdsBack(session, command, argv) || // CLIENT PAUSE
      share.holdsBack(session, command) || // its last write has held up others
      throttle.holdsBack(session, command, argv) || // state.db lags behind its writes
      diskLimit.holdsBack(session, command, argv, nowMs) || // disk space is being reclaimed
      memoryLimit.holdsBack(session, command, argv, nowMs) || // keys are being evicted
      this.#options.publishFlow.holdsBack(session, command) || // other nodes lag behind its messages
      this.pacing.holdsBack(session, command, argv); // slow scripts come first
    if (mustWait) return false;

    const script = this.#restrictedScript(session, command, argv);
    if (script !== undefined) [command, argv] = script;
    const isTaken = this.#options.dispatch(session, command, argv);
    if (isTaken && isOfTenant) tenants.admitted(session, command, argv);
    return isTaken;
  }

  /**
   * A script's calls are not known in advance. Where a limit would reject a write, returns the
   * script in a form that may not write, or may not add data. Otherwise returns undefined.
   */
  #restrictedScript(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
  ): readonly [DataCommand, readonly Bytes[]] | undefined {
    const { replicaLimit, memoryLimit } = this;
    const read = replicaLimit.asReadOfScript(session, command, argv);
    if (read !== undefined) return read;
    // Version 1 of the state machine cannot restrict a script in the log.
    return this.#options.group.versions.current < SINCE.eviction
      ? undefined
      : memoryLimit.marked(session, command, argv);
  }
}
