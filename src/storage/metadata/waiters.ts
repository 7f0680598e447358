import { RowsTable } from "./rows_table.ts";

/**
 * The blocked commands, by log index. They are part of the state, so a node that starts from a
 * snapshot or a compacted log knows which clients to serve.
 */
export class WaitersTable extends RowsTable {
  constructor() {
    super("waiter");
  }
}
