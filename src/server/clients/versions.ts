import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { DataCommand } from "../../commands/command.ts";
import type { DataContext } from "../../commands/data_context.ts";
import { fingerprint } from "../../storage/metadata/idempotency.ts";
import type { User } from "../../storage/metadata/users.ts";

/** Pseudo-databases in a watched key: the name is an ACL user, or a cluster-wide setting. */
export const USERS_DB = -1;
export const SETTINGS_DB = -2;
/** A pseudo-database: the name is the hash slot of an EXEC, whose reads are not in the log. */
export const SLOT_DB = -3;

/** The version that an EXEC compares. 0: there is no such key, user or stored setting. */
export function versionOf(context: DataContext, db: number, name: Bytes): number {
  const { shards } = context.ops;
  if (db === SLOT_DB) return 0;
  // A key of another shard never matches, because that shard may have changed it.
  if (db >= 0 && !shards.ownsKey(db, name)) return -1;
  if (db >= 0) return context.findInDatabase(db, name)?.version ?? 0;
  const { users, settings } = context;
  assert(users !== undefined && settings !== undefined, "it runs where the state is changed");
  return db === USERS_DB ? userVersion(users.find(name)) : settingVersion(settings.find(name));
}

/** A hash of the user's flags, passwords and rules. Logs store it, so the formula is frozen. */
export function userVersion(user: User | undefined): number {
  if (user === undefined) return 0;
  const selectors = user.selectors.map((each) => [
    each.allKeys,
    each.keys.map(({ pattern, read, write }) => [pattern, read, write]),
    each.allChannels,
    each.channels,
    each.commands,
    each.databases ?? null,
  ]);
  return hashOf(JSON.stringify([user.isOn, user.noPass, user.sanitize, user.passwords, selectors]));
}

/** A hash of a setting's value. Logs store it, so the formula is frozen. */
export function settingVersion(value: Bytes | undefined): number {
  return value === undefined ? 0 : hashOf(value);
}

/** A positive integer of 52 bits. */
function hashOf(text: Bytes): number {
  return 1 + parseInt(fingerprint(0, [text]).slice(0, 13), 16);
}

/** Names the read of a key's version. No client can send it. */
export const VERSION_NAME = "\0version";

/** `VERSION_NAME key` */
export const READ_VERSION: DataCommand = {
  name: "watch",
  arity: 2,
  path: "read",
  isStep: true,
  run: (context, [, key]) => versionOf(context, context.db, key),
};
