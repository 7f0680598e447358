import type { Clock } from "../../base/clock.ts";
import type { PiecesTable } from "../../storage/metadata/pieces.ts";

/** Commands that have not grown for this long lose their reserve: their node may have failed. */
const STALLED_MS = 30_000;

/** Returns a function for the memory that the unfinished commands in the log will still need. */
export function pieceReserve(
  pieces: Pick<PiecesTable, "bytes" | "neededBytes">,
  clock: Pick<Clock, "monotonicMs">,
): () => number {
  let seen = { bytes: 0, atMs: 0 };
  return () => {
    const { bytes } = pieces;
    if (bytes !== seen.bytes) seen = { bytes, atMs: clock.monotonicMs() };
    return bytes > 0 && clock.monotonicMs() - seen.atMs < STALLED_MS ? pieces.neededBytes : 0;
  };
}
