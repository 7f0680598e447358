import type { Bytes } from "../../base/bytes.ts";
import type { DataCommand, RunnableCommand } from "../../commands/command.ts";
import { SINCE } from "../../state_versions.ts";
import type { AccessControl } from "../clients/access_control.ts";
import type { Answers } from "../clients/answers.ts";
import type { FairShare } from "./fair_share.ts";
import type { ClientPause } from "./pause.ts";
import type { Session } from "../clients/session.ts";
import { notForSubscriber } from "./subscriber_mode.ts";
import type { StateVersions } from "../cluster/state_versions.ts";
import { NOT_AUTHENTICATED } from "../errors.ts";
import type { MemoryLimit } from "./memory_limit.ts";
import type { SourceLink } from "../replication/source_link.ts";
import type { DiskLimit } from "./disk_limit.ts";
import type { ReplicaLimit } from "./replica_limit.ts";
import type { WriteThrottle } from "./throttle.ts";

export interface AdmissionOptions {
  readonly answers: Answers;
  readonly access: AccessControl;
  readonly versions: StateVersions;
  readonly replicaLimit: ReplicaLimit;
  readonly source: SourceLink;
  readonly diskLimit: DiskLimit;
  readonly memoryLimit: MemoryLimit;
  readonly pause: ClientPause;
  readonly share: FairShare;
  readonly throttle: WriteThrottle;
  /** Has a session send its waiting request again. */
  readonly resume: (session: Session) => void;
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
  readonly #options: AdmissionOptions;

  constructor(options: AdmissionOptions) {
    this.#options = options;
  }

  /**
   * Checks a request, then rejects or dispatches it. Returns false if it must wait: the session
   * sends it again when it is resumed. The first check that fails decides the error.
   */
  admit(session: Session, command: RunnableCommand, argv: readonly Bytes[]): boolean {
    const { answers, access, versions, replicaLimit, source } = this.#options;
    const { diskLimit, memoryLimit, pause, share, throttle } = this.#options;
    const { nowMs } = answers;

    if (!session.authenticated && !(command.path === "local" && command.noAuth === true)) {
      return answers.reject(session, command, NOT_AUTHENTICATED);
    }
    if (session.restriction !== undefined) {
      const allowed = access.checked(session, command, argv); // ACL
      if (typeof allowed === "boolean") return allowed;
      [command, argv] = allowed;
    }

    const early = versions.refusal(command, argv);
    if (
      early !== undefined && versions.holdsBack(command, argv, () => this.#options.resume(session))
    ) {
      return false;
    }

    const refusal = notForSubscriber(session, command) ?? // RESP2 subscriber mode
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
      memoryLimit.holdsBack(session, command, argv, nowMs); // keys are being evicted
    if (mustWait) return false;

    const script = this.#restrictedScript(session, command, argv);
    if (script !== undefined) [command, argv] = script;
    return this.#options.dispatch(session, command, argv);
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
    const { replicaLimit, versions, memoryLimit } = this.#options;
    const read = replicaLimit.asReadOfScript(command, argv);
    if (read !== undefined) return read;
    // Version 1 of the state machine cannot restrict a script in the log.
    return versions.current < SINCE.eviction
      ? undefined
      : memoryLimit.marked(session, command, argv);
  }
}
