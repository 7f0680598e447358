import { Buffer } from "node:buffer";
import {
  closeSync,
  createReadStream,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  type Stats,
  statSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import process from "node:process";
import { Readable, type Transform } from "node:stream";
import { setImmediate } from "node:timers/promises";
// A named import of zstd would keep Node.js before 22.15 from starting.
import * as zlib from "node:zlib";
import { maxOf, pushAll } from "../../src/base/arrays.ts";
import { fromUint8Array, utf8Decode } from "../../src/base/bytes.ts";
import { messageOf } from "../../src/base/errors.ts";
import { isAof } from "../../src/commands/rdb/aof_reader.ts";
import { RdbFileError, RdbFileReader } from "../../src/commands/rdb/file_reader.ts";
import { splitInline } from "../../src/resp/inline.ts";
import { UsageError } from "../usage_error.ts";

const CHUNK_BYTES = 2 ** 20;
const START_BYTES = 1024;

/** What `balsa import` reads: RDB files, or the files of an append-only log in their order. */
export interface Source {
  readonly files: readonly SourceFile[];
  readonly isAof: boolean;
  /** Undefined for a pipe. */
  readonly bytes: number | undefined;
  /** A description of the file that was chosen from a directory. */
  readonly note?: string;
  /** A dump that is newer than the log's last write, so the log may be obsolete. */
  readonly laterDump?: string;
}

export interface SourceFile {
  readonly name: string;
  /** Unless it is a pipe, it can be read again. */
  readonly chunks: AsyncIterable<Uint8Array>;
}

/** Finds what a path names: a file, "-" for a pipe, or a directory of Redis. Throws UsageError. */
export async function openSource(path: string): Promise<Source> {
  if (path === "-") return await openPipe();
  const stats = statsOf(path);
  if (stats.isDirectory()) return sourceOfDirectory(path);
  if (path.endsWith(".manifest")) return sourceOfManifest(path);
  const start = stats.isFile() ? await contentStart(path) : Buffer.alloc(0);
  refuseArchiveOrBackup(start, path);
  return sourceOfFiles([path], isAof(fromUint8Array(start)));
}

/** A source with these files, which may be temporary ones. */
export function sourceOfFiles(paths: readonly string[], isLog: boolean, note?: string): Source {
  let bytes: number | undefined = 0;
  for (const path of paths) {
    const stats = statsOf(path);
    bytes = bytes === undefined || !stats.isFile() ? undefined : bytes + stats.size;
  }
  const files = paths.map((path) => {
    const { isPacked, chunks } = contentOf(path);
    if (isPacked) bytes = undefined;
    return { name: path, chunks: rereadable(chunks, () => contentOf(path).chunks) };
  });
  return { files, isAof: isLog, bytes, note };
}

/** The RDB files of several sources as one source. */
export function joinSources(sources: readonly Source[]): Source {
  // NaN stands for an unknown size, and spreads to the sum.
  const bytes = sources.reduce((sum, { bytes = NaN }) => sum + bytes, 0);
  const files = sources.flatMap(({ files }) => files);
  return { files, isAof: false, bytes: Number.isNaN(bytes) ? undefined : bytes };
}

/** Yields `first`, and what `open` returns when it is read again. */
function rereadable<T>(first: AsyncIterable<T>, open: () => AsyncIterable<T>): AsyncIterable<T> {
  let next: AsyncIterable<T> | undefined = first;
  return {
    [Symbol.asyncIterator]() {
      const chunks = next ?? open();
      next = undefined;
      return chunks[Symbol.asyncIterator]();
    },
  };
}

function contentOf(path: string): ReturnType<typeof decompressed> {
  const isFile = statsOf(path).isFile();
  return decompressed(
    startOf(firstBytes(path)),
    path,
    (isPacked) =>
      isFile && !isPacked ? chunksOf(path) : createReadStream(path, { highWaterMark: CHUNK_BYTES }),
  );
}

/**
 * Reads a file with half the CPU time of a stream. Each chunk's buffer is reused for the next
 * chunk.
 */
async function* chunksOf(path: string): AsyncGenerator<Uint8Array> {
  const fd = openSync(path, "r");
  try {
    const bytes = Buffer.allocUnsafeSlow(CHUNK_BYTES);
    for (let length = readSync(fd, bytes); length > 0; length = readSync(fd, bytes)) {
      yield bytes.subarray(0, length);
      // Signals are handled between two chunks.
      await setImmediate();
    }
  } finally {
    closeSync(fd);
  }
}

async function contentStart(path: string): Promise<Buffer> {
  const { chunks } = contentOf(path);
  try {
    // The end of the loop closes the file.
    for await (const chunk of chunks) return startOf(chunk);
  } catch {
    // The file's reader reports the error.
  }
  return Buffer.alloc(0);
}

async function openPipe(): Promise<Source> {
  const name = "standard input";
  const packed = await peek(process.stdin);
  const content = decompressed(startOf(packed.start), name, () => packed.chunks);
  const { start, chunks } = await peek(content.chunks);
  refuseArchiveOrBackup(startOf(start), name);
  const files = [{ name, chunks }];
  return { files, isAof: isAof(fromUint8Array(startOf(start))), bytes: undefined };
}

function startOf({ buffer, byteOffset, byteLength }: Uint8Array): Buffer {
  return Buffer.from(buffer as ArrayBuffer, byteOffset, Math.min(START_BYTES, byteLength));
}

/**
 * The data in a redis-server's directory. Prefers the append-only log, which contains everything
 * that a dump does. Modification times do not decide, because copying a file changes them.
 */
function sourceOfDirectory(path: string): Source {
  const names = readdirSync(path).sort();
  const manifest = names.find(isManifest);
  if (manifest !== undefined) return sourceOfManifest(join(path, manifest));
  const logs = names.filter((name) => /^(?!temp-).*\.aof$/.test(name)).map((name) =>
    join(path, name)
  );
  for (const name of names) {
    const inner = join(path, name);
    if (!statsOf(inner).isDirectory()) continue;
    const manifests = readdirSync(inner).filter(isManifest);
    pushAll(logs, manifests.map((each) => join(inner, each)));
  }
  const dumps = names.filter((name) => name.endsWith(".rdb") && !/^temp-.*\.rdb$/.test(name));
  const dump = dumps.includes("dump.rdb") ? "dump.rdb" : dumps[0];
  if (logs.length > 1 || (dump !== "dump.rdb" && dumps.length > 1)) {
    const found = [...logs, ...dumps.map((name) => join(path, name))];
    throw new UsageError(`${path} has several data files, name one: ${found.join(", ")}`);
  }
  const [log] = logs;
  if (log === undefined && dump === undefined) {
    throw new UsageError(`${path} has no dump.rdb, appendonly.aof or appendonlydir of Redis`);
  }
  return sourceOfRedisFiles(log, dump === undefined ? undefined : join(path, dump));
}

/** The source for the log and the dump of a redis-server, of which at least one is given. */
export function sourceOfRedisFiles(log: string | undefined, dump: string | undefined): Source {
  if (log === undefined) return sourceOfFiles([dump!], /* isLog */ false, dump);
  const source = log.endsWith(".manifest") ? sourceOfManifest(log) : sourceOfFiles([log], true);
  if (dump === undefined) return { ...source, note: log };
  const note = `${log}, as Redis does with appendonly yes; to import ${dump}, name that file`;
  const changedAtMs = maxOf(source.files.map(({ name }) => statsOf(name).mtimeMs));
  // Compare with the time stored in the dump. Copying the files only makes the log look newer, so
  // it cannot cause a false alarm.
  const isDumpLater = createdAtMs(dump) > changedAtMs;
  return { ...source, note, laterDump: isDumpLater ? dump : undefined };
}

/** The time that an RDB file states, to the second; 0 if it states none. */
function createdAtMs(dump: string): number {
  try {
    for (const item of new RdbFileReader().push(fromUint8Array(firstBytes(dump)))) {
      if (item.kind === "aux" && item.name === "ctime") return Number(item.value) * 1000;
    }
  } catch (error) {
    if (!(error instanceof RdbFileError)) throw error;
  }
  return 0;
}

function isManifest(name: string): boolean {
  return /^(?!temp-).*\.manifest$/.test(name);
}

function sourceOfManifest(path: string): Source {
  const files = manifestFiles(path);
  const missing = files.find((file) => !existsSync(file));
  if (missing !== undefined) throw new UsageError(`${path} names ${missing}, which is not there`);
  return sourceOfFiles(files, /* isLog */ true);
}

interface ManifestLine {
  readonly file: string;
  readonly sequence: number;
  readonly type: string;
}

/** The base file (type b) and its increments (i), in order. A line is `file NAME seq 1 type b`. */
function manifestFiles(manifest: string): string[] {
  const lines = fromUint8Array(readFileSync(manifest)).split(/\r\n?|\n/)
    .filter((line) => line.trim() !== "" && !line.startsWith("#"))
    .map((line) => parseManifestLine(line, manifest));
  const ofType = (type: string) => lines.filter((line) => line.type === type);
  const increments = ofType("i").sort((a, b) => a.sequence - b.sequence);
  const files = [...ofType("b"), ...increments].map(({ file }) => join(dirname(manifest), file));
  if (files.length === 0) throw new UsageError(`${manifest} names no file`);
  return files;
}

function parseManifestLine(line: string, manifest: string): ManifestLine {
  const args = splitInline(line) ?? [];
  const fields = new Map(args.flatMap((word, i) => i % 2 === 0 ? [[word, args[i + 1]]] : []));
  const file = fields.get("file");
  // The files are in the manifest's directory.
  if (file === undefined || basename(file) !== file || !/^[bih]$/.test(fields.get("type") ?? "")) {
    throw new UsageError(`${manifest} has a line that cannot be read: ${utf8Decode(line)}`);
  }
  return { file: utf8Decode(file), sequence: Number(fields.get("seq")), type: fields.get("type")! };
}

function firstBytes(path: string): Uint8Array {
  if (!statsOf(path).isFile()) return new Uint8Array();
  const start = new Uint8Array(START_BYTES);
  const fd = openSync(path, "r");
  try {
    return start.subarray(0, readSync(fd, start));
  } finally {
    closeSync(fd);
  }
}

function statsOf(path: string): Stats {
  try {
    return statSync(path);
  } catch (error) {
    throw new UsageError(`cannot read ${path}: ${messageOf(error)}`);
  }
}

/** Compression formats, with their magic bytes in hex. */
const COMPRESSION_FORMATS = [
  { name: "gzip", start: "1f8b", unpacker: () => zlib.createGunzip({ chunkSize: CHUNK_BYTES }) },
  {
    name: "zstd",
    start: "28b52ffd",
    unpacker: () => zlib.createZstdDecompress?.({ chunkSize: CHUNK_BYTES }),
  },
  { name: "bzip2", start: "425a68" },
  { name: "xz", start: "fd377a585a00" },
  { name: "lz4", start: "04224d18" },
  { name: "zip", start: "504b0304" },
  { name: "7-Zip", start: "377abcaf271c" },
] as const satisfies readonly {
  readonly name: string;
  readonly start: string;
  readonly unpacker?: () => Transform | undefined;
}[];
/** The offset of the magic string in a tar archive. */
const TAR_MAGIC_AT = 257;
const TAR_MAGIC = "ustar";
const BACKUP_MAGIC = "balsa backup ";

/**
 * Returns the content of a file, decompressed if necessary. `start`: its first bytes. `open` is
 * passed whether it is compressed. Throws UsageError for an unsupported format.
 */
function decompressed(
  start: Buffer,
  name: string,
  open: (isPacked: boolean) => Readable | AsyncIterable<Uint8Array>,
): { readonly isPacked: boolean; readonly chunks: AsyncIterable<Uint8Array> } {
  const format = COMPRESSION_FORMATS.find((each) => start.toString("hex").startsWith(each.start));
  if (format === undefined) return { isPacked: false, chunks: open(/* isPacked */ false) };
  const unpacker = "unpacker" in format ? format.unpacker() : undefined;
  if (unpacker === undefined) {
    throw new UsageError(`${name} is compressed with ${format.name}: decompress it first`);
  }
  const chunks = open(/* isPacked */ true);
  const stream = chunks instanceof Readable ? chunks : Readable.from(chunks);
  stream.on("error", (error) => unpacker.destroy(error));
  return { isPacked: true, chunks: stream.pipe(unpacker) };
}

/** Throws UsageError if this is the start of an archive, or of a file of `balsa backup`. */
function refuseArchiveOrBackup(start: Buffer, name: string): void {
  if (start.toString("latin1", TAR_MAGIC_AT, TAR_MAGIC_AT + TAR_MAGIC.length) === TAR_MAGIC) {
    throw new UsageError(`${name} is a tar archive: unpack it first`);
  }
  if (start.toString("latin1", 0, BACKUP_MAGIC.length) === BACKUP_MAGIC) {
    throw new UsageError(`${name} is a Balsa backup: use balsa restore`);
  }
}

/** Returns the first chunk without consuming it: `chunks` still begins with that chunk. */
async function peek(
  chunks: AsyncIterable<Uint8Array>,
): Promise<{ readonly start: Uint8Array; readonly chunks: AsyncIterable<Uint8Array> }> {
  const iterator = chunks[Symbol.asyncIterator]();
  const first = iterator.next();
  async function* all() {
    for (let next = await first; !next.done; next = await iterator.next()) yield next.value;
  }
  // The next read throws the error.
  const result = await first.catch(() => undefined);
  const start = result === undefined || result.done ? new Uint8Array() : result.value;
  return { start, chunks: all() };
}
