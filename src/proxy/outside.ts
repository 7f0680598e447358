import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import type { StreamSocket } from "../sockets/types.ts";
import type { HostPort } from "../transport/address.ts";

/** What a proxy uses of the outside world. The simulator supplies its own. */
export interface ProxyOutside {
  readonly clock: Pick<Clock, "monotonicMs" | "after">;
  readonly logger: Logger;
  /** Opens a connection to a node. `reachedAt`: the IP address at which it has just answered. */
  connect(node: HostPort, reachedAt?: string): StreamSocket;
  /** A text that nobody can guess. */
  randomName(): string;
}
