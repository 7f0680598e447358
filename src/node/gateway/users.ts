import type { Bytes } from "../../base/bytes.ts";
import { allDatabases, databasesOf } from "../../commands/acl/databases.ts";
import { resolve } from "../../commands/table.ts";
import { isTenantPassword } from "../../commands/tenants/passwords.ts";
import { DATABASE_COUNT, DEFAULT_USER_NAME } from "../../constants.ts";
import {
  type Access,
  equalInConstantTime,
  type HttpUsers,
  type UserAccess,
} from "../../listeners/http/auth.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { DEFAULT_CLIENT_TENANT } from "../../server/clients/client_tenant.ts";
import type { User } from "../../storage/metadata/users.ts";
import type { AccessControl } from "../../server/features/access_control/access_control.ts";
import type { NodeCore } from "../core.ts";
import { NOT_AUTHENTICATED } from "../../server/errors.ts";
import { changesUsers } from "../../server/features/access_control/logins.ts";

const TENANT_DATABASES = allDatabases(DATABASE_COUNT);
/** A database number that no ACL rule names, so that only `alldbs` allows it. */
const UNNAMED_DATABASE = -1;

/**
 * Authenticates HTTP requests. A user is identified by a token from ACL RESTTOKEN. The default user
 * and tenants use their passwords as tokens. Until the node runs, only the node's own password is
 * accepted.
 */
export function makeHttpUsers(
  core: Pick<NodeCore, "connections" | "tenants">,
  nodePassword: Bytes,
): HttpUsers {
  const accessControl = () => core.connections?.access;
  // There may be thousands of databases, so they are listed once for each version of a user.
  const databasesByUser = new WeakMap<User, Readonly<{ count: number; all: readonly number[] }>>();
  const accessOf = (name: Bytes): Access => {
    const rules = accessControl()?.restrictionOf(name);
    if (rules === undefined) return "all";
    const count = accessControl()!.databaseCount;
    let cached = databasesByUser.get(rules);
    if (cached?.count !== count) {
      cached = { count, all: databasesOf(rules, count) };
      databasesByUser.set(rules, cached);
    }
    return { tenant: DEFAULT_CLIENT_TENANT, user: name, databases: cached.all };
  };
  return {
    get logins() {
      return core.connections?.logins;
    },
    changeOf(commands, { id: tenantId }) {
      const calls = commands.flatMap((argv) => {
        const command = resolve(argv);
        return command instanceof ErrorReply ? [] : [{ session: { tenantId }, command, argv }];
      });
      if (calls.some(changesUsers)) return "users";
      return calls.some((call) => core.connections?.logins.changesCluster(call)) ? "data" : "none";
    },
    disabledCommandError: (argv) => accessControl()?.refusalIfDisabled(argv),
    whyProtected(origin) {
      const error = accessControl()?.unauthenticatedError(origin);
      return error === NOT_AUTHENTICATED ? undefined : error;
    },
    anonymousAccess(origin) {
      const isRequired = accessControl()?.needsPassword(origin) ?? nodePassword !== "";
      return isRequired ? "none" : accessOf(DEFAULT_USER_NAME);
    },
    accessOfToken(token, origin) {
      const control = accessControl();
      if (isTenantPassword(token)) {
        const tenant = core.tenants?.withPassword(token);
        return tenant === undefined ? "none" : { tenant, databases: TENANT_DATABASES };
      }
      if (control === undefined || !control.hasUsers) {
        const password = control?.nodePassword ?? nodePassword;
        if (password !== "" && equalInConstantTime(token, password) === 1) return "all";
      }
      if (control === undefined) return "none";
      const user = core.connections?.restTokens.userOf(token, origin);
      if (user !== undefined) return accessOf(user);
      const isPassword = control.needsPassword(origin) &&
        control.checkPassword(DEFAULT_USER_NAME, token, origin);
      return isPassword ? accessOf(DEFAULT_USER_NAME) : "none";
    },
    refusal: (sender, argv, db) => senderRefusal(accessControl(), sender, argv, db),
    readableDatabases({ user }) {
      const control = accessControl();
      if (user === undefined || control?.readsAllKeys(user, UNNAMED_DATABASE)) return "all";
      const named = control?.user(user)?.selectors.flatMap(({ databases }) => databases ?? []);
      return new Set(named?.filter((db) => control?.readsAllKeys(user, db)));
    },
  };
}

/**
 * Why a command is invalid, or its sender may not run it. Without a user, the tenant's rules apply.
 */
export function senderRefusal(
  access: AccessControl | undefined,
  { user, tenant }: Pick<UserAccess, "user" | "tenant">,
  argv: readonly Bytes[],
  db: number,
): ErrorReply | undefined {
  const command = access?.refusalIfDisabled(argv) ?? resolve(argv);
  if (command instanceof ErrorReply) return command;
  if (user === undefined) return tenant.refusal(command, argv);
  return access?.refusal({ user, restriction: access.restrictionOf(user) }, command, argv, db);
}
