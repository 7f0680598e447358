import type { Bytes } from "../../base/bytes.ts";
import type { DataContext } from "../data_context.ts";
import { optionName } from "../parse.ts";
import type { DumpedField } from "../rdb/value.ts";
import type { Reply } from "../../resp/reply.ts";
import { NO_EXPIRY } from "../../storage/redis_operations.ts";
import type { Commands } from "../rewrite.ts";

/** Replicates a hash as commands, because Redis and Valkey dump expiring fields differently. */
export function hashContentOf(key: Bytes, fields: readonly DumpedField[]): Commands {
  return [["DEL", key], ...setCommands(key, fields)];
}

/**
 * Replicates HEXPIRE and its variants, HPERSIST, HGETEX and HGETDEL, as the removal of fields and
 * their current expiries.
 */
export function rewriteExpiries(
  argv: readonly Bytes[],
  _: Reply,
  context: DataContext,
): Commands {
  const key = argv[1];
  const names = namedFields(argv, /* argsPerField */ 1);
  const { present, removal } = currentFields(context, key, names, /* withValues */ false);
  const persistent = present.filter(({ expireAtMs }) => expireAtMs === NO_EXPIRY);
  const persist = persistent.length === 0 ? [] : [["HPERSIST", key, ...fieldList(persistent)]];
  return [...removal, ...persist, ...expiryCommands(key, present)];
}

/** Replicates HSETEX as the current values and expiries of its fields. */
export function rewriteSetFields(
  argv: readonly Bytes[],
  _: Reply,
  context: DataContext,
): Commands {
  return rewriteFields(context, argv[1], namedFields(argv, /* argsPerField */ 2));
}

/** Replicates HINCRBYFLOAT as the current value and expiry of its field. */
export function rewriteIncrement(
  [, key, field]: readonly Bytes[],
  _: Reply,
  context: DataContext,
): Commands {
  return rewriteFields(context, key, [field]);
}

/** The commands that replicate the current values and expiries of some fields. */
function rewriteFields(
  context: DataContext,
  key: Bytes,
  names: readonly Bytes[],
): Commands {
  const { present, removal } = currentFields(context, key, names, /* withValues */ true);
  return [...setCommands(key, present), ...removal];
}

/** The names in `FIELDS count …` of a valid request. */
function namedFields(argv: readonly Bytes[], argsPerField: number): readonly Bytes[] {
  const at = argv.findIndex((arg, i) => i >= 2 && optionName(arg) === "fields");
  return Array.from({ length: Number(argv[at + 1]) }, (_, i) => argv[at + 2 + i * argsPerField]);
}

/**
 * The named fields that exist, and an HDEL of the others. It stops early if the values are too
 * large to replicate; replicas then need a full sync.
 */
function currentFields(
  context: DataContext,
  key: Bytes,
  names: readonly Bytes[],
  withValues: boolean,
): { readonly present: readonly DumpedField[]; readonly removal: Commands } {
  const hash = context.ops.collection(context.db, key, "hash");
  const present: DumpedField[] = [];
  const absent: Bytes[] = [];
  let bytes = 0;
  for (const name of names) {
    const field = hash?.get(name);
    if (field === undefined) {
      absent.push(name);
      continue;
    }
    const value = withValues ? field.value : "";
    bytes += value.length;
    if (context.effects?.admits(bytes) === false) break;
    present.push({ name, value, expireAtMs: context.wallTimeOf(field.expireAtMs) });
  }
  return { present, removal: absent.length === 0 ? [] : [["HDEL", key, ...absent]] };
}

function setCommands(key: Bytes, fields: readonly DumpedField[]): Commands {
  if (fields.length === 0) return [];
  const pairs = fields.flatMap(({ name, value }) => [name, value]);
  return [["HSET", key, ...pairs], ...expiryCommands(key, fields)];
}

function expiryCommands(key: Bytes, fields: readonly DumpedField[]): Commands {
  const expiring = fields.filter(({ expireAtMs }) => expireAtMs !== NO_EXPIRY);
  const byTime = Map.groupBy(expiring, ({ expireAtMs }) => Math.floor(expireAtMs));
  return Array.from(byTime, ([atMs, due]) => ["HPEXPIREAT", key, String(atMs), ...fieldList(due)]);
}

function fieldList(fields: readonly DumpedField[]): readonly Bytes[] {
  return ["FIELDS", String(fields.length), ...fields.map(({ name }) => name)];
}
