import type { Bytes } from "../../base/bytes.ts";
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
  /** A new directory for the data of the moment. */
  readonly path: string;
  readonly driver: SqliteDriverName | "auto";
}

/*
 * The process answers with arrays of RESP:
 *
 *   reading SHARE                            how far the data are, from 0 to 1
 *   names DB (KEY TYPE)…                     keys that match; waits for "next" with their versions
 *   found INDEX TIME EXPIRED                 that were all; waits for "write"
 *   values DB (KEY EXPIRY PAYLOAD VERSION)…  what RESTORE takes, and that version; waits for "next"
 *   versions JSON                            the versions of a key, in place of the three above
 *   end                                      that were all
 *   failed REASON
 */

/** The lines that the process waits for. */
export type RestoreOrder = "next" | "write";
