/** The SEARCH.* commands that define and list indexes and aliases. */

import type { Bytes } from "../../../base/bytes.ts";
import { ErrorReply, MapReply, type Reply } from "../../../resp/reply.ts";
import { tenantOf } from "../../../storage/databases.ts";
import { fail } from "../../command_error.ts";
import type { DataContext } from "../../data_context.ts";
import { globMatches } from "../../glob.ts";
import { quotedStart } from "../../help.ts";
import type { LocalContext } from "../../local_context.ts";
import { Arguments, quoteArgument } from "../arguments.ts";
import {
  catalogOf,
  createIndex,
  definitionArguments,
  ftAliasdel,
  ftAliasupdate,
} from "../define.ts";
import type { DanglingAlias } from "../index/catalog.ts";
import type { Definition, Field } from "../index/schema.ts";
import { readCatalog } from "../info.ts";
import { readIndexOr } from "./read.ts";
import { FIELD_OPTIONS, parseCreate, typeOf } from "./schema.ts";

/** The maximum number of a tenant's aliases whose index does not exist. */
const DANGLING_ALIASES_MAX = 256;
/** The limit for the total length of these aliases and of their index names. */
const DANGLING_BYTES_MAX = 256 * 1024;

/** SEARCH.CREATE index ON type PREFIX count prefix … [option …] SCHEMA field type [option …] … */
export function create(context: DataContext, argv: readonly Bytes[]): Reply {
  const args = definitionArguments(context, argv);
  const { definition, mayExist } = parseCreate(context.db, argv[1], args);
  const existing = catalogOf(context).find(context.db, argv[1])?.definition;
  if (existing === undefined) {
    createIndex(context, definition);
    return 1;
  }
  if (mayExist && comparableDefinition(existing) === comparableDefinition(definition)) return 0;
  const reason = mayExist ? " with another definition: drop it first" : "";
  fail(`Index ${quotedStart(argv[1])} already exists${reason}`);
}

/**
 * Serializes the parts of a definition that EXISTSOK compares, ignoring the order of prefixes and
 * fields.
 */
function comparableDefinition({ on, prefixes, language, fields }: Definition): string {
  const described = fields.map((field) => JSON.stringify(fieldReply(field)));
  return JSON.stringify([on, language, prefixes.toSorted(), described.sort()]);
}

/** SEARCH.DROP index. Its aliases stay. */
export function drop(context: DataContext, [, name]: readonly Bytes[]): Reply {
  const { db } = context;
  const catalog = catalogOf(context);
  const index = catalog.find(db, name);
  if (index?.definition.name !== name) return 0;
  const orphans = index.definition.aliases.map((alias) => ({ db, alias, target: name }));
  if (orphans.length > 0) setDangling(context, [...catalog.danglingAliases, ...orphans]);
  catalog.drop(index);
  return 1;
}

/** SEARCH.REINDEX index */
export function reindex(context: DataContext, [, name]: readonly Bytes[]): Reply {
  const catalog = catalogOf(context);
  const index = catalog.find(context.db, name);
  if (index === undefined) return 0;
  catalog.drop(index);
  catalog.create(index.definition, /* scans */ true);
  return 1;
}

/** SEARCH.ALIASADD alias index. The index need not exist. Returns 2 if the alias existed. */
export function addAlias(context: DataContext, argv: readonly Bytes[]): Reply {
  const { db } = context;
  const [, alias, target] = argv;
  const catalog = catalogOf(context);
  const currentIndex = catalog.find(db, alias);
  if (alias === target || currentIndex?.definition.name === alias) {
    fail(`${quoteArgument(alias)} is the name of an index: choose another alias`);
  }
  const others = catalog.danglingAliases.filter((each) => each.db !== db || each.alias !== alias);
  const existed = currentIndex !== undefined || others.length < catalog.danglingAliases.length;
  if (catalog.find(db, target) !== undefined) ftAliasupdate(context, argv);
  else {
    setDangling(context, [...others, { db, alias, target }]);
    ftAliasdel(context, argv);
  }
  return existed ? 2 : 1;
}

function setDangling(context: DataContext, all: readonly DanglingAlias[]): void {
  const aliases = all.filter(({ db }) => tenantOf(db) === context.tenantId);
  const bytes = aliases.reduce((sum, { alias, target }) => sum + alias.length + target.length, 0);
  if (aliases.length > DANGLING_ALIASES_MAX || bytes > DANGLING_BYTES_MAX) {
    fail(
      `At most ${DANGLING_ALIASES_MAX} aliases, of ${DANGLING_BYTES_MAX} bytes together, may ` +
        "have no index: delete some with SEARCH.ALIASDEL",
    );
  }
  catalogOf(context).setDanglingAliases(all);
}

/** SEARCH.ALIASDEL alias */
export function deleteAlias(context: DataContext, argv: readonly Bytes[]): Reply {
  if (!(ftAliasdel(context, argv) instanceof ErrorReply)) return 1;
  return catalogOf(context).takeDanglingAliases(context.db, ({ alias }) => alias === argv[1])
    .length;
}

/** SEARCH.LISTALIASES */
export function listAliases(local: LocalContext): Reply | Promise<Reply> {
  const { client: { db }, node: { search: { catalog } } } = local;
  return readCatalog(local, () => [
    ...catalog.inDatabase(db).flatMap(({ definition: { name, aliases } }) =>
      aliases.map((alias) => [alias, name])
    ),
    ...catalog.danglingAliases.flatMap((each) => each.db === db ? [[each.alias, each.target]] : []),
  ]);
}

/** SEARCH.LISTINDEXES [MATCH pattern] [LIMIT count] [OFFSET offset] */
export function listIndexes(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const { client: { db }, node: { search: { catalog } } } = local;
  let pattern = "*";
  let count = Infinity;
  let offset = 0;
  for (const args = new Arguments(argv, 1); !args.isEnd;) {
    if (args.accept("MATCH")) pattern = args.text("MATCH");
    else if (args.accept("LIMIT")) count = args.integer("LIMIT") || Infinity;
    else if (args.accept("OFFSET")) offset = args.integer("OFFSET");
    else throw args.unknownArgumentError();
  }
  return readCatalog(local, () =>
    catalog.inDatabase(db).map(({ definition }) => definition)
      .filter(({ name }) => globMatches(pattern, name))
      .sort((a, b) => a.name < b.name ? -1 : 1)
      .slice(offset, offset + count)
      .map(({ name, on }) => new MapReply([["name", name], ["type", on]])));
}

/** SEARCH.DESCRIBE index */
export function describe(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const { client: { db }, node: { search: { catalog } } } = local;
  return readCatalog(local, () => {
    const index = catalog.find(db, argv[1]);
    if (index === undefined) return null;
    const { name, on, prefixes, language, fields } = index.definition;
    const unscanned = Math.max(1, index.ops.size(db) - index.progress.scannedKeys);
    return new MapReply([
      ["name", name],
      ["type", on],
      ["prefixes", prefixes],
      ["language", language],
      ["pendingUpdates", index.isScanning ? unscanned : 0],
      ["schema", fields.map(fieldReply)],
    ]);
  });
}

function fieldReply(field: Field): Bytes[] {
  const options = field.flags.filter((flag) => FIELD_OPTIONS.includes(flag));
  const from = field.from === undefined ? [] : ["FROM", field.from];
  return [field.name, typeOf(field), ...options, ...from];
}

/**
 * SEARCH.WAITINDEXING index. It waits only for the initial scan, because later writes are indexed
 * with their log entry.
 */
export function waitIndexing(local: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  // deno-lint-ignore require-yield -- it takes one slice.
  return readIndexOr(0, local, argv[1], function* () {
    return 1;
  });
}
