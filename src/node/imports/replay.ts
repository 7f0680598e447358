import type { Bytes } from "../../base/bytes.ts";
import { Prng } from "../../base/prng.ts";
import { DataContext } from "../../commands/data_context.ts";
import { RdbFileError } from "../../commands/rdb/file_reader.ts";
import { withFooter } from "../../commands/rdb/footer.ts";
import { resolve } from "../../commands/table.ts";
import { ErrorReply } from "../../resp/reply.ts";
import type { NodeStorage } from "../../server/node_storage.ts";

/** After this many commands, the replay checks whether its changes must be flushed. */
const COMMANDS_PER_CHECK = 256;
/** Changes are written when they take this much memory. */
const CHANGED_BYTES_MAX = 48 * 1024 * 1024;

/** The command that loads a library of an RDB file. */
export function libraryCommand({ content }: { readonly content: Bytes }): readonly Bytes[] {
  return ["FUNCTION", "RESTORE", withFooter(content), "REPLACE"];
}

/** Runs the commands of an append-only file on the data of a directory that no node uses. */
export class Replay {
  readonly #storage: NodeStorage;
  readonly #context: DataContext;
  /** The commands since MULTI. */
  #transaction: (readonly Bytes[])[] | undefined;
  #writeCount = 0;

  constructor(storage: NodeStorage) {
    this.#storage = storage;
    const { ops, metadata } = storage;
    this.#context = new DataContext(ops, new Prng(0), metadata);
    this.#context.beginEntry(ops.applied);
  }

  /** Commands after a MULTI without its EXEC, which have not run. */
  get queuedCommandCount(): number {
    return this.#transaction?.length ?? 0;
  }

  /** Runs a command. Returns the reason if the data may now differ from the original. */
  run(argv: readonly Bytes[]): string | undefined {
    const name = argv[0].toLowerCase();
    if (name === "multi") {
      this.#transaction = [];
      return undefined;
    }
    if (name === "exec") {
      const commands = this.#transaction ?? [];
      this.#transaction = undefined;
      const problems = commands.map((each) => this.#runOne(each));
      return problems.find((problem) => problem !== undefined);
    }
    if (this.#transaction === undefined) return this.#runOne(argv);
    this.#transaction.push(argv);
    return undefined;
  }

  /** Flushes the remaining changes. */
  finish(): void {
    this.#endEntry();
    this.#storage.ops.flushAll();
  }

  #runOne(argv: readonly Bytes[]): string | undefined {
    const context = this.#context;
    if (argv[0].toLowerCase() === "select") {
      const db = Number(argv[1]);
      // Fail, because the following commands must not run in the previous database.
      if (!/^\d+$/.test(argv[1]) || db >= context.databaseCount) {
        const databaseCount = context.databaseCount;
        throw new RdbFileError(
          `the log selects database ${argv[1]}, and --databases is at most ${databaseCount}`,
        );
      }
      context.db = db;
      return undefined;
    }
    const command = resolve(argv);
    if (command instanceof ErrorReply) return command.text;
    // PUBLISH and the like change no data.
    if (command.path !== "write") return undefined;
    // Keys do not expire, as on a replica of the server that wrote the file.
    context.isFromSource = true;
    const reply = command.run(context, argv);
    if (++this.#writeCount % COMMANDS_PER_CHECK === 0) this.#endEntry();
    return reply instanceof ErrorReply ? reply.text : undefined;
  }

  /** Ends a batch of commands, which the storage treats as one applied log entry. */
  #endEntry(): void {
    const { ops, metadata } = this.#storage;
    // Discard the recorded changes, because the change feed begins with the new cluster.
    metadata.changes.recorder.take();
    ops.setApplied(ops.applied);
    if (ops.memory.dirtyBytes > CHANGED_BYTES_MAX) ops.flushAll();
  }
}
