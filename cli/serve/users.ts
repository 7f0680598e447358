// The users of `user` lines and of an ACL file.
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { resolve } from "node:path";
import { type Bytes, utf8Decode, utf8Encode } from "../../src/base/bytes.ts";
import { asUtf8 } from "../../src/base/decode_text.ts";
import { loadCatalog } from "../../src/commands/acl/catalog.ts";
import { vocabularyAt, withChannelDefault } from "../../src/commands/acl/change.ts";
import { describeUser } from "../../src/commands/acl/describe.ts";
import {
  defaultUser,
  mergeSelectors,
  NEW_USER,
  RuleError,
  type User,
  withRule,
} from "../../src/commands/acl/user.ts";
import { commands } from "../../src/commands/table.ts";
import { USERS_MAX } from "../../src/constants.ts";
import type { AclFile, UsersConfig } from "../../src/server/config.ts";
import { STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
import { UsageError } from "../usage_error.ts";
import { replaceFile } from "./rewrite_file.ts";
import { messageOf } from "../../src/base/errors.ts";

export interface UserSettings {
  /** A name and its rules on each line. */
  readonly lines: string | undefined;
  readonly parameters: Readonly<Record<string, Bytes>>;
  /** Redis's `dir`. */
  readonly directory: string;
  readonly password: string | undefined;
  /** Whether clients without a password must be refused. */
  readonly needsPassword: boolean;
}

export interface ConfiguredUsers extends UsersConfig {
  /** The node's password, which applies while the cluster has no default user of its own. */
  readonly password: string | undefined;
  readonly warnings: readonly string[];
}

/** Reads and checks the declared users. Throws UsageError. */
export async function configuredUsers(settings: UserSettings): Promise<ConfiguredUsers> {
  const { lines = "", parameters, directory, password, needsPassword } = settings;
  const { aclfile, "acl-pubsub-default": channels = "resetchannels" } = parameters;
  if (lines && aclfile) throw new UsageError("user and aclfile exclude each other, as in Redis");
  await loadCatalog(commands);
  const file = aclfile ? aclFile(pathOf(utf8Decode(aclfile), directory), channels) : undefined;
  // With "user " before each, the lines have the form of an ACL file.
  const users = file?.read() ??
    parseUsers(utf8Encode(lines).replace(/^(?=.)/gm, "user "), channels);
  const declaredDefault = users.get("default");
  if (declaredDefault === undefined) return { users, file, password, warnings: [] };
  const isOpen = declaredDefault.isOn && declaredDefault.noPass;
  if (isOpen && needsPassword) {
    throw new UsageError(
      "the node is reachable from other machines and the default user has the rule nopass: give " +
        "it a password, or turn it off. To allow anyone in, set ALLOW_EMPTY_PASSWORD=yes",
    );
  }
  if (password || isOpen) {
    const { passwords } = defaultUser(utf8Encode(password ?? ""));
    const isIgnored = passwords.some((hash) => !declaredDefault.passwords.includes(hash));
    const warning = "the password has no effect: the rules of the default user override it";
    return { users, file, password, warnings: isIgnored ? [warning] : [] };
  }
  // Use a random password, so that nobody can log in while the node joins, or if the default user
  // is deleted.
  const randomPassword = randomBytes(32).toString("hex");
  return { users, file: file && requireDefaultUser(file), password: randomPassword, warnings: [] };
}

/** Redis resolves the name in its `dir`, and Balsa's flags in the working directory. */
function pathOf(name: string, directory: string): string {
  const pathInDirectory = resolve(directory, name);
  return existsSync(pathInDirectory) ? pathInDirectory : resolve(name);
}

function aclFile(path: string, channels: Bytes): AclFile {
  return {
    read() {
      let text: Bytes;
      try {
        text = Buffer.from(asUtf8(readFileSync(path))).toString("latin1");
      } catch (error) {
        throw new UsageError(`cannot read the ACL file: ${messageOf(error)}`);
      }
      return parseUsers(text, channels, path);
    },
    write(users) {
      const lines = [...users].map(([name, user]) => `user ${name} ${describeUser(user)}\n`);
      replaceFile(realpathSync(path), Buffer.from(lines.join(""), "latin1"));
    },
  };
}

function requireDefaultUser(file: AclFile): AclFile {
  const read = () => {
    const users = file.read();
    if (users.has("default")) return users;
    throw new UsageError("The ACL file lacks the default user, and the node has no --password");
  };
  return { ...file, read };
}

/** `channels` is the value of acl-pubsub-default, which is the first rule of each user. */
function parseUsers(text: Bytes, channels: Bytes, path?: string): ReadonlyMap<Bytes, User> {
  const users = new Map<Bytes, User>();
  for (const [i, line] of text.split("\n").entries()) {
    const [keyword, name, ...rules] = line.split(/[ \t\r]+/).filter((word) => word !== "");
    if (keyword === undefined || keyword.startsWith("#")) continue;
    try {
      if (keyword !== "user" || !name) throw new RuleError("it must begin with: user NAME");
      if (users.has(name)) throw new RuleError("the user is declared twice");
      if (users.size === USERS_MAX) throw new RuleError("there are too many users");
      users.set(name, userOf([channels, ...withChannelDefault(rules, channels)]));
    } catch (error) {
      if (!(error instanceof RuleError)) throw error;
      const where = path === undefined
        ? `user ${utf8Decode(name ?? "")}`
        : `${path}, line ${i + 1}`;
      throw new UsageError(`${where}: ${error.message}`);
    }
  }
  return users;
}

function userOf(args: readonly Bytes[]): User {
  const rules = mergeSelectors(args, STATE_VERSION_NEWEST);
  if (typeof rules === "number") throw new RuleError("a parenthesis is not closed");
  const vocabulary = vocabularyAt(commands, STATE_VERSION_NEWEST);
  return rules.reduce((user, rule) => {
    try {
      return withRule(user, rule, vocabulary);
    } catch (error) {
      // Do not quote any other rule in the error, because it may be a mistyped password.
      if (!(error instanceof RuleError) || !/^[-+~%&]/.test(rule)) throw error;
      throw new RuleError(`${utf8Decode(rule)}: ${error.message}`);
    }
  }, NEW_USER);
}
