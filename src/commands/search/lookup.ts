import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { fail } from "../command_error.ts";
import { quotedStart } from "../help.ts";
import type { LocalContext } from "../local_context.ts";
import { withoutCode } from "./arguments.ts";
import type { Field } from "./index/schema.ts";
import type { SearchIndex } from "./index/search_index.ts";
import { Outdated, type Task, type TaskContext } from "./task.ts";

/**
 * Client libraries compare the texts of this error and of `noSuchIndex`, so they must not change.
 */
export const UNKNOWN_INDEX = new ErrorReply("Unknown index name");

export function noSuchIndex(name: Bytes): ErrorReply {
  return withoutCode(`${quotedStart(name)}: no such index`);
}

/** A read of an index's contents. */
export type IndexRead = (context: TaskContext, index: SearchIndex) => Task<Reply>;

export interface ReadOptions {
  readonly timeoutMs?: number;
  /**
   * Whether the read itself calls `untilIndexed` for the fields that it uses. It may then start
   * while the scan after FT.ALTER is still indexing the added fields.
   */
  readonly waitsForOwnFields?: boolean;
}

/** Runs a read of an index, once this node has indexed the keys that existed before it. */
export function readIndex(
  { client, node: { search } }: LocalContext,
  name: Bytes,
  read: IndexRead,
  { timeoutMs, waitsForOwnFields = false }: ReadOptions = {},
): Reply | Promise<Reply> {
  const { db } = client;
  return search.run(client, {
    timeoutMs,
    covers: (key) => search.catalog.find(db, name)?.covers(key) === true,
    *run(context) {
      for (;;) {
        const index = search.catalog.find(db, name);
        if (index === undefined) return noSuchIndex(name);
        if (index.progress.defect !== undefined) {
          fail(
            "An internal error has stopped the index on this node (see its server log): drop it " +
              "and create it again",
          );
        }
        const mayReadDuringScan = waitsForOwnFields && index.progress.completeFields !== undefined;
        if (mayReadDuringScan || !index.isScanning) return yield* read(context, index);
        yield "idle";
      }
    },
  });
}

/**
 * Waits for the scan of existing keys, unless an earlier scan has completely indexed all `fields`.
 * Throws `Outdated` if the index is closed or stopped meanwhile.
 */
export function* untilIndexed(index: SearchIndex, fields: Iterable<Field>): Task<void> {
  if (!index.isScanning) return;
  const { completeFields = 0 } = index.progress;
  if ([...fields].every(({ number }) => number < completeFields)) return;
  while (index.isScanning) {
    yield "idle";
    if (index.isClosed || index.progress.defect !== undefined) throw new Outdated();
  }
}
