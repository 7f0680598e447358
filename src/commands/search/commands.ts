import type { Bytes } from "../../base/bytes.ts";
import { ErrorReply, OK } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { Command, DataCommand, LocalCommand } from "../command.ts";
import type { Description, Descriptions } from "../command_docs/describe.ts";
import { catchingErrors } from "../command_error.ts";
import type { DataContext } from "../data_context.ts";
import { type DataRun, type DataTraits, writeCommand } from "../define.ts";
import { localCommand, type LocalRun } from "../define_local.ts";
import { since } from "../since.ts";
import { ftAggregate, ftCursor } from "./aggregate/commands.ts";
import {
  ftAliasadd,
  ftAliasdel,
  ftAliasupdate,
  ftAlter,
  ftCreate,
  ftDrop,
  ftDropindex,
} from "./define.ts";
import { ftHybrid } from "./hybrid.ts";
import { ftInfo, ftList } from "./info.ts";
import { ftSearch, ftTagvals } from "./search.ts";
import { searchAggregate } from "./upstash/aggregate.ts";
import * as manage from "./upstash/manage.ts";
import { searchCount, searchQuery } from "./upstash/query.ts";

const FOREIGN_INDEX = new ErrorReply(
  "NOPERM No permissions to change this index: the user must be able to write all keys with its prefixes",
);

/**
 * Returns an error if a command names an index, or its alias, that covers keys which the user may
 * not write. The check runs when the log entry is applied, because only then is it certain which
 * index a name refers to.
 */
function indexRefusal(
  { scriptUser, search, db, version }: DataContext,
  command: DataCommand,
  argv: readonly Bytes[],
): ErrorReply | undefined {
  if (scriptUser === undefined || version < SINCE.indexPermissions) return undefined;
  // An alias command may name two indexes: the alias's current index, and its new one.
  const forbiddenPrefix = argv.slice(1, command.name.includes("alias") ? 3 : 2)
    .flatMap((name) => search?.find(db, name)?.definition.prefixes ?? [])
    .find((prefix) => !scriptUser.writesPrefix({ command, argv, db }, prefix));
  if (forbiddenPrefix === undefined) return undefined;
  scriptUser.refused?.({ reason: "key", object: `${forbiddenPrefix}*`, at: 1 });
  return FOREIGN_INDEX;
}

/**
 * Defines a command that changes index definitions. It is allowed while the cluster replicates from
 * a Redis server.
 */
function indexWrite(
  name: string,
  arity: number,
  run: DataRun,
  traits: DataTraits = {},
): DataCommand {
  const change = catchingErrors(run);
  const checkAndChange: DataRun = (context, argv) =>
    indexRefusal(context, command, argv) ?? change(context, argv);
  // Creating an index needs no check of key permissions, because it changes no other index, and
  // searches return only the keys that their user may read.
  const checksUser = !name.includes("create");
  const allTraits = { noScript: true, refusedOnReplica: false, checksUser, ...traits };
  const command = since(SINCE.search, writeCommand(name, arity, checkAndChange, allTraits));
  return command;
}

/**
 * Defines a command that reads an index. It runs in time slices, except in a transaction, where it
 * runs without yielding.
 */
export function indexRead(name: string, arity: number, run: LocalRun): LocalCommand {
  return localCommand(name, arity, catchingErrors(run), {
    inMulti: "one step",
    readOnlyToken: true,
  });
}

/** As `indexRead`, for a command whose reply may name keys. A read-only token may not list keys. */
function keysRead(name: string, arity: number, run: LocalRun): LocalCommand {
  return { ...indexRead(name, arity, run), readOnlyToken: false };
}

/** Defines a command with a schema. */
function schemaWrite(name: string, run: DataRun): DataCommand {
  return indexWrite(name, -2, run, { denyOom: true });
}

/**
 * Defines a form of the deprecated FT.DROP, which deletes the indexed keys unless given KEEPDOCS.
 */
function deprecatedDrop(name: string, run: DataRun): DataCommand {
  const needsAllKeys = (argv: readonly Bytes[]) => argv[2]?.toUpperCase() !== "KEEPDOCS";
  return since(SINCE.searchExtended, indexWrite(name, -2, run, { needsAllKeys }));
}

/**
 * Wraps a command so that an error containing `text` becomes OK. RediSearch sends such variants,
 * like FT._CREATEIFNX, to its replicas.
 */
function ignoringError(text: Bytes, run: DataRun): DataRun {
  return (context, argv) => {
    const reply = catchingErrors(run)(context, argv);
    return reply instanceof ErrorReply && reply.text.includes(text) ? OK : reply;
  };
}

/** The traits of FT.DROPINDEX: with DD it deletes keys, so it needs access to all keys. */
const DROPS = { needsAllKeys: (argv: readonly Bytes[]) => argv.length > 2 };

/** The commands with their summaries. */
const ENTRIES: readonly (readonly [DataCommand | LocalCommand, string])[] = [
  [schemaWrite("ft.create", ftCreate), "Creates an index."],
  [schemaWrite("ft.alter", ftAlter), "Adds fields to an index."],
  [indexWrite("ft.dropindex", -2, ftDropindex, DROPS), "Deletes an index, and with DD its keys."],
  [deprecatedDrop("ft.drop", ftDrop), "Deletes an index, and without KEEPDOCS its keys."],
  [indexWrite("ft.aliasadd", 3, ftAliasadd), "Adds an alias to an index."],
  [indexWrite("ft.aliasupdate", 3, ftAliasupdate), "Adds an alias, or moves it to another index."],
  [indexWrite("ft.aliasdel", 2, ftAliasdel), "Deletes an alias."],
  [indexRead("ft._list", 1, ftList), "Returns the names of all indexes."],
  [keysRead("ft.info", 2, ftInfo), "Returns the definition and the progress of an index."],
  [keysRead("ft.search", -3, ftSearch), "Returns the keys that match a query."],
  [keysRead("ft.aggregate", -3, ftAggregate), "Groups, computes and sorts the matches of a query."],
  [keysRead("ft.hybrid", -7, ftHybrid), "Combines the results of a text and a vector search."],
  // Rejected in MULTI, because a read-only transaction may run twice and would then skip rows.
  [
    { ...keysRead("ft.cursor", -4, ftCursor), inMulti: "refused" },
    "Reads or closes a cursor of FT.AGGREGATE.",
  ],
  [indexRead("ft.tagvals", 3, ftTagvals), "Returns the different tags of a field."],
  [indexWrite("search.create", -2, manage.create, { denyOom: true }), "Creates an index."],
  [indexWrite("search.drop", 2, manage.drop), "Deletes an index."],
  [indexWrite("search.reindex", 2, manage.reindex, { denyOom: true }), "Rebuilds an index."],
  [indexWrite("search.aliasadd", 3, manage.addAlias), "Adds or moves an alias."],
  [indexWrite("search.aliasdel", 2, manage.deleteAlias), "Deletes an alias."],
  [indexRead("search.listaliases", 1, manage.listAliases), "Returns all aliases."],
  [indexRead("search.listindexes", -1, manage.listIndexes), "Returns all indexes."],
  [indexRead("search.describe", 2, manage.describe), "Returns the definition of an index."],
  [indexRead("search.waitindexing", 2, manage.waitIndexing), "Waits until an index is complete."],
  [keysRead("search.query", -3, searchQuery), "Returns the keys that match a JSON filter."],
  [indexRead("search.count", 3, searchCount), "Counts the keys that match a JSON filter."],
  [indexRead("search.aggregate", 4, searchAggregate), "Aggregates the matches of a JSON filter."],
  ...[
    schemaWrite("ft._createifnx", ignoringError("already exists", ftCreate)),
    schemaWrite("ft._alterifnx", ignoringError("Duplicate field", ftAlter)),
    indexWrite("ft._dropindexifx", -2, ignoringError("Unknown index", ftDropindex), DROPS),
    deprecatedDrop("ft._dropifx", ignoringError("Unknown index", ftDrop)),
    indexWrite("ft._aliasaddifnx", 3, ignoringError("already exists", ftAliasadd)),
    indexWrite("ft._aliasdelifx", 2, ignoringError("does not exist", ftAliasdel)),
  ].map((command) => [command, "An internal command of the replication from Redis."] as const),
];

/** The commands of RediSearch and of Upstash's search. */
export const searchCommands: readonly Command[] = ENTRIES.map(([command]) => command);

/**
 * The extra ACL categories of a command, as in Redis 8. SEARCH.DROP is dangerous too, because it
 * can delete the same indexes as FT.DROPINDEX.
 */
function riskCategories(name: string): readonly string[] {
  if (name === "ft._list") return ["@admin", "@slow"];
  return /drop|tagvals/.test(name) ? ["@dangerous", "@slow"] : [];
}

export const searchDescriptions: Descriptions = Object.fromEntries(
  ENTRIES.map(([{ name, path, inMulti }, summary]): [string, Description] => [name, {
    summary,
    since: "1.0.0",
    group: "module",
    complexity: /search$|hybrid|query|count|aggregate|tagvals|cursor|drop/.test(name)
      ? "O(N)"
      : "O(1)",
    flags: path === "write"
      ? ["module", "noscript"]
      : ["readonly", "module", "noscript", ...inMulti === "refused" ? ["no_multi"] : []],
    categories: ["@search", path === "write" ? "@write" : "@read", ...riskCategories(name)],
  }]),
);
