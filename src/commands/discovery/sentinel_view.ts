import type { Bytes } from "../../base/bytes.ts";
import type { ClientView } from "../client_view.ts";

/** The master names of this cluster for clients of Redis Sentinel. */
export interface SentinelView {
  /** Whether the name belongs to this cluster. */
  isMaster(client: ClientView, name: Bytes): boolean;
  /** The names that clients of the same tenant use. */
  names(client: ClientView): readonly Bytes[];
  /** The section Sentinel of INFO, with the addresses for this client. */
  infoSection(client: ClientView): Bytes;
  /** The ID of the latest leader that this node has seen; absent before the first. */
  readonly lastLeader?: number;
}
