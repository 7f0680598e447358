import type { Bytes } from "../../base/bytes.ts";
import { err, ErrorReply, OK, type Reply } from "../../resp/reply.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { ClientView } from "../client_view.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { SUBCOMMAND_KEY, writeCommand } from "../define.ts";
import { localContainer } from "../define_local.ts";
import type { LocalContext } from "../local_context.ts";

/** Maps the name of each fieldset to its fields, in the order in which values are given. */
export type Fieldsets = ReadonlyMap<Bytes, readonly Bytes[]>;

/** The maximum size of the names that a connection may prepare. */
const FIELDSETS_BYTES_MAX = 4 * 1024 * 1024;
/** The memory overhead that is counted for each name. */
const NAME_BYTES = 32;

const DUPLICATE = err("duplicate field name in fieldset");
const FIELDSETS_TOO_LARGE = err("the fieldsets of a connection may take up to 4 MiB: discard some");
const NO_FIELDSET = err("no such fieldset");
const WRONG_COUNT = err("value count does not match fieldset field count");

/**
 * In the log, a fieldset's name is replaced by this marker, the number of fields, and the fields.
 */
const FIELDS_MARKER = "\0fields";
/** In the log, this marker replaces the name of a fieldset that does not exist. */
const NO_FIELDSET_MARKER = "\0none";

/** The memory of prepared fieldsets, in bytes. */
export function fieldsetsBytes(fieldsets: Fieldsets): number {
  let bytes = 0;
  for (const [name, fields] of fieldsets) {
    bytes += name.length + NAME_BYTES;
    for (const field of fields) bytes += field.length + NAME_BYTES;
  }
  return bytes;
}

/** HIMPORT PREPARE fieldset field [field ...] */
function prepare({ client }: LocalContext, [, , name, ...fields]: readonly Bytes[]): Reply {
  if (new Set(fields).size < fields.length) return DUPLICATE;
  const fieldsets = new Map(client.fieldsets).set(name, fields);
  if (fieldsetsBytes(fieldsets) > FIELDSETS_BYTES_MAX) return FIELDSETS_TOO_LARGE;
  client.fieldsets = fieldsets;
  return OK;
}

/** HIMPORT DISCARD fieldset */
function discard({ client }: LocalContext, [, , name]: readonly Bytes[]): Reply {
  const fieldsets = new Map(client.fieldsets);
  const existed = fieldsets.delete(name);
  client.fieldsets = fieldsets;
  return existed ? 1 : 0;
}

/** HIMPORT DISCARDALL */
function discardAll({ client }: LocalContext): Reply {
  const count = client.fieldsets.size;
  client.fieldsets = new Map();
  return count;
}

/** The fields of a fieldset, taking into account the commands that MULTI has queued. */
function fieldsOf(
  { fieldsets, transaction }: ClientView,
  name: Bytes,
): readonly Bytes[] | undefined {
  let fields = fieldsets.get(name);
  for (const { argv: [command, subcommand, ...args] } of transaction?.commands ?? []) {
    if (command.toLowerCase() !== "himport") continue;
    const kind = subcommand.toLowerCase();
    const isSameName = args[0] === name;
    if (kind === "prepare" && isSameName) {
      const prepared = args.slice(1);
      if (new Set(prepared).size === prepared.length) fields = prepared;
    } else if (kind === "discardall" || (kind === "discard" && isSameName)) fields = undefined;
  }
  return fields;
}

/**
 * HIMPORT SET key fieldset value [value ...]: as in Redis 8.10, the hash has its fields in the
 * order of their length, and of their bytes.
 */
function set(context: DataContext, argv: readonly Bytes[]): Reply {
  const [, , key, marker] = argv;
  const old = context.read(key, "hash");
  if (old instanceof ErrorReply) return old;
  if (marker !== FIELDS_MARKER) return NO_FIELDSET;
  const count = Number(argv[4]);
  const fields = argv.slice(5, 5 + count);
  const values = argv.slice(5 + count);
  if (values.length !== count) return WRONG_COUNT;
  context.ops.del(context.db, key);
  const hash = context.edit(key, "hash");
  if (hash instanceof ErrorReply) return hash;
  const order = fields.map((_, at) => at).sort((a, b) => {
    const difference = fields[a].length - fields[b].length;
    return difference || (fields[a] < fields[b] ? -1 : 1);
  });
  for (const at of order) hash.set(fields[at], values[at], NO_EXPIRY);
  context.notifyFields("hset", key, fields);
  return OK;
}

const SET = writeCommand("himport|set", -5, set, {
  keys: SUBCOMMAND_KEY,
  denyOom: true,
  prepare: ([command, subcommand, key, name, ...values], _node, client) => {
    const fields = fieldsOf(client, name);
    if (fields === undefined) return [command, subcommand, key, NO_FIELDSET_MARKER, ""];
    return [command, subcommand, key, FIELDS_MARKER, String(fields.length), ...fields, ...values];
  },
});

/** The command HIMPORT. */
export const hashImportCommands: readonly Command[] = [
  localContainer("himport", [
    ["prepare", -4, prepare, { denyOom: true }],
    ["discard", 3, discard],
    ["discardall", 2, discardAll],
  ], [SET]),
];
