import { mkdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import type { ServeConfig } from "../../src/server/config.ts";
import { IMPORT_FLAGS } from "../data/flags.ts";
import { parseCommandLine } from "../flags.ts";
import { Import } from "../import/import.ts";
import { sourceOfRedisFiles } from "../import/source.ts";
import { whileLoading } from "./marker_files.ts";
import { recordImport } from "./redis_files.ts";
import { syncDirectory } from "./rewrite_file.ts";
import { importDirectoryIn, type RedisFiles } from "./volume.ts";

/**
 * Creates the node's data directory from Redis's files. The directory appears atomically, so a
 * start after an interruption imports again. Throws if any data would be left out.
 * `presentFiles`: all of Redis's files, including one that is not imported.
 */
export async function importAtFirstStart(
  config: ServeConfig,
  files: RedisFiles,
  presentFiles: RedisFiles,
): Promise<void> {
  const { dataDirectory, sqliteDriver } = config;
  const volume = dirname(dataDirectory);
  if (config.join.length > 0 && config.bootstrapExpect !== 1) {
    throw new Error(
      `${volume} has the data of a redis-server, which a node with --join cannot import: start ` +
        "one node on it without --join and --bootstrap-expect, and join empty nodes to that one",
    );
  }
  const workDirectory = importDirectoryIn(volume);
  rmSync(workDirectory, { recursive: true, force: true });
  mkdirSync(workDirectory, { mode: 0o700 });
  try {
    const data = join(workDirectory, "data");
    const args = [`--data=${data}`];
    if (config.parameters?.databases) args.push(`--databases=${config.parameters.databases}`);
    const { settings } = parseCommandLine(IMPORT_FLAGS, { args });
    const job = new Import(settings, /* address */ undefined, workDirectory);
    const source = sourceOfRedisFiles(files.log, files.dump);
    const load = () =>
      source.isAof ? job.importAof([source], sqliteDriver) : job.importRdb(source, sqliteDriver);
    await whileLoading(workDirectory, load);
    if (job.failure !== undefined) {
      const file = files.log ?? files.dump;
      throw new Error(
        `cannot import ${file}: ${job.failure}. Nothing was changed. Replace it with an intact ` +
          `copy, or move it out of ${volume} to start without its data`,
      );
    }
    if (!job.isComplete) {
      throw new Error(
        `cannot import all Redis data in ${volume}. Nothing was changed. To choose the file ` +
          `or accept the loss, run: balsa import FILE --data ${dataDirectory}`,
      );
    }
    recordImport(data, presentFiles);
    renameSync(data, dataDirectory);
    syncDirectory(volume);
  } finally {
    rmSync(workDirectory, { recursive: true, force: true });
  }
}
