import type { Bytes } from "../../base/bytes.ts";
import { DATABASES_MAX } from "../../constants.ts";
import type { Selector, User } from "../../storage/metadata/users.ts";
import { type Catalog, commandsOf } from "./catalog.ts";
import { databaseDenial } from "./databases.ts";
import type { Denial } from "./denial.ts";
import type { RunnableCommand } from "../command.ts";
import { findKeys, mayHaveKeys } from "../command_keys.ts";
import type { FoundKey } from "../found_key.ts";
import { globMatches } from "../glob.ts";
import { SINCE, STATE_VERSION_NEWEST } from "../../state_versions.ts";

/**
 * The reasons for a denial, from the least to the most specific. If all selectors of a user deny a
 * command, the most specific denial is reported.
 */
const REASONS = ["database", "command", "key", "channel"];

/** Whether the user's root selector allows everything, so that no command needs a check. */
export function isUnrestricted({ selectors: [root] }: User): boolean {
  const { allKeys, allChannels, commands, databases } = root;
  return allKeys && allChannels && databases === undefined && commands.length === 1 &&
    commands[0] === "+@all";
}

/** Why `user` may not run a command in `db`; undefined when it may. Expects a valid arity. */
export function denialOf(
  catalog: Catalog,
  user: User,
  command: RunnableCommand,
  argv: readonly Bytes[],
  db: number,
  databaseCount: number,
  version: number = STATE_VERSION_NEWEST,
): Denial | undefined {
  if (command.name === "sflush" && version >= SINCE.flushPermissions) {
    const selectors = user.selectors.filter((selector) => mayFlush(catalog, selector));
    if (selectors.length === 0) return { reason: "command", object: command.name, at: 0 };
    user = { ...user, selectors };
  }
  let mostSpecific: Denial | undefined;
  for (const selector of user.selectors) {
    const denial = denialBy(catalog, selector, command, argv, db, databaseCount);
    if (denial === undefined) return undefined;
    if (mostSpecific === undefined || isMoreSpecific(denial, mostSpecific)) mostSpecific = denial;
  }
  return mostSpecific;
}

/**
 * Whether a selector permits flushing. ACL rules written for Redis forbid it by naming FLUSHALL and
 * FLUSHDB, so SFLUSH also needs one of these two, or an explicit `+sflush`.
 */
function mayFlush(catalog: Catalog, selector: Selector): boolean {
  const names = commandsOf(catalog, selector);
  return names.has("flushall") || names.has("flushdb") || selector.commands.includes("+sflush");
}

function isMoreSpecific(denial: Denial, other: Denial): boolean {
  const rankDifference = REASONS.indexOf(denial.reason) - REASONS.indexOf(other.reason);
  return rankDifference > 0 || (rankDifference === 0 && denial.at > other.at);
}

/** Whether a selector lets the user run the command and read all keys of `db`. */
export function mayRunOnAllKeys(
  catalog: Catalog,
  user: User,
  command: RunnableCommand,
  argv: readonly Bytes[],
  db: number,
): boolean {
  return user.selectors.some((selector) =>
    (selector.allKeys || selector.keys.some(({ pattern, read }) => pattern === "*" && read)) &&
    denialBy(catalog, selector, command, argv, db, DATABASES_MAX) === undefined
  );
}

/** Whether a selector lets the user run the command, and write every key with this prefix. */
export function mayWritePrefix(
  catalog: Catalog,
  { selectors }: User,
  { command, argv, db }: { command: RunnableCommand; argv: readonly Bytes[]; db: number },
  prefix: Bytes,
): boolean {
  // A pattern that matches the prefix and ends in a wildcard matches every key with the prefix.
  // Escapes and character classes are masked first, because a `*` in them is not a wildcard.
  const isOpenEnded = (pattern: Bytes) =>
    pattern.replace(/\\.|\[(\\.|[^\]])*\]?/gs, "?").endsWith("*");
  const covers = (pattern: Bytes) =>
    pattern === "*" || (isOpenEnded(pattern) && globMatches(pattern, prefix));
  return selectors.some((selector) =>
    hasDatabase(selector, db) && allowsCommand(catalog, selector, command, argv) &&
    (selector.allKeys || selector.keys.some(({ pattern, write }) => write && covers(pattern)))
  );
}

/** Whether the user may read the value of a key, by any command. */
export function mayReadKey({ selectors }: User, db: number, key: Bytes): boolean {
  return selectors.some((selector) =>
    hasDatabase(selector, db) &&
    (selector.allKeys || allowsKey(selector, { key, flags: ["access"] }))
  );
}

/** Whether `mayReadKey` holds for all keys of a database. */
export function mayReadAllKeys({ selectors }: User, db: number): boolean {
  return selectors.some((selector) => hasDatabase(selector, db) && selector.allKeys);
}

function hasDatabase({ databases }: Selector, db: number): boolean {
  return databases?.includes(db) ?? true;
}

/** Whether any rule of the user gives access to a key. */
export function seesKey({ selectors }: User, key: Bytes): boolean {
  return selectors.some(({ allKeys, keys }) =>
    allKeys || keys.some(({ pattern }) => globMatches(pattern, key))
  );
}

/** Whether a key pattern of `before` is missing in `after`. Undefined is an unrestricted user. */
export function mayHaveLostKeys(before: User | undefined, after: User | undefined): boolean {
  const patternsOf = (user: User | undefined) =>
    user?.selectors.flatMap(({ allKeys, keys }) =>
      allKeys ? ["*"] : keys.map(({ pattern }) => pattern)
    ) ?? ["*"];
  const kept = new Set(patternsOf(after));
  return !kept.has("*") && patternsOf(before).some((pattern) => !kept.has(pattern));
}

/** Why one selector does not allow a request; undefined if it does. */
function denialBy(
  catalog: Catalog,
  selector: Selector,
  command: RunnableCommand,
  argv: readonly Bytes[],
  db: number,
  databaseCount: number,
): Denial | undefined {
  if (selector.databases !== undefined) {
    const entry = catalog.get(command.name)!;
    const denial = databaseDenial(selector.databases, entry, argv, db, databaseCount);
    if (denial !== undefined) return denial;
  }
  if (!allowsCommand(catalog, selector, command, argv)) {
    return { reason: "command", object: command.name, at: 0 };
  }
  if (!selector.allKeys) {
    if (command.needsAllKeys?.(argv)) return { reason: "key", object: "*", at: 0 };
    for (const found of keysOf(catalog, command, argv)) {
      if (allowsKey(selector, found)) continue;
      return { reason: "key", object: found.key, at: argv.indexOf(found.key) };
    }
  }
  if (selector.allChannels) return undefined;
  const isPattern = command.name === "psubscribe";
  for (const channel of channelsOf(command, argv)) {
    const allowed = selector.channels.some((pattern) =>
      isPattern ? pattern === channel : globMatches(pattern, channel)
    );
    if (!allowed) return { reason: "channel", object: channel, at: argv.indexOf(channel) };
  }
  return undefined;
}

function allowsCommand(
  catalog: Catalog,
  selector: Selector,
  command: RunnableCommand,
  argv: readonly Bytes[],
): boolean {
  if (command.path === "local" && command.noAuth === true) return true;
  const allowed = commandsOf(catalog, selector);
  if (allowed.has(command.name)) return true;
  return argv.length > 1 && allowed.hasFirstArgument(command.name, argv[1]);
}

function keysOf(
  catalog: Catalog,
  command: RunnableCommand,
  argv: readonly Bytes[],
): readonly FoundKey[] {
  const metadata = catalog.get(command.name)?.metadata;
  return metadata !== undefined && mayHaveKeys(metadata) ? findKeys(command, metadata, argv) : [];
}

const WRITE_FLAGS = ["insert", "delete", "update"];

function allowsKey({ keys }: Selector, { key, flags }: FoundKey): boolean {
  const reads = flags.includes("access");
  const writes = WRITE_FLAGS.some((flag) => flags.includes(flag));
  return keys.some(({ pattern, read, write }) =>
    (read || !reads) && (write || !writes) && globMatches(pattern, key)
  );
}

function channelsOf({ name }: RunnableCommand, argv: readonly Bytes[]): readonly Bytes[] {
  switch (name) {
    case "publish":
    case "spublish":
      return [argv[1]];
    case "subscribe":
    case "psubscribe":
    case "ssubscribe":
      return argv.slice(1);
  }
  return [];
}
