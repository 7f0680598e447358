import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { USERS_MAX } from "../../constants.ts";
import { err, OK, type Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import type { User } from "../../storage/metadata/users.ts";
import type { DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { since } from "../since.ts";

/**
 * The name of the log command that installs the users of a configuration. No client can send it.
 */
export const USERS_NAME = "\0users";

/** Users by name. Undefined deletes a user, or resets the default user to each node's password. */
export type UserChanges = ReadonlyMap<Bytes, User | undefined>;

/** `USERS_NAME name user …`, with each user as JSON, or "" to delete it. The change is atomic. */
export const REPLACE_USERS: DataCommand = since(SINCE.declaredUsers, {
  name: "acl|load",
  arity: -1,
  path: "write",
  refusedOnReplica: false,
  isStep: true,
  run: replaceUsers,
});

/** The arguments of `REPLACE_USERS`. */
export function encodeUserChanges(changes: UserChanges): Bytes[] {
  const pairs = [...changes].flatMap(([name, user]) => [name, user ? JSON.stringify(user) : ""]);
  return [USERS_NAME, ...pairs];
}

function replaceUsers({ users }: DataContext, argv: readonly Bytes[]): Reply {
  assert(users !== undefined, "it runs where the state is changed");
  let newUserCount = users.size;
  for (let i = 1; i < argv.length; i += 2) {
    newUserCount += Number(argv[i + 1] !== "") - Number(users.find(argv[i]) !== undefined);
  }
  if (newUserCount > USERS_MAX) return err("there are too many users");
  for (let i = 1; i < argv.length; i += 2) {
    if (argv[i + 1] === "") users.delete(argv[i]);
    else users.set(argv[i], JSON.parse(argv[i + 1]));
  }
  return OK;
}
