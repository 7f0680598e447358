import { minOf } from "../../base/arrays.ts";
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Logger } from "../../base/log.ts";
import type { DataCommand } from "../../commands/command.ts";
import { memberIds } from "../../raft/membership.ts";
import type { NodeId, RaftCore } from "../../raft/types.ts";
import { isOutdated, STATE_VERSION_NEWEST, STATE_VERSION_PREVIOUS } from "../../state_versions.ts";
import type { Identity } from "../../storage/log/types.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { PeerRun } from "../peer_link.ts";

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
    context.version = Math.max(context.version, version);
    return context.version;
  },
};

export interface StateVersionsOptions {
  readonly raft: RaftCore;
  readonly ops: RedisOperations;
  readonly writes: { proposeOwn(argv: readonly Bytes[]): boolean };
  readonly identity: Identity;
  readonly logger: Logger;
  /** The newest version that this node supports; by default, its release's. */
  readonly stateVersion?: number;
  readonly holdsUpgrade?: boolean;
}

/** What a member says about state machine versions when it connects. */
type Member = Pick<PeerRun, "knows" | "holdsUpgrade">;

/**
 * Raises the state machine version, which defines what logged commands do. The leader does this in
 * two cases:
 *
 * - The data are new, or outdated (see `isOutdated`). The leader raises them to at least the version
 *   of the previous release, before it proposes anything else. It need not ask the other members,
 *   because the handshake refuses all older releases.
 * - All members, including learners, are connected and accept a newer version. A member with
 *   --hold-upgrade accepts only the version before its newest.
 */
export class StateVersions {
  /** The newest version that this node supports. */
  readonly newest: number;
  readonly #options: StateVersionsOptions;
  /** This node and its connected peers. */
  readonly #members = new Map<NodeId, Member>();
  /** The last version that this node has proposed in its term as leader; 0 if none. */
  #proposedVersion = 0;

  constructor(options: StateVersionsOptions) {
    this.#options = options;
    const { identity, stateVersion = STATE_VERSION_NEWEST, holdsUpgrade } = options;
    this.newest = stateVersion;
    this.#members.set(identity.nodeId, { knows: stateVersion, holdsUpgrade });
  }

  /** The version of the log, as far as this node has applied it. */
  get applied(): number {
    return this.#options.ops.applied.version;
  }

  /** The newest version that a member supports; undefined while it is not connected. */
  newestVersionOf(node: NodeId): number | undefined {
    return this.#members.get(node)?.knows;
  }

  /** Whether a connected member has --hold-upgrade. */
  isHeldBy(node: NodeId): boolean {
    return this.#members.get(node)?.holdsUpgrade === true;
  }

  connected(node: NodeId, member: Member): void {
    this.#members.set(node, member);
  }

  disconnected(node: NodeId): void {
    this.#members.delete(node);
  }

  roleChanged(): void {
    this.#proposedVersion = 0;
  }

  /** On the leader: raises the version if that is due. Returns whether other entries may follow. */
  propose(): boolean {
    if (this.applied >= this.newest) return true;
    const { raft, ops: { applied }, writes, logger } = this.#options;
    // The entries of earlier leaders may still raise outdated data, so apply them first.
    if (isOutdated(applied) && applied.term !== raft.status().term) return false;
    const version = Math.max(STATE_VERSION_PREVIOUS, this.#acceptedByAll());
    if (version > Math.max(this.applied, this.#proposedVersion)) {
      if (!writes.proposeOwn([RAISE_NAME, String(version)])) return false;
      this.#proposedVersion = version;
      logger.info("raising the state machine version", { version });
    }
    return !isOutdated(applied);
  }

  /** The newest version that all members accept; 0 while a member is not connected. */
  #acceptedByAll(): number {
    const members = memberIds(this.#options.raft.status().configuration);
    assert(members.length > 0, "a leader is a member, or was one");
    return minOf(
      members.map((id) => (this.newestVersionOf(id) ?? 0) - (this.isHeldBy(id) ? 1 : 0)),
    );
  }
}
