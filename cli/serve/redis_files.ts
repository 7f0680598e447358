import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import * as fs from "node:fs";
import { copyFile, open } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import * as v from "valibot";
import { errnoOf, messageOf } from "../../src/base/errors.ts";
import type { Logger } from "../../src/base/log.ts";
import type { DumpPlace } from "../../src/server/config.ts";
import type { RedisFiles, Volume } from "./volume.ts";

/** A file in the data directory that identifies the node's last dump, or the imported files. */
const RECORD_FILE = "redis_files.json";
/**
 * The bytes hashed at each end of a file. An RDB file starts with its time, ends with a checksum.
 */
const END_BYTES = 4096;

const FINGERPRINT_SCHEMA = v.object({ content: v.string(), modifiedS: v.number() });
const RECORD_SCHEMA = v.object({
  log: v.optional(FINGERPRINT_SCHEMA),
  dump: v.optional(FINGERPRINT_SCHEMA),
  /** Whether this node wrote the dump, and did not import it. */
  isDumpOwn: v.optional(v.boolean()),
  /** The log index whose data these files have; "first" before the node's first start. */
  index: v.optional(v.union([v.number(), v.literal("first")])),
});
type Fingerprint = v.InferOutput<typeof FINGERPRINT_SCHEMA>;
type FilesRecord = v.InferOutput<typeof RECORD_SCHEMA>;

/** Records in a new data directory that these files were present at its import. */
export function recordImport(dataDirectory: string, files: RedisFiles): void {
  writeRecord(dataDirectory, {
    log: fingerprintOf(files.log),
    dump: fingerprintOf(files.dump),
    index: "first",
  });
}

/** Logs each of Redis's files that a redis-server would load at this start, and the node does not. */
export function reportUnloaded({ dataDirectory, files }: Volume, logger: Logger): void {
  const record = readRecord(dataDirectory);
  for (const kind of ["log", "dump"] as const) {
    const path = files[kind];
    if (path === undefined) continue;
    const remedy =
      "To replace the data with it, move it away, send FLUSHALL, and run balsa import on it";
    const present = fingerprintOf(path);
    const recorded = record[kind];
    const hasSameContent = recorded !== undefined && present?.content === recorded.content;
    if (!hasSameContent || present?.modifiedS !== recorded?.modifiedS) {
      logger.warn(
        `${path} is NOT loaded: it is not the file that this node last wrote or imported, and ` +
          `the node keeps its own data. ${remedy}`,
      );
    } else logger.info(`${path} is not loaded, as the node has its own data. ${remedy}`);
  }
}

/** Makes SAVE write where a redis-server would, and preserve the files that this node did not write. */
export function dumpPlace({ path: directory, dataDirectory, files }: Volume): DumpPlace {
  const isForeignDump = (path: string): boolean => {
    const { dump, isDumpOwn } = readRecord(dataDirectory);
    return fs.existsSync(path) && !(isDumpOwn && dump?.content === fingerprintOf(path)?.content);
  };
  return {
    directory,
    savedIndex(path, current) {
      const record = readRecord(dataDirectory);
      if (record.index === "first") {
        writeRecord(dataDirectory, { ...record, index: current });
        return current;
      }
      const dump = fingerprintOf(path);
      if (dump === undefined) return record.isDumpOwn ? undefined : record.index;
      // A foreign dump counts as up to date, so that it is not replaced until the data change.
      return dump.content === record.dump?.content ? record.index : current;
    },
    findForeignFiles(path) {
      const log = files.log?.endsWith(".manifest") ? dirname(files.log) : files.log;
      const hasLog = log !== undefined && log !== directory && fs.existsSync(log);
      return [...hasLog ? [log] : [], ...isForeignDump(path) ? [path] : []];
    },
    renameForeignFiles(paths, logger) {
      for (const path of paths) renameOutdated(path, unusedName(path), logger);
    },
    renameOutdatedDump(path, logger) {
      if (!fs.existsSync(path)) return;
      renameOutdated(path, isForeignDump(path) ? unusedName(path) : `${path}.outdated`, logger);
    },
    async prepare(file, path, logger) {
      const temporary = await moveIntoDirectory(file, directory);
      if (isForeignDump(path)) {
        const keptPath = unusedName(path);
        fs.renameSync(path, keptPath);
        logger.warn("keeping a dump that this node did not write", { path, as: keptPath });
      }
      return temporary;
    },
    recordWritten(path, index) {
      const record = readRecord(dataDirectory);
      writeRecord(dataDirectory, { ...record, dump: fingerprintOf(path), isDumpOwn: true, index });
      fs.rmSync(`${path}.outdated`, { force: true });
    },
  };
}

/** The name under which a file of a redis-server is kept. It replaces no other file. */
function unusedName(path: string): string {
  for (let number = 1;; number++) {
    const name = `${path}.replaced${number === 1 ? "" : `-${number}`}`;
    if (!fs.existsSync(name)) return name;
  }
}

function renameOutdated(path: string, as: string, logger: Logger): void {
  try {
    fs.renameSync(path, as);
    logger.warn("renamed an outdated file, so that no backup script copies it", { path, as });
  } catch (error) {
    logger.error("cannot rename an outdated file: move it away", {
      path,
      reason: messageOf(error),
    });
  }
}

/**
 * Moves a file into the directory, by copying if it is on another file system. Returns its path.
 */
async function moveIntoDirectory(file: string, directory: string): Promise<string> {
  const temporary = join(directory, "temp-balsa.rdb");
  try {
    fs.renameSync(file, temporary);
    return temporary;
  } catch (error) {
    if (errnoOf(error) !== "EXDEV") throw error;
  }
  try {
    await copyFile(file, temporary);
    const copy = await open(temporary, "r+");
    await copy.sync().finally(() => copy.close());
  } catch (error) {
    fs.rmSync(temporary, { force: true });
    throw error;
  }
  fs.rmSync(file);
  return temporary;
}

/** Fingerprints a file, or a manifest's files, by size, ends and time. Undefined if unreadable. */
function fingerprintOf(path: string | undefined): Fingerprint | undefined {
  if (path === undefined) return undefined;
  const hash = createHash("sha256");
  let modifiedS = 0;
  try {
    for (const file of path.endsWith(".manifest") ? filesOfManifest(path) : [path]) {
      const { size, mtimeMs } = fs.statSync(file);
      hash.update(`${size} `).update(endsOf(file, size));
      modifiedS = Math.max(modifiedS, Math.floor(mtimeMs / 1000));
    }
  } catch {
    return undefined;
  }
  return { content: hash.digest("hex"), modifiedS };
}

function filesOfManifest(manifest: string): string[] {
  return fs.readdirSync(dirname(manifest)).sort()
    .filter((name) => name.startsWith(basename(manifest, "manifest")))
    .map((name) => join(dirname(manifest), name));
}

function endsOf(path: string, size: number): Buffer {
  const ends = Buffer.alloc(2 * END_BYTES);
  const fd = fs.openSync(path, "r");
  try {
    fs.readSync(fd, ends, 0, END_BYTES, 0);
    fs.readSync(fd, ends, END_BYTES, END_BYTES, Math.max(0, size - END_BYTES));
    return ends;
  } finally {
    fs.closeSync(fd);
  }
}

/** A missing or unreadable record counts as empty. That causes a warning, but loses no data. */
function readRecord(dataDirectory: string): FilesRecord {
  try {
    const text = fs.readFileSync(join(dataDirectory, RECORD_FILE), "utf8");
    return v.parse(RECORD_SCHEMA, JSON.parse(text));
  } catch {
    return {};
  }
}

function writeRecord(dataDirectory: string, record: FilesRecord): void {
  fs.writeFileSync(join(dataDirectory, RECORD_FILE), JSON.stringify(record), { mode: 0o600 });
}
