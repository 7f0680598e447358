import type { Bytes } from "../../../base/bytes.ts";
import { OK, type Reply } from "../../../resp/reply.ts";
import { tenantOf } from "../../../storage/databases.ts";
import { fail } from "../../command_error.ts";
import type { LocalContext } from "../../local_context.ts";
import { Arguments, quoteArgument } from "../arguments.ts";
import { readIndex } from "../lookup.ts";
import { ATTRIBUTES, resultsReply } from "../results.ts";
import { Outdated, type Task, type TaskContext } from "../task.ts";
import { Aggregation, matchesOf } from "./aggregation.ts";
import { Pipeline } from "./pipeline.ts";
import { rowReply } from "./values.ts";

/** FT.AGGREGATE index query [option or step …] */
export function ftAggregate(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const pipeline = new Pipeline(new Arguments(argv, 3));
  return readIndex(local, argv[1], function* (context, index) {
    const matches = matchesOf(context, index, argv[2], pipeline);
    const aggregation = new Aggregation(context, index, matches, pipeline);
    if (pipeline.cursor === undefined) {
      return yield* readRows(local, context, aggregation, Infinity);
    }
    // Derive the id from the clock, so that it differs from ids of other nodes and earlier runs.
    // The id 0 is reserved for the end of the rows.
    const id = 1 + local.node.nowUs() % 2 ** 46;
    return yield* readCursorBatch(local, context, aggregation, id, pipeline.cursor.count);
  }, { timeoutMs: pipeline.timeoutMs, waitsForOwnFields: true });
}

/** FT.CURSOR READ index id [COUNT count], and FT.CURSOR DEL index id */
export function ftCursor(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const { client, node } = local;
  const action = argv[1].toUpperCase();
  if (action !== "READ" && action !== "DEL") {
    fail(`Unknown subcommand ${quoteArgument(argv[1])}: use READ or DEL`);
  }
  const args = new Arguments(argv, 3);
  const id = args.integer("the cursor");
  const count = action === "READ" && args.accept("COUNT") ? args.integer("COUNT", 1) : undefined;
  if (!args.isEnd) throw args.unknownArgumentError();
  const { aggregation } = node.search.cursors.take(id, ownerOf(local), node.monotonicMs());
  if (action === "DEL") return OK;
  return node.search.run(client, {
    covers: () => false,
    timeoutMs: aggregation.pipeline.timeoutMs,
    *run(context) {
      try {
        context.hold(aggregation.heldBytes);
        const rowCount = count ?? aggregation.pipeline.cursor!.count;
        return yield* readCursorBatch(local, context, aggregation, id, rowCount);
      } catch (error) {
        if (!(error instanceof Outdated)) throw error;
        fail("The index was changed or dropped while the cursor was open");
      }
    },
  });
}

/**
 * Reads up to `count` rows, and stores a cursor if the aggregation has not ended. The reply has the
 * rows and the cursor's id, or 0 after the end.
 */
function* readCursorBatch(
  local: LocalContext,
  context: TaskContext,
  aggregation: Aggregation,
  id: number,
  count: number,
): Task<Reply> {
  const { node } = local;
  // The memory of the node's other open cursors counts toward the limit of this request.
  context.hold(node.search.cursors.heldBytes(node.monotonicMs()));
  const reply = yield* readRows(local, context, aggregation, count);
  if (aggregation.isDone) return [reply, 0];
  const expiresAtMs = node.monotonicMs() + aggregation.pipeline.cursor!.idleMs;
  const { heldBytes } = aggregation;
  const tenant = tenantOf(context.db);
  const cursor = { owner: ownerOf(local), tenant, aggregation, heldBytes, expiresAtMs };
  return [reply, node.search.cursors.put(id, cursor)];
}

function ownerOf({ client }: LocalContext): Bytes {
  return `${client.db} ${client.user}`;
}

/** Reads the next rows, and returns their reply. */
function* readRows(
  { client }: LocalContext,
  context: TaskContext,
  aggregation: Aggregation,
  count: number,
): Task<Reply> {
  const rows = yield* aggregation.read(context, count);
  const total = Math.max(aggregation.total, rows.length);
  return yield* resultsReply(
    context,
    client,
    { total, rows },
    (row) => [[ATTRIBUTES, rowReply(row, aggregation.names)]],
  );
}
