import type { Bytes } from "../../base/bytes.ts";
import { inSlotOf } from "../../base/slots.ts";
import { PARTS_SUFFIX } from "../../commands/rdb/runs.ts";
import type { BackupLocation } from "../../server/config.ts";
import type { SqliteDriverName } from "../../storage/sqlite/types.ts";
import type { Selection } from "./selection.ts";

/**
 * What a node asks of the process that reads a backup. It goes through a pipe, so that no process
 * list shows the encryption key.
 */
export interface RestoreTask {
  readonly place: Omit<BackupLocation, "keys">;
  /** The keys of encrypted backups, in hex. */
  readonly secrets: readonly string[];
  readonly selection: Selection;
  /** With `selection.sinceMs`, the name of the key whose versions are wanted. */
  readonly pattern: Bytes;
  /** Absent: all databases. */
  readonly db?: number;
  /** The value of `command-memory-limit`, if there is one. */
  readonly limitBytes?: number;
  /** A new directory for the restored data. */
  readonly path: string;
  readonly driver: SqliteDriverName | "auto";
}

/*
 * The process answers with RESP arrays:
 *
 *   reading SHARE                            the progress, from 0 to 1
 *   names DB (KEY TYPE)…                     keys that match; waits for "next" with their versions
 *   found INDEX TIME EXPIRED                 the end of the names; waits for "write"
 *   values DB (KEY EXPIRY PAYLOAD VERSION)…  RESTORE payloads, and those versions; waits for "next"
 *                                            with the positions of the values that are too large
 *   part DB KEY VERSION STEP ARG…            a step of a large value: begin, add COMMAND or end
 *                                            EXPIRY; waits for "next", with 1 if the key is done
 *   versions JSON                            the versions of a key, in place of the three above
 *   end                                      the end of all messages
 *   failed REASON
 */

/** The lines that the process waits for. */
export type RestoreOrder = "next" | "write";

/** The key under which the parts of a large value are assembled. */
export function temporaryKeyOf(key: Bytes): Bytes {
  return inSlotOf(key, key + PARTS_SUFFIX);
}
