import type { RunnableCommand } from "../../../commands/command.ts";
import type { CountedEvent } from "../../../commands/data_context.ts";
import type { NodeView } from "../../../commands/local_context.ts";
import { limitError } from "../../../commands/tenants/limits.ts";
import { MOVED_CLIENTS_FACTOR } from "../../../constants.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import type { TenantDefinition } from "../../../storage/metadata/tenants.ts";
import type { Session } from "../../clients/session.ts";
import type { WaitQueue } from "../../clients/wait_queue.ts";
import type { CallCounts } from "../monitoring/info.ts";
import { CommandLog } from "../monitoring/slow_log.ts";
import { TenantShare } from "./share.ts";

/** Scripts can make up error codes, so their number and length are limited. */
const ERROR_CODES_MAX = 32;
const ERROR_CODE = /^\w{1,32}(?= |$)/;

/** What INFO counts for a tenant. */
export class TenantStatistics {
  connections = 0;
  rejectedConnections = 0;
  errorReplies = 0;
  readonly events: Record<CountedEvent, number> = { hits: 0, misses: 0, expired: 0, evicted: 0 };
  readonly commands: Map<string, CallCounts> = new Map();
  readonly errors: Map<string, number> = new Map();

  recordCall({ name }: RunnableCommand, durationMs: number, reply: Reply): void {
    const counts = this.#countsOf(name);
    counts.calls++;
    counts.totalMs += durationMs;
    if (!(reply instanceof ErrorReply)) return;
    counts.failed++;
    this.#countError(reply);
  }

  recordRejection(command: RunnableCommand | undefined, reply: ErrorReply): void {
    if (command !== undefined) this.#countsOf(command.name).rejected++;
    this.#countError(reply);
  }

  #countsOf(name: string): CallCounts {
    let counts = this.commands.get(name);
    if (counts === undefined) {
      counts = { calls: 0, totalMs: 0, rejected: 0, failed: 0 };
      this.commands.set(name, counts);
    }
    return counts;
  }

  #countError({ text }: ErrorReply): void {
    this.errorReplies++;
    const code = ERROR_CODE.exec(text)?.[0] ?? "ERR";
    const count = this.errors.get(code) ?? 0;
    if (count > 0 || this.errors.size < ERROR_CODES_MAX) this.errors.set(code, count + 1);
  }
}

/** This node's unreplicated state for a tenant. It is created at the tenant's first use. */
export class TenantActivity {
  /** The latest definition, which stays when the tenant is removed. */
  tenant: TenantDefinition;
  /** The connections that have authenticated with one of its passwords. */
  readonly connections: Set<Session> = new Set();
  /** Its open event streams over HTTP. They count as connections. */
  streams = 0;
  readonly share: TenantShare;
  readonly rate: RateLimit = new RateLimit();
  readonly slowLog: CommandLog = new CommandLog();
  /** CONFIG RESETSTAT replaces these statistics. */
  statistics: TenantStatistics = new TenantStatistics();
  /** The counts for the administrator, which the tenant's CONFIG RESETSTAT does not reset. */
  commands = 0;
  rejected = 0;
  /** The most memory that INFO has shown. */
  peakBytes = 0;
  readonly views: { [client in "tenant" | "administrator"]?: NodeView } = {};

  constructor(tenant: TenantDefinition, waiting: WaitQueue) {
    this.tenant = tenant;
    this.share = new TenantShare(waiting);
  }

  /** Counts a new connection, or returns the error if it would exceed `maxclients`. */
  admitConnection(hasMoved: boolean = false): ErrorReply | undefined {
    const max = (this.tenant.limits.maxclients || Infinity) * (hasMoved ? MOVED_CLIENTS_FACTOR : 1);
    if (this.connections.size + this.streams < max) {
      this.statistics.connections++;
      return undefined;
    }
    this.statistics.rejectedConnections++;
    return limitError("ERR max number of clients reached", this.tenant, "maxclients");
  }
}

/** A token bucket that holds the requests of one second. */
class RateLimit {
  #tokens = Infinity;
  #filledMs = 0;

  /** Whether one more request would exceed `perSecond`; 0 is no limit. */
  isExceeded(perSecond: number, nowMs: number): boolean {
    const added = (nowMs - this.#filledMs) * perSecond / 1000;
    this.#tokens = perSecond === 0 ? Infinity : Math.min(perSecond, this.#tokens + added);
    this.#filledMs = nowMs;
    return this.#tokens < 1;
  }

  takeToken(): void {
    this.#tokens--;
  }
}
