import type { LogPlace } from "../../../base/log_place.ts";
import { PushReply, type Reply } from "../../../resp/reply.ts";

/**
 * A message that a log entry has caused (a script's PUBLISH or a keyspace event), with its
 * `LogPlace`, which identifies the message on all nodes.
 */
export class LoggedPush extends PushReply {
  readonly place: LogPlace;

  constructor(items: readonly Reply[], place: LogPlace) {
    super(items);
    this.place = place;
  }
}
