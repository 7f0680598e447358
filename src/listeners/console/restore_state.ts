import type { Bytes } from "../../base/bytes.ts";
import type { Access } from "../http/auth.ts";
import type { HttpProblem } from "../http/types.ts";

/** Which keys are to be restored. */
export interface KeyChoice {
  readonly key: Bytes;
  readonly db: number | undefined;
  /** A time or an index; undefined: the latest data. */
  readonly at: string | undefined;
  readonly cluster: string | undefined;
  /**
   * The number of a backup chain (a series of snapshots with the log between them). If absent: the
   * newest chain that has the restore point.
   */
  readonly chain?: number;
}

/** Restores keys from a backup into the running cluster, one restore at a time. */
export interface KeyRestores {
  readonly state: RestoreState;
  /** Begins to look for keys, and changes nothing. */
  find(choice: KeyChoice, access: () => Access): HttpProblem | undefined;
  /** Writes the keys that were found. */
  write(id: string, existing: ExistingKeyPolicy, access: () => Access): HttpProblem | undefined;
  /** Ends a restore. Keys that are written stay. */
  cancel(id: string): HttpProblem | undefined;
}

/** A key that was found in a backup. Its name is given as text, even if it is not valid UTF-8. */
export interface FoundKey {
  readonly db: number;
  readonly key: string;
  readonly type: string;
  /** Whether the cluster has a key of this name. */
  readonly exists: boolean;
}

/** Which existing keys are replaced: none, all, or those unchanged since the search. */
export type ExistingKeyPolicy = "keep" | "replace" | "unchanged";

/** The progress of a key restore, as GET /backups/restore reports it. Times are in ISO 8601. */
export interface RestoreState {
  /** Identifies the restore; "" if this node has had none since its start. */
  readonly id: string;
  readonly phase: "none" | "reading" | "found" | "writing" | "done" | "cancelled" | "failed";
  readonly begun?: string;
  /** What was asked for. */
  readonly key?: string;
  readonly db?: number;
  readonly at?: string;
  readonly cluster?: string;
  /** The fraction of the backup that has been read, from 0 to 1. */
  readonly share?: number;
  /** The last log entry that the found data includes. */
  readonly moment?: { readonly index: number; readonly time: string };
  readonly found?: {
    /** All matching keys that have not expired since. Includes `existing` and `forbidden`. */
    readonly keys: number;
    readonly existing: number;
    /** Keys that the user may not write. */
    readonly forbidden: number;
    readonly expired: number;
    /** The first of the matching keys, as a preview. */
    readonly first: readonly FoundKey[];
  };
  /** What happens to existing keys. */
  readonly existing?: ExistingKeyPolicy;
  readonly written?: {
    readonly keys: number;
    /** Existing keys that were not replaced. */
    readonly kept: number;
    readonly refused: number;
  };
  /** The first keys that were refused or had changed, each with the reason. */
  readonly problems?: readonly string[];
  /** Why it has failed, or who cancelled it. */
  readonly error?: string;
}
