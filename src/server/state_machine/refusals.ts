import type { Bytes } from "../../base/bytes.ts";
import { DataContext } from "../../commands/data_context.ts";
import { TENANT_REMOVED } from "../../commands/tenants/limits.ts";
import { onlyFrees } from "../../commands/tenants/metered.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { tenantOf } from "../../storage/databases.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import { traitsIn } from "../../storage/tenant_traits.ts";
import { resolveWaiting } from "../features/blocked_clients/waiting_commands.ts";
import type { BatchCommand } from "../entries/batch.ts";
import { resolveLogged } from "../logged_commands.ts";
import type { Metadata } from "../metadata.ts";
import { PopCommands } from "../features/pops/pop_commands.ts";
import { shardRefusal } from "../features/shards/request_route.ts";
import type { LocalReplies } from "./local_replies.ts";
import { WorkLimit } from "./work_limit.ts";

export interface RefusalsOptions {
  readonly ops: RedisOperations;
  readonly metadata: Metadata;
  readonly context: DataContext;
  readonly limit: WorkLimit;
  readonly pops: PopCommands;
  readonly local: Pick<LocalReplies, "tenantWrites">;
}

/** Decides, identically on every node, which logged commands get an error instead of running. */
export class Refusals {
  readonly #ops: RedisOperations;
  readonly #metadata: Metadata;
  readonly #context: DataContext;
  readonly #limit: WorkLimit;
  readonly #pops: PopCommands;
  readonly #local: Pick<LocalReplies, "tenantWrites">;

  constructor(options: RefusalsOptions) {
    this.#ops = options.ops;
    this.#metadata = options.metadata;
    this.#context = options.context;
    this.#limit = options.limit;
    this.#pops = options.pops;
    this.#local = options.local;
  }

  /** The error for a command that must not run. `failure`: the error from an earlier attempt. */
  before(logged: BatchCommand, failure: ErrorReply | undefined): ErrorReply | undefined {
    if (traitsIn(logged.db).isMetered) failure = this.#failureInTenant(logged, failure);
    failure ??= shardRefusal(this.#ops.shards, logged.argv);
    if (!this.#metadata.held.isEmpty) failure ??= this.#pops.refusal(logged);
    return failure;
  }

  /**
   * Like `before`, for a metered tenant: refuses a write if the tenant was removed, or has used up
   * its work limit. Commands that only free data are exempt from the limit.
   */
  #failureInTenant(
    { db, argv }: BatchCommand,
    failure: ErrorReply | undefined,
  ): ErrorReply | undefined {
    const tenant = this.#metadata.tenants.of(tenantOf(db));
    if (tenant.exists) this.#local.tenantWrites?.(tenant.id);
    const refusal = failure ??
      (tenant.exists ? this.#limit.tenants.refusal(tenant) : TENANT_REMOVED);
    if (refusal === undefined) return undefined;
    // Reads have a limit of their own, and the steps of blocked commands always run.
    const command = resolveLogged(argv);
    const isWrite = !(command instanceof ErrorReply) && command.path === "write";
    if (!isWrite || resolveWaiting(argv[0]) !== undefined) return failure;
    const isFreeing = this.#context.version >= SINCE.calibratedWork && onlyFrees(command);
    if (isFreeing && tenant.exists) return failure;
    if (tenant.exists && failure !== undefined) this.#limit.tenants.charge(tenant);
    return refusal;
  }

  /**
   * Returns the error reply for a command that exceeded a limit before its first change, and so
   * needs no undo. Otherwise rethrows. `touchesBefore`: the count of key changes before the
   * command.
   */
  early(error: unknown, argv: readonly Bytes[], touchesBefore: number): ErrorReply {
    const refusal = this.#limit.refusalFor(error);
    if (refusal === undefined) throw error;
    const isEarly = this.#limit.hasKeptNothing &&
      this.#metadata.changes.recorder.touchCount === touchesBefore &&
      this.#context.version >= SINCE.refusalBeforeChanges;
    // Resolve the command again. The client's node may use a different command object, but all
    // nodes must decide identically.
    const logged = isEarly ? resolveLogged(argv) : undefined;
    if (logged instanceof ErrorReply || logged?.changesOnlyKeys !== true) throw error;
    return refusal;
  }
}
