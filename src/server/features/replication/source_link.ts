import { type DataCommand, isRefusedAtReplica, READ_ONLY } from "../../../commands/command.ts";
import type { Verdict } from "../../admission/rule.ts";
import type { TlsClientOptions } from "../../../sockets/types.ts";
import { type Bytes, utf8Decode, utf8Encode } from "../../../base/bytes.ts";
import { type Clock } from "../../../base/clock.ts";
import type { Logger } from "../../../base/log.ts";
import type { ConfigStore } from "../../../commands/config/store.ts";
import { STANDALONE_HINT } from "../../../commands/discovery/standalone_hint.ts";
import type { SourceSetting } from "../../../commands/tenant_admin/parameters.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import type { SourceTable } from "../../../storage/metadata/source.ts";
import { CannotFollow } from "./full_sync.ts";
import { SOURCE, SOURCE_NAME } from "./source_command.ts";
import { SourceSession, Superseded } from "./source_session.ts";
import { SourceError } from "./source_socket.ts";
import type { ClientRequest } from "../../clients/request.ts";

/** The delay before reconnecting to the source. */
const RETRY_MS = 1000;
/** Each full sync makes the source fork, so the delay doubles with each in a row, up to this. */
const RETRY_MS_MAX = 300_000;
/** A full sync has succeeded if the connection lasts this long after it. */
const STABLE_MS = 60_000;
const ACKNOWLEDGE_MS = 1000;

const MASTER_DOWN = new ErrorReply(
  "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
);

/** The parts of the connection's configuration that come from flags and listeners. */
export interface SourceSetup {
  /** --replicaof, for a default tenant that has never received a REPLICAOF. */
  readonly initial?: readonly [host: Bytes, port: number];
  /** The certificates for tls-replication, or why this node must not use it. */
  readonly tls: () => TlsClientOptions | string;
  /** This node's port for clients. */
  readonly port: () => number;
}

export interface SourceLinkOptions {
  readonly config: Pick<ConfigStore, "text" | "number" | "flag">;
  /** The tenant's value of a parameter. */
  readonly setting: (name: SourceSetting) => Bytes;
  /** The tenant's name, for the server log; undefined for the default tenant. */
  readonly tenantName?: Bytes;
  readonly sourceSetup?: SourceSetup;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly table: SourceTable;
  /** Counts bytes received from the source. */
  readonly onReceived: (bytes: number) => void;
  /** The limit for the memory of a command. */
  readonly limitBytes: () => number;
  readonly databaseCount: () => number;
  /** Whether so many changes are unflushed that further ones must wait. */
  readonly mustWait: () => boolean;
  /** Runs a command in the log, in a database of the tenant. */
  readonly runStep: (command: DataCommand, argv: readonly Bytes[]) => Promise<Reply>;
}

/** The source of one tenant. The leader keeps a connection to it, and logs what it sends. */
export class SourceLink {
  readonly #options: SourceLinkOptions;
  /** The replication state, as of this node's applied index. */
  readonly table: SourceTable;
  #isLeader = false;
  #isStopped = false;
  /** Whether `#connect`, or the REPLICAOF of --replicaof, is in progress. */
  #isBusy = false;
  /** Whether this leader has applied all that earlier leaders have logged. */
  #isCaughtUp = false;
  #session: SourceSession | undefined;
  #retryAtMs = 0;
  #acknowledgedAtMs = 0;
  /** The number of the REPLICAOF that the next two fields belong to. Each one starts a _run_. */
  #run = 0;
  /** Full syncs in a row that led to no lasting connection. */
  #failedSyncs = 0;
  /**
   * Why replication has stopped, kept until it is logged. The source is not contacted meanwhile.
   */
  #stopReason: Bytes | undefined;

  constructor(options: SourceLinkOptions) {
    this.#options = options;
    this.table = options.table;
  }

  /** Whether this node has a connection to keep, to open or to close. */
  get isInUse(): boolean {
    return this.#isBusy || (this.#isLeader && this.table.isFollowing);
  }

  /** For how long the source has sent nothing; 0 on a node that does not lead. */
  get silentSeconds(): number {
    const heardAtMs = this.#session?.lastReceivedMs;
    if (heardAtMs === undefined) return 0;
    return Math.floor((this.#options.clock.monotonicMs() - heardAtMs) / 1000);
  }

  /** Rejects the requests that are not allowed while the tenant is a replica. */
  check({ session, command, argv }: ClientRequest): Verdict {
    const isExec = command.name === "exec";
    const isWrite = isExec
      ? session.transaction?.hasWrites === true
      : isRefusedAtReplica(command, argv);
    if (isWrite) return READ_ONLY;
    const servesStale = this.#options.setting("replica-serve-stale-data") === "yes";
    if (this.table.state.link === "connected" || servesStale) return "run";
    const queued = isExec ? session.transaction?.commands ?? [] : [{ command }];
    return queued.some(({ command: each }) => each.path !== "local" || each.name === "ping")
      ? MASTER_DOWN
      : "run";
  }

  /** REPLICAOF host port. */
  async follow(host: Bytes, port: number): Promise<Reply> {
    return await this.#runStep(["follow", host, String(port)]);
  }

  /** REPLICAOF NO ONE. */
  async leave(): Promise<Reply> {
    const { config, logger, tenantName } = this.#options;
    const wasFollowing = this.table.isFollowing;
    const reply = await this.#runStep(["leave"]);
    if (wasFollowing && !(reply instanceof ErrorReply) && config.flag("cluster-enabled")) {
      logger.info("replication has ended", { tenant: tenantName, hint: STANDALONE_HINT });
    }
    return reply;
  }

  roleChanged(isLeader: boolean): void {
    this.#isLeader = isLeader;
    this.#isCaughtUp = false;
    this.#retryAtMs = 0;
  }

  stop(): void {
    this.#isStopped = true;
    this.#session?.close();
  }

  /** Opens or closes the connection to match the replicated state. `nowMs` is monotonic time. */
  tick(nowMs: number): void {
    const { state, isFollowing, isSet } = this.table;
    const shouldConnect = this.#mayPropose && isFollowing && state.link !== "stopped";
    if (this.#session !== undefined) {
      if (!shouldConnect || this.#session.run !== state.run) this.#session.close();
      else if (nowMs - this.#acknowledgedAtMs >= ACKNOWLEDGE_MS) {
        this.#acknowledgedAtMs = nowMs;
        this.#session.acknowledge();
      }
    }
    if (this.#isBusy) return;
    if (this.#run !== state.run) {
      this.#run = state.run;
      this.#failedSyncs = this.#retryAtMs = 0;
      this.#stopReason = undefined;
    }
    if (nowMs < this.#retryAtMs) return;
    const initial = this.#options.sourceSetup?.initial;
    const needsInitialFollow = this.#mayPropose && !isSet && initial !== undefined;
    if (!shouldConnect && !needsInitialFollow) return;
    this.#isBusy = true;
    const work = needsInitialFollow ? this.follow(...initial) : this.#connect();
    work.catch((error) => this.#stopWithError(error)).finally(() => {
      this.#isBusy = false;
      this.#retryAtMs = this.#options.clock.monotonicMs() + this.#retryDelayMs;
    });
  }

  get #retryDelayMs(): number {
    if (this.#stopReason !== undefined || this.#failedSyncs <= 1) return RETRY_MS;
    return Math.min(RETRY_MS * 2 ** (this.#failedSyncs - 1), RETRY_MS_MAX);
  }

  /** Replication ends with a permanent error. */
  #stopWithError(error: unknown): void {
    const isExpected = error instanceof CannotFollow;
    const problem = isExpected ? error.message : utf8Encode(`unexpected error: ${String(error)}`);
    this.#stopReason = problem;
    this.#options.logger.error("replication has stopped: send REPLICAOF to restart it", {
      ...this.#logFields,
      problem,
      ...!isExpected && error instanceof Error ? { thrown: error.stack } : {},
    });
  }

  /** Replicates over one connection until it ends. */
  async #connect(): Promise<void> {
    const { logger, clock, config, setting, sourceSetup } = this.#options;
    const { run } = this.table.state;
    if (this.#stopReason !== undefined) {
      await this.#proposeState(run, "stopped", this.#stopReason);
      return;
    }
    // This step goes through the log, so all that an earlier leader has logged is applied here.
    if (!this.#isCaughtUp || this.table.state.link !== "connect") {
      const reply = await this.#proposeState(run, "connect", this.table.state.problem);
      if (reply instanceof ErrorReply) return;
      this.#isCaughtUp = true;
    }
    const { state } = this.table;
    if (state.run !== run || state.link !== "connect" || !this.#isLeader) return;
    const user = setting("masteruser");
    const password = setting("masterauth");
    const tls = setting("tls-replication") === "yes" ? sourceSetup?.tls() ?? {} : undefined;
    if (typeof tls === "string") return this.#stopWithError(new CannotFollow(tls));
    const authArgs = user === "" ? [password] : [user, password];
    const session = new SourceSession({
      state,
      credentials: password === "" ? [] : authArgs,
      tls,
      port: config.number("replica-announce-port") || (sourceSetup?.port() ?? 0),
      ip: config.text("replica-announce-ip"),
      timeoutMs: () => 1000 * (config.number("repl-timeout") || 60),
      logger,
      clock,
      runStep: (args) => this.#runStep(args),
      limitBytes: this.#options.limitBytes,
      databaseCount: this.#options.databaseCount,
      mustWait: this.#options.mustWait,
      onReceived: this.#options.onReceived,
    });
    this.#session = session;
    if (state.problem === "") logger.info("connecting to the replication source", this.#logFields);
    try {
      await session.follow();
    } catch (error) {
      if (error instanceof Superseded) return;
      if (error instanceof SourceError) return await this.#onConnectionLost(session, error.message);
      this.#stopWithError(error);
    } finally {
      session.close();
      this.#session = undefined;
    }
    if (this.#stopReason !== undefined && this.#mayPropose) {
      await this.#proposeState(run, "stopped", this.#stopReason);
    }
  }

  /** The connection has ended for a transient reason. */
  async #onConnectionLost(session: SourceSession, reason: Bytes): Promise<void> {
    session.close();
    // REPLICAOF, or the removal of the tenant, has closed the connection.
    if (session.run !== this.table.state.run) return;
    const { clock, logger } = this.#options;
    if (clock.monotonicMs() - session.receivingSinceMs >= STABLE_MS) this.#failedSyncs = 0;
    else if (session.isFullSync) this.#failedSyncs++;
    let problem = reason;
    if (session.isFullSync && this.#failedSyncs > 1) {
      problem += ` (${this.#failedSyncs} full syncs in a row, the next in ${
        this.#retryDelayMs / 1000
      } s)`;
    }
    const { link, problem: knownProblem } = this.table.state;
    if (problem !== knownProblem) {
      logger.warn("no connection to the replication source", { ...this.#logFields, problem });
    }
    const isLogged = link === "connect" && problem === knownProblem;
    if (this.#mayPropose && !isLogged) await this.#proposeState(session.run, "connect", problem);
  }

  get #logFields(): { tenant?: Bytes; host: string; port: number } {
    const { host, port } = this.table.state;
    return { tenant: this.#options.tenantName, host: utf8Decode(host), port };
  }

  get #mayPropose(): boolean {
    return this.#isLeader && !this.#isStopped;
  }

  async #proposeState(run: number, link: "connect" | "stopped", problem: string): Promise<Reply> {
    return await this.#runStep(["link", String(run), link, problem]);
  }

  #runStep(args: readonly Bytes[]): Promise<Reply> {
    return this.#options.runStep(SOURCE, [SOURCE_NAME, ...args]);
  }
}
