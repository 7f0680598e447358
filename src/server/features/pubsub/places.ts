// Each kept message has a source and a place, which identify it on all nodes. The source is the log,
// or the node that ran the PUBLISH. For a node's message, the place's `position` is the node's
// incarnation, and its `ordinal` counts the messages of that incarnation from 1.

import {
  isAfter,
  LOG_START,
  type LogPlace,
  type MessageCursor,
  PUBLISHED_NUMBERS_MAX,
} from "../../../base/log_place.ts";
import { PushReply, type Reply } from "../../../resp/reply.ts";

/** A node's ID, or `LOG`. */
export type Source = number;

/** The source of script messages and keyspace events. No node has this ID. */
export const LOG: Source = 0;

export interface Placed {
  readonly source: Source;
  readonly place: LogPlace;
}

/** A push for a subscriber, with the identity of its kept message. */
export class PlacedPush extends PushReply implements Placed {
  readonly source: Source;
  readonly place: LogPlace;

  constructor(items: readonly Reply[], { source, place }: Placed) {
    super(items);
    this.source = source;
    this.place = place;
  }
}

/** A vector clock: one place for each source. It covers the messages up to these places. */
export class Places extends Map<Source, LogPlace> {
  /** The inverse of `toNumbers`. */
  static fromNumbers(numbers: readonly number[]): Places {
    const places = new Places();
    for (let at = 0; at + 2 < numbers.length; at += 3) {
      places.set(numbers[at], { position: numbers[at + 1], ordinal: numbers[at + 2] });
    }
    return places;
  }

  /** The inverse of `toCursor`. */
  static fromCursor({ position, ordinal, published = [] }: MessageCursor): Places {
    return Places.fromNumbers(published).set(LOG, { position, ordinal });
  }

  of(source: Source): LogPlace {
    return this.get(source) ?? LOG_START;
  }

  covers({ source, place }: Placed): boolean {
    return !isAfter(place, this.of(source));
  }

  /** Sets the place of a source, unless the current place is later. */
  raise(source: Source, place: LogPlace): void {
    if (isAfter(place, this.of(source))) this.set(source, place);
  }

  /** `source, position, ordinal` for each node. */
  toNumbers(): number[] {
    const numbers: number[] = [];
    for (const [source, { position, ordinal }] of this) {
      if (source !== LOG) numbers.push(source, position, ordinal);
    }
    return numbers;
  }

  /** `coversPublished`: whether the places of the nodes account for every message of PUBLISH. */
  toCursor(coversPublished: boolean): MessageCursor {
    const { position, ordinal } = this.of(LOG);
    const published = this.toNumbers();
    const isUsable = coversPublished && published.length <= PUBLISHED_NUMBERS_MAX;
    return { position, ordinal, published: isUsable ? published : undefined };
  }
}
