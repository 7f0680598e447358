import type { Bytes } from "../../../base/bytes.ts";
import type { LogPlace } from "../../../base/log_place.ts";
import { copyOf } from "./message_encoding.ts";
import type { KeptMessage } from "./message_history.ts";
import type { Source } from "./places.ts";

/** Two generations are kept, so at least this many of the latest publishers are known. */
const GENERATION_PUBLISHERS = 8192;
/** The memory of a publisher's ID and of its last PUBLISH. */
const PUBLISHER_BYTES = 192;

interface LastPublish {
  request: number;
  receivers: number;
  source: Source;
  place: LogPlace;
}

/**
 * The last PUBLISH of each proxy session that has published recently, on any node. A proxy sends a
 * PUBLISH again if its reply was lost, and that retry must not become a second message.
 */
export class RecentPublishers {
  #newer = new Map<Bytes, LastPublish>();
  #older = new Map<Bytes, LastPublish>();

  get bytes(): number {
    return PUBLISHER_BYTES * (this.#newer.size + this.#older.size);
  }

  /** The session's last PUBLISH, if that is this request or a later one; otherwise undefined. */
  find(publisher: Bytes, request: number): Readonly<LastPublish> | undefined {
    const last = this.#newer.get(publisher) ?? this.#older.get(publisher);
    return last !== undefined && request <= last.request ? last : undefined;
  }

  /** The sessions and their messages, the least recent first. A session may occur twice. */
  get all(): [publisher: Bytes, Readonly<LastPublish>][] {
    return [...this.#older, ...this.#newer];
  }

  /** Records a message of a proxy session. Returns false if it is the copy of an earlier one. */
  record({ publisher, request, receivers, source, place }: KeptMessage): boolean {
    const last = this.#newer.get(publisher);
    if (request <= ((last ?? this.#older.get(publisher))?.request ?? -Infinity)) return false;
    if (last !== undefined) {
      last.request = request;
      last.receivers = receivers;
      last.source = source;
      last.place = place;
      return true;
    }
    if (this.#newer.size === GENERATION_PUBLISHERS) {
      this.#older = this.#newer;
      this.#newer = new Map();
    }
    this.#newer.set(copyOf(publisher), { request, receivers, source, place });
    return true;
  }
}
