import type { Bytes } from "../../base/bytes.ts";
import { Moved } from "../../commands/sharding/rules.ts";
import { TENANT_REMOVED } from "../../commands/tenants/limits.ts";
import { onlyFrees } from "../../commands/tenants/metered.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { tenantOf } from "../../storage/databases.ts";
import { traitsOfDatabase } from "../../storage/tenant_traits.ts";
import { resolveWaiting } from "../features/blocked_clients/waiting_commands.ts";
import type { BatchCommand } from "../entries/batch.ts";
import { isReplicationStep, resolveLogged } from "../logged_commands.ts";
import { shardRefusal } from "../features/shards/request_route.ts";
import type { MachineParts } from "./command_runner.ts";

/** Decides, identically on every node, which logged commands get an error instead of running. */
export class Refusals {
  readonly #parts: MachineParts;

  constructor(parts: MachineParts) {
    this.#parts = parts;
  }

  /** MOVED, if the command belongs to another shard. */
  redirection(logged: BatchCommand): Moved | undefined {
    const { ops, context } = this.#parts;
    const refusal = shardRefusal(ops.shards, logged);
    return refusal instanceof Moved && context.version >= SINCE.wholeTenants ? refusal : undefined;
  }

  /** The error for a command that must not run. `failure`: the error from an earlier attempt. */
  beforeRun(logged: BatchCommand, failure: ErrorReply | undefined): ErrorReply | undefined {
    const { ops, metadata, pops } = this.#parts;
    if (traitsOfDatabase(logged.db).isMetered) failure = this.#failureInTenant(logged, failure);
    failure ??= shardRefusal(ops.shards, logged);
    if (!metadata.held.isEmpty) failure ??= pops.refusal(logged);
    return failure;
  }

  /**
   * Like `beforeRun`, for a metered tenant: refuses a write if the tenant was removed, or has used
   * up its work limit. Replication, and commands that only free data, are exempt from the limit.
   */
  #failureInTenant(
    { db, argv }: BatchCommand,
    failure: ErrorReply | undefined,
  ): ErrorReply | undefined {
    const { metadata, context, local, limit } = this.#parts;
    const tenant = metadata.tenants.of(tenantOf(db));
    if (tenant.exists) local.onTenantWrite?.(tenant.id);
    const refusal = failure ?? (tenant.exists ? limit.tenants.refusal(tenant) : TENANT_REMOVED);
    if (refusal === undefined) return undefined;
    // Reads have a limit of their own, and the steps of blocked commands always run.
    const command = resolveLogged(argv);
    const isWrite = !(command instanceof ErrorReply) && command.path === "write";
    if (!isWrite || resolveWaiting(argv[0]) !== undefined) return failure;
    const isFreeing = context.version >= SINCE.calibratedWork && onlyFrees(command);
    if ((isFreeing || isReplicationStep(argv)) && tenant.exists) return failure;
    // A write that failed in an earlier attempt costs the tenant its whole work limit.
    if (tenant.exists && failure !== undefined) limit.tenants.charge(tenant);
    return refusal;
  }

  /**
   * Returns the error reply for a command that exceeded a limit before its first change, and so
   * needs no undo. Otherwise rethrows. `touchesBefore`: the count of key changes before the
   * command.
   */
  refuseOrRethrow(error: unknown, argv: readonly Bytes[], touchesBefore: number): ErrorReply {
    const { metadata, context, limit } = this.#parts;
    const refusal = limit.refusalFor(error);
    if (refusal === undefined) throw error;
    const isUnchanged = limit.hasKeptNothing &&
      metadata.changes.recorder.touchCount === touchesBefore &&
      context.version >= SINCE.refusalBeforeChanges;
    // Resolve the command again. The client's node may use a different command object, but all
    // nodes must decide identically.
    const logged = isUnchanged ? resolveLogged(argv) : undefined;
    if (logged instanceof ErrorReply || logged?.changesOnlyKeys !== true) throw error;
    return refusal;
  }
}
