import { type Bytes, toBuffer } from "../../src/base/bytes.ts";
import type { RespClient } from "../client/resp_client.ts";
import type { Progress } from "../data/progress.ts";
import { saveToFile } from "../data/save_to_file.ts";
import type { GrowingFile } from "../data/write_whole.ts";
import { flagHelp } from "../flags.ts";
import { BACKUP_FLAGS } from "./flags.ts";
import { sizeText } from "./format.ts";
import { awaitWrites, copyPieces, copyRefusal } from "../data/read_copy.ts";

/** `balsa backup FILE`. Returns the exit code. */
export function backup(args: readonly string[]): Promise<number> {
  return saveToFile({
    name: "backup",
    operand: "FILE",
    help: backupHelp,
    allDatabases: "a backup has all databases",
    write: copy,
    report: ({ index, bytes }, path, seconds) =>
      console.log(`data up to index ${index} saved to ${path} (${sizeText(bytes)}, ${seconds} s)`),
  }, args);
}

/** The text of `balsa backup --help`. */
function backupHelp(): string {
  return [
    "Usage: balsa backup FILE [FLAGS]",
    "",
    "Writes a consistent copy of a running node's data to a file, including all earlier writes.",
    "The node keeps serving. balsa restore FILE creates a new cluster from the file.",
    "",
    flagHelp(BACKUP_FLAGS),
  ].join("\n");
}

async function copy(
  client: RespClient,
  file: GrowingFile,
  progress: Progress,
): Promise<{ readonly index: number; readonly bytes: number }> {
  const why = await awaitWrites(client);
  if (why !== undefined) {
    console.error(`The latest writes may be missing: the node cannot reach a leader (${why})`);
  }
  const opened = await client.call("RAFT.BACKUP");
  if (!Array.isArray(opened)) throw copyRefusal(opened);
  const [id, bytes, index] = opened as [Bytes, number, number];
  let written = 0;
  for await (const piece of copyPieces(client, id, bytes)) {
    await file.write(toBuffer(piece));
    written += piece.length;
    progress.update(written / bytes, sizeText(written));
  }
  return { index, bytes };
}
