import { hostname } from "node:os";
import { sleep, SYSTEM_CLOCK } from "../../base/clock.ts";
import type { Histogram } from "../../base/histogram.ts";
import type { Logger } from "../../base/log.ts";
import { commandMemoryBytes } from "../../commands/memory_limit.ts";
import { HTTP_BODY_BYTES_MAX } from "../../constants.ts";
import type { OtherHosts } from "../../listeners/client_port.ts";
import type { ConnectionLimits } from "../../listeners/connection_limit.ts";
import type { ConsoleServices } from "../../listeners/console/api.ts";
import type { Configuration } from "../../listeners/console/configure.ts";
import { ConsoleFiles } from "../../listeners/console/files.ts";
import { HttpServer } from "../../listeners/http/server.ts";
import type { HttpExecutor } from "../../listeners/http/types.ts";
import { HttpApp } from "../../listeners/http_app.ts";
import type { OutputScheduler } from "../../listeners/output_scheduler.ts";
import type { Tunnel } from "../../listeners/proxied/tunnel.ts";
import { userVersion } from "../../server/clients/versions.ts";
import type { ServeConfig } from "../../server/config.ts";
import { NOT_STARTED } from "../../server/errors.ts";
import type { Limits } from "../../server/limits.ts";
import type { MetricSources } from "../../server/metrics/metric_families.ts";
import { TenantMetrics } from "../../server/metrics/metric_tenants.ts";
import { MetricsPage } from "../../server/metrics/metrics_page.ts";
import type { History } from "../../server/features/monitoring/history.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import type { Settings } from "../../server/settings.ts";
import type { TlsMaterial } from "../../sockets/types.ts";
import type { NodeCore } from "../core.ts";
import { EarlierValuesReader } from "../restores/earlier_values.ts";
import { KeyRestorer, type KeyRestorerOptions } from "../restores/key_restorer.ts";
import { makeHttpExecutor } from "./executor.ts";
import type { ShardRouter } from "./shards/router.ts";

/** How long the last responses may take to be sent when the node stops. */
const ANSWER_SENT_MS = 400;

export interface HttpGatewayOptions {
  readonly otherHosts?: OtherHosts;
  readonly config: ServeConfig;
  readonly core: NodeCore;
  readonly router: ShardRouter;
  readonly logger: Logger;
  readonly storage: NodeStorage;
  readonly sqliteVersion: string;
  readonly startedMs: number;
  readonly loopDelayMs: Histogram;
  readonly stalls: MetricSources["stalls"];
  readonly scheduler: OutputScheduler;
  readonly history: History;
  readonly peers: ConsoleServices["peers"];
  readonly settings: Settings;
  readonly connections: ConnectionLimits;
  readonly limits: Pick<Limits, "pubsubOutput">;
}

/** A port for HTTP, or for HTTPS with a certificate. */
export interface HttpPort {
  readonly port: number;
  readonly tls?: TlsMaterial;
}

/** A node's HTTP server, connected to its core. */
export class HttpGateway {
  readonly app: HttpApp;
  /** The first server has no port, and serves the clients of proxies. */
  readonly #servers: HttpServer[];
  readonly #options: HttpGatewayOptions;
  /** The backup readers, which run in child processes. */
  readonly #backupReaders: readonly (KeyRestorer | EarlierValuesReader | undefined)[];

  constructor(options: HttpGatewayOptions) {
    const { config, core: { budget, services }, scheduler, peers } = options;
    const { host, password, token, readonlyToken, corsOrigin, httpHostNames, advertise } = config;
    const tenantMetrics = new TenantMetrics();
    const page = new MetricsPage(() => metricSources(options, this.app, tenantMetrics));
    const executor = makeHttpExecutor(options, page);
    const restoreOptions = restoreOptionsOf(options, executor);
    const restores = restoreOptions && new KeyRestorer(restoreOptions);
    const earlierValues = restoreOptions && new EarlierValuesReader(restoreOptions);
    const hasPort = config.httpPort !== "off" || (config.tls?.httpPort ?? "off") !== "off";
    const configuration = configurationOf(options);
    this.app = new HttpApp(executor, {
      // A token that equals the password belongs to the default user, for as long as it has that
      // password.
      tokens: token === "" || token === password ? [] : [token],
      readonlyTokens: readonlyToken === "" ? [] : [readonlyToken],
      metricsTokens: config.metricsToken === undefined ? [] : [config.metricsToken],
      trustedProxies: config.trustedProxies,
      corsOrigin: corsOrigin === "" ? undefined : corsOrigin,
      hostNames: [host, advertise.replace(/:\d+$/, ""), hostname(), ...httpHostNames],
      bodyBytesMax: Math.min(HTTP_BODY_BYTES_MAX, config.commandMemoryBytes ?? Infinity),
      budget,
      subscriberBytesMax: () => options.limits.pubsubOutput.hardBytes,
      scheduler,
      restores,
      console: config.hasConsole && hasPort
        ? { files: new ConsoleFiles(services), peers, configuration, earlierValues }
        : undefined,
    });
    this.#options = options;
    this.#backupReaders = [restores, earlierValues];
    this.#servers = [new HttpServer({ host, port: 0, scheduler, answer: this.app.answer, budget })];
  }

  /** Rejects with a ListenError. */
  async listen({ port, tls }: HttpPort): Promise<void> {
    const { config: { host, isHttpForProbes }, core, otherHosts, scheduler, connections } =
      this.#options;
    const answer = isHttpForProbes && tls === undefined ? this.app.answerProbe : this.app.answer;
    const shouldCloseAfter: HttpApp["shouldCloseAfter"] = (request) =>
      core.group?.isDraining || this.app.shouldCloseAfter(request);
    this.#servers.push(
      await HttpServer.listen({
        host,
        otherHosts,
        port,
        tls,
        logger: this.#options.logger,
        scheduler,
        connections,
        answer,
        shouldCloseAfter,
        budget: core.budget,
      }),
    );
  }

  /** Serves a client of a proxy. */
  accept(tunnel: Tunnel): void {
    this.#servers[0].accept(tunnel);
  }

  /** The ports in use, in the order in which they were asked for. */
  get ports(): readonly number[] {
    return this.#servers.slice(1).map(({ port }) => port);
  }

  /** New HTTPS connections get this certificate. */
  renew(tls: TlsMaterial): void {
    for (const server of this.#servers) if (server.isSecure) server.renew(tls);
  }

  /**
   * Ends the event streams, accepts no more requests, and waits for those in progress. A client
   * that does not read the rest of its stream is disconnected. The streams that a proxy can move
   * continue until `moveStreams`.
   */
  stop(): Promise<void> {
    // The first call ends the streams now. A later call waits for the requests then in progress.
    void this.app.stop();
    const responsesSent = () => this.app.stop().then(() => sleep(SYSTEM_CLOCK, ANSWER_SENT_MS));
    const readersStopped = this.#backupReaders.map((reader) => reader?.stop());
    const serversStopped = this.#servers.map((server) => server.stop(responsesSent));
    return Promise.all([...readersStopped, ...serversStopped]).then(() => {});
  }

  /** Call it after `stop`. Proxies continue the remaining event streams from their last cursors. */
  moveStreams(): void {
    this.#servers[0].abortAll();
  }

  /** Like `stop`, but closes all connections without waiting for their responses. */
  async abort(): Promise<void> {
    const closed = this.#servers.map((server) => server.stop());
    for (const server of this.#servers) server.abortAll();
    void this.app.stop();
    await Promise.all([...closed, ...this.#backupReaders.map((reader) => reader?.stop())]);
  }
}

function restoreOptionsOf(
  { config, storage, logger, core }: HttpGatewayOptions,
  { execute, users }: HttpExecutor,
): KeyRestorerOptions | undefined {
  const { backup, program, sqliteDriver: driver } = config;
  if (backup === undefined || program === undefined) return undefined;
  const data = storage.directory.path;
  const { shards } = storage.ops;
  return {
    program,
    place: backup,
    clusterId: () => storage.log.identity?.clusterId,
    shardOf: (db, key) =>
      shards.ownsKey(db, key) ? undefined : shards.ownerOf(shards.slotOf(db, key)),
    commandMemoryBytes: () => commandMemoryBytes(storage.metadata.settings),
    data,
    driver,
    logger,
    services: core.services,
    execute,
    users,
  };
}

function metricSources(
  options: HttpGatewayOptions,
  app: HttpApp,
  tenantMetrics: TenantMetrics,
): MetricSources | undefined {
  const { core, storage, sqliteVersion, startedMs, loopDelayMs, stalls } = options;
  const { server, group, tenants } = core;
  if (server === undefined || group === undefined || tenants === undefined) return undefined;
  return {
    server,
    group,
    storage,
    cluster: core.cluster.view(group).status(),
    raft: group.raft.status(),
    tenants: () => tenantMetrics.read(tenants),
    http: app.counts,
    snapshots: core.cluster.snapshots.counts,
    loopDelayMs,
    stalls,
    sqliteVersion,
    startedMs,
  };
}

/** The users and settings of a node, for the console. */
function configurationOf({ core, storage, settings, router }: HttpGatewayOptions): Configuration {
  const { users } = storage.metadata;
  return {
    versionOf: (kind, name) =>
      kind === "user" ? userVersion(users.find(name)) : settings.versionOf(name),
    setIfUnchanged: (name, value, version) =>
      core.group === undefined
        ? Promise.resolve(NOT_STARTED)
        : router.change(["CONFIG", "SET", name, value], () =>
          settings.setIfUnchanged(core.group!, name, value, version)),
  };
}
