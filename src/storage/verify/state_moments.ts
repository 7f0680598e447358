import { readStateWitness, type StateWitness } from "../flush/checkpoint.ts";
import { unlessDamaged } from "../sqlite/errors.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import { hasSample, readWal } from "../sqlite/wal_damage.ts";
import type { Inspection } from "./inspection.ts";

/**
 * Checks whether state.db and its -wal file belong together, using the sync record of the last
 * checkpoint (../flush/checkpoint.ts). If the two files are from different moments, all rows still
 * have valid checksums, but a replay would apply some writes twice or not at all.
 */
export class StateMoments {
  readonly #witness: StateWitness | undefined;
  readonly #wal: ReturnType<typeof readWal>;
  /** The applied index without the -wal file. In the middle of a checkpoint it may be unreadable. */
  readonly #mainFileIndex: number | undefined;
  /** Whether the main file has the pages that the last checkpoint could not copy. */
  readonly #hasUncopiedPages: boolean;

  /** state.db must not be open. */
  constructor(files: Inspection) {
    const { disk, directory: { statePath } } = files;
    this.#witness = readStateWitness(disk, statePath);
    this.#wal = readWal(disk, statePath);
    const uncopied = this.#wal.frames === 0 ? this.#witness?.uncopied : undefined;
    this.#hasUncopiedPages = uncopied !== undefined && hasSample(disk, statePath, uncopied);
    if (this.#wal.frames === 0) return;
    this.#mainFileIndex = unlessDamaged(() => files.readStateAlone(appliedIndexIn));
  }

  /** Why state.db, which seems to be at `index`, mixes different commits. Undefined if not. */
  whyMixed(index: number): string | undefined {
    const witness = this.#witness;
    const { salt, frames } = this.#wal;
    const isRestarted = salt !== undefined && salt !== witness?.salt;
    if (witness !== undefined && !isRestarted && frames < witness.frames) {
      // Another program may have completed the checkpoint.
      const isCheckpointComplete = frames === 0 &&
        (witness.isComplete || index > witness.index ||
          (index === witness.index && this.#hasUncopiedPages));
      if (!isCheckpointComplete) {
        return `it has ${frames} valid frames, and a checkpoint has used ${witness.frames}`;
      }
    }
    if (frames === 0) return undefined;
    const mainIndex = this.#mainFileIndex;
    if (index < Math.max(witness?.index ?? 0, mainIndex ?? 0)) return "it is older than state.db";
    const isMainFileOlder = (mainIndex ?? Infinity) < (witness?.completeIndex ?? 0);
    return isMainFileOlder ? "it continues a later state.db" : undefined;
  }
}

/** The applied index that state.db shows, without a check of its row. */
export function appliedIndexIn(sql: SqlDatabase): number {
  return Number(sql.prepare("SELECT log_index FROM applied").get()?.log_index ?? 0);
}
