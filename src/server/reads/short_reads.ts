import { Prng } from "../../base/prng.ts";
import { DataContext } from "../../commands/data_context.ts";
import { resolve } from "../../commands/table.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { memoryBytes } from "../../resp/reply_slices.ts";
import type { TenantsTable } from "../../storage/metadata/tenants.ts";
import { Attempt } from "../../storage/misses/cache_misses.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { Pending } from "../clients/session.ts";
import type { QueuedCommand } from "../clients/transaction.ts";
import { asReader } from "./script_reads.ts";

/** The size limit for all reads that go to the log with a write, including their replies. */
const BYTES_MAX = 256 * 1024;
/** The working memory that one such read may use. */
const WORK_BYTES = 4 * BYTES_MAX;
/** Common reads whose reply may contain the entire value of their keys. */
const WHOLE_KEY_READS: ReadonlySet<string> = new Set(
  ("get mget json.get hgetall hkeys hvals smembers lrange xrange xrevrange " +
    "zrange zrevrange zrangebyscore zrevrangebyscore").split(" "),
);
/** The estimated memory overhead of each element in a reply, in bytes. */
const ELEMENT_BYTES = 64;
/**
 * The cap on estimates, because a read of a range may return only a small part of a large key. An
 * estimate at the cap means that the reply may have any size.
 */
export const ESTIMATE_BYTES_MAX: number = 16 * 1024 * 1024;

/**
 * Estimates the reply sizes of reads from this node's current data. Only reads with short replies
 * should go to the log, because a logged read delays writes, and cannot wait for memory or for its
 * client.
 */
export class ShortReads {
  readonly #context: DataContext;
  /**
   * The last read of each list that `areShort` has rejected. This avoids measuring the list again
   * each time that the waiting write is retried.
   */
  readonly #tooLong = new WeakSet<Pending>();

  constructor(ops: RedisOperations, tenants: TenantsTable) {
    this.#context = new DataContext(ops, new Prng(0), { tenants });
    this.#context.memoryBytes = WORK_BYTES;
  }

  /**
   * Whether these reads and their replies together fit into BYTES_MAX. Runs the reads to find out.
   */
  areShort(reads: readonly Pending[]): boolean {
    const last = reads[reads.length - 1];
    if (this.#tooLong.has(last)) return false;
    let bytesLeft = BYTES_MAX;
    let fits = false;
    this.#tryMeasure(() => {
      fits = reads.every((read) => (bytesLeft -= read.bytes + this.#measure(read, bytesLeft)) >= 0);
    });
    if (!fits) this.#tooLong.add(last);
    return fits;
  }

  /** Estimates the memory of a long reply. Returns 0 for a short one, or on a slow cache miss. */
  estimateLongReply(read: QueuedCommand): number {
    if (!WHOLE_KEY_READS.has(read.command.name)) return 0;
    let bytes = 0;
    this.#tryMeasure(() => {
      const keys = read.argv.slice(1, read.command.name === "mget" ? undefined : 2);
      for (const key of keys) {
        const record = this.#context.ops.findWithoutUse(read.db, key);
        const { dataBytes = 0, size = 0, type } = record ?? {};
        bytes += dataBytes + (type === "string" ? 0 : size * ELEMENT_BYTES);
      }
      // Further arguments, such as a range, may select only a short part. Run the read to find out.
      const mayBePart = read.argv.length > 1 + keys.length;
      if (bytes < BYTES_MAX || (mayBePart && this.#measure(read, BYTES_MAX) < BYTES_MAX)) bytes = 0;
    });
    return Math.min(bytes, ESTIMATE_BYTES_MAX);
  }

  /**
   * Calls `measure` on the current data. An error, or a cache miss on a slow disk, ends it early.
   */
  #tryMeasure(measure: () => void): void {
    const { applied, misses } = this.#context.ops;
    this.#context.beginEntry(applied);
    try {
      if (misses.isSlow) new Attempt(misses, /* isUrgent */ true).run(measure);
      else measure();
    } catch {
      // A limit was reached. Other errors are ignored too, because the real read will handle them.
    }
  }

  /** The size of a reply. Scripts and transactions are not measured. */
  #measure({ db, argv }: QueuedCommand, bytesMax: number): number {
    const resolved = resolve(argv);
    if (resolved instanceof ErrorReply) return 0;
    const command = asReader(resolved, argv);
    if (command.path !== "read" || command.runsScript || command.noScript) return 0;
    if (command.name === "keys") return Infinity;
    const context = this.#context;
    context.beginCommand(db, /* isLocal */ true, { noTouch: true, deepestFirst: false });
    return memoryBytes(context.runIsolatedRead(command, argv, bytesMax));
  }
}
