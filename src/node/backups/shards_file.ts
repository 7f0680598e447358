// `balsa backup FILE` of several shards: a line with the format, and then a copy of each.
import { Buffer } from "node:buffer";
import { stat } from "node:fs/promises";
import { type BackupFile, readBackupFile } from "./backup_file.ts";
import { BackupError, decodeCopyHeader, HEADER_BYTES_MAX, SHARDS_MAGIC } from "./copy_file.ts";

/** A shard's copy, from the offset `start` up to `end`, exclusively. */
export interface FilePart {
  readonly id: string;
  readonly start: number;
  readonly end: number;
}

/**
 * Lists the shards' copies in a file. Undefined for a file of another format, and for a pipe, which
 * can be read only once. Throws BackupError.
 */
export async function listParts(source: BackupFile): Promise<FilePart[] | undefined> {
  if (!(await stat(source.file)).isFile()) return undefined;
  const read = async (start: number, length: number): Promise<Buffer> => {
    const chunks: Uint8Array[] = [];
    for await (const chunk of readBackupFile(source, { start, end: start + length })) {
      chunks.push(chunk);
    }
    return Buffer.concat(chunks);
  };
  if (String(await read(0, SHARDS_MAGIC.length)) !== SHARDS_MAGIC) return undefined;
  const parts: FilePart[] = [];
  for (let start = SHARDS_MAGIC.length;;) {
    const bytes = await read(start, HEADER_BYTES_MAX);
    if (bytes.length === 0 && parts.length > 0) return parts;
    const header = decodeCopyHeader(bytes);
    if (header === undefined) throw new BackupError("it is not complete: it ends within a header");
    const end = start + header.bytes + header.info.bytes;
    parts.push({ id: header.info.cluster, start, end });
    start = end;
  }
}
