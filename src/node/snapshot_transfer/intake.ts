import { Buffer } from "node:buffer";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { SNAPSHOT_WINDOW_BYTES } from "../../constants.ts";
import { diskMarginBytes } from "../../server/disk/disk_guard.ts";
import { crashPoint } from "../../storage/crash_point.ts";
import type { SnapshotInfo } from "../../storage/snapshots/snapshot.ts";
import { isDiskFull } from "../../storage/files.ts";
import { removePartFiles, SnapshotReceiver } from "../../storage/snapshots/receiver.ts";
import type { SnapshotStore } from "../../storage/snapshots/store.ts";
import { FRAME, type Frame } from "../../transport/frame.ts";
import { encodeJson } from "../../transport/json.ts";
import type { PeerConnection } from "../../transport/peer_connection.ts";
import type { FrameHandler } from "../../transport/peers.ts";
import { parseChunk, parseOffer, type TransferState } from "./frames.ts";

/** The file is synced after this many bytes, so that little is left to sync at the end. */
const SYNC_BYTES = 8 * 1024 * 1024;

export interface IntakeOptions {
  readonly store: SnapshotStore;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly fatal: (error: unknown) => void;
}

/**
 * Receives snapshots from peers, one at a time: a new connection replaces the one before. Frames
 * are handled in order from a queue, which the sender's window bounds.
 */
export class SnapshotIntake {
  /** The last offer, if it was refused for lack of space: its index, and the space it needs. */
  refusedOffer: { readonly index: number; readonly neededBytes: number } | undefined;
  readonly #options: IntakeOptions;
  #connection: PeerConnection | undefined;
  #receiver: SnapshotReceiver | undefined;
  #unsyncedBytes = 0;
  /** The end of the chain of promises that handles the received frames in order. */
  #queue: Promise<void> = Promise.resolve();
  #queuedBytes = 0;
  #isPaused = false;

  constructor(options: IntakeOptions) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#connection !== undefined;
  }

  /** Accepts a connection that a peer has opened to send a snapshot. */
  accept(connection: PeerConnection): FrameHandler {
    const handler: FrameHandler = {
      frame: (frame) => this.#enqueue(connection, frame),
      closed: () => {
        if (this.#connection === connection) this.#connection = undefined;
      },
    };
    if (this.#isPaused) {
      connection.close("it installs a snapshot");
      return handler;
    }
    const former = this.#connection;
    this.#connection = connection;
    former?.close("another transfer has begun");
    return handler;
  }

  /** Accepts nothing more until `resume`. Resolves once no work is in progress. */
  async pause(): Promise<void> {
    this.#isPaused = true;
    this.#connection?.close("it installs a snapshot");
    await this.#queue;
  }

  resume(): void {
    this.#isPaused = false;
  }

  /** Deletes what was received of a snapshot whose transfer nobody continues. */
  discard(): void {
    const { store } = this.#options;
    this.#receiver?.close();
    this.#receiver = undefined;
    removePartFiles(store.disk, store.directory);
  }

  stop(): void {
    this.#isPaused = true;
    this.#connection?.close("");
    this.#receiver?.close();
  }

  #enqueue(connection: PeerConnection, { type, payload }: Frame): void {
    if (type === FRAME.ping) return;
    if (this.#queuedBytes + payload.length > SNAPSHOT_WINDOW_BYTES * 2) {
      return connection.close("it sends more than was acknowledged");
    }
    // The frame reader reuses the payload's buffer.
    const copy = Buffer.from(payload);
    this.#queuedBytes += copy.length;
    this.#queue = this.#queue
      .then(() => this.#isCurrent(connection) ? this.#handle(connection, type, copy) : undefined)
      .catch((error) => this.#handleError(connection, error))
      .then(() => {
        this.#queuedBytes -= copy.length;
      });
  }

  #isCurrent(connection: PeerConnection): boolean {
    return this.#connection === connection && connection.isEstablished;
  }

  async #handle(connection: PeerConnection, type: number, payload: Buffer): Promise<void> {
    if (type === FRAME.snapshotOffer) {
      const info = parseOffer(payload);
      if (info !== undefined) return await this.#handleOffer(connection, info);
    } else if (type === FRAME.snapshotChunk && this.#receiver !== undefined) {
      const chunk = parseChunk(payload);
      if (chunk === undefined) return connection.close("a damaged chunk");
      return await this.#handleChunk(connection, this.#receiver, chunk.offset, chunk.data);
    }
    connection.close("it violated the protocol");
  }

  async #handleOffer(connection: PeerConnection, info: SnapshotInfo): Promise<void> {
    const { store, clock, logger } = this.#options;
    if (store.current?.sha256 === info.sha256 && store.holds(info)) {
      this.refusedOffer = undefined;
      return sendState(connection, { offset: info.bytes, isDone: true });
    }
    if (this.#receiver?.info.sha256 !== info.sha256) {
      this.#receiver?.close();
      this.#receiver = undefined;
      this.#receiver = await SnapshotReceiver.open(store.directory, info, store.disk, clock);
      this.#unsyncedBytes = 0;
    }
    const { offset } = this.#receiver;
    const { index, bytes } = info;
    const neededBytes = bytes - offset + diskMarginBytes(store.disk, store.directory);
    const freeBytes = store.disk.freeBytes(store.directory);
    if (freeBytes < neededBytes) {
      if (this.refusedOffer === undefined) {
        logger.warn("too little free disk space for a snapshot", { freeBytes, neededBytes });
      }
      this.refusedOffer = { index, neededBytes };
      return sendState(connection, { offset, error: "no space on the disk for the snapshot" });
    }
    this.refusedOffer = undefined;
    logger.info("receiving a snapshot", { index, bytes, offset, from: connection.remote.nodeId });
    if (offset === bytes) await this.#finish(connection, this.#receiver);
    else sendState(connection, { offset });
  }

  async #handleChunk(
    connection: PeerConnection,
    receiver: SnapshotReceiver,
    offset: number,
    data: Buffer,
  ): Promise<void> {
    // A chunk at another offset was sent before the transfer started over.
    if (!receiver.write(offset, data)) return;
    this.#unsyncedBytes += data.length;
    if (receiver.offset > receiver.info.bytes / 2) crashPoint("receive_half");
    if (receiver.offset === receiver.info.bytes) return await this.#finish(connection, receiver);
    if (this.#unsyncedBytes >= SYNC_BYTES) {
      this.#unsyncedBytes = 0;
      await receiver.sync();
    }
    sendState(connection, { offset: receiver.offset });
  }

  async #finish(connection: PeerConnection, receiver: SnapshotReceiver): Promise<void> {
    const { store, logger } = this.#options;
    const { info } = receiver;
    if (!await receiver.finish()) {
      logger.warn("received snapshot is damaged: its transfer starts again", { index: info.index });
      return sendState(connection, { offset: 0 });
    }
    this.#receiver = undefined;
    store.adopt(info);
    crashPoint("receive_done");
    logger.info("snapshot received", { index: info.index, bytes: info.bytes });
    sendState(connection, { offset: info.bytes, isDone: true });
  }

  #handleError(connection: PeerConnection, error: unknown): void {
    if (!isDiskFull(error)) return this.#options.fatal(error);
    this.#options.logger.error("disk full: a snapshot cannot be received");
    // The received part would take the space that the log needs.
    this.discard();
    sendState(connection, { offset: 0, error: "disk full" });
  }
}

/** Reports the receiver's progress to the sender. */
function sendState(
  connection: PeerConnection,
  { offset, isDone = false, error = "" }: Partial<TransferState>,
): void {
  connection.send(FRAME.snapshotState, encodeJson({ offset, isDone, error }));
}
