import type { Bytes } from "../../base/bytes.ts";
import { headOf } from "../../base/joined_bytes.ts";
import { SINCE } from "../../state_versions.ts";
import { hashPassword } from "../../storage/metadata/users.ts";
import { MODULE_TYPES } from "../module_types.ts";
import type { KeyPattern, Selector, User } from "../../storage/metadata/users.ts";

export type { User };

/** The kind of command that a name in a rule means; undefined for an unknown name. */
export type CommandKind = "command" | "container" | "subcommand" | undefined;

/** What rules may name. In the log, that depends on the version of the state machine. */
export interface Vocabulary {
  /** Returns the kind of a command by its full name in lower case. */
  readonly kindOf: (name: Bytes) => CommandKind;
  readonly categories: readonly string[];
  readonly hasDatabases: boolean;
  /** Matches the bytes that a user name or a pattern must not contain. */
  readonly spaces: RegExp;
}

/** An invalid rule, with Redis's error text. */
export class RuleError extends Error {
  override name = "RuleError";
}

const CORE_CATEGORIES: readonly string[] = [
  "keyspace",
  "read",
  "write",
  "set",
  "sortedset",
  "list",
  "hash",
  "string",
  "bitmap",
  "hyperloglog",
  "geo",
  "stream",
  "pubsub",
  "admin",
  "fast",
  "slow",
  "blocking",
  "dangerous",
  "connection",
  "transaction",
  "scripting",
];

/** The command categories of a release with this version of the state machine. */
export function categoriesAt(version: number): readonly string[] {
  const types = MODULE_TYPES.filter(({ since }) => since <= version);
  const search = version >= SINCE.search ? ["search"] : [];
  return [...CORE_CATEGORIES, ...types.map((type) => type.aclCategory), ...search];
}

const EMPTY_SELECTOR: Selector = {
  allKeys: false,
  keys: [],
  allChannels: false,
  channels: [],
  commands: ["-@all"],
};

/** A new user, as ACL SETUSER without rules creates it: off, without any permission. */
export const NEW_USER: User = {
  isOn: false,
  noPass: false,
  sanitize: "",
  passwords: [],
  selectors: [EMPTY_SELECTOR],
};

/** The default user, which every new connection starts with. */
export function defaultUser(password: Bytes): User {
  return {
    ...NEW_USER,
    isOn: true,
    noPass: password === "",
    passwords: password === "" ? [] : [hashPassword(password)],
    selectors: [{
      allKeys: true,
      keys: [],
      allChannels: true,
      channels: [],
      commands: ["+@all"],
    }],
  };
}

/** The user with only the password of this hash; "" for no password. */
export function withOnlyPassword({ hasNodePassword: _, ...user }: User, hash: Bytes): User {
  return { ...user, noPass: hash === "", passwords: hash === "" ? [] : [hash] };
}

/**
 * The default user on a node whose own password has this hash ("" if it has none). Passwords that a
 * command has set take precedence over the node's; without either, a stored hash stays.
 */
export function defaultUserAt(stored: User | undefined, hash: Bytes): User {
  if (stored !== undefined && !stored.hasNodePassword) return stored;
  return withOnlyPassword(stored ?? defaultUser(""), hash || (stored?.passwords[0] ?? ""));
}

/**
 * Joins the arguments of each selector into one rule, because a selector may span several
 * arguments. Returns the index of an unclosed parenthesis if there is one. Selectors do not nest,
 * so a second opening parenthesis makes the rule invalid. Before state machine version 5, a second
 * parenthesis restarts the selector.
 */
export function mergeSelectors(rules: readonly Bytes[], version: number): Bytes[] | number {
  const merged: Bytes[] = [];
  let openAt = -1;
  let selector = "";
  for (const [at, rule] of rules.entries()) {
    const mayOpen = openAt < 0 || version < SINCE.flatAclSelectors;
    if (mayOpen && rule.startsWith("(") && !rule.endsWith(")")) {
      openAt = at;
      selector = rule;
    } else if (openAt < 0) {
      merged.push(rule);
    } else {
      selector += ` ${rule}`;
      if (!rule.endsWith(")")) continue;
      openAt = -1;
      merged.push(selector);
    }
  }
  return openAt < 0 ? merged : openAt;
}

/** Returns the rule with its password hashed, so that the log has no clear text. */
export function hashedRule(rule: Bytes): Bytes {
  if (rule.startsWith(">")) return `#${hashPassword(rule.slice(1))}`;
  return rule.startsWith("<") ? `!${hashPassword(rule.slice(1))}` : rule;
}

/** Returns the user changed by one rule of ACL SETUSER. Throws a RuleError. */
export function withRule(user: User, rule: Bytes, vocabulary: Vocabulary): User {
  if (rule === "") return user;
  switch (rule.toLowerCase()) {
    case "on":
      return { ...user, isOn: true };
    case "off":
      return { ...user, isOn: false };
    case "skip-sanitize-payload":
    case "sanitize-payload":
      return { ...user, sanitize: rule.toLowerCase() };
    case "nopass":
      return { ...user, noPass: true, passwords: [] };
    case "resetpass":
      return { ...user, noPass: false, passwords: [] };
    case "clearselectors":
      return { ...user, selectors: [user.selectors[0]] };
    case "reset":
      return { ...NEW_USER, sanitize: "sanitize-payload" };
  }
  const first = rule[0];
  if (first === ">" || first === "#") return withPassword(user, rule);
  if (first === "<" || first === "!") return withoutPassword(user, rule);
  if (first === "(" && rule.endsWith(")")) {
    // Copy each rule, because a string slice would keep the whole selector text in memory.
    const rules = rule.slice(1, -1).split(" ").filter((part) => part !== "").map((part) =>
      headOf(part, Infinity)
    );
    let selector = EMPTY_SELECTOR;
    for (const part of rules) selector = withSelectorRule(selector, part, vocabulary);
    return { ...user, selectors: [...user.selectors, selector] };
  }
  const [root, ...others] = user.selectors;
  return { ...user, selectors: [withSelectorRule(root, rule, vocabulary), ...others] };
}

function withPassword(user: User, rule: Bytes): User {
  const hash = hashOf(rule);
  const passwords = user.passwords.includes(hash) ? user.passwords : [...user.passwords, hash];
  return { ...user, noPass: false, passwords };
}

function withoutPassword(user: User, rule: Bytes): User {
  const hash = hashOf(rule);
  if (!user.passwords.includes(hash)) {
    throw new RuleError("The password you are trying to remove from the user does not exist");
  }
  return { ...user, passwords: user.passwords.filter((each) => each !== hash) };
}

function hashOf(rule: Bytes): Bytes {
  const hash = hashedRule(rule).slice(1);
  if (/^[0-9a-f]{64}$/.test(hash)) return hash;
  throw new RuleError(
    "The password hash must be exactly 64 characters and contain only lowercase hexadecimal " +
      "characters",
  );
}

/** Returns the selector changed by one rule, which may widen or narrow it. Throws a RuleError. */
function withSelectorRule(selector: Selector, rule: Bytes, vocabulary: Vocabulary): Selector {
  switch (rule.toLowerCase()) {
    case "allkeys":
    case "~*":
      return { ...selector, allKeys: true, keys: [] };
    case "resetkeys":
      return { ...selector, allKeys: false, keys: [] };
    case "allchannels":
    case "&*":
      return { ...selector, allChannels: true, channels: [] };
    case "resetchannels":
      return { ...selector, allChannels: false, channels: [] };
    case "allcommands":
    case "+@all":
      return { ...selector, commands: ["+@all"] };
    case "nocommands":
    case "-@all":
      return { ...selector, commands: ["-@all"] };
  }
  if (vocabulary.hasDatabases && /^(db=|(all|reset)dbs$)/i.test(rule)) {
    return withDatabases(selector, rule.toLowerCase());
  }
  const first = rule[0];
  if (first === "~" || first === "%") return withKeys(selector, rule, vocabulary);
  if (first === "&") return withChannels(selector, rule.slice(1), vocabulary);
  if (first !== "+" && first !== "-") throw new RuleError("Syntax error");
  const command = checkCommandRule(rule.toLowerCase(), vocabulary);
  // The last rule for a command decides, so an equal earlier rule is dropped.
  const commands = [...selector.commands.filter((each) => each !== command), command];
  return { ...selector, commands };
}

/** A rule replaces the list of databases. As in Valkey, it may name databases that do not exist. */
function withDatabases({ databases: _replaced, ...selector }: Selector, rule: Bytes): Selector {
  if (rule === "alldbs") return selector;
  const numbers = rule === "resetdbs" ? [] : rule.slice("db=".length).split(",");
  const databases = numbers.map((text) => {
    if (!/^[+-]?\d+$/.test(text)) throw new RuleError("Syntax error");
    const db = Number(text);
    if (db < 0 || db >= 2 ** 31) throw new RuleError("The provided database ID is out of range");
    return Math.abs(db); // Turns -0 into 0.
  });
  return { ...selector, databases: [...new Set(databases)].sort((a, b) => a - b) };
}

function parseKeyPattern(rule: Bytes, vocabulary: Vocabulary): KeyPattern {
  if (rule[0] === "~") {
    return { pattern: rejectSpaces(rule.slice(1), vocabulary), read: true, write: true };
  }
  const match = /^%(r|w|rw|wr)(?:~|$)/i.exec(rule);
  if (match === null) throw new RuleError("Syntax error");
  const access = match[1].toLowerCase();
  const pattern = rejectSpaces(rule.slice(match[0].length), vocabulary);
  return { pattern, read: access.includes("r"), write: access.includes("w") };
}

function withKeys(selector: Selector, rule: Bytes, vocabulary: Vocabulary): Selector {
  if (selector.allKeys) {
    throw new RuleError(
      "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not " +
        "have any effect. Try 'resetkeys' to start with an empty list of patterns",
    );
  }
  const added = parseKeyPattern(rule, vocabulary);
  const isKnown = selector.keys.some(({ pattern }) => pattern === added.pattern);
  if (!isKnown) return { ...selector, keys: [...selector.keys, added] };
  const keys = selector.keys.map((each) =>
    each.pattern === added.pattern
      ? { ...each, read: each.read || added.read, write: each.write || added.write }
      : each
  );
  return { ...selector, keys };
}

function withChannels(selector: Selector, pattern: Bytes, vocabulary: Vocabulary): Selector {
  if (selector.allChannels) {
    throw new RuleError(
      "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does " +
        "not have any effect. Try 'resetchannels' to start with an empty list of channels",
    );
  }
  if (selector.channels.includes(rejectSpaces(pattern, vocabulary))) return selector;
  return { ...selector, channels: [...selector.channels, pattern] };
}

function rejectSpaces(pattern: Bytes, { spaces }: Vocabulary): Bytes {
  if (spaces.test(pattern)) throw new RuleError("Syntax error");
  return pattern;
}

/**
 * Checks a rule of the form `+name`, `-name`, `+@category`, `-@category` or `+name|first-argument`.
 */
function checkCommandRule(rule: Bytes, { kindOf, categories }: Vocabulary): Bytes {
  const name = rule.slice(1);
  if (name.startsWith("@")) {
    if (categories.includes(name.slice(1))) return rule;
    throw new RuleError(UNKNOWN_NAME);
  }
  if (kindOf(name) !== undefined) return rule;
  // Only `+name|first-argument` remains, and `name` must be a command without subcommands.
  const bar = name.lastIndexOf("|");
  const kind = bar < 0 ? undefined : kindOf(name.slice(0, bar));
  if (kind === undefined || rule[0] === "-") throw new RuleError(UNKNOWN_NAME);
  if (kind === "subcommand") {
    throw new RuleError("Allowing first-arg of a subcommand is not supported");
  }
  if (bar === name.length - 1) throw new RuleError("Syntax error");
  if (kind === "container") throw new RuleError(UNKNOWN_NAME);
  return rule;
}

const UNKNOWN_NAME = "Unknown command or category name in ACL";
