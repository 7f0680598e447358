import type { Argv, Condition } from "../../src/listeners/console/api_types.ts";
import type { Bytes } from "../bytes.ts";
import { type Reply, Status } from "../reply.ts";

export type { Condition };

/** A change that is written only if the key is still as the user saw it. */
export interface Edit {
  readonly key: Bytes;
  /** What is reported before the key's name, such as "Changed". */
  readonly done: string;
  /** The verb for a question about the edit, such as "Delete". */
  readonly action?: string;
  readonly conditions: readonly Condition[];
  readonly writes: readonly Argv[];
  /** The message for a conflict. By default, it says that a client has changed the key. */
  readonly conflict?: string;
  /** What the user typed. It is shown with a conflict or an error, so that it is not lost. */
  readonly draft?: Bytes;
  /** An alternative that is offered after a conflict, for keys that change all the time. */
  readonly fallback?: { readonly label: string; readonly text: string; readonly edit: Edit };
  readonly undo?: Inverse;
  /** For writes that restore a TTL: a read after the writes, whose reply 0 means "expired". */
  readonly survival?: Argv;
}

/** How an edit is undone. The undo is itself an edit. */
export interface Inverse {
  /** Resolves to the reason why the undo would fail. The user is then asked before the edit. */
  readonly obstacle?: (db: number) => Promise<string | undefined>;
  /** Read commands that run just before the writes. */
  readonly saves?: readonly Argv[];
  /** Read commands that run just after the writes. Undo requires the same replies and key type. */
  readonly guards: readonly Argv[];
  /** Returns the writes of the undo; an empty list if the edit cannot be undone. */
  readonly writes: (past: Past) => readonly Argv[];
  /** Further conditions of the undo, and the message if any of its conditions does not hold. */
  readonly conditions?: readonly Condition[];
  readonly conflict?: string;
  readonly survival?: Argv;
  readonly onUndone?: () => void;
}

/** What was read when an edit was written. */
export interface Past {
  readonly saved: readonly Reply[];
  /** The replies of the writes. */
  readonly results: readonly Reply[];
  /** The commands that restore the key's former expiry; empty if it had none. */
  readonly expiry: readonly Argv[];
  /** Equal to `expiry` if the edit has deleted the key, and otherwise empty. */
  readonly lostExpiry: readonly Argv[];
}

/** The condition that a read has this reply. */
export function is(read: Argv, reply: Reply): Condition {
  return { read, reply: canonical(reply) };
}

/** The condition that a read has another reply. */
export function isNot(read: Argv, reply: Reply): Condition {
  return { ...is(read, reply), isNegated: true };
}

function canonical(reply: Reply): Bytes {
  if (reply === null) return "_";
  if (typeof reply === "number" || typeof reply === "bigint") return `:${reply};`;
  if (typeof reply === "string") return `$${reply.length}:${reply}`;
  if (reply instanceof Status) return canonical(reply.text);
  if (reply instanceof Error) throw reply;
  return `*${reply.length}:${reply.map(canonical).join("")}`;
}
