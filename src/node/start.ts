import { sleep } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { loadCatalog } from "../commands/acl/catalog.ts";
import { commands } from "../commands/table.ts";
import { isUnused } from "../server/cluster/unused.ts";
import type { RunningServer, ServeConfig } from "../server/config.ts";
import { type NodeStorage, openNodeStorage, SYSTEM_STORAGE } from "../server/node_storage.ts";
import { isOutdated, PREVIOUS_RELEASE, STATE_VERSION_PREVIOUS } from "../state_versions.ts";
import { clearDataDirectory, markedVersion } from "../storage/data_directory.ts";
import { type Damage, damageOf } from "../storage/errors.ts";
import { StorageFaults } from "../storage/faults.ts";
import { networkFileSystemOf } from "../storage/file_system.ts";
import { loadSqlite } from "../storage/sqlite/load.ts";
import type { SqliteDriver } from "../storage/sqlite/types.ts";
import { reachableAt } from "../transport/address.ts";
import { namesOf } from "../transport/names.ts";
import { openBackups } from "./backups/open_store.ts";
import { CertificateFiles } from "./certificate_files.ts";
import { Node } from "./node.ts";
import { SYSTEM, systemFor } from "./outside.ts";
import { JoinTargets } from "./peers/join_targets.ts";
import { configToRejoin, repair, type RepairOptions } from "./repair/repair.ts";
import { OpenFiles } from "../storage/open_files.ts";

export { type Damage, damageOf };

/**
 * Memory for recent log entries, as a share of the cache for values and in addition to it.
 * Followers that are further behind are served from the log's files.
 */
const LOG_CACHE_SHARE = 1 / 64;

/** The pause before another repair, if the node finds damage again immediately after a repair. */
const REPAIR_PAUSE_MS = 1000;

/**
 * With `--join dns:NAME`, how long an empty single-node cluster waits for DNS records before it is
 * reset.
 */
const DNS_WAIT_MS = 10_000;
/** The pause between two DNS queries during that wait. */
const DNS_PAUSE_MS = 250;

export interface StartOptions {
  /** The damage that has stopped the last run. */
  readonly damage?: Damage;
  /** Aborts the wait for a repair. `startServer` then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/**
 * Starts a node: opens its data directory, recovers, and listens. A member repairs damaged files
 * first. If it cannot start, rejects with one clear line and leaves nothing open.
 */
export async function startServer(
  config: ServeConfig,
  logger: Logger,
  { damage, signal }: StartOptions = {},
): Promise<RunningServer> {
  if (config.holdUpgrade) checkHoldUpgrade(config.dataDirectory, logger);
  const driver = await loadSqlite(config.sqliteDriver);
  for (;;) {
    try {
      if (damage !== undefined) await repairFiles(damage, { config, driver, logger, signal });
      return await start(config, logger, driver);
    } catch (error) {
      if (damageOf(error) === undefined) throw error;
      const wasJustRepaired = damage !== undefined;
      if (wasJustRepaired) await sleep(SYSTEM.clock, REPAIR_PAUSE_MS);
      signal?.throwIfAborted();
      damage = damageOf(error);
    }
  }
}

/** Checks that --hold-upgrade can keep a data directory usable by the previous release. */
function checkHoldUpgrade(path: string, logger: Logger): void {
  const version = markedVersion(path) ?? STATE_VERSION_PREVIOUS;
  if (version > STATE_VERSION_PREVIOUS) {
    logger.warn("--hold-upgrade has no effect: the data have already switched", { version });
  } else if (isOutdated({ version })) {
    throw new Error(
      `--hold-upgrade keeps the way back only to ${PREVIOUS_RELEASE}, and ${path} is of an older ` +
        `release: upgrade to ${PREVIOUS_RELEASE} first, or make a backup and omit the flag`,
    );
  }
}

async function repairFiles(damage: Damage, options: Omit<RepairOptions, "outside">): Promise<void> {
  const { config, logger } = options;
  const certificates = config.tls && new CertificateFiles(config.tls, logger, () => {});
  const network = systemFor(config, () => certificates!.material);
  const { disk } = new StorageFaults(SYSTEM_STORAGE.disk);
  try {
    await repair(damage, { ...options, outside: { ...SYSTEM_STORAGE, ...network, disk } });
  } finally {
    certificates?.stop();
  }
}

async function start(
  config: ServeConfig,
  logger: Logger,
  driver: SqliteDriver,
): Promise<RunningServer> {
  const { dataDirectory: path, cacheBytes, changesBytes, logWriter } = config;
  const options = {
    path,
    cacheBytes,
    documentBytes: config.memory.limits.documents,
    changesBytes,
    logWriter,
    logCacheBytes: cacheBytes * LOG_CACHE_SHARE,
    logger,
  };
  const files = new OpenFiles(driver, path);
  let storage = openNodeStorage(files.driver, options);
  if (shouldResetToJoin(config, storage) && !(await isListedAlone(config))) {
    logger.info("this node has no data: resetting it to join the cluster", {
      join: config.join.join(),
    });
    await storage.close();
    clearDataDirectory(path);
    storage = openNodeStorage(files.driver, options);
  }
  const type = networkFileSystemOf(path);
  if (type !== undefined) {
    logger.warn(
      "the data directory is on a network file system, where locks and fsync may be unreliable " +
        "and data can be lost: use a local disk or a block volume",
      { path, type },
    );
  }
  // Load the catalog now. ACL rules need it while entries are applied, which is synchronous.
  await loadCatalog(commands);
  const backups = config.backup && await openBackups(config.backup, storage.directory.path);
  const node = new Node(configToRejoin(config, storage), logger, files, storage, backups);
  try {
    await node.start();
  } catch (error) {
    if (damageOf(error) !== undefined) node.fail(error);
    await node.stop();
    throw error;
  }
  return node;
}

/** Whether the node was started with --join, while its directory holds an empty cluster of one. */
function shouldResetToJoin({ join, bootstrapExpect }: ServeConfig, storage: NodeStorage): boolean {
  const { identity, snapshot } = storage.log;
  if (identity === undefined || bootstrapExpect === 1) return false;
  const ownAddress = snapshot.configuration.addresses[identity.nodeId];
  return join.some((address) => address !== ownAddress) && isUnused(storage);
}

/**
 * Whether `--join dns:NAME` lists only this node, so that there is no cluster to join. Waits for a
 * while if DNS has no answer, because the record of a machine may appear after its start.
 */
async function isListedAlone(config: ServeConfig): Promise<boolean> {
  const { advertise, peerHost, peerPort, dnsServers } = config;
  const { clock } = SYSTEM;
  const targets = new JoinTargets(config, {
    clock,
    names: dnsServers ? namesOf(dnsServers) : SYSTEM.names,
  });
  const deadlineMs = clock.monotonicMs() + DNS_WAIT_MS;
  await targets.refresh();
  while (targets.known.length === 0 && clock.monotonicMs() < deadlineMs) {
    await sleep(clock, DNS_PAUSE_MS);
    await targets.refresh();
  }
  return await targets.listsOnly(reachableAt(advertise, peerHost, peerPort));
}

/**
 * The configuration for restarting a node that has stopped to join a cluster. Empties the data
 * directory, unless the node received a write before it stopped; it then restarts unchanged.
 */
export function configToJoin(config: ServeConfig, stopped: RunningServer): ServeConfig {
  if (!stopped.isUnused) return config;
  clearDataDirectory(config.dataDirectory);
  return { ...config, join: stopped.joinAddresses, bootstrapExpect: 0 };
}

/** The configuration for a restart within the process, on the ports that the node has chosen. */
export function withSamePorts(config: ServeConfig, stopped: RunningServer): ServeConfig {
  return {
    ...config,
    port: config.port === "off" ? "off" : stopped.respAddress.port,
    httpPort: stopped.httpAddress?.port ?? "off",
    peerPort: stopped.peerAddress.port,
  };
}
