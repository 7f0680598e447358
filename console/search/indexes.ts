import type { Bytes } from "../bytes.ts";
import { fieldsOf, type Reply, ReplyError } from "../reply.ts";
import { pipeline, run } from "../server.ts";

export interface IndexField {
  readonly name: Bytes;
  readonly type: string;
}

/** An index, as FT.INFO describes it. */
export interface Index {
  readonly name: Bytes;
  /** HASH or JSON. */
  readonly keyType: string;
  readonly prefixes: readonly Bytes[];
  readonly fields: readonly IndexField[];
  readonly documents: number;
  /** This node's initial scan. */
  readonly scan: "running" | "complete" | "stopped";
  /** The scanned part, from 0 to 1. */
  readonly share: number;
  readonly failures: number;
  /** Undefined without one, or if the user may not read its key. */
  readonly lastFailure: { readonly key: Bytes; readonly error: Bytes } | undefined;
}

/** The indexes of a database, by name. */
export async function readIndexes(db: number): Promise<Index[]> {
  const names = (await run(["FT._LIST"], db) as Bytes[]).toSorted();
  const replies = await pipeline(names.map((name) => ["FT.INFO", name]), db);
  return replies.flatMap((reply, i) => {
    if (!(reply instanceof ReplyError)) return [indexOf(names[i], reply)];
    // A client has dropped it since the list was read.
    if (reply.message === "Unknown index name") return [];
    throw reply;
  });
}

function indexOf(name: Bytes, reply: Reply): Index {
  const info = fieldsOf(reply);
  const definition = fieldsOf(info.get("index_definition"));
  const errors = fieldsOf(info.get("Index Errors"));
  const isStopped = errors.get("background indexing status") !== "OK";
  return {
    name,
    keyType: String(definition.get("key_type")),
    prefixes: definition.get("prefixes") as Bytes[],
    fields: (info.get("attributes") as Reply[]).map(fieldsOf).map((field) => ({
      name: String(field.get("attribute")),
      type: String(field.get("type")),
    })),
    documents: Number(info.get("num_docs")),
    scan: isStopped ? "stopped" : info.get("indexing") === 1 ? "running" : "complete",
    share: Number(info.get("percent_indexed")),
    failures: Number(errors.get("indexing failures")),
    lastFailure: errors.get("last indexing error") === "N/A" ? undefined : {
      key: String(errors.get("last indexing error key")),
      error: String(errors.get("last indexing error")),
    },
  };
}
