import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { SYSTEM_CLOCK } from "../../base/clock.ts";
import type { BackupLocation } from "../../server/config.ts";
import { FolderStore } from "./folder_store.ts";
import { Mount } from "./mount.ts";
import { BackupObjects } from "./objects.ts";
import { loadCredentials } from "./s3_credentials.ts";
import { s3Location } from "./s3_settings.ts";
import { S3Store } from "./s3_store.ts";
import { makeSealer } from "./sealer.ts";
import type { BackupStore } from "./store.ts";

/** The file in a node's data directory that records which directory it has marked for backups. */
const MOUNT_FILE = "backups";

/** Opens a backup location, whose URL was checked. `dataDir` is that of the writing node. */
export async function openBackups(
  location: BackupLocation,
  dataDir?: string,
): Promise<BackupObjects> {
  return new BackupObjects(await openStore(location, dataDir), makeSealer(location.keys));
}

async function openStore(location: BackupLocation, dataDir?: string): Promise<BackupStore> {
  const { url } = location;
  if (url.startsWith("file://")) {
    const path = fileURLToPath(url);
    const mount = dataDir === undefined ? undefined : new Mount(path, join(dataDir, MOUNT_FILE));
    return new FolderStore(path, url, mount);
  }
  const at = await s3Location(location, process.env);
  const credentials = () => loadCredentials(at.region);
  return new S3Store({ place: url, location: at, credentials, clock: SYSTEM_CLOCK });
}
