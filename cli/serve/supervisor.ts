import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import type { Logger } from "../../src/base/log.ts";
import {
  configToJoin,
  type Damage,
  damageOf,
  startServer,
  withSamePorts,
} from "../../src/node/start.ts";
import { limitGarbage } from "../../src/runtime/garbage.ts";
import type { RunningServer, ServeConfig } from "../../src/server/config.ts";
import { listenerLines, READY_TEXT, REDIS_READY_TEXT } from "./banner.ts";
import { recordListeners } from "./listeners_file.ts";
import { whileLoading } from "./marker_files.ts";
import { hasNodeData } from "./volume.ts";

const READY_POLL_MS = 100;

/** Runs the node of this process, and restarts it to repair damage or to join a cluster. */
export class Supervisor {
  readonly #config: ServeConfig;
  readonly #logger: Logger;
  readonly #stopController = new AbortController();
  /** Undefined while a node starts. */
  #server: RunningServer | undefined;
  #hasReportedReady = false;

  constructor(config: ServeConfig, logger: Logger) {
    this.#config = config;
    this.#logger = logger;
  }

  /** Handles an uncaught error if it reports damaged data, which any read can encounter. */
  handleIfDamage(error: unknown): boolean {
    if (damageOf(error) === undefined) return false;
    this.#server?.fail(error);
    return true;
  }

  /** Resolves when the node has stopped for good. Rejects if it has failed. */
  async run(stopSignal: Promise<string>): Promise<void> {
    const config = this.#config;
    const logger = this.#logger;
    void stopSignal.then((reason) => {
      logger.info("stopping", { reason });
      this.#stopController.abort();
      void this.#server?.stop(config.drainMs);
    });
    await this.#start(config);
    if (this.#server === undefined) return;
    const removeRecord = recordListeners(config, this.#server);
    for (const line of listenerLines(config, this.#server)) console.log(line);
    limitGarbage();
    process.on("SIGHUP", () => {
      logger.info("received SIGHUP");
      this.#server?.reloadCertificates();
    });
    while (this.#server !== undefined) {
      const next = await this.#awaitStop(this.#server);
      this.#server = undefined;
      if (next !== undefined) await this.#start(next.config, next.damage);
    }
    removeRecord();
  }

  /** Leaves `#server` undefined if a signal ends a repair. */
  async #start(config: ServeConfig, damage?: Damage): Promise<void> {
    const { signal } = this.#stopController;
    const start = () => startServer(config, this.#logger, { damage, signal });
    try {
      // Data are converted or repaired before the node listens.
      const { dataDirectory } = config;
      const starting = hasNodeData(dataDirectory) ? whileLoading(dataDirectory, start) : start();
      this.#server = await starting;
    } catch (error) {
      if (error !== signal.reason) throw error;
    }
    if (signal.aborted) void this.#server?.stop();
  }

  /** Waits until a node stops. Returns how the next one starts, if there is one. */
  async #awaitStop(
    server: RunningServer,
  ): Promise<{ config: ServeConfig; damage?: Damage } | undefined> {
    const config = withSamePorts(this.#config, server);
    server.ready.then(() => this.#reportReady(server), () => {});
    try {
      await server.stopped;
    } catch (error) {
      const damage = damageOf(error);
      if (damage === undefined || this.#stopController.signal.aborted) throw error;
      return { config, damage };
    }
    if (server.joinAddresses.length === 0) return undefined;
    if (server.isUnused) {
      const join = server.joinAddresses.join(",");
      this.#logger.info("resetting the unused node to join a cluster", { join });
    } else {
      this.#logger.warn(
        "this node has data and will not join another cluster: to join, use an empty --data",
      );
    }
    return { config: configToJoin(config, server) };
  }

  /**
   * Prints that the node is ready, once GET /ready reports that too. A node that is configured to
   * join others, but is alone in a cluster of its own, is not ready until it has reached another
   * node.
   */
  async #reportReady(server: RunningServer): Promise<void> {
    if (this.#hasReportedReady) return;
    if (server.whyNotJoined !== undefined) console.log(`balsa is ${server.whyNotJoined}`);
    while (!await server.canServeReads()) {
      await sleep(READY_POLL_MS);
      if (server !== this.#server) return;
    }
    this.#hasReportedReady = true;
    console.log(`${REDIS_READY_TEXT}\n${READY_TEXT}`);
  }
}
