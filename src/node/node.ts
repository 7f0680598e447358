import process from "node:process";
import { type Bytes, utf8Decode, utf8Encode } from "../base/bytes.ts";
import { sleep } from "../base/clock.ts";
import { randomHex, randomUint32 } from "../base/entropy.ts";
import { Histogram, TIME_BOUNDS_MS } from "../base/histogram.ts";
import type { Logger } from "../base/log.ts";
import { RepeatedLines } from "../base/repeated_lines.ts";
import { ConfigStore } from "../commands/config/store.ts";
import type { NodeView } from "../commands/local_context.ts";
import type { Announcement } from "../commands/server/cluster_view.ts";
import { PROMPT_CHECK_MS } from "../constants.ts";
import type { OtherHosts } from "../listeners/client_port.ts";
import { OutputScheduler } from "../listeners/output_scheduler.ts";
import type { Proxies } from "../listeners/proxied/proxies.ts";
import { RespListener } from "../listeners/resp/listener.ts";
import { removeOldSocket, setSocketMode } from "../listeners/unix_socket.ts";
import { err, type ErrorReply } from "../resp/reply.ts";
import { runtimeBytes } from "../runtime/memory.ts";
import { AuditLog } from "../server/clients/audit_log.ts";
import { hasStarted } from "../server/cluster/readiness.ts";
import { isUnused } from "../server/cluster/unused.ts";
import type { ListenAddress, RunningServer, ServeConfig, TlsConfig } from "../server/config.ts";
import type { Connections } from "../server/connections.ts";
import { followEncodingLimits } from "../server/encodings.ts";
import type { RaftGroup } from "../server/group.ts";
import { Limits } from "../server/limits.ts";
import { followLogLevel, REDIS_LOG_LEVELS } from "../server/log.ts";
import type { Loop } from "../server/loop.ts";
import { OUTPUT_FACTOR } from "../server/memory/budget.ts";
import { Diagnostics } from "../server/features/monitoring/diagnostics.ts";
import { History, readHistorySource } from "../server/features/monitoring/history.ts";
import type { InfoSources } from "../server/features/monitoring/info_sources.ts";
import { PeerCommands } from "../server/features/monitoring/peer_commands.ts";
import { accountOf } from "../server/features/monitoring/slow_log.ts";
import type { NodeStorage } from "../server/node_storage.ts";
import { ServerNodeView } from "../server/node_view.ts";
import { SentinelNames } from "../server/features/pubsub/sentinel_names.ts";
import { Dumps } from "../server/features/rdb_export/dumps.ts";
import type { Server } from "../server/server.ts";
import { Settings } from "../server/settings.ts";
import type { TlsMaterial } from "../sockets/types.ts";
import { damageOf } from "../storage/errors.ts";
import { lostFileError, type OpenFiles } from "../storage/open_files.ts";
import type { BackupObjects } from "./backups/objects.ts";
import { CertificateFiles, readSourceTls } from "./certificate_files.ts";
import { NodeCore } from "./core.ts";
import { Declarations } from "./declarations.ts";
import { DescriptorBudget } from "./descriptor_budget.ts";
import { executeOn, readiness } from "./gateway/executor.ts";
import { HttpGateway, type HttpPort } from "./gateway/gateway.ts";
import { ShardRouter } from "./gateway/shards/router.ts";
import { HeavyEntry } from "./heavy_entry.ts";
import { StallWatch } from "./stall_watch.ts";
import { SYSTEM, systemFor } from "./outside.ts";
import { serveProxies } from "./proxies.ts";
import { watchRole } from "./role_changes.ts";
import { watchSeparation } from "./separation.ts";

/** How long a stop waits for the clients' commands in progress. */
const STOP_GRACE_MS = 5000;
/** How long a stop then waits for the release of the clients' popped elements. */
const RELEASE_MS = 500;
/**
 * How long a stop first waits for a lagging voter that the others need for a majority. Together
 * with the timeouts of the other steps, a stop takes under 30 s.
 */
const CATCH_UP_MS = 20_000;
/** How long a stopping leader waits for another node to take over. */
const HANDOVER_MS = 2000;
/** A stop waits for proxies to move their subscribers until none has moved for this long. */
const SUBSCRIBER_MS = 3000;
/**
 * How long a stop keeps connections open in a sharded cluster, so that other shards can switch to
 * another node and learn of delivered pops.
 */
const OTHER_SHARDS_MS = 300;
/** How long a stopping node waits until the other nodes have its last messages. */
const EXCHANGE_MS = 500;
/** The name of the metrics history in OptionalServices. */
const HISTORY_SERVICE = "metrics history";

const { clock } = SYSTEM;

/**
 * One complete node: a NodeCore with the real clock and network, its listeners, and its settings.
 *
 * A node ends in one of two ways. `stop` hands over leadership, answers the requests in progress
 * and syncs the log. `fail` ends the node after a fatal error, without those steps.
 */
export class Node implements RunningServer {
  readonly ready: Promise<void>;
  readonly stopped: Promise<void>;
  /** The addresses of the cluster to join, if the node stopped for RAFT.CLUSTER JOIN. */
  joinAddresses: readonly string[] = [];
  /** Set by such a stop: whether no client has written to the node, so that it may be reset. */
  isUnused = false;
  readonly #config: ServeConfig;
  readonly #logger: Logger;
  readonly #files: OpenFiles;
  readonly #storage: NodeStorage;
  readonly #core: NodeCore;
  readonly #parameters: ConfigStore;
  readonly #settings: Settings;
  readonly #limits: Limits;
  readonly #descriptors = new DescriptorBudget();
  readonly #respConnections = this.#descriptors.forResp(() => this.#limits.clientsMax);
  readonly #dumps: Dumps;
  readonly #heavyEntry: HeavyEntry;
  readonly #diagnostics: Diagnostics;
  readonly #audit: AuditLog;
  readonly #startedWallMs = clock.wallMs();
  /** The node's start time on the monotonic clock. */
  readonly #startedMonotonicMs = clock.monotonicMs();
  readonly #runId = randomHex(SYSTEM.entropy, 20);
  /** The memory that the runtime used when the main loop started, for INFO. */
  #programBytes = 0;
  #resp: RespListener | undefined;
  #secureResp: RespListener | undefined;
  /** The listener on the Unix socket. */
  #unixResp: RespListener | undefined;
  #sentinelResp: RespListener | undefined;
  readonly #router: ShardRouter;
  #http: HttpGateway | undefined;
  #certificates: CertificateFiles | undefined;
  /** The TLS files for a REPLICAOF source, if the node has no certificates of its own. */
  #sourceTls: ReturnType<typeof readSourceTls> = {};
  readonly #proxies: Proxies;
  /**
   * The last client ID. It starts at a random value, because a client behind a proxy may reuse an
   * ID at another node, where that ID must not match any client. The start leaves space for a
   * billion connections within 32 bits.
   */
  #lastSessionId = randomUint32(SYSTEM.entropy) >>> 2;
  /** Writes long replies round-robin. */
  readonly #scheduler = new OutputScheduler();
  readonly #stalls: StallWatch;
  readonly #loopDelayMs = new Histogram(TIME_BOUNDS_MS);
  /** The longest timer delay since the last row of the metrics history was recorded. */
  #longestLateMs = 0;
  readonly #history = new History(clock);
  readonly #peerCommands: PeerCommands;
  #stopping: Promise<void> | undefined;
  /** Set while the listeners are being opened. */
  #opening: Promise<void> | undefined;
  #isListening = false;
  #hasFailed = false;
  /** Set by SHUTDOWN, not by a signal. `saves`: its SAVE or NOSAVE option, if it has one. */
  #shutdown: { readonly saves: boolean | undefined } | undefined;
  #sentinel: SentinelNames | undefined;
  #settleReady!: { resolve: () => void; reject: (error: unknown) => void };
  #settleStopped!: { resolve: () => void; reject: (error: unknown) => void };

  constructor(
    config: ServeConfig,
    logger: Logger,
    files: OpenFiles,
    storage: NodeStorage,
    backups: BackupObjects | undefined,
  ) {
    this.#config = config;
    this.#logger = logger;
    this.#audit = new AuditLog(logger, clock);
    this.#files = files;
    this.#storage = storage;
    this.#parameters = new ConfigStore(
      {
        maxclients: String(config.clientsMax),
        timeout: String(Math.ceil(config.clientIdleTimeoutMs / 1000)),
        requirepass: utf8Encode(config.password),
        port: String(config.port === "off" ? 0 : config.port),
        bind: [config.host, ...config.otherHosts?.map(({ host }) => host) ?? []].join(" "),
        dir: utf8Encode(config.dumpPlace?.directory ?? config.dataDirectory),
        loglevel: REDIS_LOG_LEVELS[config.logLevel],
        ...tlsParameters(config.tls),
      },
      config.parameters,
      this.#descriptors.maxclients,
    );
    this.#descriptors.warnIfTooLow(logger, config.clientsMax);
    this.#settings = new Settings({
      config: this.#parameters,
      storage,
      logger,
      rewriteFile: config.rewriteFile,
      withoutEffect: config.withoutEffect,
      given: config.given,
      declaresDefaultUser: config.declaredUsers?.users.has("default"),
      replicaOf: config.replicaOf,
    });
    this.#limits = new Limits(this.#parameters, config.commandMemoryBytes);
    this.#dumps = new Dumps({
      storage,
      name: utf8Decode(this.#parameters.text("dbfilename")),
      place: config.dumpPlace,
      clock,
      logger,
    });
    followEncodingLimits(this.#parameters);
    followLogLevel(this.#parameters, config.logLevel, logger);
    this.ready = new Promise((resolve, reject) => this.#settleReady = { resolve, reject });
    this.stopped = new Promise((resolve, reject) => this.#settleStopped = { resolve, reject });
    this.ready.then(() => this.#dumps.watch(this.#parameters, this.#core.deadlines), () => {});
    this.ready.then(() => this.#settings.reportOverridden(), () => {});
    this.stopped.catch(() => {});
    const fatal = (error: unknown) => this.fail(error);
    const restartToJoin = (addresses: readonly string[]) => {
      this.joinAddresses = addresses;
      this.#core.group?.beginStop();
      void this.stop();
    };
    const { unknownPeersMax } = this.#descriptors;
    const outside = systemFor(config, () => this.#certificates!.material, unknownPeersMax);
    const certificate = () => this.#certificates?.health;
    const consolePorts = () => config.hasConsole ? this.#httpPorts : undefined;
    const { ops, directory } = storage;
    this.#heavyEntry = new HeavyEntry(directory.path, ops, logger);
    const onWork = (lastedMs: number) => {
      this.#heavyEntry.onWork(lastedMs);
      this.#stalls.onWork(lastedMs);
    };
    const usage = () => {
      const { user, system } = process.cpuUsage();
      const diskMs = ops.misses.blockedMs + storage.log.metrics.blockedMs;
      return { cpuMs: (user + system) / 1000, diskMs };
    };
    const onWake = (lateMs: number) => {
      this.#stalls.onTimer(lateMs);
      this.#loopDelayMs.observe(lateMs);
      this.#longestLateMs = Math.max(this.#longestLateMs, lateMs);
    };
    const common = { onWork, outside, fatal, restartToJoin, backups, certificate, consolePorts };
    this.#core = new NodeCore({ config, logger, storage, onWake, usage, ...common });
    this.#proxies = serveProxies(
      this.#core,
      storage.metadata,
      (each) => this.#gateway().accept(each),
    );
    this.#scheduler.isUrgent = () => this.#core.budget.isShort;
    this.#scheduler.onWrite = (bytes) => {
      this.#core.budget.allocates(OUTPUT_FACTOR * bytes);
      if (this.#core.server !== undefined) this.#core.server.answers.unread.sentSlices++;
    };
    this.#descriptors.openAccount(this.#core.budget, new RepeatedLines(logger, clock));
    const { services, budget, cluster: { router: peers } } = this.#core;
    this.#router = new ShardRouter(this.#core, this.#parameters, this.#config.requestTimeoutMs);
    this.#diagnostics = new Diagnostics(this.#limits, clock, services);
    const { slowLog, largeCommands: { requests, replies } } = this.#diagnostics;
    budget.open("slowlog", accountOf(() => [slowLog, requests, replies]));
    this.#stalls = new StallWatch({
      core: this.#core,
      storage,
      diagnostics: this.#diagnostics,
      clock,
      logger,
      cpuMs: () => usage().cpuMs,
    });
    const run = async (argv: readonly Bytes[]) =>
      (await executeOn(this.#core)([argv], { skipsCommandLogs: true })).replies[0];
    this.#peerCommands = new PeerCommands({ clock, peers, services, run });
    peers.on("figures", (from, [, ...row]) => {
      services.run(HISTORY_SERVICE, () => this.#history.addRow(from, row.map(Number)));
    });
  }

  get #respListeners(): readonly RespListener[] {
    const all = [this.#resp, this.#secureResp, this.#unixResp, this.#sentinelResp];
    return all.filter((listener) => listener !== undefined);
  }

  get whyNotJoined(): string | undefined {
    return this.#core.cluster.whyNotJoined;
  }

  async canServeReads(): Promise<boolean> {
    return hasStarted(await readiness(this.#core));
  }

  get respAddress(): ListenAddress {
    const port = (this.#resp ?? this.#secureResp)?.port ?? this.#config.port;
    return { host: this.#config.host, port: port === "off" ? 0 : port };
  }

  get httpAddress(): ListenAddress | undefined {
    return this.#config.httpPort === "off" ? undefined : this.#addressOf(this.#http?.ports[0]);
  }

  get httpsAddress(): ListenAddress | undefined {
    const isOn = (this.#config.tls?.httpPort ?? "off") !== "off";
    return isOn ? this.#addressOf(this.#http?.ports.at(-1)) : undefined;
  }

  /** The ports that serve commands and the console. */
  get #httpPorts(): { readonly httpPort?: number; readonly httpsPort?: number } {
    const httpPort = this.#config.isHttpForProbes ? undefined : this.httpAddress?.port;
    return { httpPort, httpsPort: this.httpsAddress?.port };
  }

  get tlsAddress(): ListenAddress | undefined {
    return this.#addressOf(this.#secureResp?.port);
  }

  #addressOf(port: number | undefined): ListenAddress | undefined {
    return port === undefined ? undefined : { host: this.#config.host, port };
  }

  get peerAddress(): ListenAddress {
    return { host: this.#config.peerHost, port: this.#core.cluster.port };
  }

  /**
   * Listens and serves. A node with --join gets its identity in the background, and then serves.
   * `ready` resolves once the node accepts writes, or only reads if its disk is full.
   */
  async start(): Promise<void> {
    const { tls, sourceTls } = this.#config;
    if (tls !== undefined) this.#certificates = this.#openCertificateFiles(tls);
    if (sourceTls !== undefined) this.#sourceTls = readSourceTls(sourceTls);
    this.#core.cluster.enableAddressCheck();
    const { cluster } = this.#core;
    const oneCluster = cluster.keepOneCluster(() => this.#isListening);
    const startLoop = () => {
      this.#run();
      return this.#core.group && oneCluster.start(this.#core.group);
    };
    await cluster.listen();
    if (this.#storage.log.identity === undefined && !await cluster.foundAlone()) {
      await this.#listen();
      this.#stalls.beginLogging();
      cluster.findIdentity().then(startLoop).catch((error) => this.fail(error));
      return;
    }
    await startLoop();
    if (this.#stopping !== undefined) return await this.stopped;
    // Replay the log before listening, because clients may already have seen these entries, such as
    // the deletion of a user.
    while (this.#core.group?.isReplaying && !this.#hasFailed) {
      await sleep(clock, 5);
      if (this.#stopping !== undefined) return await this.stopped;
    }
    if (this.#hasFailed) return await this.stopped;
    await (this.#opening = this.#listen());
    this.#stalls.beginLogging();
    this.#opening = undefined;
  }

  reloadCertificates(): void {
    this.#certificates?.reload();
    const { sourceTls } = this.#config;
    try {
      if (sourceTls !== undefined) this.#sourceTls = readSourceTls(sourceTls);
    } catch (error) {
      this.#logger.error("the previous files for TLS replication stay in use", {
        reason: String(error),
      });
    }
  }

  stop(drainMs = 0): Promise<void> {
    this.#stopping ??= this.#stop(drainMs).then(
      () => this.#settleStopped.resolve(),
      (error) => this.#settleStopped.reject(error),
    );
    return this.#stopping;
  }

  async #listen(): Promise<void> {
    const { port, httpPort, sentinelPort, tls } = this.#config;
    const certificate = this.#certificates?.material;
    if (port !== "off") this.#resp = await this.#listenResp(port);
    const httpPorts: HttpPort[] = httpPort === "off" ? [] : [{ port: httpPort }];
    if (tls !== undefined && certificate !== undefined) {
      if (tls.port !== "off") this.#secureResp = await this.#listenResp(tls.port, certificate);
      if (tls.httpPort !== "off") httpPorts.push({ port: tls.httpPort, tls: certificate });
    }
    if (sentinelPort !== undefined) {
      const sentinelTls = port === "off" ? certificate : undefined;
      this.#sentinelResp = await this.#listenResp(sentinelPort, sentinelTls, { isSentinel: true });
    }
    this.#announce();
    this.#parameters.onChange((name) => ANNOUNCE_PARAMETER.test(name) && this.#announce());
    await this.#listenOnUnixSocket(utf8Decode(this.#parameters.text("unixsocket")));
    for (const each of httpPorts) await this.#gateway().listen(each);
    this.#isListening = true;
  }

  /**
   * Returns the HTTP gateway. Without an HTTP port, it is created for the first HTTP client of a
   * proxy, or the first event stream of another shard.
   */
  #gateway(): HttpGateway {
    if (this.#http !== undefined) return this.#http;
    this.#http = new HttpGateway({
      otherHosts: this.#otherHosts,
      config: this.#config,
      core: this.#core,
      logger: this.#logger,
      storage: this.#storage,
      sqliteVersion: this.#files.driver.version,
      startedMs: this.#startedWallMs,
      loopDelayMs: this.#loopDelayMs,
      stalls: this.#stalls.totals,
      scheduler: this.#scheduler,
      history: this.#history,
      peers: () => this.#core.server && this.#peerCommands,
      settings: this.#settings,
      router: this.#router,
      connections: this.#descriptors.forHttp(),
      limits: this.#limits,
    });
    this.#http.app.onSeparationChanged(this.#core.server?.admission.separation.separation);
    return this.#http;
  }

  get #otherHosts(): OtherHosts {
    const { otherHosts = [] } = this.#config;
    return {
      hosts: otherHosts.map(({ host }) => host),
      isIpv6Only: this.#config.isIpv6Only,
      onUnavailable: (host, { message }) => {
        const isExpected = otherHosts.some((each) => each.host === host && each.isOptional);
        this.#logger[isExpected ? "info" : "warn"](`skipping a bind address: ${message}`);
      },
    };
  }

  /** Reports this node's client ports and announced addresses to the other nodes. */
  #announce(): void {
    this.#core.cluster.clientPorts.setOwnPorts({
      port: this.respAddress.port,
      tlsPort: this.#secureResp?.port ?? 0,
      announcement: announcementOf(this.#config, this.#parameters, this.#sentinelResp?.port ?? 0),
    });
  }

  async #listenOnUnixSocket(path: string): Promise<void> {
    if (path === "") return;
    removeOldSocket(path);
    this.#unixResp = await this.#listenResp(/* port */ 0, /* tls */ undefined, { path });
    setSocketMode(path, this.#parameters.text("unixsocketperm"));
  }

  #listenResp(
    port: number,
    tls?: TlsMaterial,
    kind: { path?: string; isSentinel?: boolean } = {},
  ): Promise<RespListener> {
    return RespListener.listen(() => this.#core.server, {
      host: this.#config.host,
      otherHosts: this.#otherHosts,
      port,
      ...kind,
      tls,
      logger: this.#logger,
      limits: this.#limits,
      budget: this.#core.budget,
      connections: this.#respConnections,
      nextSessionId: () => ++this.#lastSessionId,
      proxies: kind.isSentinel || kind.path !== undefined ? undefined : this.#proxies,
      scheduler: this.#scheduler,
    });
  }

  #openCertificateFiles(tls: TlsConfig): CertificateFiles {
    return new CertificateFiles(tls, this.#logger, (material) => {
      this.#secureResp?.renew(material);
      if (this.#config.port === "off") this.#sentinelResp?.renew(material);
      this.#http?.renew(material);
    });
  }

  #run(): void {
    if (this.#stopping !== undefined) return;
    this.#programBytes = runtimeBytes();
    // The TLS files for a REPLICAOF source, or the reason why there are none.
    const tls = () => {
      const { tls, sourceTls, whyNoSourceTls } = this.#config;
      const { ca, cert, key } = this.#certificates?.material ?? this.#sourceTls;
      const policy = (tls ?? sourceTls)?.policy;
      if (policy === undefined && whyNoSourceTls) return whyNoSourceTls;
      return { ca, cert, key, policy };
    };
    this.#core.run({
      config: this.#parameters,
      limits: this.#limits,
      observer: this.#diagnostics,
      audit: this.#audit,
      sourceSetup: { initial: this.#config.replicaOf, tls, port: () => this.respAddress.port },
      view: (loop) => this.#makeView(loop),
    });
    this.#router.serve(() => this.#gateway().app.hosted);
    this.#addTasks(this.#core.server!, this.#core.group!);
  }

  /** Makes /ready fail and hands over leadership, while the node keeps serving for `drainMs`. */
  async #drain(group: RaftGroup, drainMs: number): Promise<void> {
    group.isDraining = true;
    this.#proxies.reportChanges(clock.monotonicMs());
    const endMs = clock.monotonicMs() + drainMs;
    const handOver = () => group.leadership.isLeader && this.#core.cluster.handOver(HANDOVER_MS);
    this.#core.backup?.beginStop();
    this.#core.deadlines.runAllSoon();
    await handOver();
    if (drainMs === 0) return;
    await sleep(clock, Math.max(0, endMs - clock.monotonicMs()));
    // Another stopping node may have handed leadership back to this one.
    await handOver();
  }

  /** Serves until proxies have subscribed at other nodes, so that their clients miss no message. */
  async #awaitSubscribers({ channels }: Connections): Promise<void> {
    let fewestSubscribers = Infinity;
    let deadlineMs = Infinity;
    while (channels.peerCount > 0 && clock.monotonicMs() < deadlineMs) {
      const { movableSubscribers } = this.#proxies;
      if (movableSubscribers === 0) return;
      if (movableSubscribers < fewestSubscribers) {
        fewestSubscribers = movableSubscribers;
        deadlineMs = clock.monotonicMs() + SUBSCRIBER_MS;
      }
      await sleep(clock, PROMPT_CHECK_MS);
    }
  }

  /** Answers the requests that were received, and closes each connection after them. */
  async #finishClients(): Promise<void> {
    const { group, connections } = this.#core;
    const listeners = this.#respListeners;
    let deadlineMs = clock.monotonicMs() + STOP_GRACE_MS;
    const waitUntil = async (isDone: () => boolean): Promise<void> => {
      while (!isDone() && clock.monotonicMs() < deadlineMs) await sleep(clock, 5);
    };
    for (const listener of listeners) listener.stopAccepting();
    this.#router.isStopping = this.#proxies.isClosing = true;
    const httpStopped = this.#http?.stop();
    // Repeat until done, because a pending TLS handshake may still add a connection.
    const finish = (withSubscribers: boolean) =>
      waitUntil(() => listeners.map((each) => each.finish(withSubscribers)).every(Boolean));
    await finish(/* withSubscribers */ false);
    await httpStopped;
    // Subscribers are closed last, so that they get the messages of the last commands.
    await connections?.channels.kept.seal();
    await finish(/* withSubscribers */ true);
    await sleep(clock, group?.ops.shards.isSharded ? OTHER_SHARDS_MS : 5);
    this.#http?.moveStreams();
    for (const listener of listeners) listener.closeAll();
    if (group === undefined || connections === undefined) return;
    group.beginStop();
    if (connections.channels.hubs.size > 0) {
      await connections.channels.exchanged({ waitMsMax: EXCHANGE_MS });
    }
    // Wait until no popped element is held, no write is pending, and the applied log is durable.
    deadlineMs = Math.max(deadlineMs, clock.monotonicMs() + RELEASE_MS);
    await waitUntil(() =>
      connections.pops.isEmpty && !group.writes.hasClients &&
      group.durableIndex >= group.ops.applied.index
    );
  }

  /**
   * Stops gracefully: lets the other nodes take over, finishes the clients, completes the backup,
   * and syncs the log. Rejects if acknowledged entries could not be stored.
   */
  async #stop(drainMs: number): Promise<void> {
    const { group, connections } = this.#core;
    await this.#core.cluster.awaitOtherVoters(CATCH_UP_MS);
    if (group !== undefined) await this.#drain(group, drainMs);
    if (connections !== undefined) await this.#awaitSubscribers(connections);
    this.#certificates?.stop();
    await this.#finishClients();
    connections?.migrations.stop();
    group?.sources.stop();
    this.#audit.stop();
    if (!this.#hasFailed) this.#checkFiles();
    await this.#core.backup?.finish();
    const dumpFailure = await this.#finishDumps();
    const unsynced = this.#hasFailed || group === undefined ? 0 : this.#syncLog(group);
    this.#core.stop();
    this.isUnused = this.joinAddresses.length > 0 && isUnused(this.#storage);
    await this.#storage.close();
    if (unsynced === 0 && dumpFailure === undefined) return;
    if (unsynced === 0) throw new Error(`The data are safe, but no dump was saved: ${dumpFailure}`);
    throw new Error(
      `The disk is full: the acknowledged writes of ${unsynced} log entries are not stored on this ` +
        "node, and are lost unless another voter has them. Free some space before the next start",
    );
  }

  /** Writes the dump of a stop, as Redis does. Resolves to the reason if that failed. */
  #finishDumps(): Promise<string | undefined> {
    if (this.#hasFailed || this.#core.group === undefined || this.joinAddresses.length > 0) {
      return Promise.resolve(undefined);
    }
    const flags = this.#parameters.text("shutdown-on-sigterm").toLowerCase().split(" ");
    // Undefined leaves the choice to the save points.
    const savesAtSignal = flags.includes("save") || (flags.includes("nosave") ? false : undefined);
    return this.#dumps.finish(this.#shutdown === undefined ? savesAtSignal : this.#shutdown.saves);
  }

  /** Throws if files of the data directory were deleted or replaced. */
  #checkFiles(): void {
    const { log, directory } = this.#storage;
    const lost = this.#files.findLost() ?? (log.isOverwritten ? directory.path : undefined);
    if (lost !== undefined) throw lostFileError(lost);
  }

  /**
   * Syncs the log, and uses the disk reserve if the disk is full. Returns the number of
   * acknowledged entries that still could not be stored.
   */
  #syncLog(group: RaftGroup): number {
    if (group.syncLog() === 0) return 0;
    this.#storage.reserve.releaseForStop();
    return group.syncLog();
  }

  #addTasks(server: Server, group: RaftGroup): void {
    const { deadlines, services } = this.#core;
    deadlines.add((nowMs) => {
      this.#checkFiles();
      this.#heavyEntry.removeIfFlushed();
      this.#settings.reportNotInForce(nowMs);
      services.run(HISTORY_SERVICE, () => this.#recordHistory(server, group, nowMs));
      return Infinity;
    });
    let isReady = false;
    deadlines.add((nowMs) => {
      const { leader } = group.leadership;
      const isAnnounced = services.run(
        "Sentinel events",
        () => this.#sentinel?.follow(leader, nowMs),
      );
      if (!isReady) {
        const { applied, commit } = group.raft.status();
        isReady = applied >= commit && hasStarted(group.readiness());
      }
      if (isReady) this.#settleReady.resolve();
      return isReady && isAnnounced !== false ? Infinity : nowMs + PROMPT_CHECK_MS;
    });
  }

  /** Records a row of metrics for GET /history, and sends it to the other nodes. */
  #recordHistory(server: Server, group: RaftGroup, nowMs: number): void {
    const row = this.#history.tick(group.identity.nodeId, nowMs, group.wallMs(), () => {
      const loopLateMs = this.#longestLateMs;
      this.#longestLateMs = 0;
      const { freeBytes } = this.#core;
      const { keyMetrics } = group;
      const storage = this.#storage;
      return readHistorySource({ server, keyMetrics, storage, loopLateMs, freeBytes });
    });
    if (row !== undefined) this.#core.cluster.router.broadcast(["figures", ...row.map(String)]);
  }

  /** Ends the node after a fatal error. `ready` and `stopped` reject with the error. */
  fail(error: unknown): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    // A deleted file may make other work fail before the periodic check finds it. Report the cause.
    const lost = damageOf(error) === undefined ? this.#files.findLost() : undefined;
    if (lost !== undefined) error = lostFileError(lost);
    this.#core.deadlines.stop();
    const reject = (): void => {
      this.#settleReady.reject(error);
      this.#settleStopped.reject(error);
    };
    if (damageOf(error) !== undefined && this.#stopping === undefined) {
      this.#stopping = this.#abandon().then(reject, reject);
    } else {
      this.#core.cluster.stop();
      reject();
    }
  }

  /** Stops without another reply or write, because the data in memory may be incomplete. */
  async #abandon(): Promise<void> {
    const disconnect = (): Promise<void> | undefined => {
      for (const listener of this.#respListeners) {
        listener.stopAccepting();
        listener.closeAll();
      }
      return this.#http?.abort();
    };
    // The listeners may still be opening, because the first entries are applied before that. Close
    // them once they are open.
    const disconnected = this.#opening?.then(disconnect, disconnect) ?? disconnect();
    this.#core.stop();
    this.#certificates?.stop();
    this.#core.connections?.migrations.stop();
    this.#core.group?.sources.stop();
    await disconnected;
    await sleep(clock, 5);
    await this.#storage.abandon();
  }

  /** Returns what local commands see of this node. */
  #makeView(loop: Loop): NodeView {
    const { group, connections, server: { admission, metrics } } = loop;
    connections.access.listeners.add(() => this.#http?.app.onUsersChanged());
    const logger = this.#logger;
    watchSeparation(this.#core, loop, logger, (why) => this.#http?.app.onSeparationChanged(why));
    if (this.#config.sentinelPort !== undefined) watchRole(loop, this.#core.deadlines);
    const cluster = this.#core.cluster.view(group);
    const name = utf8Encode(this.#config.sentinelName);
    const sentinel = this.#sentinel = new SentinelNames(name, connections.channels, cluster);
    return new ServerNodeView({
      group,
      connections,
      metrics,
      pause: admission.pause,
      search: loop.longReads,
      tenants: loop.tenants,
      shards: loop.shards,
      config: this.#parameters,
      settings: this.#settings,
      aclFile: this.#startDeclarations(loop)?.file,
      limits: this.#limits,
      diagnostics: this.#diagnostics,
      cluster,
      sentinel,
      dumps: this.#dumps,
      clock,
      infoSources: () => this.#infoSources(loop),
      shutdown: (saves) => this.#shutdownByCommand(saves),
    });
  }

  #startDeclarations({ group, connections }: Loop): Declarations | undefined {
    const config = this.#config.declaredUsers;
    if (config === undefined) return undefined;
    const declarations = new Declarations({
      config,
      settings: this.#settings,
      group,
      connections,
      storage: this.#storage,
      clock,
      logger: this.#logger,
      isStopping: () => this.#stopping !== undefined,
    });
    declarations.start().catch((error) => this.fail(error));
    return declarations;
  }

  #infoSources({ group, connections, server: { admission, metrics } }: Loop): InfoSources {
    return {
      group,
      connections,
      admission,
      metrics,
      backup: () => this.#core.backupHealth(),
      parameters: this.#parameters,
      config: this.#config,
      log: this.#storage.log,
      sqlite: this.#files.driver,
      respPort: this.respAddress.port,
      httpPorts: () => this.#httpPorts,
      tenantCount: () => this.#storage.metadata.tenants.size,
      startedMs: this.#startedMonotonicMs,
      limits: this.#limits,
      stateBytes: this.#storage.stateBytes,
      cache: () => this.#storage.ops.memory,
      dumps: this.#dumps,
      slowLog: this.#diagnostics.slowLog,
      hotKeys: this.#diagnostics.hotKeys,
      logCacheBytes: () => this.#storage.log.cachedBytes,
      programBytes: this.#programBytes,
      runId: this.#runId,
      withoutEffect: () => this.#settings.withoutEffect,
    };
  }

  #shutdownByCommand(saves: boolean | undefined): Promise<ErrorReply> {
    this.#shutdown ??= { saves };
    return this.stop().then(() => err("Errors trying to SHUTDOWN. Check logs."));
  }
}

/** TLS as CONFIG GET shows it. */
function tlsParameters(tls: TlsConfig | undefined): Readonly<Record<string, Bytes>> {
  if (tls === undefined) return {};
  return {
    "tls-port": tls.port === "off" ? "0" : String(tls.port),
    "tls-cert-file": utf8Encode(tls.certFile),
    "tls-key-file": utf8Encode(tls.keyFile),
    "tls-ca-cert-file": utf8Encode(tls.caFile),
    "tls-auth-clients": tls.authClients,
  };
}

/** The parameters that `announcementOf` reads. */
const ANNOUNCE_PARAMETER = /^(replica|cluster)-announce-/;

/**
 * Returns the addresses and ports that this node reports to clients. `sentinelPort` is the port on
 * which the node accepts Sentinel clients, or 0 if it has none.
 */
function announcementOf(
  config: ServeConfig,
  parameters: ConfigStore,
  sentinelPort: number,
): Announcement {
  return {
    listenHost: config.host,
    isAlwaysMaster: config.isAlwaysMaster,
    sentinelPort: sentinelPort && (config.sentinelAnnouncePort ?? sentinelPort),
    replicaIp: parameters.text("replica-announce-ip"),
    replicaPort: parameters.number("replica-announce-port"),
    clusterIp: parameters.text("cluster-announce-ip"),
    clusterHostname: parameters.text("cluster-announce-hostname"),
    clusterPort: parameters.number("cluster-announce-port"),
    clusterTlsPort: parameters.number("cluster-announce-tls-port"),
    clusterBusPort: parameters.number("cluster-announce-bus-port"),
  };
}
