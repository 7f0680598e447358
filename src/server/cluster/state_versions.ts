import { minOf } from "../../base/arrays.ts";
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Logger } from "../../base/log.ts";
import type { DataCommand, RunnableCommand } from "../../commands/command.ts";
import { tooEarly } from "../../commands/since.ts";
import { memberIds } from "../../raft/membership.ts";
import type { NodeId, RaftCore } from "../../raft/types.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import { SINCE, STATE_VERSION_NEWEST } from "../../state_versions.ts";
import type { Identity } from "../../storage/log/types.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import { NOT_DONE } from "../errors.ts";

/** `RAISE_NAME, version`: switches the state machine to this version. */
export const RAISE_NAME = "\0raise";

/** The command RAISE_NAME in the state machine. */
export const RAISE: DataCommand = {
  name: "raise",
  arity: 2,
  path: "write",
  refusedOnReplica: false,
  run(context, argv) {
    const version = Number(argv[1]);
    if (version > STATE_VERSION_NEWEST) {
      throw new Error(
        `Cannot apply the log: it is at version ${version} of the state machine, this release ` +
          `knows ${STATE_VERSION_NEWEST}`,
      );
    }
    // Two leaders may have proposed the same version.
    return context.version = Math.max(context.version, version);
  },
};

/** How long a request waits for members that have yet to connect and report their version. */
const UNKNOWN_VERSION_WAIT_MS = 5000;

/** A request that waits for the state machine version that it needs. */
interface WaitingRequest {
  readonly version: number;
  /** On the monotonic clock; set at the first tick. */
  untilMs: number | undefined;
  readonly resolve: (refusal: ErrorReply | undefined) => void;
}

export interface StateVersionsOptions {
  readonly raft: RaftCore;
  readonly ops: RedisOperations;
  readonly writes: { proposeOwn(argv: readonly Bytes[], version: number): boolean };
  readonly identity: Identity;
  readonly logger: Logger;
  /** The newest version that this node supports; by default, its release's. */
  readonly stateVersion?: number;
  readonly holdsUpgrade?: boolean;
}

/**
 * Manages the state machine version, which defines what logged commands do. Nodes exchange the
 * newest version that they support when they connect. The leader raises the log's version to the
 * newest one that all members support, including learners. A disconnected member delays this.
 * A member with --hold-upgrade accepts only the version before its newest.
 */
export class StateVersions {
  /** The newest version that this node supports. */
  readonly newest: number;
  readonly #options: StateVersionsOptions;
  /** The newest version that each connected peer supports, and whether it has --hold-upgrade. */
  readonly #peers = new Map<NodeId, { knows: number; holdsUpgrade?: boolean }>();
  #isLeader = false;
  /** The version that this leader has proposed, applied or not. */
  #raisedTo = 0;
  #waiting: WaitingRequest[] = [];
  /**
   * Whether a request has waited in vain since a member last connected. If so, `holdsBack` lets no
   * further request wait.
   */
  #hasWaited = false;

  constructor(options: StateVersionsOptions) {
    this.#options = options;
    this.newest = options.stateVersion ?? STATE_VERSION_NEWEST;
  }

  /** The version of the log, as far as this node has applied it. */
  get current(): number {
    return this.#options.ops.applied.version;
  }

  /** The version for the entries that this leader proposes next. */
  get upcoming(): number {
    return Math.max(this.current, this.#raisedTo);
  }

  /** Like `upcoming`, but includes an upgrade that this leader is about to propose. */
  get attainable(): number {
    return this.#isLeader ? Math.max(this.upcoming, this.#acceptedByAll()) : this.current;
  }

  /** The newest version that a member supports; undefined while it is not connected. */
  knownBy(node: NodeId): number | undefined {
    return node === this.#options.identity.nodeId ? this.newest : this.#peers.get(node)?.knows;
  }

  /** Whether a connected member has --hold-upgrade. */
  isHeldBy(node: NodeId): boolean {
    const member = node === this.#options.identity.nodeId ? this.#options : this.#peers.get(node);
    return member?.holdsUpgrade === true;
  }

  connected(node: NodeId, knows: number, holdsUpgrade?: boolean): void {
    this.#peers.set(node, { knows, holdsUpgrade });
    this.#hasWaited = false;
  }

  disconnected(node: NodeId): void {
    this.#peers.delete(node);
  }

  /** This node's role has changed. */
  roleChanged(isLeader: boolean): void {
    this.#isLeader = isLeader;
    this.#raisedTo = 0;
  }

  /** Raises the version if all members support a newer one. Returns false if it must be retried. */
  propose(): boolean {
    if (!this.#isLeader || this.#raisedTo >= this.newest || this.current >= this.newest) {
      return true;
    }
    const version = this.#acceptedByAll();
    if (version <= Math.max(this.current, this.#raisedTo)) return true;
    if (!this.#options.writes.proposeOwn(raiseWords(version), SINCE.versionedLog)) return false;
    this.#raisedTo = version;
    this.#options.logger.info("all members support a newer state machine version", { version });
    return true;
  }

  /** The error for a request that needs a newer version than the cluster has reached. */
  refusal(command: RunnableCommand, argv: readonly Bytes[]): ErrorReply | undefined {
    if (command.path === "local" || command.needsVersion === undefined) return undefined;
    if (this.current >= STATE_VERSION_NEWEST) return undefined;
    const needed = command.needsVersion(argv);
    // In a cluster of one, the first entry raises the version, before any command.
    if (needed <= this.current || (this.#isAlone && needed <= this.#acceptedByAll())) {
      return undefined;
    }
    // Without a leader, do not blame an earlier release unless a connected member runs one.
    const hasLeader = this.#options.raft.status().leader !== 0;
    return hasLeader || needed > this.#acceptedByConnected() ? tooEarly(needed) : NOT_DONE;
  }

  /**
   * Whether a request should wait for its version, which a newly started cluster will soon reach.
   * If so, `resume` is called once, when the request should be resubmitted.
   */
  holdsBack(command: RunnableCommand, argv: readonly Bytes[], resume: () => void): boolean {
    if (this.#hasWaited || command.path === "local") return false;
    const version = command.needsVersion!(argv);
    if (version > this.#acceptedByConnected()) return false;
    const resolve = (refusal: ErrorReply | undefined) => {
      this.#hasWaited = refusal !== undefined;
      resume();
    };
    this.#waiting.push({ version, untilMs: undefined, resolve });
    return true;
  }

  /**
   * Like `refusal`, but waits first, because a newly started cluster will soon raise the version.
   * The request is refused early only if a member is known to run an earlier release.
   */
  async refusalInTime(
    command: RunnableCommand,
    argv: readonly Bytes[],
  ): Promise<ErrorReply | undefined> {
    const refusal = this.refusal(command, argv);
    if (refusal === undefined || command.path === "local") return refusal;
    const version = command.needsVersion!(argv);
    return await new Promise((resolve) =>
      this.#waiting.push({ version, untilMs: undefined, resolve })
    );
  }

  /** Whether a request waits for its version. */
  get isAwaited(): boolean {
    return this.#waiting.length > 0;
  }

  /** Resumes the requests whose version has been reached, or that have waited for too long. */
  tick(nowMs: number): void {
    if (this.#waiting.length === 0) return;
    const known = this.#acceptedByConnected();
    // A resumed client may add its next request meanwhile.
    const waiting = this.#waiting.splice(0).filter((request) => {
      const { version, resolve } = request;
      request.untilMs ??= nowMs + UNKNOWN_VERSION_WAIT_MS;
      if (version > this.current && version <= known && nowMs < request.untilMs) {
        return true;
      }
      resolve(version <= this.current ? undefined : tooEarly(version));
      return false;
    });
    this.#waiting = waiting.concat(this.#waiting);
  }

  /** The newest version to which a member lets the log rise; undefined while it is not connected. */
  #acceptedBy(node: NodeId): number | undefined {
    const knows = this.knownBy(node);
    return this.isHeldBy(node) ? knows! - 1 : knows;
  }

  /** The newest version that all connected members accept. */
  #acceptedByConnected(): number {
    const members = memberIds(this.#options.raft.status().configuration);
    return minOf(members.map((id) => this.#acceptedBy(id) ?? Infinity), this.newest);
  }

  get #isAlone(): boolean {
    const members = memberIds(this.#options.raft.status().configuration);
    return members.length === 1 && members[0] === this.#options.identity.nodeId;
  }

  /** The newest version that all members accept; 0 while a member is not connected. */
  #acceptedByAll(): number {
    const members = memberIds(this.#options.raft.status().configuration);
    assert(members.length > 0, "a leader is a member, or was one");
    return minOf(members.map((id) => this.#acceptedBy(id) ?? 0));
  }
}

function raiseWords(version: number): Bytes[] {
  return [RAISE_NAME, String(version)];
}
