import { type Bytes, fromUint8Array, utf8Encode } from "../../../base/bytes.ts";
import { type Clock, sleep } from "../../../base/clock.ts";
import { messageOf } from "../../../base/errors.ts";
import type { Logger } from "../../../base/log.ts";
import type { ConfigStore } from "../../../commands/config/store.ts";
import { DEFAULT_TARGET, type RdbTarget } from "../../../commands/rdb/value.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import { sha1Hex } from "../../../scripting/lua_module.ts";
import type { Disk } from "../../../storage/disk_interface.ts";
import type { Identity } from "../../../storage/log/types.ts";
import { DEFAULT_TENANT } from "../../../storage/databases.ts";
import type { SourceTable } from "../../../storage/metadata/source.ts";
import type { StreamTable } from "../../../storage/metadata/stream_position.ts";
import type { Tenant } from "../../../storage/metadata/tenants.ts";
import type { ClientTenant } from "../../clients/client_tenant.ts";
import type { RdbFile } from "../rdb_export/task.ts";
import type { Session } from "../../clients/session.ts";
import { Backlog } from "./backlog.ts";
import { STREAM, STREAM_NAME } from "./stream_command.ts";
import type { RdbRequest } from "../rdb_export/rdb_files.ts";

const KEEPALIVE_MS = 1000;
/** If a ping is this late, the leader assumes that no running node has a replica. */
const PING_DELAY_MS = 5000;
const OUTPUT_POLL_MS = 2;
const CHUNK_BYTES = 256 * 1024;

/** The arguments of PSYNC. `offset` is the first byte that the replica needs, counting from 1. */
type SyncPosition = readonly [id: Bytes, offset: number];

/** A connected replica. */
export interface Replica {
  readonly session: Session;
  /** The login with which the replica has asked for the stream. A later AUTH does not change it. */
  readonly login: ClientTenant;
  /** The port that the replica has announced with REPLCONF. */
  port: number;
  /** The offset that the replica has acknowledged; -1 before it has all data. */
  offset: number;
  /** The number of the stream that the replica follows; 0 before it has all data. */
  run: number;
  /** The offset up to which the stream was sent. */
  sentOffset: number;
}

/** What a client has said about itself by REPLCONF, before it asks for data. */
export interface Announcement {
  port?: number;
  /** The kind of server, as far as it is known. */
  target?: RdbTarget;
  /** The client wants the file of a full sync, and no stream. */
  isRdbOnly?: boolean;
}

export interface ReplicasOptions {
  readonly config: Pick<ConfigStore, "number">;
  readonly rdb: RdbSource;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly identity: Identity;
  readonly tenant: () => Tenant;
  readonly stream: StreamTable;
  readonly source: SourceTable;
  /** Whether this shard has all keys of the tenant. */
  readonly isHome: () => boolean;
  readonly syncs: SyncCounts;
  readonly announcements: WeakMap<Session, Announcement>;
  readonly logTimeMs: () => number;
  /** Runs a command in the log, ahead of all commands submitted after this call. */
  readonly runStep: (command: DataCommand, argv: readonly Bytes[]) => Promise<Reply>;
}

/** The syncs since the start. `refused`: a partial resync was requested, but not possible. */
export type SyncCounts = Record<"full" | "partial" | "refused", number>;

/** Writes the data of one log index as an RDB file, and reads it. */
export interface RdbSource {
  readonly write: (request: RdbRequest) => Promise<RdbFile>;
  readonly disk: Disk;
}

/** The replicas that follow one tenant at this node by Redis's protocol: PSYNC, SYNC and REPLCONF. */
export class Replicas {
  /**
   * The failure that last disconnected replicas; "" once a replica is online or the stream ends.
   */
  problem: Bytes = "";
  readonly backlog: Backlog = new Backlog();
  readonly #options: ReplicasOptions;
  readonly #replicas = new Map<Session, Replica>();
  #isLeader = false;
  /** These two concern the periodic step that `tick` logs: `ping`, `idle` or `off`. */
  #lastStepAtMs = 0;
  #isStepRunning = false;

  constructor(options: ReplicasOptions) {
    this.#options = options;
    this.backlog.onAdded = ({ run, offset, text }) => {
      for (const replica of this.#replicas.values()) {
        if (replica.run === 0) continue;
        // A snapshot or a full sync has left a gap in the stream, so the replica must resync.
        const hasGap = run !== replica.run || offset !== replica.sentOffset;
        if (hasGap || !options.stream.isFollowed) replica.session.close(/* now */ true);
        else replica.session.sendBytes(text);
        replica.sentOffset = offset + text.length;
      }
    };
  }

  get isInUse(): boolean {
    return this.#replicas.size > 0;
  }

  /** The replicas that have all data. */
  get online(): readonly Replica[] {
    return [...this.#replicas.values()].filter(({ run }) => run > 0);
  }

  /** The id of the present stream; undefined while there is none. */
  get id(): string | undefined {
    const { stream: { state: { isOn, run } }, identity, tenant } = this.#options;
    if (!isOn) return undefined;
    const { id } = tenant();
    return sha1Hex(`${identity.clusterId} ${run}${id === DEFAULT_TENANT ? "" : ` ${id}`}`);
  }

  /** The position that the stream has reached. */
  get offset(): number {
    return this.#options.stream.state.offset;
  }

  roleChanged(isLeader: boolean): void {
    this.#isLeader = isLeader;
  }

  /** REPLCONF name value … */
  configure(session: Session, args: readonly Bytes[]): void {
    const announced = this.#announcementOf(session);
    for (let at = 0; at + 1 < args.length; at += 2) {
      const name = args[at].toLowerCase();
      const value = Number(args[at + 1]);
      const replica = this.#replicas.get(session);
      if (name === "listening-port") announced.port = value;
      const target = targetOf(name, args[at + 1], announced.target);
      // redis-cli --rdb names no port, and its file may go to any server.
      const isServer = name === "version" || announced.port !== undefined;
      if (target !== undefined && isServer) announced.target = target;
      if (name === "rdb-only" && value === 1) announced.isRdbOnly = true;
      if (name === "ack" && replica !== undefined) replica.offset = value;
    }
  }

  /**
   * Forwards a PUBLISH or SPUBLISH to replicas. The message goes through the log, like everything
   * in the stream. A tenant that replicates from another server forwards only that server's
   * messages.
   */
  publish(space: "channel" | "shard", channel: Bytes, message: Bytes): void {
    const { stream, source } = this.#options;
    if (!stream.state.isOn || source.isFollowing) return;
    const name = space === "channel" ? "publish" : "spublish";
    // The stream is on, so all nodes know its command.
    this.#options.runStep(STREAM, [STREAM_NAME, name, channel, message])
      .catch((error) => this.onStreamFailure(error));
  }

  /**
   * Returns a function that counts the replicas that have acknowledged the current offset. Its
   * first call requests their offsets, which they otherwise report once a second.
   */
  acknowledgementCounter(): () => number {
    const { offset } = this;
    let hasAsked = false;
    return () => {
      const { online } = this;
      const count = online.filter((replica) => replica.offset >= offset).length;
      if (hasAsked || count === online.length) return count;
      hasAsked = true;
      this.#options.runStep(STREAM, [STREAM_NAME, "replconf", "GETACK", "*"])
        .catch((error) => this.onStreamFailure(error));
      return count;
    };
  }

  /** PSYNC id offset, or SYNC without a position. The session gets the stream from now on. */
  begin(session: Session, position?: SyncPosition): void {
    session.type = "slave";
    session.replicationCommand = position === undefined ? "sync" : "psync";
    session.replyMode = "off";
    const { port = 0 } = this.#announcementOf(session);
    const replica: Replica = {
      session,
      login: session.tenant,
      port,
      offset: -1,
      run: 0,
      sentOffset: 0,
    };
    this.#replicas.set(session, replica);
    const { logger } = this.#options;
    this.#begin(replica, position).catch((error) => {
      const problem = messageOf(error);
      logger.warn("a full sync to a Redis replica failed", { tenant: this.tenantName, problem });
      if (!session.closed) this.problem = utf8Encode(`a full sync failed: ${problem}`);
      session.close(/* now */ true);
    });
  }

  /**
   * Called when a write is missing from the stream. Disconnects the replicas, which then resync.
   */
  onStreamFailure(error: unknown): void {
    const problem = messageOf(error);
    this.problem = utf8Encode(`replicas were disconnected: ${problem}`);
    this.#options.logger.error("replication stream failed: disconnecting replicas", {
      tenant: this.tenantName,
      problem,
    });
    for (const session of this.#replicas.keys()) session.close(/* now */ true);
  }

  /** Sends pings, and ends a stream without replicas. `nowMs` is monotonic time. */
  tick(nowMs: number): void {
    const { config, stream, isHome, logTimeMs } = this.#options;
    for (const [session, { login, offset, run }] of this.#replicas) {
      const timeoutMs = 1000 * (config.number("repl-timeout") || 60);
      // Replicas that used SYNC never acknowledge, so they cannot time out.
      const isSilent = offset >= 0 && nowMs - session.lastActiveMs > timeoutMs;
      const hasEnded = run > 0 && !stream.state.isOn;
      if (isSilent || hasEnded || !login.isValid || !isHome()) session.close(/* now */ true);
      if (session.closed) this.#replicas.delete(session);
    }
    if (!stream.state.isOn) this.problem = "";
    if (!stream.state.isOn || this.#isStepRunning) return;
    const pingMs = 1000 * (config.number("repl-ping-replica-period") || 10);
    if (nowMs - this.#lastStepAtMs < pingMs) return;
    const backlogTtlMs = 1000 * config.number("repl-backlog-ttl") || Infinity;
    const unusedForMs = this.#isLeader ? logTimeMs() - stream.state.usedAtMs : 0;
    const isIdle = unusedForMs > pingMs + PING_DELAY_MS && stream.isFollowed;
    if (this.#replicas.size === 0 && unusedForMs <= backlogTtlMs && !isIdle) return;
    this.#lastStepAtMs = nowMs;
    this.#isStepRunning = true;
    const stepWithoutReplicas = unusedForMs > backlogTtlMs ? "off" : "idle";
    const step = this.#replicas.size > 0 ? "ping" : stepWithoutReplicas;
    void this.#runStep(step).catch((error) => this.onStreamFailure(error))
      .finally(() => this.#isStepRunning = false);
  }

  async #begin(replica: Replica, position?: SyncPosition): Promise<void> {
    const { session } = replica;
    const { isFollowing, state: { link } } = this.#options.source;
    // Two servers that replicate from each other would repeat full syncs forever.
    if (isFollowing && link !== "connected") {
      return session.sendBytes("-NOMASTERLINK Can't SYNC while not connected with my master\r\n");
    }
    const { backlog } = this;
    const { stream } = this.#options;
    if (position === undefined && this.#announcementOf(session).isRdbOnly) {
      return this.#sendOnlyFile(replica);
    }
    const [wantedId, wantedOffset = 0] = position ?? [];
    const wantsThisStream = () => wantedId !== undefined && wantedId === this.id;
    // An idle stream (not `isFollowed`) must be resumed before a replica may continue it.
    if (wantsThisStream() && !stream.isFollowed) {
      const reply = await this.#runStep("resume");
      if (reply instanceof ErrorReply) return session.sendBytes(`-${reply.text}\r\n`);
    }
    const { run, offset } = stream.state;
    if (wantsThisStream() && stream.isFollowed) {
      const missing = backlog.since(run, wantedOffset - 1, offset);
      if (missing !== undefined) {
        this.#options.syncs.partial++;
        session.sendBytes(`+CONTINUE ${this.id}\r\n`);
        return this.#goOnline(replica, missing);
      }
    }
    // The id "?" asks for a full sync.
    if (wantedId !== undefined && wantedId !== "?") this.#options.syncs.refused++;
    this.#options.syncs.full++;
    const release = backlog.hold();
    try {
      const reply = await this.#runStep("begin");
      if (reply instanceof ErrorReply) return session.sendBytes(`-${reply.text}\r\n`);
      await this.#sendFullSync(replica, stream.state.run, /* isPsync */ position !== undefined);
    } finally {
      release();
    }
  }

  /** For `redis-cli --rdb`. */
  async #sendOnlyFile(replica: Replica): Promise<void> {
    const { session } = replica;
    const { rdb } = this.#options;
    this.#options.syncs.full++;
    const file = await this.#keepAlive(session, this.#writeFile(replica));
    try {
      session.sendBytes(`$${file.bytes}\r\n`);
      await this.#sendFile(session, rdb.disk, file);
      session.close();
    } finally {
      rdb.disk.removeInBackground(file.path);
    }
  }

  /** Sends the data of one log index, and the stream from there. */
  async #sendFullSync(replica: Replica, run: number, isPsync: boolean): Promise<void> {
    const { session } = replica;
    const { backlog } = this;
    const { rdb, stream } = this.#options;
    const { target = DEFAULT_TARGET } = this.#announcementOf(session);
    const writing = this.#writeFile(replica, target).finally(() => this.#runStep("made"));
    const file = await this.#keepAlive(session, writing);
    try {
      const { id } = this;
      if (stream.state.run !== run || id === undefined) throw new Error("the data were replaced");
      const offset = backlog.offsetAfter(file.index, this.offset);
      if (offset === undefined) throw new Error("too much was written meanwhile");
      if (isPsync) session.sendBytes(`+FULLRESYNC ${id} ${offset}\r\n`);
      session.sendBytes(`$${file.bytes}\r\n`);
      await this.#sendFile(session, rdb.disk, file);
      const missing = backlog.since(run, offset, this.offset);
      if (missing === undefined || !stream.isFollowed) throw new Error("it was too slow");
      this.#goOnline(replica, missing);
    } finally {
      rdb.disk.removeInBackground(file.path);
    }
  }

  /** Writes the tenant's data as an RDB file. */
  async #writeFile({ session, login }: Replica, target?: RdbTarget): Promise<RdbFile> {
    const { rdb } = this.#options;
    const tenant = login.id === DEFAULT_TENANT ? undefined : login.name;
    const file = await rdb.write({ target, tenant, isWanted: () => !session.closed });
    if (login.isValid) return file;
    // The name may have passed to other data meanwhile.
    rdb.disk.removeInBackground(file.path);
    throw new Error("its tenant, or its password, no longer exists");
  }

  #announcementOf(session: Session): Announcement {
    return this.#options.announcements.getOrInsertComputed(session, () => ({}));
  }

  /** Undefined for the default tenant. */
  get tenantName(): Bytes | undefined {
    return this.#options.tenant().name || undefined;
  }

  #goOnline(replica: Replica, missing: readonly Bytes[]): void {
    for (const text of missing) replica.session.sendBytes(text);
    const { run, offset } = this.#options.stream.state;
    this.problem = "";
    replica.run = run;
    replica.sentOffset = offset;
    const { remoteAddress } = replica.session;
    this.#options.logger.info("a Redis replica connected", {
      tenant: this.tenantName,
      address: remoteAddress,
    });
  }

  /** Sends empty lines while the replica waits for an answer. */
  async #keepAlive<T>(session: Session, work: Promise<T>): Promise<T> {
    let isDone = false;
    const sendNewline = () => {
      if (isDone || session.closed) return;
      session.sendBytes("\n");
      this.#options.clock.after(KEEPALIVE_MS, sendNewline);
    };
    this.#options.clock.after(KEEPALIVE_MS, sendNewline);
    return await work.finally(() => isDone = true);
  }

  async #sendFile(session: Session, disk: Disk, file: RdbFile): Promise<void> {
    const fd = disk.open(file.path, "r");
    try {
      const chunk = new Uint8Array(CHUNK_BYTES);
      for (let at = 0; at < file.bytes;) {
        const length = disk.read(fd, chunk, 0, CHUNK_BYTES, at);
        if (length === 0) throw new Error("its file is cut off");
        at += length;
        session.sendBytes(fromUint8Array(chunk.subarray(0, length)));
        do await sleep(this.#options.clock, OUTPUT_POLL_MS); while (session.outputBlocked);
        if (session.closed) throw new Error("it has closed the connection");
      }
    } finally {
      disk.close(fd);
    }
  }

  #runStep(name: "begin" | "made" | "ping" | "idle" | "resume" | "off"): Promise<Reply> {
    return this.#options.runStep(STREAM, [STREAM_NAME, name]);
  }
}

/** Infers the replica's RDB format from a REPLCONF option. Only Valkey sends its version. */
function targetOf(name: string, value: Bytes, known: RdbTarget | undefined): RdbTarget | undefined {
  if (name === "version") {
    const [major, minor] = value.split(".", 2).map(Number);
    if (major === 9 && minor === 0) return "valkey-9.0";
    return major >= 9 ? "valkey-9.1" : "redis-7.0";
  }
  if (name !== "capa") return undefined;
  // Redis 8 has this capability. Its releases before 8.8 reject a file that they cannot read.
  return value === "rdb-channel-repl" ? "redis-8.8" : known ?? "redis-7.0";
}
