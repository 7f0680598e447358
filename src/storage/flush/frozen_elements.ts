import { BLOCKS_VERSION, isSequenceTable, withBlocks } from "../blocks/block_table.ts";
import type { SequenceRows } from "../blocks/sequence_rows.ts";
import { ROW_OVERHEAD_BYTES, rowBytes } from "../collections/element_changes.ts";
import {
  type ElementTableName,
  type ElementTables,
  isRangeRow,
} from "../collections/element_tables.ts";
import { TABLES_OF } from "../collections/types.ts";
import type { TrimmedRows } from "../collections/unwritten_rows.ts";
import type { FrozenElements, FrozenState } from "./frozen_state.ts";
import type { StateTables } from "./tables.ts";

/** The assumed size of a row. It limits the bytes written between two checks of the clock. */
export const BYTES_PER_ROW = 1024;
/** The rows that are deleted between two checks of the clock. */
export const PURGED_PER_LOOK = 64;

/** Writes the changed elements of a state, and yields after about `rowsPerLook` of them. */
export function* writeElements(
  { elements, copier }: StateTables,
  { elements: parts, applied }: FrozenState,
  { rowsPerLook, isRemote }: { readonly rowsPerLook: number; readonly isRemote: boolean },
): Generator<void> {
  const blocksOf = (table: ElementTableName) =>
    applied.version >= BLOCKS_VERSION && isSequenceTable(table)
      ? elements.sequence(table)
      : undefined;
  // Copies come first: they need the rows as they were before the other changes.
  for (const { type, owner, copied } of parts) {
    if (copied === undefined) continue;
    for (const table of withBlocks(TABLES_OF[type][copied.table])) {
      yield* copier.copy(table, owner, copied);
    }
    copied.isWritten = !isRemote;
  }
  let bytes = 0;
  for (const part of parts) {
    const { type, owner, whole, changes, cleared, trimmed } = part;
    if (whole !== undefined) yield* elements.writeParts(owner, whole);
    if (cleared !== undefined) yield* trim(elements, part, cleared, blocksOf);
    for (const [at, rows] of changes.entries()) {
      const table = TABLES_OF[type][at];
      const blocks = blocksOf(table);
      if (blocks !== undefined) {
        yield* blocks.write(owner, rows.values());
        continue;
      }
      for (const row of rows.values()) {
        elements.write(table, owner, row);
        bytes += BYTES_PER_ROW + rowBytes(row) - ROW_OVERHEAD_BYTES;
        if (bytes < rowsPerLook * BYTES_PER_ROW && !isRangeRow(table, row)) continue;
        bytes = 0;
        yield;
      }
    }
    if (trimmed !== undefined) yield* trim(elements, part, trimmed, blocksOf);
  }
}

function* trim(
  elements: ElementTables,
  { type, owner }: FrozenElements,
  { table: at, rows, upTo }: TrimmedRows,
  blocksOf: (table: ElementTableName) => SequenceRows | undefined,
): Generator<void> {
  const table = TABLES_OF[type][at];
  const blocks = blocksOf(table);
  if (blocks !== undefined) return yield* blocks.trim(owner, upTo);
  for (let left = rows; left > 0; left -= PURGED_PER_LOOK) {
    elements.trim(table, owner, upTo, PURGED_PER_LOOK);
    yield;
  }
}
