import { Prng } from "../../base/prng.ts";
import { DataContext } from "../../commands/data_context.ts";
import { resolve } from "../../commands/table.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { memoryBytes } from "../../resp/reply_slices.ts";
import type { TenantsTable } from "../../storage/metadata/tenants.ts";
import { Attempt } from "../../storage/misses/cache_misses.ts";
import type { RedisOperations } from "../../storage/redis_operations.ts";
import type { Pending } from "../clients/session.ts";
import { asReader } from "./script_reads.ts";

/** The size of all reads that go to the log with a write, and of their replies. */
const BYTES_MAX = 256 * 1024;
/** The memory that one of them may use. */
const WORK_BYTES = 4 * BYTES_MAX;

/**
 * Estimates the replies of reads from this node's current data. Only short ones should go to the
 * log, where a read cannot wait for memory or for its client, and delays writes.
 */
export class ShortReads {
  readonly #context: DataContext;
  /** The last reads of lists that were too long, as the write after them is tried repeatedly. */
  readonly #tooLong = new WeakSet<Pending>();

  constructor(ops: RedisOperations, tenants: TenantsTable) {
    this.#context = new DataContext(ops, new Prng(0), { tenants });
    this.#context.memoryBytes = WORK_BYTES;
  }

  areShort(reads: readonly Pending[]): boolean {
    const last = reads[reads.length - 1];
    if (this.#tooLong.has(last)) return false;
    const { applied, misses } = this.#context.ops;
    this.#context.beginEntry(applied);
    let bytesLeft = BYTES_MAX;
    let fits = false;
    const measure = () =>
      fits = reads.every((read) => (bytesLeft -= this.#bytesOf(read, bytesLeft)) >= 0);
    try {
      if (misses.isSlow) new Attempt(misses, true).run(measure);
      else measure();
    } catch {
      // A limit was reached. The read itself gets any other error too, and handles it.
    }
    if (!fits) this.#tooLong.add(last);
    return fits;
  }

  /** Scripts and transactions count only with their requests. */
  #bytesOf({ db, argv, bytes }: Pending, bytesMax: number): number {
    const known = resolve(argv);
    if (known instanceof ErrorReply) return bytes;
    const command = asReader(known, argv);
    if (command.path !== "read" || command.runsScript || command.noScript) return bytes;
    if (command.name === "keys") return Infinity;
    const context = this.#context;
    context.beginCommand(db, true, { noTouch: true, deepestFirst: false });
    return bytes + memoryBytes(context.readAside(command, argv, bytesMax));
  }
}
