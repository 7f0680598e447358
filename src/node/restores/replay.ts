import type { Logger } from "../../base/log.ts";
import { loadCatalog } from "../../commands/acl/catalog.ts";
import { commands } from "../../commands/table.ts";
import type { Entry } from "../../raft/types.ts";
import { Waiters } from "../../server/features/blocked_clients/waiters.ts";
import { Touches, type TouchListener } from "../../server/clients/touches.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import type { LocalReplies } from "../../server/state_machine/local_replies.ts";
import { StateMachine } from "../../server/state_machine/state_machine.ts";
import { STATE_VERSION_NEWEST } from "../../state_versions.ts";
import { BackupError } from "../backups/copy_file.ts";
import type { Segment } from "../backups/objects.ts";
import type { GivenMoment } from "./given_moment.ts";
import { entryTimeMs } from "../backups/source.ts";
import { noNotifications } from "../../server/features/pubsub/notifications.ts";

/** state.db is written after this many bytes of entries. */
const FLUSH_BYTES = 32 * 1024 * 1024;

/** Where the replay ends: with the last entry up to an index, or up to a time of day. */
export type Moment = GivenMoment | "latest";

/** Called with each entry before it is applied, and with the keys that it changes. */
export interface ReplayObserver extends TouchListener {
  beforeEntry(entry: Entry, storage: NodeStorage): void;
}

/** Applies the log of a backup to restored data, by the state machine of the server. */
export class Replay {
  readonly #storage: NodeStorage;
  readonly #machine: StateMachine;
  readonly #touches: Touches;
  #observer: ReplayObserver | undefined;
  /** The entries that may not be flushed to state.db yet. */
  #unflushed: Entry[] = [];
  #unflushedBytes = 0;
  readonly #flushBytes: number;

  private constructor(storage: NodeStorage, logger: Logger, flushBytes: number) {
    const { ops, metadata } = storage;
    this.#storage = storage;
    this.#flushBytes = flushBytes;
    const touches = this.#touches = new Touches(metadata.changes.recorder);
    const waiters = new Waiters(() => touches.update(), metadata.waiters);
    touches.add(waiters);
    const local = { ...DISCARD_REPLIES, notifications: noNotifications() };
    this.#machine = new StateMachine(ops, metadata, waiters, local, {
      log: {
        entries: (from, to) => this.#unflushed.filter((e) => e.index >= from && e.index < to),
      },
      // Warnings are demoted, because the cluster refused the same commands and reported that then.
      logger: { ...logger, warn: (message, fields) => logger.debug(message, fields) },
    });
  }

  /** `cacheBytes`: the memory for values, if it is less than the default. */
  static async start(
    storage: NodeStorage,
    logger: Logger,
    cacheBytes = FLUSH_BYTES,
  ): Promise<Replay> {
    // ACL rules are checked while entries are applied.
    await loadCatalog(commands);
    return new Replay(storage, logger, Math.min(FLUSH_BYTES, cacheBytes));
  }

  observe(observer: ReplayObserver): void {
    this.#observer = observer;
    this.#touches.add(observer);
  }

  /**
   * Applies the entries of a segment up to a restore point. Returns false once that point is
   * reached. Throws BackupError if the data differ from those of the cluster.
   */
  apply(segment: Segment, until: Moment): boolean {
    const { ops } = this.#storage;
    if (segment.version > STATE_VERSION_NEWEST) {
      throw new BackupError(
        `its log is at version ${segment.version}, and this release knows ` +
          `${STATE_VERSION_NEWEST}: restore it with a newer one`,
      );
    }
    for (const entry of segment.entries) {
      if (entry.index <= ops.applied.index) continue;
      if (isAfter(entry, until)) return false;
      this.applyEntry(entry);
    }
    const { digest } = segment;
    if (digest === undefined || digest === ops.applied.digest) return true;
    throw new BackupError(
      `the log up to entry ${segment.last} gives other data here than it gave in the cluster`,
    );
  }

  /** Applies the next entry. */
  applyEntry(entry: Entry): void {
    this.#observer?.beforeEntry(entry, this.#storage);
    this.#unflushed.push(entry);
    this.#unflushedBytes += entry.data.length;
    this.#machine.apply(entry);
    if (this.#unflushedBytes >= this.#flushBytes) this.flush();
  }

  /** Flushes all changes to state.db. */
  flush(): void {
    this.#storage.ops.flushAll();
    this.#storage.ops.reload();
    this.#unflushed = [];
    this.#unflushedBytes = 0;
  }
}

function isAfter(entry: Entry, until: Moment): boolean {
  if (until === "latest") return false;
  return "index" in until ? entry.index > until.index : (entryTimeMs(entry) ?? 0) > until.timeMs;
}

/** The receiver of replies during a replay. It drops them all, because no client waits. */
const DISCARD_REPLIES: Omit<LocalReplies, "notifications"> = {
  node: 0,
  incarnation: 0,
  blocking: {
    node: 0,
    incarnation: 0,
    hasReadyReads: false,
    onBlocked() {},
    onAnswered() {},
    read: () => undefined,
    serveReads() {},
    onServed() {},
    onCancelled() {},
    onRetried() {},
    onDropped() {},
    onBlockedAgain() {},
  },
  pops: { node: 0, incarnation: 0, beforeReply() {}, onHoldEnded() {} },
  monotonicMs: () => 0,
  settle: () => undefined,
  reply() {},
  recordExpiryPass() {},
  onCommandApplied() {},
};
