/** A query is a task. It runs in time slices, or in transactions and scripts without yielding. */

import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { err, type Reply, WRONG_TYPE } from "../../resp/reply.ts";
import { isExpiredAt } from "../../storage/expiry_rule.ts";
import type { KeyRecord, RedisOperations } from "../../storage/redis_operations.ts";
import { type PagedSeries, TIME_SERIES } from "../../storage/time_series/series.ts";
import { type DataCommand, type LocalCommand, withUniformShape } from "../command.ts";
import { catchingErrors } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import { type DataRun, type DataTraits } from "../define.ts";
import { localCommand, type LocalRun } from "../define_local.ts";
import type { Task, TaskContext } from "../search/task.ts";
import { reads } from "../type_commands.ts";
import { refuse, tsError } from "./arguments.ts";

export const NO_KEY = tsError("the key does not exist");
export const OTHER_TYPE = err(WRONG_TYPE.text);

/**
 * A query is charged one unit of work for this many bytes of the rows and buckets that it holds.
 */
const HELD_BYTES_PER_UNIT = 64;

/** Finds keys that have not expired. */
export interface KeyLookup {
  readonly ops: RedisOperations;
  readonly db: number;
  findSilently(key: Bytes): KeyRecord | undefined;
}

/** The context of a query. It hides whether the query runs in time slices or without yielding. */
export interface QueryContext
  extends KeyLookup, Pick<TaskContext, "shouldYield" | "hold" | "isVisible"> {
  /** As `findSilently`, for the key that a request names. */
  find(key: Bytes): KeyRecord | undefined;
  /** Undefined if the reply must suit both protocols. */
  readonly protocol: 2 | 3 | undefined;
  /** The version of the state machine: see state_versions.ts. */
  readonly version: number;
}

/** Parses a request, and returns its query. */
export type Query = (argv: readonly Bytes[]) => (context: QueryContext) => Task<Reply>;

/** The series at a key; undefined if the key is missing or has another type. */
export function seriesAt(keys: KeyLookup, key: Bytes): PagedSeries | undefined {
  return keys.findSilently(key) && keys.ops.collection(keys.db, key, TIME_SERIES);
}

/** The series that a request names. Refuses a missing key or another type. */
export function existingSeries(
  keys: KeyLookup & Pick<QueryContext, "find">,
  key: Bytes,
): PagedSeries {
  if (keys.find(key) === undefined) refuse(NO_KEY);
  return keys.ops.collection(keys.db, key, TIME_SERIES) ?? refuse(OTHER_TYPE);
}

/** A query context that never yields. `hold` counts its memory. */
export function unslicedContext(context: DataContext, hold: (bytes: number) => void): QueryContext {
  return {
    ops: context.ops,
    db: context.db,
    protocol: undefined,
    version: context.version,
    find: (key) => context.find(key),
    findSilently: (key) => context.findSilently(key),
    isVisible: () => true,
    shouldYield: () => false,
    hold: (bytes) => {
      context.ops.work.charge(bytes / HELD_BYTES_PER_UNIT);
      hold(bytes);
    },
  };
}

/** Runs a task whose context is from `unslicedContext`, and returns its result. */
export function runToCompletion<T>(task: Task<T>): T {
  const step = task.next();
  assert(step.done === true, "a query in one step does not pause");
  return step.value;
}

/** Defines a query. `isLong` tells whether a request outside a transaction runs in slices. */
export function queryCommand(
  name: string,
  arity: number,
  query: Query,
  isLong: (ops: RedisOperations, db: number, argv: readonly Bytes[]) => boolean,
  traits: DataTraits = {},
): DataCommand {
  const runWhole: DataRun = (context, argv) =>
    runToCompletion(query(argv)(unslicedContext(context, (bytes) => context.chargeReply(bytes))));
  const command = reads(name, arity, runWhole, traits);
  const { keys, readOnlyToken = true } = command;
  const run: LocalRun = catchingErrors(({ client, node }, argv) => {
    const task = query(argv);
    return node.search.run(client, {
      remedy: "narrow the range, query a compaction, or raise --request-timeout",
      key: keys && argv[1],
      covers: (key) => keys === undefined || key === argv[1],
      run: (context) =>
        task(slicedContext(context, client.takesBothProtocols ? undefined : client.protocol)),
    });
  });
  const sliced: LocalCommand = withUniformShape({
    ...localCommand(name, arity, run, { keys, readOnlyToken }),
    slicesOf: command,
  });
  return { ...command, inSlices: (...request) => isLong(...request) ? sliced : undefined };
}

function slicedContext(context: TaskContext, protocol: QueryContext["protocol"]): QueryContext {
  const { ops, db } = context;
  const ifUnexpired = (record: KeyRecord | undefined) =>
    record && !isExpiredAt(ops.applied, record.expireAtMs, ops.applied.logTimeMs)
      ? record
      : undefined;
  return {
    ...context,
    protocol,
    version: ops.applied.version,
    find: (key) => ifUnexpired(ops.find(db, key)),
    findSilently: (key) => ifUnexpired(ops.findWithoutUse(db, key)),
  };
}
