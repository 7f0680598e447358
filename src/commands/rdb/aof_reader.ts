import type { Bytes } from "../../base/bytes.ts";
import { RdbFileError, RdbFileReader, type RdbItem } from "./file_reader.ts";

/**
 * The maximum length of a header line, or of an annotation (which begins with #). A longer line
 * means that the file is corrupt.
 */
const LINE_BYTES_MAX = 64 * 1024;
/** The maximum number of arguments of a command. */
const ARGUMENTS_MAX = 2 ** 24;
/** The maximum length of one argument. */
const ARGUMENT_BYTES_MAX = 512 * 2 ** 20;

/** Thrown when the bytes end within a command. */
class IncompleteCommand extends Error {
  readonly neededBytes: number;

  constructor(neededBytes: number) {
    super();
    this.neededBytes = neededBytes;
  }
}

/** Reads the commands of an append-only file of Redis in chunks. */
class AofReader {
  #chunks: Bytes[] = [];
  #bufferedBytes = 0;
  /** Parsing resumes when this many bytes are buffered. */
  #neededBytes = 0;
  /** The file offset of the buffered bytes. `#at` is the read position within them. */
  #offset: number;
  #bytes: Bytes = "";
  #at = 0;

  /** `offset`: where the first command begins in the file. */
  constructor(offset = 0) {
    this.#offset = offset;
  }

  /** Where the last whole command ends. */
  get offset(): number {
    return this.#offset;
  }

  /** The number of buffered bytes after the last whole command. */
  get incompleteBytes(): number {
    return this.#bufferedBytes;
  }

  /** The commands that `chunk` completes. Throws RdbFileError, after those before the damage. */
  *push(chunk: Bytes): Generator<readonly Bytes[]> {
    this.#chunks.push(chunk);
    this.#bufferedBytes += chunk.length;
    if (this.#bufferedBytes < this.#neededBytes) return;
    this.#bytes = this.#chunks.join("");
    this.#at = 0;
    this.#neededBytes = 0;
    for (let start = 0; start < this.#bytes.length; start = this.#at) {
      let argv: readonly Bytes[];
      try {
        argv = this.#readCommand();
      } catch (error) {
        if (!(error instanceof IncompleteCommand)) throw error;
        this.#at = start;
        this.#neededBytes = error.neededBytes - start;
        break;
      }
      this.#offset += this.#at - start;
      if (argv.length > 0) yield argv;
    }
    const rest = this.#bytes.slice(this.#at);
    this.#bytes = "";
    this.#chunks = [rest];
    this.#bufferedBytes = rest.length;
  }

  /** The arguments of the next command; none for an annotation such as `#TS:1700000000`. */
  #readCommand(): readonly Bytes[] {
    const first = this.#readLine();
    if (first[0] === "#") return [];
    const argv: Bytes[] = [];
    for (let left = this.#parseLength(first, "*", ARGUMENTS_MAX); left > 0; left--) {
      const length = this.#parseLength(this.#readLine(), "$", ARGUMENT_BYTES_MAX);
      const end = this.#at + length;
      if (end + 2 > this.#bytes.length) throw new IncompleteCommand(end + 2);
      argv.push(this.#bytes.slice(this.#at, end));
      if (this.#bytes[end] !== "\r" || this.#bytes[end + 1] !== "\n") throw this.#damageError();
      this.#at = end + 2;
    }
    return argv;
  }

  #readLine(): Bytes {
    const end = this.#bytes.indexOf("\r\n", this.#at);
    const length = (end < 0 ? this.#bytes.length : end) - this.#at;
    if (length > LINE_BYTES_MAX) throw this.#damageError();
    if (end < 0) throw new IncompleteCommand(this.#bytes.length + 1);
    const line = this.#bytes.slice(this.#at, end);
    this.#at = end + 2;
    return line;
  }

  #parseLength(line: Bytes, prefix: Bytes, max: number): number {
    const value = line[0] === prefix && /^.\d{1,10}$/.test(line) ? Number(line.slice(1)) : Infinity;
    if (value > max) throw this.#damageError();
    return value;
  }

  #damageError(): RdbFileError {
    return new RdbFileError(`the file is damaged at byte ${this.#offset}: no command begins there`);
  }
}

/** A command in an append-only file. */
export interface AofCommand {
  readonly kind: "command";
  readonly argv: readonly Bytes[];
}

/** Reads an append-only file of Redis in chunks: data in RDB format, commands, or both. */
export class AofFileReader {
  #rdbReader: RdbFileReader | undefined;
  #commandReader: AofReader | undefined;

  /** The items that `chunk` completes. Throws RdbFileError, after the items before the damage. */
  *push(chunk: Bytes): Generator<RdbItem | AofCommand> {
    if (chunk === "") return;
    if (this.#rdbReader === undefined && this.#commandReader === undefined) {
      if (/^[*#]/.test(chunk)) this.#commandReader = new AofReader();
      else this.#rdbReader = new RdbFileReader({ mayContinue: true });
    }
    let rest = chunk;
    if (this.#commandReader === undefined) {
      yield* this.#rdbReader!.push(chunk);
      if (this.#rdbReader!.endsAt === undefined) return;
      rest = this.#rdbReader!.takeRest();
      this.#commandReader = new AofReader(this.#rdbReader!.endsAt);
    }
    for (const argv of this.#commandReader.push(rest)) yield { kind: "command", argv };
  }

  /**
   * Where the last whole command ends, if the file ends within one. Throws RdbFileError if the file
   * ends within its data.
   */
  *end(): Generator<RdbItem | AofCommand, number | undefined> {
    if (this.#commandReader === undefined) yield* this.#rdbReader?.end() ?? [];
    const reader = this.#commandReader;
    return (reader?.incompleteBytes ?? 0) > 0 ? reader?.offset : undefined;
  }
}

/** Whether a file that begins with `start` is an append-only file. */
export function isAof(start: Bytes): boolean {
  // Redis up to 6.2 marks an RDB preamble with the aux field `aof-preamble`.
  return /^[*#]/.test(start) || start.slice(0, 1000).includes("\x0caof-preamble\xc0\x01");
}
