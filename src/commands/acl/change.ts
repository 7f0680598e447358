import { assert } from "../../base/assert.ts";
import { type Bytes, countChars } from "../../base/bytes.ts";
import { DEFAULT_USER_NAME, USERS_MAX } from "../../constants.ts";
import { err, OK, type Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { User } from "../../storage/metadata/users.ts";
import { kindOf } from "./catalog.ts";
import {
  categoriesAt,
  defaultUser,
  defaultUserAt,
  hashedRule,
  mergeSelectors,
  NEW_USER,
  RuleError,
  type Vocabulary,
  withRule,
} from "./user.ts";
import type { Command, DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { type DataRun, writeCommand } from "../define.ts";
import { errQuoting, quoted } from "../help.ts";
import type { NodeView } from "../local_context.ts";
import { SMALL_VALUE_BYTES } from "../../storage/meters/memory_meter.ts";
import { estimate } from "../../storage/meters/estimates.ts";

/** ACL SETUSER and ACL DELUSER. They go through the log, so every node has the same users. */
export function aclChangeCommands(table: () => ReadonlyMap<string, Command>): DataCommand[] {
  const traits = { refusedOnReplica: false, noScript: true, needsDisks: () => true };
  const setUser: DataRun = (context, argv) => applySetUser(table(), context, argv);
  return [
    writeCommand("acl|setuser", -3, setUser, { ...traits, prepare: prepareSetUser }),
    writeCommand("acl|deluser", -3, deleteUsers, traits),
  ];
}

/**
 * Returns `ACL SETUSER username rule …` as the log stores it. Passwords are hashed, and argv[3]
 * carries the receiving node's setting for a new user: the password hash for the default user, and
 * `acl-pubsub-default` for other users. New selectors get `acl-pubsub-default` too.
 */
function prepareSetUser(argv: readonly Bytes[], node: NodeView): readonly Bytes[] {
  const { nodePassword, newUserChannels } = node.acl;
  const [hash = ""] = defaultUser(nodePassword).passwords;
  const nodeSetting = argv[2] === DEFAULT_USER_NAME ? hash : newUserChannels;
  const rules = withChannelDefault(argv.slice(3).map(hashedRule), newUserChannels);
  return [...argv.slice(0, 3), nodeSetting, ...rules];
}

/** Adds `channels`, the rule of `acl-pubsub-default`, to each selector and after each reset. */
export function withChannelDefault(rules: readonly Bytes[], channels: Bytes): readonly Bytes[] {
  if (channels === "resetchannels") return rules;
  return rules.flatMap((rule) => {
    if (rule.startsWith("(")) return [`(${channels} ${rule.slice(1)}`];
    return rule.toLowerCase() === "reset" ? [rule, channels] : [rule];
  });
}

/** What rules may name at a version of the state machine. */
export function vocabularyAt(table: ReadonlyMap<string, Command>, version: number): Vocabulary {
  const release = Math.max(version, SINCE.versionedAclCommands);
  return {
    kindOf: (name) => kindOf(table, name, release),
    categories: categoriesAt(release),
    hasDatabases: version >= SINCE.aclDatabases,
    // `\s` also matches the byte 0xA0, which occurs within UTF-8 characters such as "à".
    spaces: version >= SINCE.aclUtf8 ? /[\t-\r \0]/ : /[\s\0]/,
  };
}

function applySetUser(
  table: ReadonlyMap<string, Command>,
  context: DataContext,
  argv: readonly Bytes[],
): Reply {
  const { users } = context;
  assert(users !== undefined, "it runs where the state is changed");
  const name = argv[2];
  const vocabulary = vocabularyAt(table, context.version);
  if (vocabulary.spaces.test(name)) return err("Usernames can't contain spaces or null characters");
  const isDefault = name === DEFAULT_USER_NAME;
  const existing = users.find(name);
  if (existing === undefined && users.size >= USERS_MAX) return err("there are too many users");
  const nodeSetting = argv[3]; // Inserted by `prepareSetUser`.
  let user: User = isDefault
    ? defaultUserAt(existing, nodeSetting)
    : existing ?? withRule(NEW_USER, nodeSetting, vocabulary);
  const ruleArgs = argv.slice(4);
  const rules = mergeSelectors(ruleArgs, context.version);
  if (typeof rules === "number") {
    // The number is the index of the argument whose selector is never closed.
    const start = quoted(ruleArgs[rules]);
    return errQuoting(`Unmatched parenthesis in acl selector starting at '${start}'.`);
  }
  for (const rule of rules) {
    // Spaces separate the rules of a selector, and commas the numbers of `db=`.
    context.hold(estimate("aclRulePart", context.version) * countChars(rule, " ,"));
    try {
      user = withRule(user, rule, vocabulary);
    } catch (error) {
      if (!(error instanceof RuleError)) throw error;
      return errQuoting(`Error in ACL SETUSER modifier '${quoted(rule)}': ${error.message}`);
    }
  }
  const hasNodePassword = isDefault && context.version >= SINCE.keptNodePassword &&
    (existing === undefined || existing.hasNodePassword) && !rules.some(changesPasswords);
  const growth = users.growth(name, user);
  // A small change to an existing user may revoke a permission, so it gets about twice the limit.
  const usedBytes = existing && growth <= SMALL_VALUE_BYTES ? users.bytes / 2 : users.bytes;
  const refusal = context.growthError("users", usedBytes, growth);
  if (refusal !== undefined) return refusal;
  users.set(name, hasNodePassword ? { ...user, hasNodePassword } : user);
  return OK;
}

function changesPasswords(rule: Bytes): boolean {
  return /^([<>#!]|(nopass|resetpass|reset)$)/i.test(rule);
}

/** ACL DELUSER username [username …] */
function deleteUsers({ users }: DataContext, argv: readonly Bytes[]): Reply {
  assert(users !== undefined, "it runs where the state is changed");
  const names = argv.slice(2);
  if (names.includes(DEFAULT_USER_NAME)) return err("The 'default' user cannot be removed");
  return names.filter((name) => users.delete(name)).length;
}
