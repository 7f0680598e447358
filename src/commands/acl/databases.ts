/** The ACL rules `db=`, `alldbs` and `resetdbs`, as Valkey 9.1 has them. */

import type { Bytes } from "../../base/bytes.ts";
import type { Selector, User } from "../../storage/metadata/users.ts";
import { mayHaveKeys } from "../command_keys.ts";
import { optionName, parseOffset } from "../parse.ts";
import type { CatalogCommand } from "./catalog.ts";
import type { Denial } from "./denial.ts";

/** The numbers of `count` databases. */
export function allDatabases(count: number): number[] {
  return Array.from({ length: count }, (_, db) => db);
}

/** The commands that change or reveal data of all databases. Valkey restricts only FLUSHALL. */
const ON_ALL_DATABASES: ReadonlySet<Bytes> = new Set([
  "flushall",
  "monitor",
  "sync",
  "psync",
  "replicaof",
  "slaveof",
  "debug",
  "raft.backup",
]);
/** Commands of these categories, and SLOT_READS, use the selected database even without a key. */
const DATA_CATEGORIES = ["keyspace", "read", "write"];
const SLOT_READS: readonly Bytes[] = ["cluster|countkeysinslot", "cluster|getkeysinslot"];

/** Why a selector with `databases` does not allow a request in database `db`, one of `count`. */
export function databaseDenial(
  databases: readonly number[],
  command: CatalogCommand,
  argv: readonly Bytes[],
  db: number,
  count: number,
): Denial | undefined {
  for (const at of databaseArguments(command.name, argv)) {
    // The command itself refuses an invalid database number.
    const targetDb = parseOffset(argv[at]) ?? -1;
    if (targetDb >= 0 && targetDb < count && !databases.includes(targetDb)) {
      return { reason: "database", object: argv[at], at };
    }
  }
  const isAllowed = ON_ALL_DATABASES.has(command.name) || command.name.startsWith("tenant|")
    ? allDatabases(count).every((each) => databases.includes(each))
    : databases.includes(db) || !usesSelectedDatabase(command);
  return isAllowed ? undefined : { reason: "database", object: command.name, at: 0 };
}

/** The indexes of the arguments that name a database. */
function databaseArguments(name: Bytes, argv: readonly Bytes[]): readonly number[] {
  switch (name) {
    case "select":
      return [1];
    case "swapdb":
      return [1, 2];
    case "move":
      return [2];
    case "copy":
      return [...argv.keys()].filter((at) => at > 3 && optionName(argv[at - 1]) === "db");
  }
  return [];
}

function usesSelectedDatabase({ name, categories, metadata }: CatalogCommand): boolean {
  if (name === "swapdb") return false;
  return mayHaveKeys(metadata) || DATA_CATEGORIES.some((category) => categories.has(category)) ||
    SLOT_READS.includes(name);
}

/** The databases of a user. Selectors without commands do not count. */
export function databasesOf({ selectors }: User, count: number): readonly number[] {
  const effective = selectors.filter(({ commands }) => commands.some((rule) => rule[0] === "+"));
  return allDatabases(count).filter((db) =>
    effective.some(({ databases }) => databases?.includes(db) ?? true)
  );
}

/** The rule that gives a selector its databases. */
export function describeDatabases({ databases }: Selector): Bytes {
  if (databases === undefined) return "alldbs";
  return databases.length === 0 ? "resetdbs" : `db=${databases.join()}`;
}
