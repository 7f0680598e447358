import { assert } from "../../base/assert.ts";
import { type Clock, sleep } from "../../base/clock.ts";
import { readAppliedState } from "../../storage/flush/tables.ts";
import type { StateFile } from "../../storage/snapshots/state_file.ts";
import { dump, type SqliteMachine } from "./sqlite.ts";

/** Makes some snapshots larger than one chunk of a transfer. */
const PADDING_BYTES = 300 * 1024;

/**
 * The simulated counterpart of SqliteStateFile. An image counts as a connection, so the file cannot
 * be replaced.
 */
export function simStateFile(machine: SqliteMachine, path: string, clock: Clock): StateFile {
  const { disk, faults, generation } = machine;
  return {
    async openImage() {
      // Another connection sees nothing of a transaction in progress.
      while (disk.names.get(path)?.database?.isInTransaction) await sleep(clock, 1);
      machine.checkAlive(generation);
      const { raw } = disk.names.get(path)!.database!;
      const bytes = dump(raw, faults.random() < 0.2 ? PADDING_BYTES : 0);
      let isClosed = false;
      disk.countConnection(path, 1);
      return {
        applied: readAppliedState(raw),
        bytes: bytes.length,
        prepare: () => sleep(clock, faults.random() * 5),
        fill(chunk, offset) {
          assert(!isClosed, "a closed image is not read");
          chunk.set(bytes.subarray(offset, offset + chunk.length));
        },
        close() {
          isClosed = true;
          if (machine.generation === generation) disk.countConnection(path, -1);
        },
      };
    },
    close() {},
  };
}
