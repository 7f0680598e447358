import type { Logger } from "../base/log.ts";
import { loadCatalog } from "../commands/acl/catalog.ts";
import { commands } from "../commands/table.ts";
import { isUnused } from "../server/cluster/unused.ts";
import type { RunningServer, ServeConfig } from "../server/config.ts";
import { type NodeStorage, openNodeStorage } from "../server/node_storage.ts";
import { clearDataDirectory } from "../storage/data_directory.ts";
import { networkFileSystemOf } from "../storage/file_system.ts";
import { loadSqlite } from "../storage/sqlite/load.ts";
import { Node } from "./node.ts";

/**
 * Memory for recent log entries, as a share of the cache for values and in addition to it.
 * Followers that are further behind are served from the log's files.
 */
const LOG_CACHE_SHARE = 1 / 64;

/**
 * Starts a node: opens its data directory, recovers, and listens. If it cannot, rejects with one
 * clear line and leaves nothing open.
 */
export async function startServer(config: ServeConfig, logger: Logger): Promise<RunningServer> {
  const driver = await loadSqlite(config.sqliteDriver === "auto" ? undefined : config.sqliteDriver);
  const { dataDirectory: path, cacheBytes, changesBytes, logWriter } = config;
  const logCacheBytes = cacheBytes * LOG_CACHE_SHARE;
  const options = { path, cacheBytes, changesBytes, logWriter, logCacheBytes, logger };
  let storage = openNodeStorage(driver, options);
  if (isToJoin(config, storage)) {
    logger.info("this node has no data: resetting it to join the cluster", {
      join: config.join.join(),
    });
    await storage.close();
    clearDataDirectory(path);
    storage = openNodeStorage(driver, options);
  }
  const type = networkFileSystemOf(path);
  if (type !== undefined) {
    logger.warn(
      "the data directory is on a network file system, where locks and fsync may be unreliable " +
        "and data can be lost: use a local disk or a block volume",
      { path, type },
    );
  }
  // ACL rules are checked while log entries are applied, when there is no time to load the catalog.
  await loadCatalog(commands);
  const node = new Node(config, logger, driver, storage);
  try {
    await node.start();
  } catch (error) {
    await node.stop();
    throw error;
  }
  return node;
}

/** Whether the node was started with --join, while its directory holds an empty cluster of one. */
function isToJoin({ join, bootstrapExpect }: ServeConfig, storage: NodeStorage): boolean {
  const { identity, snapshot } = storage.log;
  if (identity === undefined || bootstrapExpect === 1) return false;
  const own = snapshot.configuration.addresses[identity.nodeId];
  return join.some((address) => address !== own) && isUnused(storage);
}

/**
 * The configuration for the restart of a node that has stopped to join a cluster. Empties its data
 * directory, unless the node was written to until the end: it then continues as it was.
 */
export function configToJoin(config: ServeConfig, stopped: RunningServer): ServeConfig {
  const { respAddress, httpAddress, peerAddress, joins } = stopped;
  const same = {
    ...config,
    port: config.port === "off" ? "off" : respAddress.port,
    httpPort: httpAddress?.port ?? "off",
    peerPort: peerAddress.port,
  } as const;
  if (!stopped.isUnused) return same;
  clearDataDirectory(config.dataDirectory);
  return { ...same, join: joins, bootstrapExpect: 0 };
}
