/**
 * The place of a Pub/Sub message in the Raft log, for a keyspace event or a message that a script
 * publishes. Every node derives these messages from the log, so a message has the same place on all
 * nodes, and a subscriber can continue at another node.
 */
export interface LogPlace {
  /** The position of the entry that caused the message. */
  readonly position: number;
  /** The number of the message among those of its entry and tenant, from 1. */
  readonly ordinal: number;
}

/** The place before all messages. */
export const LOG_START: LogPlace = { position: 0, ordinal: 0 };

/** The place after all messages of the entry at this position. */
export function endOfEntry(position: number): LogPlace {
  return { position, ordinal: Number.MAX_SAFE_INTEGER };
}

/** Whether `a` comes after `b`. */
export function isAfter(a: LogPlace, b: LogPlace): boolean {
  return a.position === b.position ? a.ordinal > b.ordinal : a.position > b.position;
}

/**
 * Says up to where a subscriber has received its messages, so that another node can continue. The
 * place covers the messages of the log.
 */
export interface MessageCursor extends LogPlace {
  /**
   * Covers the messages of PUBLISH, by three numbers for each node: its ID, its incarnation, and
   * the number of its last message. Undefined while a member runs 0.9.0, which numbers no messages.
   */
  readonly published?: readonly number[];
}

/** The most numbers in `MessageCursor.published`. They must fit into the header of a frame. */
export const PUBLISHED_NUMBERS_MAX = 240;
