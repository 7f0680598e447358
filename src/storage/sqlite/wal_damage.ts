import { readFileSync, writeFileSync } from "node:fs";
import { errnoOf } from "../../base/errors.ts";
import type { Disk } from "../disk_interface.ts";
import { readAll } from "../files.ts";
import { SqliteError } from "./types.ts";

/** The layout of a -wal file: https://www.sqlite.org/fileformat.html#the_write_ahead_log */
export const WAL_HEADER_BYTES = 32;
export const FRAME_HEADER_BYTES = 24;
/** The lowest bit says that checksums read big-endian words. */
const MAGIC = 0x377f0682;
const WAL_VERSION = 3007000;
/** The page sizes of the logs of all releases, for a file whose header is damaged. */
const PAGE_SIZES = [8192, 4096];
/** The number of frames that `suspectsWalDamage` reads between two pauses. */
const STEP_FRAMES = 16;

/** The offsets of fields in the file's header, and in the header of a frame. */
const HEADER = { magic: 0, version: 4, pageBytes: 8, salt: 16, checksum: 24 } as const;
const FRAME = { pageNumber: 0, commitSize: 4, salt: 8, checksum: 16 } as const;

type Checksum = readonly [number, number];

interface WalHeader {
  readonly pageBytes: number;
  readonly isLittleEndian: boolean;
  /**
   * Frames with another salt are left over from before the file restarted. Undefined if unknown.
   */
  readonly salt?: bigint;
  readonly checksum?: Checksum;
}

/** Fills `view` from a position of a file. Returns false at its end. */
type Fill = (view: DataView, position: number) => boolean;

/** The part of a -wal file that SQLite would read. */
export interface WalContent {
  /** Changes whenever the file restarts. Undefined if there is no valid header. */
  readonly salt: string | undefined;
  /** The number of frames up to the last valid commit. */
  readonly frames: number;
}

/**
 * The offset of damage in the -wal file of a database that syncs every commit. SQLite takes the
 * first invalid frame for the end of the file, and ignores all later commits. If a valid frame
 * follows a commit at or after the invalid frame, that commit was synced, so the frame is damaged
 * and was not just torn by a crash.
 */
export function findWalDamage(disk: Disk, databasePath: string): number | undefined {
  return withReader(disk, `${databasePath}-wal`, (fill) => {
    for (const header of readHeaders(fill)) {
      const { brokenAt, continuesAfterDamage } = readFrames(header, fill);
      if (continuesAfterDamage) return brokenAt;
    }
  });
}

/**
 * Like `findWalDamage`, but in steps. After each step it awaits `pause` with the bytes read. Only
 * the result false is certain, because concurrent writes can look like damage.
 */
export async function suspectsWalDamage(
  disk: Disk,
  databasePath: string,
  pause: (bytes: number) => Promise<void>,
): Promise<boolean> {
  const path = `${databasePath}-wal`;
  for (const header of withReader(disk, path, readHeaders) ?? []) {
    const frames = new FrameReader(header);
    const step = (fill: Fill): boolean => {
      for (let left = STEP_FRAMES; left > 0; left--) if (!frames.readNext(fill)) return false;
      return true;
    };
    while (withReader(disk, path, step)) await pause(STEP_FRAMES * header.pageBytes);
    if (frames.continuesAfterDamage) return true;
  }
  return false;
}

/** Reads all of a database's -wal file. */
export function readWal(disk: Disk, databasePath: string): WalContent {
  return withReader(disk, `${databasePath}-wal`, (fill) => {
    const [header] = readHeaders(fill);
    if (header?.salt === undefined) return undefined;
    return { salt: header.salt.toString(16), frames: readFrames(header, fill).committed };
  }) ?? { salt: undefined, frames: 0 };
}

/** Like `readWal`, but reads only the header. */
export function readWalSalt(disk: Disk, databasePath: string): WalContent["salt"] {
  const path = `${databasePath}-wal`;
  return withReader(disk, path, (fill) => readHeaders(fill)[0]?.salt?.toString(16));
}

/** Some pages of a database, and a checksum of their contents. */
export interface PageSample {
  readonly pageBytes: number;
  readonly numbers: readonly number[];
  readonly checksum: Checksum;
}

/** The pages of the frames [from, to) of a -wal file, as they are after the last of these. */
export function sampleWal(
  disk: Disk,
  databasePath: string,
  [from, to]: readonly [number, number],
): PageSample | undefined {
  return withReader(disk, `${databasePath}-wal`, (fill) => {
    const [header] = readHeaders(fill);
    if (header?.salt === undefined || from >= to) return undefined;
    const { pageBytes } = header;
    const frame = new DataView(new ArrayBuffer(FRAME_HEADER_BYTES + pageBytes));
    const numbers: number[] = [];
    let checksum: Checksum = [0, 0];
    for (let at = to - 1; at >= from; at--) {
      if (!fill(frame, WAL_HEADER_BYTES + at * frame.byteLength)) return undefined;
      const number = frame.getUint32(FRAME.pageNumber);
      if (numbers.includes(number)) continue;
      numbers.push(number);
      checksum = sampleChecksum(frame, FRAME_HEADER_BYTES, checksum);
    }
    return { pageBytes, numbers, checksum };
  });
}

/**
 * Whether the main file has the sampled pages. The database must not be open, because closing the
 * file after the read would drop its locks.
 */
export function hasSample(disk: Disk, databasePath: string, sample: PageSample): boolean {
  const { pageBytes, numbers } = sample;
  return withReader(disk, databasePath, (fill) => {
    const page = new DataView(new ArrayBuffer(pageBytes));
    let checksum: Checksum = [0, 0];
    for (const number of numbers) {
      if (!fill(page, (number - 1) * pageBytes)) return false;
      checksum = sampleChecksum(page, 0, checksum);
    }
    return isSameChecksum(checksum, sample.checksum);
  }) ?? false;
}

/**
 * Gives all frames of a -wal file valid checksums, so that SQLite reads past damage. Use it on a
 * copy, and only where the rows have checksums of their own.
 */
export function acceptAllFrames(databasePath: string): void {
  const file = readFileSync(`${databasePath}-wal`);
  rewriteFrames(file);
  writeFileSync(`${databasePath}-wal`, file);
}

/** Moves the frames that have the file's salt to its front, and recomputes all checksums. */
function rewriteFrames(file: Uint8Array): void {
  const view = new DataView(file.buffer, file.byteOffset, file.length);
  if (file.length < WAL_HEADER_BYTES) return;
  for (const { pageBytes, isLittleEndian, salt: headerSalt } of headersOf(view)) {
    const frameOffsets: number[] = [];
    const frameBytes = FRAME_HEADER_BYTES + pageBytes;
    for (let at = WAL_HEADER_BYTES; at + frameBytes <= file.length; at += frameBytes) {
      frameOffsets.push(at);
    }
    const salts = frameOffsets.map((at) => view.getBigUint64(at + FRAME.salt));
    // If the header is damaged, take the first salt that two consecutive frames share.
    const salt = headerSalt ?? salts.find((each, i) => each !== 0n && each === salts[i + 1]);
    if (salt === undefined) continue;
    const store = (at: number, checksum: Checksum): void => {
      checksum.forEach((word, half) => view.setInt32(at + 4 * half, word));
    };
    view.setUint32(HEADER.magic, isLittleEndian ? MAGIC : MAGIC + 1);
    view.setUint32(HEADER.version, WAL_VERSION);
    view.setUint32(HEADER.pageBytes, pageBytes);
    view.setBigUint64(HEADER.salt, salt);
    let checksum = walChecksum(view, 0, HEADER.checksum, [0, 0], isLittleEndian);
    store(HEADER.checksum, checksum);
    const hasPage = (at: number) => view.getUint32(at + FRAME.pageNumber) !== 0;
    const kept = frameOffsets.filter((at, i) => salts[i] === salt && hasPage(at));
    for (const [number, from] of kept.entries()) {
      const at = frameOffsets[number];
      file.copyWithin(at, from, from + frameBytes);
      checksum = walChecksum(view, at, at + FRAME.salt, checksum, isLittleEndian);
      const pageAt = at + FRAME_HEADER_BYTES;
      checksum = walChecksum(view, pageAt, at + frameBytes, checksum, isLittleEndian);
      store(at + FRAME.checksum, checksum);
    }
    return;
  }
}

/** Runs `read` on a file, unless it is missing or empty. */
function withReader<T>(disk: Disk, path: string, read: (fill: Fill) => T): T | undefined {
  if (!disk.size(path)) return undefined;
  const fd = disk.open(path, "r");
  try {
    return read((view, position) =>
      readAll(disk, fd, new Uint8Array(view.buffer), position) === view.buffer.byteLength
    );
  } catch (cause) {
    if (errnoOf(cause) !== "EIO") throw cause;
    throw new SqliteError(`${path}: it cannot be read`, "SQLITE_CORRUPT", { cause });
  } finally {
    disk.close(fd);
  }
}

function readHeaders(fill: Fill): WalHeader[] {
  const view = new DataView(new ArrayBuffer(WAL_HEADER_BYTES));
  return fill(view, 0) ? headersOf(view) : [];
}

/** The header or, if it is damaged, the candidates for what it may have been. */
function headersOf(view: DataView): WalHeader[] {
  const magic = view.getUint32(HEADER.magic);
  const isLittleEndian = magic === MAGIC;
  const checksum = storedChecksumAt(view, HEADER.checksum);
  const isIntact = (magic & ~1) === MAGIC &&
    isSameChecksum(checksum, walChecksum(view, 0, HEADER.checksum, [0, 0], isLittleEndian));
  if (!isIntact) return PAGE_SIZES.map((pageBytes) => ({ pageBytes, isLittleEndian: true }));
  const pageBytes = view.getUint32(HEADER.pageBytes);
  return [{ pageBytes, isLittleEndian, salt: view.getBigUint64(HEADER.salt), checksum }];
}

function readFrames(header: WalHeader, fill: Fill): FrameReader {
  const frames = new FrameReader(header);
  while (frames.readNext(fill));
  return frames;
}

/** Reads and validates the frames of a -wal file one by one. */
class FrameReader {
  /** The position of the first invalid frame. */
  brokenAt: number | undefined;
  /** Whether a valid frame follows a commit that is at or after the first invalid frame. */
  continuesAfterDamage = false;
  /** The number of frames up to the last valid commit. */
  committed = 0;
  readonly #header: WalHeader;
  readonly #frame: DataView;
  #position = WAL_HEADER_BYTES;
  /** The checksum stored in the previous frame, from which the next frame's checksum continues. */
  #previousChecksum: Checksum;
  /** Whether the previous frame ended a transaction. */
  #isAfterCommit = false;

  constructor(header: WalHeader) {
    this.#header = header;
    this.#frame = new DataView(new ArrayBuffer(FRAME_HEADER_BYTES + header.pageBytes));
    this.brokenAt = header.checksum === undefined ? 0 : undefined;
    this.#previousChecksum = header.checksum ?? [0, 0];
  }

  /** Returns false at the end of the file. */
  readNext(fill: Fill): boolean {
    const { isLittleEndian, salt } = this.#header;
    const frame = this.#frame;
    if (!fill(frame, this.#position)) return false;
    const stored = storedChecksumAt(frame, FRAME.checksum);
    const isCurrent = frame.getUint32(FRAME.pageNumber) !== 0 &&
      (salt === undefined || frame.getBigUint64(FRAME.salt) === salt);
    // The checksum covers the frame's header before the salt, and then its page.
    const ofHeader = walChecksum(frame, 0, FRAME.salt, this.#previousChecksum, isLittleEndian);
    const end = frame.byteLength;
    const isValid = isCurrent &&
      isSameChecksum(stored, walChecksum(frame, FRAME_HEADER_BYTES, end, ofHeader, isLittleEndian));
    this.continuesAfterDamage ||= isValid && this.#isAfterCommit && this.brokenAt !== undefined;
    if (!isValid) this.brokenAt ??= this.#position;
    this.#isAfterCommit = isCurrent && frame.getUint32(FRAME.commitSize) !== 0;
    this.#position += frame.byteLength;
    if (this.#isAfterCommit && this.brokenAt === undefined) {
      this.committed = (this.#position - WAL_HEADER_BYTES) / frame.byteLength;
    }
    this.#previousChecksum = stored;
    return true;
  }
}

/** Continues SQLite's checksum over the bytes from `from` to before `to`. */
function walChecksum(
  view: DataView,
  from: number,
  to: number,
  [first, second]: Checksum,
  isLittleEndian: boolean,
): Checksum {
  for (let at = from; at < to; at += 8) {
    first = (first + view.getInt32(at, isLittleEndian) + second) | 0;
    second = (second + view.getInt32(at + 4, isLittleEndian) + first) | 0;
  }
  return [first, second];
}

/** Continues the checksum of a PageSample over the page that fills `view` from `from` on. */
function sampleChecksum(view: DataView, from: number, previous: Checksum): Checksum {
  return walChecksum(view, from, view.byteLength, previous, /* isLittleEndian */ true);
}

function storedChecksumAt(view: DataView, at: number): Checksum {
  return [view.getInt32(at), view.getInt32(at + 4)];
}

function isSameChecksum(a: Checksum, b: Checksum): boolean {
  return a[0] === b[0] && a[1] === b[1];
}
