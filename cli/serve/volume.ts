import { accessSync, constants, readdirSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { errnoOf } from "../../src/base/errors.ts";
import { UsageError } from "../usage_error.ts";
import type { Environment } from "../flags.ts";

/** The name of the node's data directory within a directory that has Redis's or other files. */
const INNER_DIRECTORY = "balsa-data";
/** The file that marks a data directory. */
const MARKER_FILE = "format";
/** These files together also mark a data directory, because a node recreates a lost marker. */
const NODE_FILES = ["lock.db", "log.db", "state.db"];

/** The data files of a redis-server. */
export interface RedisFiles {
  /** The manifest of an append-only log, or its only file. */
  readonly log?: string;
  readonly dump?: string;
}

/** Where a node keeps its data, and what it imports before its first start. */
export interface Volume {
  /** The absolute path of --data, which is Redis's `dir`. */
  readonly path: string;
  readonly dataDirectory: string;
  /** Those of Redis's files that are present. */
  readonly files: RedisFiles;
  readonly toImport?: RedisFiles;
}

/** Whether a node has used this data directory. */
export function hasNodeData(path: string): boolean {
  return isFile(join(path, MARKER_FILE)) || NODE_FILES.every((name) => isFile(join(path, name)));
}

/** The directory in which a first start with `--data path` imports Redis's files. */
export function importDirectoryIn(path: string): string {
  return join(path, `${INNER_DIRECTORY}.importing`);
}

/** The data directory of a node that has run with `--data path`. */
export function dataDirectoryIn(path: string): string {
  const isInner = !hasNodeData(path) && hasNodeData(join(path, INNER_DIRECTORY));
  return isInner ? join(path, INNER_DIRECTORY) : path;
}

/**
 * Examines the directory of --data. `settings` has Redis's parameters for file names. `isShared`:
 * the directory may have unrelated files, as that of a redis-server may. Throws UsageError.
 */
export function examineVolume(
  given: string,
  settings: Readonly<Record<string, unknown>>,
  isShared: boolean,
): Volume {
  const path = resolve(given);
  const fileNameOf = (name: string, fallback: string) => String(settings[name] ?? fallback);
  const logName = fileNameOf("appendfilename", "appendonly.aof");
  const logDirectory = join(path, fileNameOf("appenddirname", "appendonlydir"));
  const log = [join(logDirectory, `${logName}.manifest`), join(path, logName)].find(isFile);
  const dump = [join(path, fileNameOf("dbfilename", "dump.rdb"))].find(isFile);
  const files = { log, dump };
  const dataDirectory = dataDirectoryIn(path);
  if (hasNodeData(dataDirectory)) return { path, dataDirectory, files };
  if (log === undefined && dump === undefined) {
    // An unreadable log must not be mistaken for a missing one.
    if (namesIn(path).length > 0) requireAccess(logDirectory, constants.R_OK | constants.X_OK);
    const hasOtherFiles = namesIn(path).some((name) => name !== "lost+found");
    const directory = isShared && hasOtherFiles ? join(path, INNER_DIRECTORY) : path;
    return { path, dataDirectory: directory, files };
  }
  requireAccess(path, constants.W_OK);
  requireAccess(logDirectory, constants.R_OK | constants.X_OK);
  let toImport: RedisFiles = files;
  if (settings.appendonly === "yes" && log !== undefined) toImport = { log };
  if (settings.appendonly === "no" && dump !== undefined) toImport = { dump };
  for (const file of Object.values(toImport)) if (file) requireAccess(file, constants.R_OK);
  return { path, dataDirectory: join(path, INNER_DIRECTORY), files, toImport };
}

/**
 * Throws UsageError on Railway unless the directory is on a volume, because each deployment there
 * starts with a new file system.
 */
export function requireRailwayVolume(
  { path }: Volume,
  environment: Environment,
): void {
  const { RAILWAY_DEPLOYMENT_ID: deployment, RAILWAY_VOLUME_MOUNT_PATH: mount } = environment;
  if (!deployment || (mount && `${path}/`.startsWith(join(mount, "/")))) return;
  throw new UsageError(
    `Railway would delete the data in ${path} at each deployment: attach a volume to the service, ` +
      `with the mount path ${path}`,
  );
}

/** Throws a UsageError that names the owner of a path that exists and denies this access. */
function requireAccess(path: string, mode: number): void {
  try {
    accessSync(path, mode);
  } catch (error) {
    if (errnoOf(error) !== "EACCES") return;
    const { uid } = statSync(path);
    throw new UsageError(
      `${path} belongs to user ${uid}, and user ${process.getuid?.()} may not ` +
        `${mode === constants.W_OK ? "write" : "read"} it: run Balsa as its owner ` +
        `(docker run --user ${uid}), or change the owner`,
    );
  }
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/** Ignores errors, because the node itself reports a directory that cannot be listed. */
function namesIn(path: string): readonly string[] {
  try {
    return readdirSync(path);
  } catch {
    return [];
  }
}
