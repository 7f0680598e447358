/** The replies that FT.SEARCH and FT.AGGREGATE have in common. */

import { ByProtocolReply, MapReply, type Reply, Status } from "../../resp/reply.ts";
import type { ClientView } from "../client_view.ts";
import { namedValues } from "../type_commands.ts";
import { COST, type Task, type TaskContext } from "./task.ts";

/** The parts of a result. Their names are shown only in RESP3. */
export type ResultParts = readonly (readonly [name: Status, value: Reply])[];

export const ATTRIBUTES = new Status("extra_attributes");
const NO_VALUES = [new Status("values"), []] as const;

/** The reply with the results of a search or an aggregation. */
export function* resultsReply<Row>(
  context: TaskContext,
  { protocol }: ClientView,
  { total, rows }: { readonly total: number; readonly rows: readonly Row[] },
  partsOf: (row: Row) => ResultParts,
): Task<Reply> {
  const flat: Reply[] = [total];
  const results: Reply[] = [];
  for (const row of rows) {
    const parts = partsOf(row);
    for (const part of parts) flat.push(part[1]);
    if (protocol === 3) results.push(new MapReply([...parts, NO_VALUES]));
    if (context.shouldYield(COST.small)) yield;
  }
  if (protocol === 2) return flat;
  const map = namedValues({
    attributes: [],
    format: new Status("STRING"),
    results,
    total_results: total,
    warning: [],
  });
  return new ByProtocolReply(flat, map);
}
