import { Buffer } from "node:buffer";
import { createHash, type Hash } from "node:crypto";
import { type Bytes, fromUint8Array } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { RdbTarget } from "../../commands/rdb/value.ts";
import type { CopiesView, CopyFormat, CopyView } from "../../commands/server/cluster_view.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { RdbReader } from "../../server/features/rdb_export/rdb_files.ts";
import type { SnapshotReader } from "../../storage/snapshots/reader.ts";
import { type CopyInfo, encodeCopyHeader } from "./copy_file.ts";

/** The limit on open copies, because each one keeps a snapshot or an RDB file open. */
const COPIES_MAX = 4;
/** Reading a chunk of this size takes the event loop about half a millisecond. */
const CHUNK_BYTES = 64 * 1024;
/** A copy that nobody reads for this long is closed. */
const IDLE_MS = 60_000;

export interface CopiesOptions {
  readonly storage: NodeStorage;
  readonly logger: Logger;
  /** Makes a snapshot with all that is applied by now and synced, and opens it. */
  readonly openFreshSnapshot: () => Promise<SnapshotReader>;
  readonly clock: Clock;
}

interface Copy {
  readonly header: Buffer;
  readonly reader: Pick<SnapshotReader, "readChunk" | "close">;
  /** The snapshot to verify. Undefined for an RDB file, which has its own checksum. */
  readonly snapshot: SnapshotReader | undefined;
  /** The hash of the data up to `hashedBytes`, for a client that reads from start to end. */
  readonly hash: Hash;
  hashedBytes: number;
  usedMs: number;
}

/**
 * Copies of the data for `balsa backup`, `balsa export` and GET /backup, which clients read in
 * chunks.
 */
export class Copies implements CopiesView {
  readonly #options: CopiesOptions;
  readonly #openCopies = new Map<string, Copy>();
  /** The number of copies that are being opened. They count towards COPIES_MAX. */
  #openingCount = 0;
  #lastId = 0;

  constructor(options: CopiesOptions) {
    this.#options = options;
  }

  async open(
    format: CopyFormat = "backup",
    target?: RdbTarget,
    tenant?: Bytes,
  ): ReturnType<CopiesView["open"]> {
    const { logger } = this.#options;
    if (this.#openCopies.size + this.#openingCount >= COPIES_MAX) {
      return { ok: false, error: `${COPIES_MAX} backups are being read, try again later` };
    }
    this.#openingCount++;
    try {
      const copy = format === "rdb" ? this.#openRdb(target, tenant) : this.#openBackup();
      return { ok: true, ...await copy };
    } catch (error) {
      const reason = messageOf(error);
      logger.error("backup failed", { reason });
      return { ok: false, error: reason };
    } finally {
      this.#openingCount--;
    }
  }

  async #openBackup(): Promise<CopyView> {
    const { storage, openFreshSnapshot, clock } = this.#options;
    const reader = await openFreshSnapshot();
    const info = describeSnapshot(storage, reader, clock.wallMs());
    const header = encodeCopyHeader(info);
    const id = this.#add({ header, reader, snapshot: reader });
    return { id, bytes: header.length + info.bytes, index: info.index };
  }

  async #openRdb(target: RdbTarget | undefined, tenant?: Bytes): Promise<CopyView> {
    const { disk, rdb } = this.#options.storage;
    const file = await rdb.write(/* isKept */ false, { target, tenant });
    const reader = new RdbReader(disk, file);
    const id = this.#add({ header: Buffer.alloc(0), reader, snapshot: undefined });
    return { id, bytes: file.bytes, index: file.index, counts: file };
  }

  #add(opened: Pick<Copy, "header" | "reader" | "snapshot">): string {
    const id = String(++this.#lastId);
    const usedMs = this.#options.clock.monotonicMs();
    this.#openCopies.set(id, { ...opened, hash: createHash("sha256"), hashedBytes: 0, usedMs });
    return id;
  }

  read(id: string, offset: number): Bytes | undefined {
    const copy = this.#openCopies.get(id);
    if (copy === undefined) return undefined;
    copy.usedMs = this.#options.clock.monotonicMs();
    const { header, reader } = copy;
    if (offset < header.length) return fromUint8Array(header.subarray(offset));
    const at = offset - header.length;
    try {
      const data = reader.readChunk(at, CHUNK_BYTES);
      if (this.#hashAndVerify(copy, at, data)) return fromUint8Array(data);
    } catch (error) {
      this.#options.logger.error("a backup cannot be read", { reason: String(error) });
    }
    this.close(id);
    return undefined;
  }

  close(id: string): void {
    this.#openCopies.get(id)?.reader.close();
    this.#openCopies.delete(id);
  }

  /** Closes the copies that are no longer read. */
  tick(nowMs: number): void {
    for (const [id, { usedMs }] of this.#openCopies) if (nowMs - usedMs > IDLE_MS) this.close(id);
  }

  stop(): void {
    for (const id of [...this.#openCopies.keys()]) this.close(id);
  }

  /**
   * Hashes a chunk of a sequential read. Returns false if it is the last chunk, and the hash of the
   * whole file is wrong.
   */
  #hashAndVerify(copy: Copy, at: number, data: Uint8Array): boolean {
    const { snapshot } = copy;
    if (snapshot === undefined || at !== copy.hashedBytes || data.length === 0) return true;
    const { info } = snapshot;
    copy.hash.update(data);
    copy.hashedBytes += data.length;
    if (copy.hashedBytes < info.bytes || copy.hash.digest("hex") === info.sha256) return true;
    snapshot.reportDamage();
    this.#options.logger.error("backup abandoned: the local snapshot does not match its checksum", {
      index: info.index,
    });
    return false;
  }
}

/** Describes a snapshot of this node. A state without a time gets that of the wall clock. */
export function describeSnapshot(
  storage: NodeStorage,
  { info, applied }: SnapshotReader,
  wallMs: number,
): CopyInfo {
  const { version, logTimeMs, wall } = applied;
  const cluster = storage.log.identity?.clusterId ?? "";
  const timeMs = logTimeMs === 0 ? wallMs : logTimeMs + wall.offsetMs;
  return { ...info, cluster, version, timeMs, logTimeMs };
}
