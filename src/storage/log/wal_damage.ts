import type { Disk } from "../disk_interface.ts";
import { LogCorruptError } from "../errors.ts";

/** The layout of a -wal file: https://www.sqlite.org/fileformat.html#the_write_ahead_log */
const HEADER_BYTES = 32;
const FRAME_HEADER_BYTES = 24;
/** The lowest bit says that checksums read big-endian words. */
const MAGIC = 0x377f0682;
/** The page sizes of the logs of all releases, for a file whose header is damaged. */
const PAGE_SIZES = [8192, 4096];

type Checksum = readonly [number, number];

interface WalHeader {
  readonly pageBytes: number;
  readonly isLittleEndian: boolean;
  /** Frames with another salt are left from before the file restarted. Undefined if unknown. */
  readonly salt?: bigint;
  readonly checksum?: Checksum;
}

/**
 * Throws LogCorruptError if SQLite would ignore durable commits in this -wal file: it takes the
 * first invalid frame for the end. A transaction begins only after the fsync of the one before. So
 * a commit that another frame continues was complete, and no crash explains a break before it.
 */
export function checkWal(disk: Disk, path: string): void {
  if ((disk.size(path) ?? 0) < HEADER_BYTES) return;
  const fd = disk.open(path, "r");
  try {
    const fill = (view: DataView, position: number): boolean => {
      const bytes = new Uint8Array(view.buffer);
      for (let done = 0; done < bytes.length;) {
        const count = disk.read(fd, bytes, done, bytes.length - done, position + done);
        if (count === 0) return false;
        done += count;
      }
      return true;
    };
    const view = new DataView(new ArrayBuffer(HEADER_BYTES));
    fill(view, 0);
    for (const header of headersOf(view)) {
      const position = findDamage(header, fill);
      if (position === undefined) continue;
      throw new LogCorruptError(path, `offset ${position}`, "it is damaged, and commits follow");
    }
  } finally {
    disk.close(fd);
  }
}

/** The header, or those that the file may have had if it is damaged. */
function headersOf(view: DataView): WalHeader[] {
  const magic = view.getUint32(0);
  const isLittleEndian = magic === MAGIC;
  const checksum = storedAt(view, 24);
  if ((magic & ~1) !== MAGIC || !isSame(checksum, sum(view, 0, 24, [0, 0], isLittleEndian))) {
    return PAGE_SIZES.map((pageBytes) => ({ pageBytes, isLittleEndian: true }));
  }
  return [{ pageBytes: view.getUint32(8), isLittleEndian, salt: view.getBigUint64(16), checksum }];
}

/** The position of the first invalid part, if a durable commit lies at or after it. */
function findDamage(
  header: WalHeader,
  fill: (view: DataView, position: number) => boolean,
): number | undefined {
  const { isLittleEndian, pageBytes } = header;
  const frame = new DataView(new ArrayBuffer(FRAME_HEADER_BYTES + pageBytes));
  let brokenAt = header.checksum === undefined ? 0 : undefined;
  let before = header.checksum ?? [0, 0];
  let isAfterCommit = false;
  for (let position = HEADER_BYTES; fill(frame, position); position += frame.byteLength) {
    const stored = storedAt(frame, 16);
    const isCurrent = frame.getUint32(0) !== 0 &&
      (header.salt === undefined || frame.getBigUint64(8) === header.salt);
    const start = sum(frame, 0, 8, before, isLittleEndian);
    const continues = isCurrent &&
      isSame(stored, sum(frame, FRAME_HEADER_BYTES, frame.byteLength, start, isLittleEndian));
    if (continues && isAfterCommit && brokenAt !== undefined) return brokenAt;
    if (!continues) brokenAt ??= position;
    isAfterCommit = isCurrent && frame.getUint32(4) !== 0;
    before = stored;
  }
  return undefined;
}

/** Continues SQLite's checksum over the bytes from `from` to before `to`. */
function sum(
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

function storedAt(view: DataView, at: number): Checksum {
  return [view.getInt32(at), view.getInt32(at + 4)];
}

function isSame(a: Checksum, b: Checksum): boolean {
  return a[0] === b[0] && a[1] === b[1];
}
