import { SINCE } from "../../state_versions.ts";
import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, OK, type Reply } from "../../resp/reply.ts";
import { READ_ONLY } from "../command.ts";
import { fail } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import { JSON_TYPE } from "../json/documents.ts";
import { limitError } from "../tenants/limits.ts";
import { Arguments } from "./arguments.ts";
import type { SearchCatalog } from "./index/catalog.ts";
import { parseDefinition, withFields } from "./index/parse_schema.ts";
import type { Definition } from "./index/schema.ts";
import { definitionBytesOf, type SearchIndex } from "./index/search_index.ts";
import { UNKNOWN_INDEX } from "./lookup.ts";
import { SMALL_VALUE_BYTES } from "../../storage/meters/memory_meter.ts";
import { jsonLength } from "../../base/json_size.ts";

/** The maximum number of indexes of one tenant, in all its databases. */
const INDEXES_MAX = 256;
/** The maximum number of aliases of one index. */
const ALIASES_MAX = 256;
/** The limit for a definition as JSON. */
const DEFINITION_BYTES_MAX = 256 * 1024;
/** The work units to check whether one key belongs to a dropped index. */
const KEY_CHECK_UNITS = 4;

// Client libraries compare the texts of the next three errors, so they must not change.
const INDEX_EXISTS = new ErrorReply("Index already exists");
const ALIAS_EXISTS = new ErrorReply("Alias already exists");
const NO_ALIAS = new ErrorReply("Alias does not exist");

export function catalogOf({ search }: DataContext): SearchCatalog {
  if (search === undefined) fail("Indexes cannot be changed here");
  return search;
}

function requireIndex(context: DataContext, name: Bytes): SearchIndex {
  const index = catalogOf(context).find(context.db, name);
  if (index === undefined) fail(UNKNOWN_INDEX);
  return index;
}

function checkSize(bytes: number): void {
  if (bytes > DEFINITION_BYTES_MAX) {
    fail(`The definition of an index may have ${DEFINITION_BYTES_MAX} bytes`);
  }
}

/** The arguments after an index's name. Their size is checked because parsing multiplies it. */
export function definitionArguments({ version }: DataContext, argv: readonly Bytes[]): Arguments {
  if (version >= SINCE.countedCopies) checkSize(argv.reduce((sum, { length }) => sum + length, 0));
  return new Arguments(argv, 2);
}

/**
 * Returns a new or altered definition if it fits the size and memory limits. Throws CommandError.
 */
function requireWithinLimits(context: DataContext, definition: Definition): Definition {
  checkSize(jsonLength(definition));
  const bytes = definitionBytesOf(definition);
  // Small definitions are limited only in number, so that one tenant cannot use up the space that
  // other tenants need.
  if (bytes <= SMALL_VALUE_BYTES) return definition;
  const catalog = catalogOf(context);
  const oldBytes = catalog.find(definition.db, definition.name)?.definitionBytes ?? 0;
  const refusal = context.growthError("indexes", catalog.definitionBytes, bytes - oldBytes);
  if (refusal !== undefined) fail(refusal);
  return definition;
}

/** Adds an index. Throws CommandError. */
export function createIndex(context: DataContext, definition: Definition): void {
  const catalog = catalogOf(context);
  if (catalog.find(definition.db, definition.name)) fail(INDEX_EXISTS);
  const { tenant } = context;
  const count = catalog.countOf(tenant.id);
  if (count >= tenant.limits["max-indexes"]) {
    fail(limitError("ERR Too many indexes", tenant, "max-indexes"));
  }
  if (count >= INDEXES_MAX) fail(`A cluster has at most ${INDEXES_MAX} indexes: drop one first`);
  const scans = !definition.flags.includes("SKIPINITIALSCAN");
  catalog.create(requireWithinLimits(context, definition), scans);
}

/** FT.CREATE index [option …] SCHEMA field … */
export function ftCreate(context: DataContext, argv: readonly Bytes[]): Reply {
  if (catalogOf(context).find(context.db, argv[1])) return INDEX_EXISTS;
  const args = definitionArguments(context, argv);
  createIndex(context, parseDefinition(context.db, argv[1], args, context.version));
  return OK;
}

/** FT.ALTER index [SKIPINITIALSCAN] SCHEMA ADD field … */
export function ftAlter(context: DataContext, argv: readonly Bytes[]): Reply {
  const index = requireIndex(context, argv[1]);
  const args = definitionArguments(context, argv);
  const scans = !args.accept("SKIPINITIALSCAN");
  if (!args.accept("SCHEMA") || !args.accept("ADD")) {
    fail("FT.ALTER must be followed by SCHEMA ADD");
  }
  const altered = withFields(index.definition, args, context.version);
  catalogOf(context).alter(index, requireWithinLimits(context, altered), scans);
  return OK;
}

/** FT.DROPINDEX index [DD] */
export function ftDropindex(context: DataContext, argv: readonly Bytes[]): Reply {
  const index = requireIndex(context, argv[1]);
  const args = new Arguments(argv, 2);
  const deletesKeys = args.accept("DD");
  if (!args.isEnd) throw args.unknownArgumentError();
  return drop(context, index, deletesKeys);
}

/** FT.DROP index [KEEPDOCS]: the older form, which deletes the keys by default. */
export function ftDrop(context: DataContext, argv: readonly Bytes[]): Reply {
  const index = requireIndex(context, argv[1]);
  const args = new Arguments(argv, 2);
  const keepsKeys = args.accept("KEEPDOCS");
  // redis-py sends an empty argument in place of KEEPDOCS.
  if (!keepsKeys) args.accept("");
  if (!args.isEnd) throw args.unknownArgumentError();
  return drop(context, index, !keepsKeys);
}

function drop(context: DataContext, index: SearchIndex, deletesKeys: boolean): Reply {
  if (deletesKeys && context.isReplica && !context.isFromSource) fail(READ_ONLY);
  catalogOf(context).drop(index);
  if (deletesKeys) deleteKeys(context, index);
  return OK;
}

/** Deletes keys by prefix and type, because the index's contents may differ between nodes. */
function deleteKeys(context: DataContext, index: SearchIndex): void {
  const { ops, db } = context;
  const type = { HASH: "hash", JSON: JSON_TYPE, STRING: "string" }[index.definition.on];
  const keys: Bytes[] = [];
  for (const key of ops.keys(db)) {
    ops.work.spend(KEY_CHECK_UNITS);
    if (!index.covers(key) || context.findWithoutUse(key)?.type !== type) continue;
    context.chargeReply(key.length);
    keys.push(key);
  }
  for (const key of keys) {
    ops.del(db, key);
    context.notify("generic", "del", key);
  }
}

/** FT.ALIASADD alias index */
export function ftAliasadd(context: DataContext, argv: readonly Bytes[]): Reply {
  requireIndex(context, argv[2]);
  return catalogOf(context).find(context.db, argv[1]) ? ALIAS_EXISTS : ftAliasupdate(context, argv);
}

/** FT.ALIASUPDATE alias index */
export function ftAliasupdate(context: DataContext, [, alias, name]: readonly Bytes[]): Reply {
  const catalog = catalogOf(context);
  const { definition } = requireIndex(context, name);
  if (catalog.find(context.db, alias)?.definition.name === alias) return INDEX_EXISTS;
  if (definition.aliases.includes(alias)) return OK;
  if (definition.aliases.length >= ALIASES_MAX) fail(`An index has at most ${ALIASES_MAX} aliases`);
  const aliases = [...definition.aliases, alias];
  const altered = requireWithinLimits(context, { ...definition, aliases });
  // Take the alias from the index that has it now, if any.
  ftAliasdel(context, ["", alias]);
  catalog.alter(requireIndex(context, definition.name), altered, /* scans */ false);
  return OK;
}

/** FT.ALIASDEL alias */
export function ftAliasdel(context: DataContext, [, alias]: readonly Bytes[]): Reply {
  const index = catalogOf(context).find(context.db, alias);
  if (index === undefined || index.definition.name === alias) return NO_ALIAS;
  const aliases = index.definition.aliases.filter((each) => each !== alias);
  catalogOf(context).alter(index, { ...index.definition, aliases }, /* scans */ false);
  return OK;
}
