// The bytes of `balsa backup FILE`. An encrypted file has a line with its format, and then the bytes
// of a plain file in chunks. Each chunk is sealed like an object, and follows its 32-bit length.
import { Buffer } from "node:buffer";
import { type FileHandle, open } from "node:fs/promises";
import { BackupError } from "./copy_file.ts";
import { makeSealer, type Sealer } from "./sealer.ts";

const MAGIC = "balsa backup 2\n";
/** Each chunk but the last has this many plain bytes, so a reader can skip chunks unopened. */
const CHUNK_BYTES = 1024 * 1024;
const LENGTH_BYTES = 4;

/** A backup in one file. */
export interface BackupFile {
  readonly file: string;
  /** The keys that may have encrypted it. */
  readonly keys?: readonly Uint8Array[];
}

/** Receives the bytes of a file in their order. */
interface Output {
  write(bytes: Uint8Array): Promise<void>;
}

/** Encrypts a backup while it is written. The hashes in the plain bytes reveal a missing chunk. */
export class EncryptedOutput implements Output {
  readonly #output: Output;
  readonly #sealer: Sealer;
  readonly #chunk = Buffer.alloc(CHUNK_BYTES);
  #usedBytes = 0;
  #hasWrittenMagic = false;

  /** The first of `keys` encrypts. */
  constructor(output: Output, keys: readonly Uint8Array[]) {
    this.#output = output;
    this.#sealer = makeSealer(keys);
  }

  async write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + CHUNK_BYTES - this.#usedBytes);
      this.#chunk.set(part, this.#usedBytes);
      this.#usedBytes += part.length;
      at += part.length;
      if (this.#usedBytes === CHUNK_BYTES) await this.#writeChunk();
    }
  }

  /** Writes the last chunk. */
  async end(): Promise<void> {
    if (this.#usedBytes > 0) await this.#writeChunk();
  }

  async #writeChunk(): Promise<void> {
    if (!this.#hasWrittenMagic) await this.#output.write(Buffer.from(MAGIC));
    this.#hasWrittenMagic = true;
    const sealed = await this.#sealer.seal(this.#chunk.subarray(0, this.#usedBytes));
    const length = Buffer.alloc(LENGTH_BYTES);
    length.writeUInt32BE(sealed.length);
    await this.#output.write(length);
    await this.#output.write(sealed);
    this.#usedBytes = 0;
  }
}

/**
 * Yields the plain bytes of a file from `start` up to `end`, exclusively. A pipe can be read only
 * from 0. Throws BackupError, or an error of the system.
 */
export async function* readBackupFile(
  { file, keys }: BackupFile,
  { start = 0, end = Infinity } = {},
): AsyncGenerator<Uint8Array> {
  const handle = await open(file);
  try {
    const input = new Input(handle, (await handle.stat()).isFile());
    let at = start;
    for await (const chunk of plainChunks(input, start, makeSealer(keys))) {
      yield chunk.subarray(0, end - at);
      at += chunk.length;
      if (at >= end) return;
    }
  } finally {
    await handle.close();
  }
}

async function* plainChunks(
  input: Input,
  start: number,
  sealer: Sealer,
): AsyncGenerator<Uint8Array> {
  const head = await input.read(MAGIC.length);
  const isEncrypted = head.toString("latin1") === MAGIC;
  if (!isEncrypted) {
    if (start === 0) yield head;
    else input.position = start;
    for (;;) {
      const chunk = await input.read(CHUNK_BYTES);
      if (chunk.length === 0) return;
      yield chunk;
    }
  }
  // `at` is the chunk's offset in the plain bytes.
  for (let at = 0;; at += CHUNK_BYTES) {
    const prefix = await input.read(LENGTH_BYTES);
    if (prefix.length < LENGTH_BYTES) return;
    const length = prefix.readUInt32BE();
    if (length > 2 * CHUNK_BYTES) throw new BackupError("it is damaged: a chunk is too long");
    if (at + CHUNK_BYTES <= start) {
      input.position += length;
      continue;
    }
    const sealed = await input.read(length);
    if (sealed.length < length) throw new BackupError("it is not complete: it ends within a chunk");
    const chunk = await sealer.open(sealed).catch((cause) => {
      // The key has opened an earlier chunk, so the cause is not a wrong key.
      throw at > start ? new BackupError("it is damaged: a chunk has changed", { cause }) : cause;
    });
    yield chunk.subarray(Math.max(0, start - at));
  }
}

/** Reads a file or a pipe sequentially. */
class Input {
  /** The offset of the next read. Only in a regular file does a change have an effect. */
  position = 0;
  readonly #handle: FileHandle;
  readonly #isRegular: boolean;

  constructor(handle: FileHandle, isRegular: boolean) {
    this.#handle = handle;
    this.#isRegular = isRegular;
  }

  /** The next `length` bytes, or fewer at the end. */
  async read(length: number): Promise<Buffer> {
    const bytes = Buffer.alloc(length);
    let filled = 0;
    while (filled < length) {
      const position = this.#isRegular ? this.position : null;
      const { bytesRead } = await this.#handle.read(bytes, filled, length - filled, position);
      if (bytesRead === 0) break;
      filled += bytesRead;
      this.position += bytesRead;
    }
    return bytes.subarray(0, filled);
  }
}
