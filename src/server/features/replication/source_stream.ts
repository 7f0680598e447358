import { pushAll } from "../../../base/arrays.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { quoted, quotedStart } from "../../../commands/help.ts";
import { tooLargeToCopy } from "../../../commands/memory_limit.ts";
import { keysOf, resolve } from "../../../commands/table.ts";
import { COMMAND_BYTES_MAX, DATABASE_COUNT } from "../../../constants.ts";
import { ARGUMENT_OVERHEAD_BYTES } from "../../../resp/decoder.ts";
import { ErrorReply } from "../../../resp/reply.ts";
import { CannotFollow } from "./full_sync.ts";

/** The bytes of commands for one log entry. A transaction may exceed this. */
const COMMANDS_BYTES = 256 * 1024;

/** Commands of RediSearch that change only its indexes and dictionaries. */
const INDEX_COMMAND = /^_?ft\._?(create|alter|alias|drop|dict|syn|config)/;

/** The commands between two offsets of the stream. */
export interface Portion {
  /** `(database count argument …) …`; empty if the source has only sent pings. */
  readonly words: readonly Bytes[];
  readonly offset: number;
  /** The database that is selected at `offset`. */
  readonly db: number;
}

/**
 * Groups the replication stream of the source (the Redis master that this cluster follows) into
 * portions, each of which is applied as one logged command. A transaction is never split. Offsets
 * are Redis's replication offsets: they count the bytes of the stream.
 */
export class SourceStream {
  /** The offset up to which the stream was read. */
  #offset: number;
  readonly #databaseCount: number;
  #db: number;
  /** The offset of the last portion. */
  #takenOffset: number;
  #args: Bytes[] = [];
  /** The last point outside a transaction, with the number of items of `#args` before it. */
  #boundary: { readonly offset: number; readonly db: number; readonly count: number };
  #isInTransaction = false;

  constructor(offset: number, db: number, databaseCount: number = DATABASE_COUNT) {
    this.#databaseCount = databaseCount;
    this.#offset = this.#takenOffset = offset;
    this.#db = db;
    this.#boundary = { offset, db, count: 0 };
  }

  /** Whether a portion is large enough to be applied. */
  get isFull(): boolean {
    return this.#boundary.offset - this.#takenOffset >= COMMANDS_BYTES;
  }

  /**
   * Throws CannotFollow if a command of `bytes` that begins with `argv` is too large, together with
   * its transaction. As for a client's request, the limit is twice `command-memory-limit`.
   */
  checkSize(argv: readonly Bytes[], bytes: number, limitBytes: number): void {
    const { offset, count } = this.#boundary;
    const transactionBytes = this.#offset - offset +
      (this.#args.length - count) * ARGUMENT_OVERHEAD_BYTES;
    if (transactionBytes + bytes <= 2 * limitBytes) return;
    const what = `${this.#isInTransaction ? "a transaction with " : ""}${describeWrite(argv)}`;
    throw new CannotFollow(tooLargeToCopy(what, limitBytes));
  }

  /**
   * Adds the next command. Returns true for REPLCONF GETACK. Throws CannotFollow, after which
   * `take` still returns the commands before the failed command or its transaction.
   */
  add(argv: readonly Bytes[]): boolean {
    this.#offset += requestBytes(argv);
    if (this.#offset - this.#boundary.offset > COMMAND_BYTES_MAX) {
      throw new CannotFollow(
        `a write or transaction of the source has more than ${COMMAND_BYTES_MAX / 2 ** 20} MiB`,
      );
    }
    const name = argv[0].toLowerCase();
    if (name === "select") this.#select(argv[1]);
    else if (name === "multi") this.#isInTransaction = true;
    else if (name === "exec") this.#isInTransaction = false;
    else if (!changesNoKeys(name, argv)) {
      const command = resolve(argv);
      if (command instanceof ErrorReply) throw new CannotFollow(command.text.replace(/^ERR /, ""));
      this.#args.push(String(this.#db), String(argv.length));
      pushAll(this.#args, argv);
    }
    if (!this.#isInTransaction) {
      this.#boundary = { offset: this.#offset, db: this.#db, count: this.#args.length };
    }
    return name === "replconf" && argv[1]?.toLowerCase() === "getack";
  }

  /**
   * Removes and returns the commands that can be applied. Undefined if the offset has not moved.
   */
  take(): Portion | undefined {
    const { offset, db, count } = this.#boundary;
    if (offset === this.#takenOffset) return undefined;
    this.#takenOffset = offset;
    this.#boundary = { offset, db, count: 0 };
    return { words: this.#args.splice(0, count), offset, db };
  }

  #select(text: Bytes = ""): void {
    const db = Number(text);
    if (!/^\d+$/.test(text) || db >= this.#databaseCount) {
      throw new CannotFollow(
        `the source writes to database ${quoted(text, 32)}, ` +
          `this cluster has ${this.#databaseCount}`,
      );
    }
    this.#db = db;
  }
}

/** Names a command of the source by its name and its first key. */
export function describeWrite(argv: readonly Bytes[]): string {
  const [name] = argv;
  if (name === undefined) return "a write of the source";
  const command = resolve(argv);
  const key = command instanceof ErrorReply ? argv[1] : keysOf(command, argv)[0];
  const target = key === undefined ? "" : ` of key '${quotedStart(key)}'`;
  return `the source's ${quoted(name, 32)}${target}`;
}

function changesNoKeys(name: string, argv: readonly Bytes[]): boolean {
  if (name === "ping" || name === "replconf") return true;
  if (!INDEX_COMMAND.test(name)) return false;
  if (!name.includes("drop")) return true;
  // FT.DROPINDEX deletes the indexed keys with DD, and FT.DROP without KEEPDOCS.
  const option = argv[2]?.toLowerCase() ?? "";
  return name.includes("dropindex") ? option !== "dd" : option.endsWith("keepdocs");
}

/** The size of a command in the stream, which always encodes it as an array of bulk strings. */
export function requestBytes(argv: readonly Bytes[]): number {
  let length = headerLength(argv.length);
  for (const { length: bytes } of argv) length += headerLength(bytes) + bytes + 2;
  return length;
}

/** `*3\r\n` or `$3\r\n` */
function headerLength(count: number): number {
  return String(count).length + 3;
}
