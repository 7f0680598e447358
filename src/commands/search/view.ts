import type { Reply } from "../../resp/reply.ts";
import type { ClientView } from "../client_view.ts";
import type { Aggregation } from "./aggregate/aggregation.ts";
import type { Cursors } from "./aggregate/cursors.ts";
import type { SearchCatalog } from "./index/catalog.ts";
import type { LongRead } from "./task.ts";

/** What search commands use of their node. */
export interface SearchView {
  /** Read it only within a long read. */
  readonly catalog: SearchCatalog;
  readonly cursors: Cursors<Aggregation>;
  /**
   * Runs a read once this node has applied the writes that the client's consistency level needs.
   */
  run(client: ClientView, read: LongRead): Promise<Reply>;
}
