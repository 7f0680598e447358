import type { Bytes } from "../../base/bytes.ts";
import { ByProtocolReply, DoubleReply, type Reply, SetReply, Status } from "../../resp/reply.ts";
import type { LocalContext } from "../local_context.ts";
import { namedValues } from "../type_commands.ts";
import { POSTINGS, VECTORS } from "./index/layout.ts";
import type { Field } from "./index/schema.ts";
import type { SearchIndex } from "./index/search_index.ts";
import { UNKNOWN_INDEX } from "./lookup.ts";
import type { Task, TaskContext } from "./task.ts";

type Values = Record<string, Reply>;

/** Runs a short read of the definitions, which does not wait for an index to be complete. */
export function readCatalog(
  { client, node }: LocalContext,
  read: (context: TaskContext) => Reply,
): Reply | Promise<Reply> {
  // deno-lint-ignore require-yield -- it takes one slice.
  function* run(context: TaskContext): Task<Reply> {
    return read(context);
  }
  return node.search.run(client, { covers: () => false, run });
}

/** FT._LIST */
export function ftList(local: LocalContext): Reply | Promise<Reply> {
  const { client: { db }, node: { search } } = local;
  return readCatalog(
    local,
    () => new SetReply(search.catalog.inDatabase(db).map(({ definition }) => definition.name)),
  );
}

/** FT.INFO index */
export function ftInfo(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const { client: { db }, node: { search } } = local;
  return readCatalog(local, (context) => {
    const index = search.catalog.find(db, argv[1]);
    return index === undefined ? UNKNOWN_INDEX : infoOf(index, context);
  });
}

/** Fields for internals of RediSearch, included because some clients find fields by position. */
function zeroFields(names: string): Values {
  return Object.fromEntries(names.split(" ").map((name) => [name, 0]));
}

function infoOf(index: SearchIndex, context: TaskContext): Reply {
  const { definition, progress, tree, isScanning } = index;
  const { scoreField, stopWords } = definition;
  const scannedFraction = progress.scannedKeys / Math.max(1, index.ops.size(definition.db));
  const { lastFailure } = progress;
  const maySeeFailedKey = lastFailure !== undefined && context.isVisible(lastFailure[0]);
  const [failedKey, failure] = maySeeFailedKey ? lastFailure : ["N/A", "N/A"];
  return namedValues({
    index_name: definition.name,
    index_options: definition.flags,
    index_definition: namedValues({
      key_type: definition.on,
      prefixes: definition.prefixes,
      default_language: definition.language,
      default_score: new DoubleReply(String(definition.score)),
      ...scoreField !== undefined && { score_field: scoreField },
    }),
    attributes: definition.fields.map(fieldReply),
    num_docs: progress.documents,
    ...zeroFields("max_doc_id num_terms"),
    // The entries of the adjacent sections POSTINGS and VECTORS.
    num_records: tree.rankOf(VECTORS + 1) - tree.rankOf(POSTINGS),
    ...zeroFields(
      "inverted_sz_mb vector_index_sz_mb total_inverted_index_blocks offset_vectors_sz_mb " +
        "doc_table_size_mb sortable_values_size_mb key_table_size_mb records_per_doc_avg " +
        "bytes_per_record_avg offsets_per_term_avg offset_bits_per_record_avg",
    ),
    hash_indexing_failures: progress.failures,
    indexing: Number(isScanning),
    percent_indexed: new DoubleReply(String(isScanning ? Math.min(0.99, scannedFraction) : 1)),
    gc_stats: namedValues(zeroFields(
      "bytes_collected total_ms_run total_cycles average_cycle_time_ms last_run_time_ms " +
        "gc_numeric_trees_missed gc_blocks_denied",
    )),
    cursor_stats: namedValues(zeroFields("global_idle global_total index_capacity index_total")),
    ...stopWords !== undefined && { stopwords_list: stopWords },
    ...zeroFields(
      "cleaning number_of_uses total_indexing_time geoshapes_sz_mb tag_overhead_sz_mb " +
        "text_overhead_sz_mb total_index_memory_sz_mb",
    ),
    aliases: definition.aliases,
    "Index Errors": namedValues({
      "indexing failures": progress.failures,
      "last indexing error": failure,
      "last indexing error key": failedKey,
      "background indexing status": progress.defect === undefined ? "OK" : "stopped",
    }),
  });
}

function fieldReply(field: Field): Reply {
  const values: Values = { identifier: field.identifier, attribute: field.name, type: field.type };
  if (field.type === "TEXT") values.WEIGHT = new DoubleReply(String(field.weight));
  if (field.type === "TAG") values.SEPARATOR = field.separator;
  if (field.type === "VECTOR") {
    values.algorithm = field.algorithm;
    values.data_type = field.components ?? "FLOAT32";
    values.dim = field.dimensions;
    values.distance_metric = field.metric;
  }
  const flags = field.flags.map((flag) => new Status(flag));
  const flat = [...Object.entries(values).flat(), ...flags];
  return new ByProtocolReply(flat, namedValues({ ...values, flags }));
}
