import type { Bytes } from "../../base/bytes.ts";
import { databasesOf } from "../../commands/acl/databases.ts";
import { resolve } from "../../commands/table.ts";
import { type Access, equalInConstantTime, type HttpUsers } from "../../listeners/http/auth.ts";
import { ErrorReply } from "../../resp/reply.ts";
import type { Connections } from "../../server/connections.ts";

const DEFAULT = "default";

/**
 * The users for HTTP requests: each by its token from ACL RESTTOKEN, the default user by its
 * password as a token. `connections` returns undefined until the node runs; then the node's own
 * password counts.
 */
export function makeHttpUsers(
  connections: () => Pick<Connections, "access" | "restTokens"> | undefined,
  nodePassword: Bytes,
): HttpUsers {
  const access = () => connections()?.access;
  const accessOf = (name: Bytes): Access => {
    const rules = access()?.restrictionOf(name);
    return rules === undefined
      ? "all"
      : { user: name, databases: databasesOf(rules, access()!.databaseCount) };
  };
  return {
    anonymous() {
      const isRequired = access()?.passwordRequired ?? nodePassword !== "";
      return isRequired ? "none" : accessOf(DEFAULT);
    },
    ofToken(token) {
      const control = access();
      if (control === undefined || !control.hasUsers) {
        const password = control?.nodePassword ?? nodePassword;
        if (password !== "" && equalInConstantTime(token, password) === 1) return "all";
      }
      if (control === undefined) return "none";
      const user = connections()?.restTokens.userOf(token);
      if (user !== undefined) return accessOf(user);
      const isPassword = control.hasUsers && !control.user(DEFAULT)!.noPass &&
        control.checkPassword(DEFAULT, token);
      return isPassword ? accessOf(DEFAULT) : "none";
    },
    refusal({ user }, argv, db) {
      const command = resolve(argv);
      if (command instanceof ErrorReply) return command;
      const control = access();
      const restriction = control?.restrictionOf(user);
      return control?.refusal({ user, restriction }, command, argv, db)?.reply;
    },
    readsAllKeys: ({ user }, db) => access()?.readsAllKeys(user, db) ?? false,
  };
}
