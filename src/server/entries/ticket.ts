import type { Bytes } from "../../base/bytes.ts";

export const PROXY_SESSION_ID_BYTES = 16;
export const NO_ARGUMENTS: readonly Bytes[] = [];

/**
 * Identifies a logged command within its proxy session, so that the command runs only once, and in
 * order, when the proxy repeats it (docs/internals/protocol.md, S1 to S8).
 */
export interface Ticket {
  readonly id: Bytes;
  /** Rises each time that the proxy continues the session on a new connection to a node. */
  readonly attempt: number;
  /** Rises with each request of the session. */
  readonly number: number;
  /** The number of the attempt's previous logged command, or 0 if that is already confirmed. */
  previous: number;
  /** The proxy has passed on the replies up to this number. */
  readonly confirmed: number;
  /** The log time that the proxy knew when it last sent something. */
  sentMs: number;
  /** For an EXEC, its commands that do not write: `(position, db, argc, argument …) …`. */
  readonly others: readonly Bytes[];
  /**
   * Encoded client settings, and earlier replies for all nodes to keep: see
   * ../features/proxy_sessions/ticket_notes.ts.
   */
  notes: readonly Bytes[];
}
